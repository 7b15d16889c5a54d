import type { Step } from '../../../src/core/crdt/operation.ts';
import { type Links, linksOf } from '../planning/links.ts';
import type { ClusterShape, Fault, Plan } from '../planning/plan.ts';
import type { RetriedOperation } from '../workloads/retries/calls.ts';

type Call = Pick<RetriedOperation, 'atMs' | 'nodes' | 'steps'> & Partial<RetriedOperation>;

/** The calls begin so late that all nodes are idle. */
const START_MS = 500;

/** Calls for one map at three nodes. A call's index is its `id`. Times count from {@link START_MS}. */
function retries(calls: readonly Call[], faults: readonly Fault[] = [], offsetsMs = [0, 0, 0]): Plan {
  const retriedOperations = calls.map(
    (call, id): RetriedOperation => ({
      ...{ id, client: 0, type: 'map', key: 0, kind: 'change', level: 'quorum', sloppy: true },
      ...{ headers: 'key and age', patienceMs: 100, ...call, atMs: START_MS + call.atMs },
    }),
  );
  const shape: ClusterShape = {
    ...{ nodes: 3, n: 3, zones: 1, partitions: 1, durability: 'flush', keys: 0, siblings: 32, valueBytes: 16_384 },
    clocks: offsetsMs.map((offsetMs) => ({ rate: 1, offsetMs })),
  };
  return { seed: 1, shape, healMs: START_MS + 2500, isDense: true, operations: [], retriedOperations, faults };
}

const add = (member: string): Step => ({ kind: 'add', field: 'tags', member });
const remove = (member: string): Step => ({ kind: 'remove', field: 'tags', member });
const assign = (value: string): Step => ({ kind: 'assign', field: 'name', json: JSON.stringify(value) });
const increment = (by: number): Step => ({ kind: 'increment', field: 'visits', by });

const lag = (links: Links, atMs: number): Fault => ({
  kind: 'lag',
  atMs: START_MS + atMs,
  links,
  delayMs: 400,
  forMs: 400,
});

/** The first attempt is stored at n1, which is then cut off. The retry goes to n2. */
const ARRIVES_LATE = { nodes: [0, 1], cutsOffMs: 1500 } as const;

/** Abandoned attempts, in the shortest schedules. The product must pass each of them. */
export const RETRY_SCENARIOS: ReadonlyMap<string, Plan> = new Map([
  [
    'two clients add a member at a node that is then cut off, and their retries arrive in the other order',
    retries([
      { atMs: 0, ...ARRIVES_LATE, steps: [add('tea')], patienceMs: 200 },
      { atMs: 0, ...ARRIVES_LATE, steps: [add('tea')], client: 1 },
    ]),
  ],
  [
    'two clients assign a field at a node that is then cut off, and their retries arrive in the other order',
    retries([
      { atMs: 0, nodes: [1], steps: [assign('Ada')] },
      { atMs: 100, ...ARRIVES_LATE, steps: [assign('Bob')], patienceMs: 200 },
      { atMs: 100, ...ARRIVES_LATE, steps: [assign('Eve')], client: 1 },
    ]),
  ],
  [
    'the first attempt of an addition arrives after the member was removed',
    retries([
      { atMs: 0, ...ARRIVES_LATE, steps: [add('tea')] },
      { atMs: 1, nodes: [1], steps: [remove('tea')] },
    ]),
  ],
  [
    'the first attempt of an increment arrives after its ttl, which a later increment has lifted',
    retries([
      { atMs: 0, nodes: [1], steps: [increment(1)] },
      { atMs: 100, ...ARRIVES_LATE, steps: [increment(4)], ttlMs: 600 },
      { atMs: 101, nodes: [1], steps: [increment(-16)], ttlMs: 'never' },
      { atMs: 1000, nodes: [1], steps: [increment(64)] },
    ]),
  ],
  [
    'the first attempt of an increment with a ttl arrives after the key was deleted, and has begun again',
    retries([
      { atMs: 0, ...ARRIVES_LATE, steps: [increment(1)], ttlMs: 1000 },
      { atMs: 1, nodes: [1], kind: 'delete', steps: [] },
      { atMs: 2, nodes: [1], steps: [assign('Ada')] },
    ]),
  ],
  [
    'an owner that has missed an assignment from a clock that is ahead assigns the field of a large map',
    retries(
      [
        { atMs: 0, nodes: [1], steps: Array.from({ length: 70 }, (_, at) => add(`p${at}`)) },
        { atMs: 50, nodes: [2], kind: 'get', steps: [] },
        { atMs: 100, nodes: [1], steps: [assign('Ada')] },
        { atMs: 101, nodes: [0], steps: [assign('Bob')], context: 'earlier' },
      ],
      [lag([[1, 0]], 99)],
      [0, 900, 450],
    ),
  ],
  [
    'a removal leaves nothing at an owner that has missed an earlier member, whose ttl was lifted',
    retries(
      [
        { atMs: 0, nodes: [0], steps: [add('milk')], ttlMs: 1500 },
        { atMs: 20, nodes: [2], steps: [add('tea')], ttlMs: 'never' },
        { atMs: 21, nodes: [2], steps: [remove('tea')] },
      ],
      [lag([[0, 2]], -1)],
    ),
  ],
  [
    'a removal leaves nothing at a cut-off owner, after it has lifted the ttl of a member at another one',
    retries(
      [
        { atMs: 2000, nodes: [0], steps: [add('milk')], level: 'one', ttlMs: 600 },
        { atMs: 2100, nodes: [2], steps: [add('tea')], level: 'one', ttlMs: 'never' },
        { atMs: 2200, nodes: [2], steps: [remove('tea')], level: 'one' },
      ],
      [{ kind: 'cut', atMs: START_MS, links: linksOf(2, 3), forMs: 2400, flapMs: 0 }],
    ),
  ],
]);
