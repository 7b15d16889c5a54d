/** What a node retains while other members are unreachable, and for which of them (docs/inside/dropping-data.md). */

import type { NodeId } from '../core/ids.ts';
import type { CoordinatorDeps } from '../replication/coordinator/coordinator-deps.ts';

export interface Retention {
  /** Keys with tombstones, receipts or expired values that are overdue. */
  readonly keys: number;
  /** The size of that data. Each of the `members` alone keeps all of it from being dropped. */
  readonly bytes: number;
  /** The members that are unreachable, or have yet to get their hints. */
  readonly members: readonly AwaitedMember[];
}

export interface AwaitedMember {
  readonly node: NodeId;
  /** The size of the hints for it, which `bytes` does not include. */
  readonly hintBytes: number;
}

type RetentionDeps = Pick<CoordinatorDeps, 'self' | 'currentView' | 'detector' | 'clock' | 'hints' | 'replicas'>;

/** Reads only totals. */
export function retentionOf({ self, currentView, detector, clock, hints, replicas }: RetentionDeps): Retention {
  const hintBytes = new Map(hints.totals().map(({ target, bytes }) => [target, bytes]));
  const members = (currentView()?.state.members ?? []).flatMap(({ id, number, state }) => {
    if (id === self || state === 'down') return [];
    const isSilent = ['down', 'suspect'].includes(detector.seenAs(id, clock.monotonicMs()));
    return isSilent || hintBytes.has(number) ? [{ node: id, hintBytes: hintBytes.get(number) ?? 0 }] : [];
  });
  return { keys: replicas.retained.keys, bytes: replicas.retained.bytes, members };
}
