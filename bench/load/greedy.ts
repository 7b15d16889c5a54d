/** Clients that take all that they can get. */
import { setTimeout as pause } from 'node:timers/promises';
import { inBatches } from '../stores/batches.ts';
import type { Store } from '../stores/store.ts';
import type { Load } from './measure.ts';
import { PUT } from './operations.ts';

export const BULK_KEYS = 1000;
const BACKOFF_MS = 100;

/** In the order of measurement. Large values come last, because they replace the values that listings read. */
export const GREEDY_KINDS = ['listings', 'pages', 'batches', 'puts', 'large'] as const;
export type GreedyKind = (typeof GREEDY_KINDS)[number];

interface Requests extends Partial<Load> {
  readonly title: string;
  readonly connections: number;
  /** The values in a listing. Without it, the client writes. */
  readonly limit?: number;
}

export const GREEDY: Readonly<Record<GreedyKind, Requests>> = {
  listings: { title: 'listings of 50 values', connections: 128, limit: 50 },
  pages: { title: 'pages of 1,000 values', connections: 24, limit: BULK_KEYS },
  batches: { title: 'batches of 1,000 puts', connections: 24 },
  puts: { title: 'small puts', connections: 1500 },
  large: { title: 'values of 1 MB', connections: 48, valueBytes: 1e6, keys: 200 },
};

export type GreedyOptions = Pick<Load, 'addresses' | 'keys' | 'valueBytes' | 'timeoutMs'>;

/** Returns a closed loop against Quorate or etcd, in which a connection pauses only after a 429. */
export function greedyLoad(kind: GreedyKind, store: Store, options: GreedyOptions): Load {
  const { limit } = GREEDY[kind];
  return {
    ...options,
    ...GREEDY[kind],
    store: storeFor(kind, store, options.keys),
    mix: PUT,
    async operate(put, client) {
      const failure = await client.run(limit === undefined ? put : { kind: 'scan', key: put.key, limit });
      if (failure === '429') await pause(BACKOFF_MS);
      return failure;
    },
  };
}

function storeFor(kind: GreedyKind, store: Store, keys: number): Store {
  return kind === 'batches'
    ? inBatches(store, store.name === 'etcd' ? 'a transaction' : 'JSON', BULK_KEYS, keys)
    : store;
}
