import type { DotSet } from '../../../../core/causality/dot-set.ts';
import type { Retirement } from '../../../../core/causality/retirement.ts';
import type { NodeId } from '../../../../core/ids.ts';
import type { Clock } from '../../../../platform/contracts/ports.ts';
import type { Calls } from '../../../../platform/rpc/calls.ts';
import type { Admit } from '../../../replica/preconditions.ts';
import type { RepairDeps } from '../../repair-deps.ts';
import type { ContentChecks } from '../content-checks.ts';
import type { InSyncPeers } from '../in-sync-peers.ts';
import type { SyncLimits } from './sent-keys.ts';

/**
 * For the handlers in this folder. Each reply shows clock and objects of one moment, and is sent once that state is
 * flushed: otherwise a power cut could take back a write that the peer believes to be here (rule sync-flushed-only).
 */
export interface SyncHandlerDeps extends RepairDeps<'store' | 'replicas' | 'pacer'> {
  readonly calls: Pick<Calls, 'isStopped'>;
  readonly limits: SyncLimits;
  readonly digest: (causalClock: DotSet) => bigint;
  readonly retirements: () => Iterable<Retirement>;
  readonly admit: Admit;
  /** Without an incarnation this node shares nothing: its folder may be an older copy (rule agreed-retirement). */
  readonly hasIncarnation: () => boolean;
  /** Distinguishes this process from earlier ones (rule sync-within-one-run). Any 32 bits. */
  readonly runId: number;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly contents: Pick<ContentChecks, 'prepare' | 'compared'>;
  /** Called when a peer's request has shown that nothing differs, which saves this node a sync. */
  readonly noteInSync: (peer: NodeId) => void;
  readonly inSync: InSyncPeers;
}
