import { Dice } from '../world/chance.ts';
import type { ClusterShape, Fault, Plan } from './plan.ts';
import { type Feature, type Features, seedOf } from './swarm.ts';

type Draw = (dice: Dice, shape: ClusterShape, atMs: number) => Fault;

/** The faults of the features that are switched on, in the order of time. */
export function drawFaults(plan: Plan, features: Features): readonly Fault[] {
  const { seed, shape, healMs } = plan;
  const episodes: Partial<Record<Feature, Draw>> = EPISODES;
  return [...features]
    .flatMap((feature) => {
      const dice = new Dice(seedOf(seed, feature));
      const draw = episodes[feature];
      if (draw === undefined) return OTHERS[feature]?.(dice, plan) ?? [];
      return several(dice.pick([1, 1, 1, 2, 3]), () => draw(dice, shape, 0.9 * healMs * dice.next()));
    })
    .sort((a, b) => a.atMs - b.atMs);
}

/** A fault that keeps nodes from hearing each other for so long. */
export function drawAbsence(dice: Dice, shape: ClusterShape, atMs: number, forMs: number): Fault {
  return { ...EPISODES[dice.pick(['pause', 'crash', 'cut'] as const)](dice, shape, atMs), forMs };
}

const several = (length: number, draw: (index: number) => Fault): readonly Fault[] =>
  Array.from({ length }, (_, index) => draw(index));
const aNode = (dice: Dice, shape: ClusterShape): number => dice.whole(0, shape.nodes - 1);
const aWhile = (dice: Dice): number => Math.round(dice.skewed(50, 6000));

/** Faults that may strike several times in a run. */
const EPISODES = {
  crash: (dice, shape, atMs) => ({
    kind: 'crash',
    atMs,
    node: aNode(dice, shape),
    moment: dice.pick(['now', 'now', 'sending', 'granted'] as const),
    // Without a flush before the answer a power cut may lose what was acknowledged: that is what the setting says.
    power: shape.durability === 'flush' && dice.chance(0.7),
    silent: dice.chance(0.3),
    forMs: aWhile(dice),
  }),
  outage: (dice, shape, atMs) => ({
    kind: 'outage',
    atMs,
    after: dice.pick(['read', 'written'] as const),
    slowness: dice.skewed(1, 300),
    power: shape.durability === 'flush',
    forMs: Math.round(dice.skewed(20, 2000)),
  }),
  pause: (dice, shape, atMs) => ({ kind: 'pause', atMs, node: aNode(dice, shape), forMs: aWhile(dice) }),
  cut: (dice, shape, atMs) => ({
    kind: 'cut',
    atMs,
    links: drawCut(dice, shape.nodes),
    forMs: aWhile(dice),
    flapMs: dice.chance(0.2) ? dice.whole(20, 600) : 0,
  }),
  weather: (dice, _shape, atMs) => ({
    kind: 'weather',
    atMs,
    forMs: aWhile(dice),
    weather: {
      latencyMs: dice.skewed(0.2, 40),
      jitterMs: dice.skewed(0.5, 200),
      loss: dice.chance(0.5) ? dice.skewed(0, 0.3) : 0,
      corruption: dice.chance(0.3) ? dice.skewed(0, 0.05) : 0,
    },
  }),
  reset: (dice, shape, atMs) => ({ kind: 'reset', atMs, from: aNode(dice, shape), to: aNode(dice, shape) }),
  disk: (dice, shape, atMs) => ({
    kind: 'disk',
    atMs,
    node: aNode(dice, shape),
    slowness: dice.skewed(1, 400),
    isFull: dice.chance(0.15),
    readErrors: dice.chance(0.4) ? dice.skewed(0.01, 0.5) : 0,
    forMs: aWhile(dice),
  }),
  clock: (dice, shape, atMs) => ({
    kind: 'clock',
    atMs,
    node: aNode(dice, shape),
    jumpMs: Math.round((dice.next() - 0.5) * 7_200_000),
  }),
  wipe: (dice, shape, atMs) => ({ kind: 'wipe', atMs, node: aNode(dice, shape) }),
  'old-folder': (dice, shape, atMs) => ({ kind: 'restore', atMs, node: aNode(dice, shape), liveMs: aWhile(dice) }),
  snapshot: (dice, shape, atMs) => ({
    kind: 'snapshot',
    atMs: atMs / 2,
    node: aNode(dice, shape),
    liveMs: aWhile(dice) / 2,
  }),
  stutter: (dice, shape, atMs) => ({
    kind: 'stutter',
    atMs,
    node: aNode(dice, shape),
    stoppedMs: Math.round(dice.skewed(20, 1500)),
    runningMs: dice.whole(5, 300),
    forMs: aWhile(dice),
  }),
  lag: (dice, shape, atMs) => ({
    kind: 'lag',
    atMs,
    links: drawCut(dice, shape.nodes),
    delayMs: Math.round(dice.skewed(10, 3000)),
    forMs: aWhile(dice),
  }),
} satisfies Partial<Record<Feature, Draw>>;

/** A node, and a time within the given share of the plan. */
function target(dice: Dice, { shape, healMs }: Plan, share = 0.9) {
  return { node: aNode(dice, shape), atMs: share * healMs * dice.next() };
}

const SLOW_DISK = { kind: 'disk', isFull: false, readErrors: 0 } as const;
/** The first so many founders vote in the metadata group. */
const VOTERS = 5;

const OTHERS: Partial<Record<Feature, (dice: Dice, plan: Plan) => readonly Fault[]>> = {
  rot: (dice, plan) => several(dice.whole(1, 5), () => ({ kind: 'rot', ...target(dice, plan), place: dice.next() })),
  'workload-rot': (dice, plan) =>
    several(dice.whole(1, 5), () => ({ kind: 'rot', ...target(dice, plan), place: dice.next(), isOfWorkload: true })),
  'silent-loss': (dice, plan) => [
    ...several(
      dice.whole(1, 6),
      (): Fault => ({
        kind: 'rot',
        ...target(dice, plan),
        place: dice.next(),
        loss: dice.chance(0.5) ? 'key' : 'record',
        ...(dice.chance(0.4) ? { isOfWorkload: true } : {}),
      }),
    ),
    ...several(
      dice.whole(0, 4),
      (): Fault => ({
        kind: 'rot',
        ...target(dice, plan),
        place: dice.next(),
        isOfMarks: true,
        ...(dice.chance(0.6) ? { loss: dice.chance(0.5) ? 'key' : 'record' } : {}),
      }),
    ),
  ],
  vanish: (dice, plan) => [{ kind: 'vanish', ...target(dice, plan), place: dice.next() }],
  // A flush takes seconds: the other nodes have to do without this one.
  'hanging-disk': (dice, plan) => [
    { ...SLOW_DISK, ...target(dice, plan, 0.6), slowness: 2500, forMs: dice.whole(2000, 8000) },
  ],
  // As on most real machines, a flush takes longer than a message, so nodes are asked for what is not on disk yet.
  'slow-disks': (dice, { shape, healMs }) => {
    const slowness = 2 + 8 * dice.next() ** 2;
    return several(shape.nodes, (node) => ({ ...SLOW_DISK, atMs: 0, node, slowness, forMs: healMs }));
  },
  // The disks of a cluster tend to fill at about the same time.
  'filling-disks': (dice, plan) => {
    const [totalBytes, roomMax] = plan.collectionOperations === undefined ? [1e6, 8000] : [8e6, 400_000];
    const share = dice.pick([0.4, 1]);
    const fill = { kind: 'fill', atMs: 0.5 * plan.healMs * dice.next(), totalBytes } as const;
    const all = several(plan.shape.nodes, (node) => ({ ...fill, node, roomBytes: dice.whole(0, roomMax) }));
    return all.filter(() => dice.chance(share));
  },
  foreign: (dice, plan) => [{ kind: 'foreign', ...target(dice, plan) }],
  double: (dice, plan) => [{ kind: 'double', ...target(dice, plan), isCopied: dice.chance(0.5) }],
  recover: (dice, plan) => {
    const { node, atMs } = target(dice, plan, 0.8);
    return [{ kind: 'recover', atMs, node: node % VOTERS }];
  },
  'voter-deaths': (dice, { shape, healMs }) => {
    const voters = shape.nodes < VOTERS ? 3 : VOTERS;
    const [first, apartMs] = [dice.whole(0, voters - 1), dice.whole(5000, Math.floor(healMs / 3))];
    return [0, 1, 2].flatMap((turn) => drawDeath(dice, shape, (first + turn) % voters, 500 + turn * apartMs));
  },
  fewer: (dice, plan) => [{ kind: 'fewer', ...target(dice, plan, 0.6), forMs: plan.healMs }],
  move: (dice, plan) =>
    several(dice.whole(1, 4), () => ({
      kind: 'move',
      ...target(dice, plan, 1),
      draw: dice.whole(0, 999),
      n: dice.chance(0.6) ? undefined : dice.whole(2, 5),
    })),
};

/** A voter is silent for about as long as the leader waits, or longer. It may flap, or return without its folder. */
function drawDeath(dice: Dice, shape: ClusterShape, node: number, atMs: number): readonly Fault[] {
  const downMs = dice.whole(6500, 11_000);
  const crash = { ...EPISODES.crash(dice, shape, atMs), node };
  const others = Array.from({ length: shape.nodes }, (_, other) => other).filter((other) => other !== node);
  const links = others.flatMap((other) => [[node, other] as const, [other, node] as const]);
  return dice.pick<readonly Fault[]>([
    [{ ...crash, forMs: 3 * downMs }],
    [{ kind: 'cut', atMs, links, forMs: downMs, flapMs: 0 }],
    [{ kind: 'stutter', atMs, node, stoppedMs: downMs, runningMs: dice.whole(5, 1500), forMs: 3 * downMs }],
    [{ kind: 'restore', atMs, node, liveMs: 2000, downMs }],
    [
      { ...crash, forMs: downMs + 1500 },
      { kind: 'wipe', atMs: atMs + downMs, node },
    ],
  ]);
}

/** Halves, one node alone, a bridge between two groups, or one way only. */
function drawCut(dice: Dice, nodes: number): [number, number][] {
  const side = Array.from({ length: nodes }, () => dice.chance(0.5));
  const lonely = dice.whole(0, nodes - 1);
  const bridge = dice.chance(0.25) ? dice.whole(0, nodes - 1) : -1;
  const oneWay = dice.chance(0.35);
  const alone = dice.chance(0.4);
  const isLeft = (node: number): boolean => (alone ? node === lonely : (side[node] ?? false));
  const links: [number, number][] = [];
  for (let from = 0; from < nodes; from++) {
    for (let to = 0; to < nodes; to++) {
      if (from === to || from === bridge || to === bridge) continue;
      if (isLeft(from) && !isLeft(to)) links.push([from, to]);
      if (!oneWay && !isLeft(from) && isLeft(to)) links.push([from, to]);
    }
  }
  return links;
}
