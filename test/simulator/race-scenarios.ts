import type { ClusterShape, Fault, Plan } from './plan.ts';
import type { RacingOperation } from './racing-clients.ts';

type Step = Pick<RacingOperation, 'atMs' | 'node' | 'kind'> & Partial<RacingOperation>;

/** The steps begin so late that all nodes are idle. */
const START_MS = 500;

/**
 * A race for one key, whose owners are the first nodes. A step's index is its `id`. Times count from {@link START_MS}.
 */
function race(steps: readonly Step[], faults: readonly Fault[], shape: Partial<ClusterShape> = {}): Plan {
  const { nodes = 3, n = 3 } = shape;
  const racingOperations = steps.map((step, id): RacingOperation => {
    const atMs = START_MS + step.atMs;
    return { id, key: 0, isLww: false, level: 'quorum', sloppy: false, timeoutMs: 2000, ...step, atMs };
  });
  return {
    seed: 1,
    shape: {
      nodes,
      n,
      owners: Array.from({ length: n }, (_, index) => index),
      zones: 1,
      partitions: 1,
      durability: 'flush',
      keys: 0,
      siblings: 32,
      clocks: ahead(nodes, 0, 0),
      ...shape,
    },
    healMs: START_MS + Math.max(...steps.map(({ atMs }) => atMs)) + 1500,
    isDense: true,
    operations: [],
    racingOperations,
    faults: faults.map((fault) => ({ ...fault, atMs: START_MS + fault.atMs })),
  };
}

/** Clocks of which one is ahead. */
const ahead = (nodes: number, fast: number, byMs: number): ClusterShape['clocks'] =>
  Array.from({ length: nodes }, (_, node) => ({ rate: 1, offsetMs: node === fast ? byMs : 0 }));

/** `links` are written as in `0>1 2>1`. */
function linksIn(links: string): readonly (readonly [number, number])[] {
  return links.split(' ').map((link) => [Number(link[0]), Number(link[2])]);
}

/** What is sent on the links at `atMs` arrives at `untilMs`, and nothing overtakes it. */
const lag = (links: string, atMs: number, untilMs: number): Fault => ({
  kind: 'lag',
  atMs,
  links: linksIn(links),
  delayMs: untilMs - atMs,
  forMs: untilMs - atMs,
});

const cut = (links: string, atMs: number, untilMs: number): Fault => ({
  kind: 'cut',
  atMs,
  links: linksIn(links),
  forMs: untilMs - atMs,
  flapMs: 0,
});

/** Races that chance meets rarely. The product must pass each of them, and some of its mutations must not. */
export const RACE_SCENARIOS: ReadonlyMap<string, Plan> = new Map([
  [
    'an owner that is cut off gets a later put, and then the retry of an earlier one',
    race(
      [
        { atMs: 3000, node: 1, kind: 'put', level: 'one', retries: [{ node: 0, afterMs: 600 }] },
        { atMs: 3300, node: 0, kind: 'put', level: 'one', context: 'fresh' },
      ],
      [cut('0>1 0>2 1>0 2>0', 0, 4200)],
    ),
  ],
  [
    'a put by a fast clock is deleted, and its copy reaches an owner after a later put',
    race(
      [
        { atMs: 0, node: 2, kind: 'get' },
        { atMs: 21, node: 0, kind: 'put' },
        { atMs: 30, node: 0, kind: 'delete', level: 'one' },
        { atMs: 50, node: 2, kind: 'put', level: 'one', context: 0 },
      ],
      [lag('0>2 1>2', 10, 100), lag('1>0', 10, 300)],
      { clocks: ahead(3, 0, 400) },
    ),
  ],
  [
    'a retry reaches an owner that has missed the first attempt and its delete',
    race(
      [
        { atMs: 0, node: 2, kind: 'get' },
        { atMs: 20, node: 0, kind: 'put', context: 0, timeoutMs: 20, retries: [{ node: 2, afterMs: 30 }] },
        { atMs: 35, node: 0, kind: 'delete', context: 1 },
      ],
      [cut('0>2 1>2 2>0 2>1', 10, 100)],
    ),
  ],
]);
