import type { Plan } from '../planning/plan.ts';
import { plan, requests, tenTimes } from './schedules.ts';

/** An index is only used for several partitions. */
const indexed = (one: Plan): Plan => ({ ...one, shape: { ...one.shape, partitions: 4 } });

export const LISTING_SCENARIOS: ReadonlyMap<string, Plan> = new Map([
  [
    'a node lists values that were replaced while it was cut off, and a witness has the new ones',
    indexed(
      plan(
        1,
        7000,
        [
          ...requests(0, 6000, 50, (i) => ({ kind: 'put', client: 0, node: 0, key: i % 4, context: 'none' })),
          ...requests(30, 6000, 50, (i) => ({ kind: 'list', node: 1 + (i % 2), key: 0 })),
        ],
        tenTimes(500, (atMs) => ({ kind: 'cut', atMs, forMs: 250, flapMs: 0, links: [[0, 2]] })),
      ),
    ),
  ],
]);
