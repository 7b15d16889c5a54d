import type { QuorumLevel } from '../../../src/core/quorum/quorum-spec.ts';
import { drawLinearizableOperations } from '../workloads/linearizable-keys.ts';
import type { RacingOperation } from '../workloads/racing-clients.ts';
import { Dice, mix } from '../world/chance.ts';
import { CALM } from '../world/simulated-network.ts';
import { linksOf } from './links.ts';
import type { ClusterShape, Fault, Plan } from './plan.ts';
import { drawRetryPlan } from './retry-plan.ts';

/** Mixed into the seed. */
const DENSE = 670_067;
/** By then all nodes know the settings of the buckets. */
const START_MS = 60;
const RACES = 10;
/** A key remembers eight receipts, and a retry is promised nothing beyond them. */
const WRITES_MAX = 8;
const LINEARIZABLE_MAX = 60;
/** The share of the seeds that draw abandoned operations on counters, sets and maps. */
const RETRY_SHARE = 0.35;

export function drawDensePlan(seed: number): Plan {
  return new Dice(mix(seed, DENSE) + 2).chance(RETRY_SHARE) ? drawRetryPlan(seed) : drawRacePlan(seed);
}

/**
 * A short run in which nearly every request races another one, among messages that are late by more than a hedge delay.
 * Each eventual key gets only a few writes, because a further blind write would excuse any loss before it.
 */
export function drawRacePlan(seed: number): Plan {
  const dice = new Dice(mix(seed, DENSE));
  // With room for one value, a put that has read one owner often finds its key full, and then reads a majority.
  const fillsKeys = new Dice(mix(seed, DENSE) + 1).chance(0.05);
  const shape = { ...drawShape(dice), ...(fillsKeys && { siblings: 1 }) };
  const healMs = dice.pick([600, 1000, 2000]);
  const agreedOperations = dice.chance(0.2)
    ? drawLinearizableOperations({ seed, shape, healMs }).slice(-LINEARIZABLE_MAX)
    : [];
  const outages = drawOutages(dice, shape, healMs);
  const losesFolder = outages.some(({ kind }) => kind === 'wipe');
  const habits = {
    ...drawHabits(dice, losesFolder),
    ...(new Dice(mix(seed, DENSE) + 3).chance(0.25) && REGISTERS),
    ...(fillsKeys && { lww: 0, keyed: 0, blind: 1, readsOne: 0.8 }),
  };
  const races = Array.from({ length: agreedOperations.length > 0 ? 0 : RACES }, (_, key) =>
    drawRace(dice, shape, habits, key, between(dice, START_MS, 0.8 * healMs)),
  );
  const plan: Plan = {
    seed,
    shape,
    healMs,
    isDense: true,
    hasLastingLinks: true,
    operations: [],
    racingOperations: races.flat().map((operation, id) => ({ id, ...operation })),
    agreedOperations,
    faults: [...drawDelays(dice, shape, healMs), ...outages].sort((a, b) => a.atMs - b.atMs),
  };
  const hasForwardedPuts = shape.nodes > shape.n && races.length > 0;
  return hasForwardedPuts && dice.chance(0.2) ? inWaves(plan) : plan;
}

/** Long enough for the receipts of forwarded puts to be spent. */
const WAVE_MS = 11_000;
const WAVES = 4;

/** Spreads the requests over several waves, each of which has the same faults. A disk is lost only in the first. */
function inWaves({ healMs, racingOperations = [], faults, ...plan }: Plan): Plan {
  const delayed = <T extends { atMs: number }>(one: T, wave: number): T => ({
    ...one,
    atMs: one.atMs + wave * WAVE_MS,
  });
  const faultsOf = (wave: number): readonly Fault[] =>
    faults.filter(({ kind }) => wave === 0 || kind !== 'wipe').map((one) => delayed(one, wave));
  return {
    ...plan,
    healMs: healMs + (WAVES - 1) * WAVE_MS,
    racingOperations: racingOperations.map((one) => delayed(one, one.id % WAVES)),
    faults: Array.from({ length: WAVES }, (_, wave) => faultsOf(wave)).flat(),
  };
}

const between = (dice: Dice, least: number, most: number): number => least + (most - least) * dice.next();

function drawShape(dice: Dice): ClusterShape {
  const nodes = dice.pick([3, 3, 3, 4, 4, 4, 5, 5, 6, 7]);
  const offsetMs = dice.pick([0, 0, 100, 600, 180_000]);
  const rates = offsetMs > 0 && dice.chance(0.6) ? [0.95, 1, 1.05] : [1];
  return {
    nodes,
    n: nodes >= 5 && dice.chance(0.5) ? 5 : dice.pick([3, 3, 3, 3, 3, 3, 3, 2, 1, Math.min(4, nodes)]),
    zones: dice.pick([1, 1, 2, 3]),
    partitions: dice.pick([1, 2]),
    durability: 'flush',
    keys: 0,
    siblings: 32,
    clocks: Array.from({ length: nodes }, () => ({
      rate: dice.pick(rates),
      offsetMs: Math.round(between(dice, 0, offsetMs)),
    })),
    ...(dice.chance(0.5) && { fullReplyBytes: 0 }),
    ...(dice.chance(0.08) && { upgraded: 1 }),
  };
}

/** How the clients of one run write. The numbers are shares of their writes. */
interface Habits {
  readonly lww: number;
  readonly keyed: number;
  readonly blind: number;
  readonly deletes: number;
  readonly expiry: number;
  readonly sloppy: number;
  readonly readsOne: number;
  readonly levels: readonly QuorumLevel[];
  /** The numbers of reads that a key may get. */
  readonly reads: readonly number[];
}

/** Default requests without contexts, which must have one order. */
const REGISTERS: Partial<Habits> = {
  ...{ lww: 0, blind: 1, deletes: 0.4, expiry: 0, sloppy: 0, readsOne: 0 },
  ...{ levels: ['quorum'], reads: [6, 12] },
};

/** A hint may be all that is left of a write after a folder is lost, and no quorum read would find it. */
function drawHabits(dice: Dice, losesFolder: boolean): Habits {
  return {
    lww: dice.pick([0, 0, 0.3, 1]),
    keyed: dice.pick([0, 0.5, 0.8, 1]),
    blind: dice.pick([0.3, 0.6, 0.8, 1]),
    deletes: dice.pick([0, 0.25, 0.45]),
    expiry: dice.pick([0, 0, 0, 0.4]),
    sloppy: losesFolder ? 0 : dice.pick([0, 0.5, 1]),
    readsOne: dice.pick([0, 0, 0, 0.5]),
    levels: dice.pick<readonly QuorumLevel[]>([
      ['quorum'],
      ['quorum'],
      ['quorum', 'one'],
      ['quorum', 'one', 'one', 'one'],
      ['quorum', 'one', 'local_quorum', 'local_quorum'],
    ]),
    reads: [0, 0, 2, 6],
  };
}

/** The requests for one key. */
function drawRace(
  dice: Dice,
  { nodes }: ClusterShape,
  habits: Habits,
  key: number,
  startMs: number,
): readonly Omit<RacingOperation, 'id'>[] {
  const spanMs = dice.pick([4, 20, 80, 300]);
  const isLww = dice.chance(habits.lww);
  const follows = dice.pick([0, 0.5, 1]);
  const aNode = (): number => dice.whole(0, nodes - 1);
  const request = (withinMs: number) => ({ key, isLww, node: aNode(), atMs: startMs + withinMs * dice.next() });
  const write = (): Omit<RacingOperation, 'id'> => ({
    ...request(spanMs),
    kind: dice.chance(habits.deletes) ? 'delete' : 'put',
    level: dice.pick(habits.levels),
    sloppy: dice.chance(habits.sloppy),
    timeoutMs: dice.chance(0.05) ? dice.whole(2, 60) : 1000,
    ...(dice.chance(habits.readsOne) && { readsOne: true }),
    ...(dice.chance(follows) && { follows: true }),
    ...(!dice.chance(habits.blind) && { context: dice.pick(['fresh', 'earlier'] as const) }),
    ...(dice.chance(habits.expiry) && { ttlMs: dice.whole(1, spanMs) }),
    ...(dice.chance(habits.keyed) && {
      retries: Array.from({ length: dice.whole(0, 3) }, () => ({ node: aNode(), afterMs: dice.skewed(0, 2 * spanMs) })),
    }),
  });
  const read = (): Omit<RacingOperation, 'id'> => ({
    ...request(2 * spanMs),
    kind: 'get',
    level: dice.chance(0.2) ? 'one' : 'quorum',
    sloppy: false,
    timeoutMs: 1000,
  });
  const writes = Array.from({ length: Math.min(dice.whole(2, WRITES_MAX), dice.whole(2, WRITES_MAX)) }, write);
  return [...writes, ...Array.from({ length: dice.pick(habits.reads) }, read)].sort((a, b) => a.atMs - b.atMs);
}

/** Late and lost messages, and slow links, disks and processes. */
function drawDelays(dice: Dice, { nodes }: ClusterShape, healMs: number): readonly Fault[] {
  const [jitterMs, stalls, loss] = [dice.pick([0.7, 5]), dice.pick([0, 0.02, 0.1]), dice.pick([0, 0, 0.05, 0.2])];
  const weather = { ...CALM, jitterMs, stalls, loss };
  const delay = (): Fault => {
    const [node, atMs] = [dice.whole(0, nodes - 1), between(dice, START_MS, healMs)];
    if (dice.chance(0.1)) return { kind: 'pause', atMs, node, forMs: dice.whole(5, 120) };
    const forMs = dice.whole(10, 400);
    if (dice.chance(0.1))
      return { kind: 'disk', atMs, node, slowness: dice.whole(5, 80), isFull: false, readErrors: 0, forMs };
    const share = dice.pick([0.5, 1]);
    const links = linksOf(node, nodes).filter(() => dice.chance(share));
    return { kind: 'lag', atMs, links, delayMs: dice.skewed(5, 150), forMs };
  };
  return [
    { kind: 'weather', atMs: START_MS, weather, forMs: healMs },
    ...Array.from({ length: dice.pick([2, 8, 20]) }, delay),
  ];
}

/** Faults after which a node may miss a majority. Half of the runs have none, so that more is promised in them. */
function drawOutages(dice: Dice, { nodes, n, upgraded }: ClusterShape, healMs: number): readonly Fault[] {
  const crash = (node: number, atMs: number, forMs: number): Fault => ({
    kind: 'crash',
    atMs,
    node,
    moment: dice.pick(['now', 'sending'] as const),
    power: dice.chance(0.5),
    silent: dice.chance(0.2),
    forMs,
  });
  const outage = (): Fault => {
    const [node, atMs, forMs] = [dice.whole(0, nodes - 1), between(dice, START_MS, 0.7 * healMs), dice.next() * healMs];
    const which = dice.next();
    if (which < 0.4) return crash(node, atMs, forMs);
    if (which < 0.5) return { kind: 'reset', atMs, from: node, to: dice.whole(0, nodes - 1) };
    if (which < 0.55) return { kind: 'wipe', atMs, node };
    if (which < 0.7 && nodes > n) return { kind: 'move', atMs, node, draw: dice.whole(0, 999), n: undefined };
    const share = dice.pick([0.5, 1]);
    return { kind: 'cut', atMs, links: linksOf(node, nodes).filter(() => dice.chance(share)), forMs, flapMs: 0 };
  };
  const upgrade = upgraded === undefined ? [] : [crash(0, between(dice, START_MS, 0.4 * healMs), 10)];
  return [...upgrade, ...Array.from({ length: dice.pick([0, 0, 0, 1, 2, 4]) }, outage)];
}
