import { applyCommand } from '../../core/cluster/apply-command.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import type { BucketCommand, Command } from '../../core/cluster/command.ts';
import { epoch, type NodeId } from '../../core/ids.ts';
import type { Entry } from '../../core/raft/types.ts';
import { commandIn } from './raft-group/raft-storage.ts';

/**
 * Lets a member complete a conversion to linearizable only if the bucket has stayed closed since that member closed it
 * (rule convert-when-empty). Otherwise it may have taken eventual writes after the member has found it empty.
 *
 * Why not check that when the command is applied? Earlier releases apply the same log, even after a downgrade, and
 * would come to another state. So the leader checks it before it appends the command.
 */
export class ConversionGate {
  /**
   * `closers`: for each converting bucket, the members that have closed it. Snapshots do not record them, so a member
   * that has closed a bucket before the snapshot is rejected, and must begin again.
   */
  constructor(private readonly closers = new Map<string, readonly NodeId[]>()) {}

  applied(command: Command, before: ClusterState | undefined, after: ClusterState | undefined): void {
    if (!('bucket' in command) || after === undefined || after.epoch === before?.epoch) return;
    const { bucket, origin } = command;
    if (consistencyOf(after, bucket) !== 'converting') this.closers.delete(bucket);
    else if (command.kind === 'bucket' && command.stage === 'closed')
      this.closers.set(bucket, [...new Set([...(this.closers.get(bucket) ?? []), origin.member])]);
  }

  /** What the leader appends for a proposal. `unapplied` are the entries of its log that `state` lacks. */
  admit(command: BucketCommand, state: ClusterState | undefined, unapplied: readonly Entry[]): Command {
    const { stage, bucket, origin } = command;
    if (stage !== 'opened') return command;
    const atEnd = new ConversionGate(new Map(this.closers));
    const last = unapplied.reduce((before, entry) => atEnd.follow(before, entry), state);
    const isCompleted = last !== undefined && consistencyOf(last, bucket) === 'linearizable';
    if (isCompleted || atEnd.closers.get(bucket)?.includes(origin.member)) return command;
    // The proposal is replaced by one with the same origin that every release rejects: a plan for a past epoch. So the
    // proposer gets an error, and duplicates of its proposal get the same result (rule apply-commands-once).
    // A command of its own would stop a node of the previous release, beside this one or after a downgrade.
    return { kind: 'apply', origin, epoch: epoch(1), ownership: [] };
  }

  private follow(before: ClusterState | undefined, entry: Entry): ClusterState | undefined {
    const command = commandIn(entry);
    if (command === undefined) return before;
    const { state } = applyCommand(before, command, entry.index);
    this.applied(command, before, state);
    return state;
  }
}
