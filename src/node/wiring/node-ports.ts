import type { TokenMac } from '../../core/contexts/context-token.ts';
import type { IndexLimits } from '../../features/listings/index/key-indexes.ts';
import type {
  Clock,
  Logger,
  PeerSecurity,
  ProcessPort,
  Random,
  Store,
  Transport,
} from '../../platform/contracts/ports.ts';
import type { Pacer } from '../../platform/scheduling/pacer.ts';
import type { TickBudget } from '../../platform/scheduling/tick-budget.ts';
import type { MetadataLogLimits } from '../../replication/membership/raft-group/raft-storage.ts';
import type { SyncLimits } from '../../replication/repair/anti-entropy/messages/sent-keys.ts';

/** The ports of a node: its only dependencies on the outside world. */
export interface NodePorts {
  readonly clock: Clock;
  /** The pacer that the store's compactions use too. Default: a new one. */
  readonly pacer?: Pacer;
  /** The budget that the servers for clients use too. Default: a new one, on the clock's timers. */
  readonly tickBudget?: TickBudget;
  readonly random: Random;
  readonly transport: Transport;
  /** Default: this node has no secret. */
  readonly security?: PeerSecurity | undefined;
  /** An open store, which the node closes when it stops. */
  readonly store: Store;
  readonly logger: Logger;
  readonly hash64: (text: string) => bigint;
  readonly checksum32: (bytes: Uint8Array) => number;
  readonly tokenMacs: (clusterId: string, secret: Uint8Array) => TokenMac;
  /** Called when the process must end. */
  readonly onFatal: (error: Error) => void;
  /** Default: it is not reported to operators. */
  readonly program?: ProcessPort;
  /** Whether a supervisor listens on the port that the node shares with other processes. Default: no. */
  readonly hasSharedPort?: boolean;
  /** See `MembershipOptions`. */
  readonly mustJoin?: boolean;
  readonly metadataLog?: MetadataLogLimits;
  /** The protocol version that the node announces to others. Default: `PROTOCOL_VERSION`. */
  readonly protocol?: number | undefined;
  /** Default: `SYNC_LIMITS`. */
  readonly exchange?: SyncLimits;
  /** Up to this size, other nodes are always sent the whole container in place of its dots or missed deltas. */
  readonly fullReplyBytes?: number | undefined;
  /** The interval of retiring previous incarnations. Default: 30 s. */
  readonly retirementMs?: number | undefined;
  /** False disables anti-entropy, so that tests see only hinted handoff and read repair. */
  readonly antiEntropy?: boolean | undefined;
  /** The number of recent writes whose keys a node remembers for anti-entropy. */
  readonly dotLogMax?: number | undefined;
  /** Default: `STRIPPED_BYTES_MAX`. */
  readonly strippedBytesMax?: number | undefined;
  /** Makes each merge that takes a shortcut compare its result with that of all steps. Default: false. */
  readonly verifiesReplacements?: boolean | undefined;
  /** Default: `INDEX_LIMITS`. */
  readonly indexLimits?: IndexLimits | undefined;
}
