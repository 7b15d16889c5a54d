/**
 * A dense run in which two or three clients change the same members, fields and counters, and abandon first attempts.
 * It has a few *stalls* of one node each. Each stall has keys of its own, with a few calls before, in and after it.
 */

import { SKEW_MS_MAX } from '../../../src/replication/membership/failure-detection/peer-clocks.ts';
import { Dice, mix } from '../world/chance.ts';
import { CALM } from '../world/simulated-network.ts';
import { drawAbandonedPuts } from './abandoned-puts.ts';
import { type Links, linksOf } from './links.ts';
import type { ClusterShape, Fault, Plan } from './plan.ts';
import { AFTERMATH_MS, CallDrawer, PRELUDE_MS, type Stall } from './retried-calls.ts';

/** Mixed into the seed. */
const RETRIES = 480_017;
const KEYS_OF_STALL = 6;
/** Longer than any call takes with its retries and its abandoned attempt. */
const SHORT_IDEMPOTENCY_MS = 10_000;

export function drawRetryPlan(seed: number): Plan {
  const dice = new Dice(mix(seed, RETRIES));
  const shape = drawShape(dice);
  const stalls: Stall[] = [];
  let healMs = 0;
  for (let count = dice.whole(1, 3); count > 0; count--) {
    const kind = dice.pick([
      'stored',
      'stored',
      'stored',
      'slow',
      'slow',
      'paused',
      'held',
      'held and cut off',
    ] as const);
    const forMs = dice.whole(250, kind === 'stored' ? 2500 : 1200);
    stalls.push({ kind, node: dice.whole(0, shape.nodes - 1), atMs: healMs + PRELUDE_MS, forMs });
    healMs += PRELUDE_MS + forMs + AFTERMATH_MS + dice.pick([0, 1500]);
  }
  const habits = {
    weak: dice.pick([0, 0, 0.3, 0.8]),
    sloppy: dice.pick([0, 0, 0.5, 1]),
    unnamed: dice.pick([0, 0, 0.2]),
    ageless: dice.pick([0, 0, 0.3]),
    // A summary tells the timestamps of a large value in another way, which matters if the clocks differ.
    large: shape.clocks.some(({ offsetMs }) => offsetMs > SKEW_MS_MAX) ? 0.5 : 0.15,
  };
  const calls = new CallDrawer(dice, shape, habits);
  for (const stall of stalls) for (let count = 0; count < KEYS_OF_STALL; count++) calls.drawKey(stall);
  const faults = [...stalls.flatMap((stall) => faultsOf(dice, stall, shape)), ...drawTroubles(dice, shape, healMs)];
  // Only a pause of its coordinator delays a forwarded put, and the plan does not know the owners.
  const pauses = shape.nodes > shape.n && dice.chance(0.5) ? pausesInTurn(dice, shape, healMs) : [];
  faults.push(...pauses.flatMap((stall) => [...faultsOf(dice, stall, shape), ...missedRetry(dice, stall, shape)]));
  healMs += pauses.length * TURN_MS;
  const racingOperations = drawAbandonedPuts(dice, shape, [...stalls, ...pauses]);
  for (const stall of stalls) calls.drawOldDelete(stall);
  return {
    ...{ seed, shape, healMs, isDense: true, hasLastingLinks: true, operations: [] },
    retriedOperations: calls.drawn,
    racingOperations,
    faults: faults.sort((a, b) => a.atMs - b.atMs),
  };
}

const TURN_MS = 1000;

function pausesInTurn(dice: Dice, { nodes }: ClusterShape, sinceMs: number): readonly Stall[] {
  const forMs = dice.whole(300, 500);
  return Array.from({ length: nodes }, (_, node) => {
    return { kind: 'paused', node, atMs: sinceMs + PRELUDE_MS + node * TURN_MS, forMs };
  });
}

/** The paused owner has the first copy in its socket, and misses the retry, whose replication would remove that copy. */
function missedRetry(dice: Dice, { node, atMs, forMs }: Stall, { nodes }: ClusterShape): readonly Fault[] {
  return dice.chance(0.3) ? [] : [{ kind: 'cut', atMs: atMs + 3, links: linksOf(node, nodes), forMs, flapMs: 0 }];
}

function drawShape(dice: Dice): ClusterShape {
  const nodes = dice.pick([3, 3, 3, 4, 5]);
  return {
    ...{ nodes, n: nodes === 5 && dice.chance(0.5) ? 5 : 3, zones: 1, partitions: dice.pick([1, 2]) },
    ...{ durability: 'flush', keys: 0, siblings: 32, valueBytes: 16_384 },
    clocks: drawOffsets(dice, nodes).map((offsetMs) => ({ rate: 1, offsetMs })),
    ...(dice.chance(0.5) && { fullReplyBytes: 0 }),
    ...(dice.chance(0.1) && { upgraded: 1 }),
    ...(dice.chance(0.15) && { idempotencyMs: SHORT_IDEMPOTENCY_MS }),
  };
}

function drawOffsets(dice: Dice, nodes: number): readonly number[] {
  // A node follows the median if its own clock is far from that. Only clocks on both sides of it stay far apart.
  const [isSpread, first] = [dice.chance(0.15), dice.whole(0, 2)];
  if (isSpread) return Array.from({ length: nodes }, (_, node) => 0.9 * SKEW_MS_MAX * ((first + node) % 3));
  const mostMs = dice.pick([0, 0, 0, 0, 100, 600, 5000]);
  return Array.from({ length: nodes }, () => dice.pick([0, dice.whole(0, mostMs)]));
}

function faultsOf(dice: Dice, { kind, node, atMs, forMs }: Stall, { nodes }: ClusterShape): readonly Fault[] {
  if (kind === 'paused') return [{ kind: 'pause', atMs: atMs - 1, node, forMs }];
  if (kind === 'slow') {
    const others = linksOf(node, nodes).flatMap(([from, to]) => (from === node ? to : []));
    const links = others.flatMap((other) =>
      dice.pick<Links>([[[other, node]], [[other, node]], [[node, other]], [[node, other]], []]),
    );
    return [{ kind: 'lag', atMs: atMs - 1, links, delayMs: Math.min(forMs, dice.whole(100, 600)), forMs }];
  }
  if (kind !== 'held and cut off') return [];
  return [{ kind: 'cut', atMs: atMs - 1, links: linksOf(node, nodes), forMs: forMs + 30, flapMs: 0 }];
}

/** Late messages, a few more cuts and crashes, and the restart that ends an upgrade. */
function drawTroubles(dice: Dice, { nodes, upgraded }: ClusterShape, healMs: number): readonly Fault[] {
  const weather = { ...CALM, jitterMs: dice.pick([0.7, 0.7, 5]), stalls: dice.pick([0, 0, 0.02]) };
  const crash = (node: number, forMs: number): Fault => ({
    ...{ kind: 'crash', atMs: dice.whole(0, healMs), node, forMs },
    ...{ moment: 'now', power: dice.chance(0.5), silent: false },
  });
  const trouble = (): Fault => {
    const [node, atMs, forMs] = [dice.whole(0, nodes - 1), dice.whole(0, healMs), dice.whole(20, 800)];
    if (dice.chance(0.1)) return crash(node, forMs);
    const links = linksOf(node, nodes).filter(() => dice.chance(0.7));
    if (dice.chance(0.25)) return { kind: 'cut', atMs, links, forMs, flapMs: 0 };
    return { kind: 'lag', atMs, links, delayMs: dice.skewed(5, 250), forMs };
  };
  return [
    { kind: 'weather', atMs: 0, weather, forMs: healMs },
    ...(upgraded === undefined ? [] : [crash(0, 10)]),
    ...Array.from({ length: dice.pick([0, 0, 2, 6]) }, trouble),
  ];
}
