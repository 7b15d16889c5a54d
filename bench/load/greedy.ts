import { setTimeout as pause } from 'node:timers/promises';
import { inBatches } from '../stores/batches.ts';
import type { Store } from '../stores/store.ts';
import type { Load } from './measure.ts';
import { PUT } from './operations.ts';

export const BULK_KEYS = 1000;
export const GREEDY_CONNECTIONS = 24;
const BACKOFF_MS = 100;

export type GreedyOptions = Pick<Load, 'addresses' | 'keys' | 'valueBytes' | 'timeoutMs'>;

/** Returns a closed loop of large batches against Quorate or etcd, in which a connection pauses only after a 429. */
export function greedyLoad(store: Store, options: GreedyOptions): Load {
  return {
    ...options,
    connections: GREEDY_CONNECTIONS,
    store: inBatches(store, store.name === 'etcd' ? 'a transaction' : 'JSON', BULK_KEYS, options.keys),
    mix: PUT,
    async operate(put, client) {
      const failure = await client.run(put);
      if (failure === '429') await pause(BACKOFF_MS);
      return failure;
    },
  };
}
