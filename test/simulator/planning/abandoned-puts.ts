import type { RacingOperation } from '../workloads/racing-clients.ts';
import type { Dice } from '../world/chance.ts';
import type { ClusterShape } from './plan.ts';
import type { Stall } from './retried-calls.ts';

/** More than the eight receipts that a key keeps of writes that were not retried. */
const LATER_WRITES = 10;
const WRITE_EVERY_MS = 15;

/**
 * For each stall, a put or delete whose first attempt appears after its retry and many later writes. None if nodes
 * forward puts or are being upgraded: a key then remembers only eight writes (docs/retries.md).
 */
export function drawAbandonedPuts(
  dice: Dice,
  { nodes, n, upgraded }: ClusterShape,
  stalls: readonly Stall[],
): readonly RacingOperation[] {
  if (nodes > n || upgraded !== undefined) return [];
  const operations = stalls.flatMap(({ kind, node, atMs, forMs }, key): Omit<RacingOperation, 'id'>[] => {
    const [other, afterMs] = [(node + dice.whole(1, nodes - 1)) % nodes, dice.whole(20, 60)];
    const put = {
      ...({ key, node: other, kind: 'put', level: 'quorum', sloppy: false, timeoutMs: 2000 } as const),
      ...({ isLww: dice.chance(0.3), retries: [], sendsAges: true } as const),
      ...(dice.chance(0.5) && ({ context: 'fresh' } as const)),
    };
    const abandoned = {
      ...{ ...put, atMs, node, retries: [{ node: other, afterMs }] },
      ...(put.context && ({ context: 'earlier' } as const)),
      ...(dice.chance(0.25) && ({ kind: 'delete' } as const)),
      ...(kind.startsWith('held') && { heldMs: forMs }),
    };
    const later = Array.from({ length: LATER_WRITES }, (_, at) => ({
      ...put,
      atMs: atMs + afterMs + (at + 1) * WRITE_EVERY_MS,
      ...(at === LATER_WRITES - 1 && dice.chance(0.5) && ({ kind: 'delete' } as const)),
    }));
    return [{ ...put, atMs: atMs - 100 }, abandoned, ...later];
  });
  return operations.map((operation, id) => ({ id, ...operation }));
}
