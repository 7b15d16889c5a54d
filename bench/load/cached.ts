import { isMiss } from '../stores/store.ts';
import type { Load } from './measure.ts';

/** Uses a store as a cache: writes expire after `ttlS`, if it is given, and a miss is counted instead of failing. */
export function cached(ttlS: number | undefined, hits: { reads: number; found: number }): NonNullable<Load['operate']> {
  return async (operation, client) => {
    const failure = await client.run({ ...operation, ttlS });
    if (operation.kind !== 'read' || (failure !== undefined && !isMiss(failure))) return failure;
    hits.reads++;
    if (failure === undefined) hits.found++;
    return undefined;
  };
}
