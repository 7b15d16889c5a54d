import type { RacingOperation } from '../workloads/racing-clients.ts';
import type { Dice } from '../world/chance.ts';
import type { ClusterShape } from './plan.ts';
import type { Stall } from './retried-calls.ts';

/** More than the eight receipts that a key keeps of writes that were not retried. */
const LATER_WRITES = 10;
const WRITE_EVERY_MS = 15;
/** More than the eight retries that a key remembers during an upgrade, and fewer than the 64 after it. */
const CALLERS = { least: 12, most: 24 };

type Operation = Omit<RacingOperation, 'id'>;

/** For each stall, writes whose first copy appears after its retry or hedge, and after many later writes. */
export function drawAbandonedPuts(
  dice: Dice,
  shape: ClusterShape,
  stalls: readonly Stall[],
): readonly RacingOperation[] {
  const draw = shape.nodes > shape.n ? drawForwarded : drawRetried;
  return stalls.flatMap((stall, key) => draw(dice, shape, stall, key)).map((operation, id) => ({ id, ...operation }));
}

/** One caller or many abandon a put or delete. Only if no node forwards: a keyed first attempt's hedge has no mark. */
function drawRetried(dice: Dice, { nodes, upgraded }: ClusterShape, stall: Stall, key: number): readonly Operation[] {
  const { kind, node, atMs, forMs } = stall;
  const [other, afterMs] = [(node + dice.whole(1, nodes - 1)) % nodes, dice.whole(20, 60)];
  const put = {
    ...plainPut(key, other),
    ...({ isLww: dice.chance(0.3), retries: [], sendsAges: true } as const),
    ...(dice.chance(0.5) && ({ context: 'fresh' } as const)),
  };
  const callers = upgraded === undefined && dice.chance(0.4) ? dice.whole(CALLERS.least, CALLERS.most) : 1;
  const abandoned = Array.from({ length: callers }, (_, caller) => ({
    ...{ ...put, atMs, node, retries: [{ node: other, afterMs: afterMs + caller }] },
    ...(put.context && ({ context: 'earlier' } as const)),
    ...(dice.chance(0.25) && ({ kind: 'delete' } as const)),
    ...(kind.startsWith('held') && { heldMs: forMs }),
  }));
  return [{ ...put, atMs: atMs - 100 }, ...abandoned, ...laterWrites(dice, put, atMs + afterMs + callers)];
}

/** Puts without an `Idempotency-Key` at another node, which hedges them if the stalled node is their first owner. */
function drawForwarded(dice: Dice, { nodes, upgraded }: ClusterShape, stall: Stall, key: number): readonly Operation[] {
  if (upgraded !== undefined || !['paused', 'slow'].includes(stall.kind)) return [];
  const others = Array.from({ length: nodes }, (_, node) => node).filter((node) => node !== stall.node);
  return others.flatMap((node) => {
    const put = plainPut(key * nodes + node, node);
    // With a context, it reads nothing first. A read would show that the owner is slow, and the put would avoid it.
    const hedged = { ...put, atMs: stall.atMs, context: 'earlier' } as const;
    return [{ ...put, atMs: stall.atMs - 100 }, hedged, ...laterWrites(dice, put, stall.atMs + 4 * WRITE_EVERY_MS)];
  });
}

const plainPut = (key: number, node: number) =>
  ({ key, node, kind: 'put', isLww: false, level: 'quorum', sloppy: false, timeoutMs: 2000 }) as const;

function laterWrites(dice: Dice, put: Omit<Operation, 'atMs'>, sinceMs: number): readonly Operation[] {
  return Array.from({ length: LATER_WRITES }, (_, at) => ({
    ...put,
    atMs: sinceMs + (at + 1) * WRITE_EVERY_MS,
    ...(at === LATER_WRITES - 1 && dice.chance(0.5) && ({ kind: 'delete' } as const)),
  }));
}
