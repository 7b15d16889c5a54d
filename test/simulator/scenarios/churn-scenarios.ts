import type { Wave } from '../workloads/churn.ts';
import type { Scenarios } from './hint-scenarios.ts';
import { crash, plan, read } from './schedules.ts';

const BUCKETS = ['churned-siblings', 'churned-last', 'churned-refuse'] as const;
const DECADE_MS = 3650 * 86_400_000;

type Ask = Partial<Wave> & Pick<Wave, 'atMs'>;

/**
 * Of a hundred keys half are replaced and half deleted, before their time, and some of these are written again; a
 * hundred others end all at once, while a node is away.
 */
const ASKS: readonly Ask[] = [
  { atMs: 1000, keys: 100, ttlMs: DECADE_MS },
  { atMs: 2000, keys: 50 },
  { atMs: 3000, keys: 50, firstKey: 50, kind: 'delete' },
  { atMs: 6000, keys: 20, firstKey: 50 },
  { atMs: 3500, keys: 100, firstKey: 100, ttlMs: 1000, expires: 'date', again: [1] },
];

export const CHURN_SCENARIOS: Scenarios = [
  [
    'keys are replaced, deleted, and expire all at once, in every kind of bucket',
    {
      ...plan(61, 8000, [read(4000, 0, 0)], [crash(4000, 2, 1000)]),
      waves: ASKS.flatMap((ask) => BUCKETS.map((bucket) => ({ bucket, ...ask }))).map((ask, id) => ({
        ...{ id, node: id % 3, kind: 'put', firstKey: 0, keys: 1, timeoutMs: 2000, sloppy: false },
        ...ask,
      })),
    },
  ],
];
