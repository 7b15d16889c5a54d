import { STALLED_MS } from '../../../src/replication/membership/failure-detection/failure-detector.ts';
import { type Traffic, TrafficDraw } from '../workloads/bad-node-traffic.ts';
import { Dice, mix } from '../world/chance.ts';
import type { ClusterShape, Fault, Plan } from './plan.ts';

/** A time in which one node is bad, or recovers. Times are those of the plan. */
export interface BadSpell {
  readonly node: number;
  readonly ailment: Ailment;
  readonly atMs: number;
  /** When the fault ends. The node then needs up to {@link RECOVERY_MS} to count as healthy. */
  readonly endMs: number;
}

/** Mixed into the seed. */
const BAD_NODE = 680_068;
/** By then all nodes know the settings of the buckets. */
const START_MS = 100;
const WARM_UP_MS = 2000;
/** Requests per second. */
const RATE_MAX = 400;
const RATE_MIN = 20;
/** Clients leave a node this long before its fault, so that none of their requests is in flight there. */
const NOTICE_MS = 100;
const RECOVERY_MS = 5000;
/** Until the others have forgotten the last call that timed out, a second bad node would be one of two. */
const BETWEEN_SPELLS_MS = RECOVERY_MS + STALLED_MS;

/** Whether clients may use the node at this time. */
export const isHealthy = (spells: readonly BadSpell[], node: number, atMs: number): boolean =>
  !spells.some((spell) => spell.node === node && atMs >= spell.atMs - NOTICE_MS && atMs < spell.endMs + RECOVERY_MS);

/**
 * A warm cluster with `n=3` in which one node goes bad, while clients use the others with default quorums. In some runs
 * the node recovers, and in some another one follows it.
 */
export function drawBadNodePlan(seed: number): Plan {
  const dice = new Dice(mix(seed, BAD_NODE));
  const shape = drawShape(dice);
  const first = drawSpell(dice, shape, START_MS + WARM_UP_MS);
  const second = dice.chance(0.2) ? [drawSpell(dice, shape, first.endMs + BETWEEN_SPELLS_MS)] : [];
  const spells = [first, ...second];
  const last = spells.at(-1) ?? first;
  const watchedMs = last.ailment === 'return' || (last.ailment !== 'kill' && dice.chance(0.5)) ? 2000 : 0;
  const lastRequestMs = last.endMs + watchedMs;
  const healMs = lastRequestMs + NOTICE_MS;
  const slowness = dice.pick([1, 1, 4]);
  const nodes = nodesOf(shape);
  const faults = [
    ...nodes.flatMap((node) => (slowness === 1 ? [] : slowDisk(node, 0, healMs, slowness))),
    ...spells.flatMap((spell) => AILMENTS[spell.ailment](dice, spell, nodes)),
  ];
  const traffic = drawTraffic(dice, shape, spells, lastRequestMs);
  return { seed, shape, healMs, spells, faults, hasLastingLinks: true, ...traffic };
}

function drawShape(dice: Dice): ClusterShape {
  const nodes = dice.pick([3, 5]);
  return {
    nodes,
    n: 3,
    zones: dice.pick([1, 1, 3]),
    partitions: dice.pick([8, 16]),
    durability: 'flush',
    keys: dice.pick([3, 50]),
    siblings: 100,
    remembersWrites: true,
    clocks: Array.from({ length: nodes }, () => ({ rate: 1, offsetMs: dice.whole(-50, 50) })),
    ...(dice.chance(0.25) && { fullReplyBytes: 0 }),
  };
}

const nodesOf = ({ nodes }: ClusterShape): readonly number[] => Array.from({ length: nodes }, (_, node) => node);

function drawSpell(dice: Dice, { nodes }: ClusterShape, fromMs: number): BadSpell {
  const atMs = fromMs + dice.whole(0, 500);
  const ailment = dice.pick(AILMENT_NAMES);
  return { node: dice.whole(0, nodes - 1), ailment, atMs, endMs: atMs + dice.whole(1500, 4000) };
}

/** The rate is high in the warm-up, so that the nodes learn their hedge delays, and low between two spells. */
function drawTraffic(dice: Dice, shape: ClusterShape, spells: readonly BadSpell[], endMs: number): Traffic {
  const traffic = new TrafficDraw(dice, shape.keys, shape.nodes === shape.n);
  const nodes = nodesOf(shape);
  const rate = dice.pick([RATE_MIN, 100, RATE_MAX]);
  const rateAt = (atMs: number): number => {
    if (atMs < START_MS + WARM_UP_MS) return RATE_MAX;
    return spells.some((spell) => atMs > spell.atMs - 500 && atMs < spell.endMs + 2000) ? rate : RATE_MIN;
  };
  // Requests arrive as a Poisson process.
  const pauseMs = (perSecond: number): number => (-1000 * Math.log(1 - dice.next())) / perSecond;
  for (let atMs = START_MS; atMs < endMs; atMs += pauseMs(rateAt(atMs)))
    traffic.add(atMs, dice.pick(nodes.filter((node) => isHealthy(spells, node, atMs))));
  return traffic.drawn;
}

type Draw = (dice: Dice, spell: BadSpell, nodes: readonly number[]) => readonly Fault[];
type Links = readonly (readonly [from: number, to: number])[];

export const AILMENT_NAMES = [
  'kill',
  'freeze',
  'stutter',
  'slow disk',
  'slow link',
  'loss of what it sends',
  'loss of what it receives',
  'starved CPU',
  'return',
] as const;
type Ailment = (typeof AILMENT_NAMES)[number];

const AILMENTS: Readonly<Record<Ailment, Draw>> = {
  kill: (dice, spell) => [crash(dice, spell)],
  freeze: (_, { node, atMs, endMs }) => [{ kind: 'pause', node, atMs, forMs: endMs - atMs }],
  stutter: (dice, { node, atMs, endMs }) => [stutter(node, atMs, endMs, 200, dice.pick([200, 200, 1200]))],
  'slow disk': (dice, { node, atMs, endMs }) => [slowDisk(node, atMs, endMs, dice.pick([100, 750, 750, 2500]))],
  'slow link': (dice, { node, atMs, endMs }, nodes) => {
    const links = dice.pick([[from], [to], [from, to]]).flatMap((direction) => direction(node, nodes));
    return [{ kind: 'lag', atMs, links, delayMs: dice.pick([30, 200, 200]), forMs: endMs - atMs }];
  },
  'loss of what it sends': (dice, spell, nodes) => [cut(dice, spell, from(spell.node, nodes))],
  'loss of what it receives': (dice, spell, nodes) => [cut(dice, spell, to(spell.node, nodes))],
  'starved CPU': (dice, { node, atMs, endMs }) => [starve(dice, node, atMs, endMs)],
  // A process that has just started is short of processor time, too.
  return: (dice, spell) => [crash(dice, spell), starve(dice, spell.node, spell.endMs + 1, spell.endMs + 1500)],
};

const from = (node: number, nodes: readonly number[]): Links =>
  nodes.filter((other) => other !== node).map((other) => [node, other]);

const to = (node: number, nodes: readonly number[]): Links => from(node, nodes).map(([, other]) => [other, node]);

function crash(dice: Dice, { node, atMs, endMs }: BadSpell): Fault {
  const isMachineLost = dice.chance(0.5);
  return { kind: 'crash', node, atMs, moment: 'now', power: isMachineLost, silent: isMachineLost, forMs: endMs - atMs };
}

/** Of all links in that direction, or of only one. */
function cut(dice: Dice, { atMs, endMs }: BadSpell, links: Links): Fault {
  return { kind: 'cut', atMs, links: dice.chance(0.7) ? links : [dice.pick(links)], forMs: endMs - atMs, flapMs: 0 };
}

function slowDisk(node: number, atMs: number, endMs: number, slowness: number): Fault {
  return { kind: 'disk', node, atMs, slowness, isFull: false, readErrors: 0, forMs: endMs - atMs };
}

function stutter(node: number, atMs: number, endMs: number, stoppedMs: number, runningMs: number): Fault {
  return { kind: 'stutter', node, atMs, stoppedMs, runningMs, forMs: endMs - atMs };
}

const starve = (dice: Dice, node: number, atMs: number, endMs: number): Fault =>
  stutter(node, atMs, endMs, dice.pick([20, 50, 95]), 5);
