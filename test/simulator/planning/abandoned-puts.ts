import type { RacingOperation } from '../workloads/racing-clients.ts';
import type { Dice } from '../world/chance.ts';
import type { ClusterShape } from './plan.ts';
import type { Stall } from './retried-calls.ts';

/** More than the eight receipts that a key keeps of writes that were not retried. */
const LATER_WRITES = 10;
const WRITE_EVERY_MS = 15;
/** More than the eight receipts of other writes. */
const CALLERS = { least: 12, most: 24 };
/** Enough retries for the marks of a key to need pages. */
const CROWD = { least: 70, most: 90 };
/** A stall's faults begin 1 ms early, and a blind put with an `Idempotency-Key` first reads for two round trips. */
const LEAD_MS = { least: 2.8, most: 3.6 };
/** As the Node client sends its writes with `retryWrites`. */
const KEYED = { retries: [], sendsAges: true } as const;

type Operation = Omit<RacingOperation, 'id'>;

/** For each stall, writes whose first copy appears after its retry, and after many later writes. */
export function drawAbandonedPuts(
  dice: Dice,
  shape: ClusterShape,
  stalls: readonly Stall[],
): readonly RacingOperation[] {
  const retried = stalls.flatMap((stall, key) => drawRetried(dice, shape, stall, key));
  const forwarded = stalls.flatMap((stall, at) =>
    drawForwarded(dice, shape, stall, stalls.length + 2 * at * shape.nodes),
  );
  return [...retried, ...forwarded].map((operation, id) => ({ id, ...operation }));
}

/** One caller or many abandon a put or delete. */
function drawRetried(dice: Dice, { nodes }: ClusterShape, stall: Stall, key: number): readonly Operation[] {
  const { kind, node, atMs, forMs } = stall;
  const [other, afterMs] = [(node + dice.whole(1, nodes - 1)) % nodes, dice.whole(20, 60)];
  const put = {
    ...plainPut(key, other),
    ...KEYED,
    isLww: dice.chance(0.3),
    ...(dice.chance(0.5) && ({ context: 'fresh' } as const)),
  };
  const { least, most } = dice.chance(0.25) ? CROWD : CALLERS;
  const callers = dice.chance(0.4) ? dice.whole(least, most) : 1;
  const abandoned = Array.from({ length: callers }, (_, caller) => ({
    ...{ ...put, atMs, node, retries: [{ node: other, afterMs: afterMs + caller }] },
    ...(put.context && ({ context: 'earlier' } as const)),
    ...(dice.chance(0.25) && ({ kind: 'delete' } as const)),
    ...(kind.startsWith('held') && { heldMs: forMs }),
  }));
  return [{ ...put, atMs: atMs - 100 }, ...abandoned, ...laterWrites(dice, put, atMs + afterMs + callers)];
}

/** Puts at the other nodes, which may forward them to the stalled one. Each node has two keys, from `firstKey` on. */
function drawForwarded(dice: Dice, { nodes, n }: ClusterShape, stall: Stall, firstKey: number): readonly Operation[] {
  if (nodes === n || !['paused', 'slow'].includes(stall.kind)) return [];
  const others = Array.from({ length: nodes }, (_, node) => node).filter((node) => node !== stall.node);
  const [beforeMs, laterMs] = [stall.atMs - 100, stall.atMs + 4 * WRITE_EVERY_MS];
  return others.flatMap((node) => {
    const put = plainPut(firstKey + 2 * node, node);
    const keyed = { ...put, ...KEYED, key: put.key + 1 };
    // A read during the stall would show that the owner is slow, and the put would avoid it. With a context, it reads
    // nothing. The blind put reads just before the stall, and its client retries it.
    const leadMs = LEAD_MS.least + (LEAD_MS.most - LEAD_MS.least) * dice.next();
    return [
      { ...put, atMs: beforeMs },
      { ...put, atMs: stall.atMs, context: 'earlier' } as const,
      ...laterWrites(dice, put, laterMs),
      { ...keyed, atMs: beforeMs },
      { ...keyed, atMs: stall.atMs - leadMs, retries: [{ node, afterMs: dice.whole(20, 40) }] },
      // The late copy of a blind put loses to a later put, so only a delete shows it.
      ...laterWrites(dice, keyed, laterMs, 1),
    ];
  });
}

const plainPut = (key: number, node: number) =>
  ({ key, node, kind: 'put', isLww: false, level: 'quorum', sloppy: false, timeoutMs: 2000 }) as const;

function laterWrites(
  dice: Dice,
  put: Omit<Operation, 'atMs'>,
  sinceMs: number,
  deleteChance = 0.5,
): readonly Operation[] {
  return Array.from({ length: LATER_WRITES }, (_, at) => ({
    ...put,
    atMs: sinceMs + (at + 1) * WRITE_EVERY_MS,
    ...(at === LATER_WRITES - 1 && dice.chance(deleteChance) && ({ kind: 'delete' } as const)),
  }));
}
