import type { Dot } from '../../../core/causality/dot.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import type { Removal } from '../../../core/key-change.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';

/**
 * Tells a continuous backup of the removals that leave no trace in a version (rule removals-are-recorded).
 *
 * The proposer sends such a removal with an accept, if need be of the unchanged version. So it is ordered like a write:
 * a quorum has recorded it before any later write is chosen. A message of its own could arrive after that write.
 */
export interface RemovalRecorder {
  /** False without a follower, and while a node of the previous release may be an acceptor. */
  readonly needsQuorum: boolean;
  /** Legacy: whether this node records a removal by itself, if it has received it from the client. */
  readonly recordsAlone: boolean;
  /** `dot`: that of the version with which the removal came. */
  onAccepted(address: KeyAddress, dot: Dot, removal: Removal): void;
  recordAlone(key: ObjectKey): void;
}
