import { type Timestamp, timestampAt } from '../../core/causality/timestamp.ts';
import type { AccessChange } from '../../core/cluster/access.ts';
import { isSameAnnouncement } from '../../core/cluster/announcement.ts';
import type {
  Announcement,
  ClusterSettings,
  ClusterState,
  Origin,
  RunningDeletion,
  StagedChange,
} from '../../core/cluster/cluster-state.ts';
import type { BucketCommand, Command, RetireCommand } from '../../core/cluster/command.ts';
import type { Epoch, NodeId, Partition } from '../../core/ids.ts';
import type { OwnershipTable } from '../../core/ring/planner.ts';
import type { NodeConfig } from '../../platform/config/cluster-config.ts';
import { type ErrorCode, messageOf, StoreError } from '../../platform/contracts/errors.ts';
import { sleep } from '../../platform/contracts/ports.ts';
import { type PeerClocks, SKEW_MS_MAX } from './failure-detection/peer-clocks.ts';
import type { PropertySync } from './property-sync.ts';
import type { MembershipOptions } from './raft-group/group-membership.ts';
import type { MetadataGroup } from './raft-group/metadata-group.ts';
import { NO_INCARNATION } from './serving-state.ts';

/** The timeout of proposals that background work makes, and repeats after a failure. */
const STEP_MS = 2000;
const NEXT_REPORT_MS = 50;
const REPORT_RETRY_MS = 1000;

export type BucketChange = Pick<BucketCommand, 'properties' | 'merges' | 'stage'>;

interface ProposalsDeps extends Pick<MembershipOptions, 'self' | 'config' | 'clock' | 'logger' | 'hasSharedPort'> {
  readonly peerClocks: PeerClocks;
  readonly properties: PropertySync;
  readonly metadata: () => MetadataGroup | undefined;
  readonly state: () => ClusterState | undefined;
  readonly isStopped: () => boolean;
}

/** The changes of the cluster state that this node proposes to the metadata group. */
export class Proposals {
  /** The session of this node's proposals: its latest start that got an incarnation. */
  private start: string | undefined;
  private sequence = 0;
  private isReporting = false;

  constructor(private readonly deps: ProposalsDeps) {}

  get hasSession(): boolean {
    return this.start !== undefined;
  }

  beginSession(start: string): void {
    this.start = start;
  }

  /** Result and errors: as putSettings. */
  changeBucket(bucket: string, change: BucketChange, timeoutMs: number): Promise<readonly NodeId[]> {
    const stamp = this.effectiveAt();
    const command = (origin: Origin): Command => ({ kind: 'bucket', origin, bucket, stamp, ...change });
    // A conversion asks every member after this stage anyway.
    return change.stage === 'closed'
      ? this.propose(command, timeoutMs).then(() => [])
      : this.changeProperties(command, timeoutMs);
  }

  /** Errors: as putSettings; conflict at the limit of buckets. */
  markTouched(bucket: string, timeoutMs: number): Promise<void> {
    const since = this.effectiveAt();
    return this.propose((origin) => ({ kind: 'touched', origin, bucket, since }), timeoutMs, 'conflict');
  }

  /**
   * The timestamp from which a change that is made now takes effect. It is ahead by the largest difference between two
   * nodes' clocks, so that every write before the change has an earlier one.
   */
  effectiveAt(): Timestamp {
    return timestampAt(this.deps.peerClocks.nowMs() + 2 * SKEW_MS_MAX);
  }

  /** Errors: as putSettings; conflict if too many deletions are running. */
  deleteBucket(bucket: string, timeoutMs: number): Promise<void> {
    return this.propose((origin) => ({ kind: 'deleteBucket', origin, bucket }), timeoutMs, 'conflict');
  }

  reportPurge({ bucket, since }: RunningDeletion): Promise<void> {
    return this.propose((origin) => ({ kind: 'purged', origin, bucket, since }), STEP_MS);
  }

  /**
   * Returns the members that are not known to have the change. Errors: no-leader; deadline-exceeded if the change is
   * committed, but the members are still awaited.
   */
  putSettings(settings: Partial<ClusterSettings>, timeoutMs: number): Promise<readonly NodeId[]> {
    return this.changeProperties((origin) => ({ kind: 'settings', origin, settings }), timeoutMs);
  }

  /** Errors: as putSettings; conflict if this change of access is impossible. */
  changeAccess(change: AccessChange, timeoutMs: number): Promise<void> {
    return this.propose((origin) => ({ kind: 'access', origin, change }), timeoutMs, 'conflict');
  }

  /** Errors: no-leader. */
  expectFollower(follower: string | undefined, timeoutMs: number): Promise<void> {
    const named = follower === undefined ? {} : { follower };
    return this.propose((origin) => ({ kind: 'follow', origin, ...named }), timeoutMs);
  }

  /** Errors, also of `discard` and `apply`: as putSettings; conflict if the cluster's state forbids it. */
  stage(change: StagedChange, timeoutMs: number): Promise<void> {
    return this.propose((origin) => ({ kind: 'stage', origin, change }), timeoutMs, 'conflict');
  }

  discard(timeoutMs: number, change?: StagedChange): Promise<void> {
    const only = change === undefined ? {} : { change };
    return this.propose((origin) => ({ kind: 'discard', origin, ...only }), timeoutMs, 'conflict');
  }

  /** `ownership`: as planned in that epoch. */
  apply(planned: Epoch, ownership: OwnershipTable, timeoutMs: number): Promise<void> {
    return this.propose((origin) => ({ kind: 'apply', origin, epoch: planned, ownership }), timeoutMs, 'conflict');
  }

  /** Reports that this node has done its part in an ownership change. Errors: no-leader. */
  step(partitions: readonly (readonly [Partition, Epoch])[], hasLeft: boolean): Promise<void> {
    return this.propose((origin) => ({ kind: 'step', origin, partitions, hasLeft }), STEP_MS);
  }

  /** Errors: no-leader; conflict if the cluster has changed since the owners agreed. */
  retire(retirement: Omit<RetireCommand, 'kind' | 'origin'>, timeoutMs: number): Promise<void> {
    return this.propose((origin) => ({ kind: 'retire', origin, ...retirement }), timeoutMs);
  }

  /** Proposes this node's machine and address, until the cluster state agrees with its configuration. */
  async reportSelf(): Promise<void> {
    const { self, config, clock, logger, isStopped, hasSharedPort = false } = this.deps;
    const own = config.nodes.find(({ id }) => id === self);
    const due = () => {
      const state = this.deps.state();
      if (isStopped() || this.start === undefined || state === undefined || own === undefined) return undefined;
      return dueReport(state, own, hasSharedPort);
    };
    if (this.isReporting) return;
    this.isReporting = true;
    for (let command = due(); command !== undefined; command = due()) {
      const isDone = await this.propose(command, STEP_MS).then(
        () => true,
        (error: unknown) => {
          logger.warn(
            { reason: messageOf(error) },
            "could not register this node's machine or address with the cluster yet",
          );
          return false;
        },
      );
      if (due() !== undefined) await sleep(clock, isDone ? NEXT_REPORT_MS : REPORT_RETRY_MS);
    }
    this.isReporting = false;
  }

  private async changeProperties(command: (origin: Origin) => Command, timeoutMs: number): Promise<readonly NodeId[]> {
    const { clock } = this.deps;
    const endMs = clock.monotonicMs() + timeoutMs;
    await this.propose(command, timeoutMs);
    return this.deps.properties.confirmChange(endMs - clock.monotonicMs());
  }

  /** `invalid`: the error code if the command makes no sense in the current state. */
  private async propose(
    command: (origin: Origin) => Command,
    timeoutMs: number,
    invalid: ErrorCode = 'bad-body',
  ): Promise<void> {
    const { start } = this;
    const metadata = this.deps.metadata();
    if (metadata === undefined || start === undefined) {
      const leaderless = metadata?.whyNoLeader;
      const reason = leaderless === undefined ? NO_INCARNATION : `${NO_INCARNATION}: ${leaderless}`;
      throw new StoreError('no-leader', reason, { retryable: true, retryAfterS: 1 });
    }
    const origin = { member: this.deps.self, start, sequence: ++this.sequence };
    const result = await metadata.propose(command(origin), timeoutMs);
    if (result.kind !== 'refused') return;
    const code = result.reason === 'invalid' ? invalid : 'conflict';
    throw new StoreError(code, result.detail, { retryable: false });
  }
}

/**
 * The next command that the node must propose, if any. `hasSharedPort`: a supervisor listens on the port of the node's
 * group, which it does not if the process was started alone.
 */
function dueReport(
  state: ClusterState,
  { id, machine, announce, group }: NodeConfig,
  hasSharedPort: boolean,
): ((origin: Origin) => Command) | undefined {
  const member = state.members.find((one) => one.id === id);
  if (member === undefined) return undefined;
  if (member.machine !== machine)
    return (origin) => ({ kind: 'locate', origin, ...(machine !== undefined && { machine }) });
  const announcement: Announcement = {
    ...(announce && { announced: { host: announce.host, http: announce.port } }),
    ...(group && hasSharedPort && { sharedPort: group.http }),
  };
  if (isSameAnnouncement(member, announcement)) return undefined;
  return (origin) => ({ kind: 'announce', origin, announcement });
}
