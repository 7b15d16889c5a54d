import { groupedBy } from '../../../../src/core/lists.ts';
import type { Plan } from '../../planning/plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import { Dice } from '../../world/chance.ts';
import { type Absence, absencesIn, drawVisit } from './absence.ts';
import { drawQuorums, type Quorums } from './call.ts';
import { oftenSynchronised } from './clock-bounds.ts';

export const BUCKET_TTL_MS = 3000;
/** These are set up first. All other buckets of sessions keep siblings. */
export const SESSION_BUCKETS = {
  'touches-lww': { conflict: 'lww', ttl: `${BUCKET_TTL_MS / 1000}s` },
  'touches-linearizable': { conflict: 'refuse', ttl: `${BUCKET_TTL_MS / 1000}s` },
} as const;
/** No clock jumps that far. */
const MONTH_MS = 30 * 86_400_000;

export interface SessionOperation {
  readonly id: number;
  readonly atMs: number;
  readonly node: number;
  readonly bucket: string;
  readonly key: string;
  /** A session is a value with one `put`, or a set that each `add` prolongs. `delete` and `replace` end it. */
  readonly kind: 'put' | 'touch' | 'add' | 'remove' | 'get' | 'delete' | 'replace';
  /** For `remove`: the `add` whose member it removes. */
  readonly added?: number;
  readonly quorums: Quorums;
  readonly ttl: number | 'never' | 'bucket';
}

export function withSessions(plan: Plan): Plan {
  const dice = new Dice(seedOf(plan.seed, 'touches'));
  const sessionOperations = Array.from({ length: dice.whole(15, 40) }, (_, number) => drawSession(dice, plan, number))
    .flat()
    .filter(({ atMs }) => atMs < plan.healMs)
    .map((operation, id) => ({ ...operation, id }));
  const removals = drawRemovals(dice, plan, sessionOperations);
  return { ...plan, shape: oftenSynchronised(plan), sessionOperations: [...sessionOperations, ...removals] };
}

/** In half of the sets, all members but the first are removed at about the same time, at any nodes. */
function drawRemovals(dice: Dice, plan: Plan, operations: readonly SessionOperation[]): readonly SessionOperation[] {
  const additions = operations.filter(({ kind }) => kind === 'add');
  const sets = [...groupedBy(additions, ({ key }) => key).values()].filter(() => dice.chance(0.5));
  const removals = sets.flatMap(([, ...later]) => {
    const atMs = Math.max(0, ...later.map((one) => one.atMs)) + dice.whole(20, 500);
    return later.map((one) => ({
      ...one,
      kind: 'remove' as const,
      added: one.id,
      atMs: atMs + dice.skewed(0, 5),
      node: dice.whole(0, plan.shape.nodes - 1),
      ttl: 'bucket' as const,
    }));
  });
  return removals.filter(({ atMs }) => atMs < plan.healMs).map((one, i) => ({ ...one, id: operations.length + i }));
}

/** Adds sessions that begin before a node's absence, and expire or are prolonged during it. */
export function withSessionsAcrossAbsences(plan: Plan): Plan {
  const dice = new Dice(seedOf(plan.seed, 'touches') + 1);
  const added = absencesIn(plan).flatMap((absence, index) =>
    Array.from({ length: 10 }, (_, number) => drawSessionAcross(dice, plan, absence, `a${index}${number}`)).flat(),
  );
  const all = [...(plan.sessionOperations ?? []), ...added].filter(({ atMs }) => atMs < plan.healMs);
  return { ...plan, sessionOperations: all.map((operation, id) => ({ ...operation, id })) };
}

function drawSessionAcross(
  dice: Dice,
  plan: Plan,
  absence: Absence,
  key: string,
): readonly Omit<SessionOperation, 'id'>[] {
  const bucket = dice.pick([dice.pick(Object.keys(SESSION_BUCKETS)), `touches-${key}`, 'touches-sets']);
  const [begin, prolong] = bucket === 'touches-sets' ? (['add', 'add'] as const) : (['put', 'touch'] as const);
  const ttl = dice.whole(500, 8000);
  const beginMs = Math.max(0, absence.fromMs - dice.whole(0, 500));
  const at = (atMs: number) => ({ atMs, node: dice.whole(0, plan.shape.nodes - 1), quorums: drawQuorums(dice) });
  const visit = () => ({ ...drawVisit(dice, plan, absence), quorums: dice.pick(['one', 'one', 'strict'] as const) });
  const later = [at(beginMs + ttl * dice.next()), visit(), visit()];
  const first = { ...at(beginMs), bucket, key, kind: begin, ttl };
  return [
    // A set begins with two members, since owners treat the last entry of an expired value differently.
    ...(begin === 'add' ? [first, first] : [first]),
    ...later.map((one) => ({
      ...one,
      bucket,
      key,
      kind: dice.pick([prolong, prolong, 'get'] as const),
      ttl: MONTH_MS,
    })),
  ];
}

function drawSession(dice: Dice, { shape, healMs }: Plan, number: number): readonly Omit<SessionOperation, 'id'>[] {
  // In a bucket of its own, a session has the bucket's first touch.
  const bucket = dice.pick([...Object.keys(SESSION_BUCKETS), 'touches-siblings', `touches-${number}`, 'touches-sets']);
  const isSet = bucket === 'touches-sets';
  const later = isSet
    ? (['add', 'add', 'add', 'get'] as const)
    : (['touch', 'touch', 'get', dice.pick(['touch', 'get', 'get', 'delete', 'replace'] as const)] as const);
  const longShare = dice.pick([0, 0.5, 1, 1]);
  let nextMs = 0.8 * healMs * dice.next();
  return Array.from({ length: dice.whole(2, 9) }, (_, step) => {
    const atMs = nextMs;
    const usesDefault = bucket in SESSION_BUCKETS && dice.chance(0.2);
    const shortMs = usesDefault ? BUCKET_TTL_MS : dice.whole(200, isSet ? 8000 : 4000);
    const isLong = step > 0 && dice.chance(longShare);
    // The next request races this one, or its expiry, or comes in between.
    nextMs += dice.pick([dice.skewed(0, 30), shortMs - dice.skewed(0, 200), dice.whole(0, 800), dice.whole(0, 2000)]);
    return {
      atMs,
      node: dice.whole(0, shape.nodes - 1),
      bucket,
      key: `s${number}`,
      kind: step > 0 ? dice.pick(later) : isSet ? 'add' : 'put',
      quorums: drawQuorums(dice),
      ttl: isLong ? dice.pick([MONTH_MS, 'never'] as const) : usesDefault ? 'bucket' : shortMs,
    };
  });
}
