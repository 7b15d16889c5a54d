import type { ClusterShape, Fault, Plan } from '../planning/plan.ts';
import type { RacingOperation } from '../workloads/racing-clients.ts';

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
  [
    'a summary is late, while a retry is acknowledged and a later put follows',
    race(
      [
        { atMs: 0, node: 0, kind: 'get' },
        { atMs: 20, node: 0, kind: 'put', retries: [{ node: 1, afterMs: 10 }] },
        { atMs: 150, node: 0, kind: 'put', level: 'one', context: 0 },
      ],
      [lag('1>0 2>0', 10, 300)],
    ),
  ],
  [
    'of five owners, one replies before a retry is acknowledged, and one after a later put',
    race(
      [
        { atMs: 0, node: 2, kind: 'get' },
        { atMs: 20, node: 0, kind: 'put', retries: [{ node: 3, afterMs: 160 }] },
        { atMs: 400, node: 2, kind: 'put', level: 'one', context: 0 },
      ],
      [lag('0>2', 10, 430), lag('0>3 0>4 3>0 4>0 3>2 4>2', 10, 800)],
      { nodes: 5, n: 5 },
    ),
  ],
  [
    'a put with w=1 by a fast clock is acknowledged, and the next put reads the other owners',
    race(
      [
        { atMs: 20, node: 0, kind: 'put', level: 'one' },
        { atMs: 40, node: 2, kind: 'put' },
      ],
      [lag('0>1 0>2', 20.1, 300)],
      { clocks: ahead(3, 0, 400) },
    ),
  ],
  [
    'an owner that hears nothing gets a put with w=1, after a put by a fast clock',
    race(
      [
        { atMs: 20, node: 0, kind: 'put' },
        { atMs: 120, node: 2, kind: 'put', level: 'one' },
      ],
      [lag('0>2 1>2', 10, 300)],
      { clocks: ahead(3, 0, 400) },
    ),
  ],
  [
    'the first attempt of a put has a fast clock, and arrives after its retry was replaced',
    race(
      [
        { atMs: 3000, node: 0, kind: 'put', retries: [{ node: 3, afterMs: 280 }] },
        { atMs: 3350, node: 4, kind: 'put' },
      ],
      [
        cut('0>3 0>4 3>0 4>0 1>2 1>3 1>4', 0, 4000),
        lag('1>0', 2735, 3005),
        { kind: 'clock', atMs: 2736, node: 1, jumpMs: 450 },
        lag('0>2', 3000.1, 3300),
        lag('2>3', 3279, 3299),
        lag('2>3', 3299.5, 3319.5),
        lag('3>2', 3310, 3700),
        lag('4>2', 3350.1, 3700),
      ],
      { nodes: 5, n: 5 },
    ),
  ],
  [
    'a put is read, loses to a racing one, and the winner is deleted',
    race(
      [
        { atMs: 20, node: 0, kind: 'put' },
        { atMs: 125, node: 1, kind: 'put' },
        { atMs: 260, node: 2, kind: 'get' },
        { atMs: 385, node: 2, kind: 'get' },
        { atMs: 395, node: 1, kind: 'delete', context: 1 },
        { atMs: 405, node: 2, kind: 'get' },
      ],
      [lag('0>1 0>2', 10, 110), lag('0>2', 115, 215), lag('0>1', 115, 415), lag('2>1', 124, 324), lag('1>0', 124, 450)],
    ),
  ],
  [
    'the winner of two racing puts is deleted before two owners hear of each other',
    race(
      [
        { atMs: 20, node: 0, kind: 'put' },
        { atMs: 25, node: 1, kind: 'put' },
        { atMs: 200, node: 1, kind: 'delete', context: 1 },
      ],
      [cut('0>1 1>0', 10, 400), lag('2>0 2>1', 10, 110)],
    ),
  ],
  [
    'a delete replaces a winner that its owner lacks, and then the loser arrives and is read',
    race(
      [
        { atMs: 20, node: 0, kind: 'put' },
        { atMs: 40, node: 1, kind: 'put' },
        { atMs: 400, node: 3, kind: 'delete' },
        { atMs: 900, node: 3, kind: 'get' },
      ],
      [
        lag('0>3 0>4', 20.1, 800),
        lag('0>1 0>2', 20.1, 1400),
        lag('1>0 1>3 1>4', 100, 1400),
        lag('2>1 3>1 4>1', 30, 230),
        lag('2>0 2>3 2>4', 550, 1400),
        lag('3>2', 399, 499),
      ],
      { nodes: 5, n: 5 },
    ),
  ],
  [
    'a forwarded LWW put reaches its first owner after its hedge was replaced',
    race(
      [
        { atMs: 20, node: 3, kind: 'put', isLww: true },
        { atMs: 150, node: 1, kind: 'put', isLww: true },
      ],
      [lag('3>0', 10, 300)],
      { nodes: 4 },
    ),
  ],
  [
    'a forwarded put reaches its owner late, after a delete',
    race(
      [
        { atMs: 0, node: 1, kind: 'get' },
        { atMs: 20, node: 3, kind: 'put', context: 0 },
        { atMs: 150, node: 1, kind: 'delete' },
      ],
      [lag('3>0', 10, 300)],
      { nodes: 4 },
    ),
  ],
  [
    'the retry of each of two puts replaces the first attempt of the other, in another zone',
    race(
      [
        { atMs: 20, node: 0, kind: 'put', level: 'local_quorum', retries: [{ node: 1, afterMs: 100 }] },
        { atMs: 30, node: 1, kind: 'put', level: 'local_quorum', retries: [{ node: 0, afterMs: 100 }] },
      ],
      [cut('0>1 1>0 0>2 1>2', 10, 400)],
      { zones: 3 },
    ),
  ],
]);
