import type { IndexLimits } from '../../../src/features/listings/index/key-indexes.ts';
import { Dice, roll } from '../world/chance.ts';
import type { ClusterShape } from './plan.ts';
import { type Features, seedOf } from './swarm.ts';

/** The cluster of an ordinary plan. Its limits are often small, so that a short run reaches them. */
export function drawShape(seed: number, features: Features): ClusterShape {
  return {
    ...drawNodes(new Dice(seed), features),
    ...(roll(seed, 97) < 0.7 && { isStrict: true as const }),
    ...drawMetadataLog(seed),
    ...drawExchange(seed),
    ...drawHintBytes(seed),
    ...(roll(seed, 9) < 0.5 ? {} : { fullReplyBytes: 0 }),
    indexLimits: drawIndexLimits(seed),
    ...(roll(seed, 181) < 0.6 ? {} : { strippedBytesMax: Math.floor(40 * roll(seed, 182)) }),
    ...(roll(seed, 16) < 0.7 ? {} : { dotLogMax: 2 + Math.floor(40 * roll(seed, 17)) }),
    ...(roll(seed, 18) < 0.8 ? {} : { remembersWrites: true as const }),
    ...(roll(seed, 73) < 0.7 ? {} : { isCold: true as const }),
    ...drawRetirement(seed),
    ...(features.has('upgrade') && { upgraded: 1 + Math.floor(5 * roll(seed, 29)) }),
    ...(features.has('partition-keys') && { hasPartitionKeys: true as const }),
  };
}

/** Mostly few, so that writes meet in them. With many, a run of nine nodes would take minutes. */
const UP_TO_8 = [1, 2, 4, 8];
const UP_TO_1024 = [
  ...[1, 1, 1, 1, 1, 1, 1, 16],
  ...[2, 2, 2, 2, 2, 2, 2, 64],
  ...[4, 4, 4, 4, 4, 4, 4, 256],
  ...[8, 8, 8, 8, 8, 8, 8, 1024],
];

function drawNodes(dice: Dice, features: Features): ClusterShape {
  const usual = dice.chance(0.6) ? 3 : dice.whole(3, 9);
  const nodes = features.has('voter-deaths') ? dice.pick([4, 4, 6, 7]) : usual;
  const n = dice.chance(0.7) ? 3 : dice.whole(1, Math.min(5, nodes));
  const drift = dice.chance(0.3) ? 0.05 : 0.001;
  const offset = dice.chance(0.3) ? 60_000 : 200;
  return {
    nodes,
    n,
    zones: dice.whole(1, 4),
    partitions: dice.pick(nodes === 3 ? UP_TO_1024 : UP_TO_8),
    durability: dice.chance(0.15) ? 'os' : 'flush',
    // Many keys keep the traces of a loss, which the next write of a key would wipe off; few ones make writers meet.
    keys: dice.pick([1, 2, 3, 5, 10, 30, 100]),
    siblings: dice.pick([2, 4, 32]),
    clocks: Array.from({ length: nodes }, () => ({
      rate: 1 + drift * (2 * dice.next() - 1),
      offsetMs: Math.round(offset * (2 * dice.next() - 1)),
    })),
  };
}

function drawMetadataLog(seed: number): Pick<ClusterShape, 'metadataLog'> {
  const after = roll(seed, 1);
  return after < 0.5
    ? {}
    : {
        metadataLog: { compactAfter: 1 + Math.floor(12 * roll(seed, 2)), entriesBehind: Math.floor(4 * roll(seed, 3)) },
      };
}

function drawExchange(seed: number): Pick<ClusterShape, 'exchange'> {
  if (roll(seed, 5) < 0.3) return {};
  const upTo = (most: number, name: number) => 1 + Math.floor(most * roll(seed, name));
  return { exchange: { keys: upTo(8, 6), bytes: upTo(2000, 7), dots: upTo(40, 8) } };
}

function drawHintBytes(seed: number): Pick<ClusterShape, 'hintBytes'> {
  return roll(seed, 10) < 0.7 ? {} : { hintBytes: 1000 + Math.floor(8000 * roll(seed, 11)) };
}

/** In some runs too seldom to matter. */
function drawRetirement(seed: number): Pick<ClusterShape, 'retirementMs'> {
  return roll(seed, 14) < 0.2 ? {} : { retirementMs: Math.round(100 + 3000 * roll(seed, 15) ** 2) };
}

/** Indexes come soon or never. They are built quickly or key by key, and some run out of memory or are soon dropped. */
function drawIndexLimits(seed: number): IndexLimits {
  const dice = new Dice(seedOf(seed, 'listings'));
  return {
    listingsMin: dice.pick([1, 1, 3, 1e9]),
    windowMs: dice.pick([500, 60_000]),
    idleMs: dice.pick([300, 300_000, 300_000]),
    bytesMax: dice.chance(0.8) ? 1e8 : dice.whole(500, 8000),
    stepKeys: dice.pick([1, 4, 1024]),
    pauseMs: dice.pick([1, 20, 200]),
  };
}
