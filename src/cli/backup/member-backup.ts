import { ClientError, hasCode } from '../../client/client-error.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import { FIRST_WITH_CUTS } from '../../features/backups/changes/poll.ts';
import { foldChanges } from '../../features/backups/folders/fold.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { StateTable } from '../../storage/devices.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import type { Member } from './member-addresses.ts';
import { copyMember, whenFree } from './member-copy.ts';
import { type NodeBackup, type NodeCopy, sealNodeCopy, type Transfer } from './node-backup.ts';
import { NodeLink } from './node-link.ts';
import { TemporaryChain } from './temporary-chain.ts';

/** Whether the error concerns one member, and not the whole backup, as a full disk does. */
export const isMemberFailure = (error: unknown): error is Error =>
  error instanceof ClientError || error instanceof FatalError;

/**
 * One member's part in a backup of the cluster: its copy, and its changes from before that began. If those are lost, the
 * copy stays as it is. Call the methods in their order, and {@link MemberBackup.close} in any case.
 */
export class MemberBackup {
  /** The copy has no later change. */
  copiedAt: Timestamp = NO_TIMESTAMP;
  /** Why it cannot be brought to the cut. */
  private obstacle: string | undefined;
  private chain: TemporaryChain | undefined;
  private received: { readonly copy: NodeCopy; readonly atMs: number } | undefined;
  private cut: { readonly timestamp: Timestamp; readonly atMs: number } | undefined;

  /** `scratch`: a folder for the changes. */
  constructor(
    readonly member: Member,
    private readonly state: StateTable,
    private readonly scratch: string,
  ) {}

  get isAtCut(): boolean {
    return this.cut !== undefined;
  }

  /** Why its backup is not of the cut. Undefined if it is, or if the cluster is still being upgraded, and makes none. */
  get missedCut(): string | undefined {
    return (this.received?.copy.identity.format ?? 0) >= FIRST_WITH_CUTS ? this.obstacle : undefined;
  }

  /** Errors: as {@link copyMember}. */
  async copy(address: ClusterAddress, transfer: Transfer): Promise<void> {
    const { member, scratch } = this;
    await this.recording(async () => {
      const link = new NodeLink(address);
      this.chain = await whenFree(member, transfer.signal, () => TemporaryChain.begin(link, scratch, transfer));
    });
    this.received = { copy: await copyMember(member, address, this.state, transfer), atMs: performance.now() };
    await this.recording(async () => {
      this.copiedAt = (await this.chain?.now()) ?? NO_TIMESTAMP;
    });
  }

  /** `timestamp`: at least {@link MemberBackup.copiedAt}. */
  async recordUpTo(timestamp: Timestamp): Promise<void> {
    const { chain } = this;
    const atMs = performance.now();
    if (chain === undefined) return;
    await this.recording(async () => {
      await chain.endAfter(timestamp);
      this.cut = { timestamp, atMs };
    });
  }

  /** Errors: FatalError, if the result is damaged. */
  async seal(transfer: Transfer): Promise<NodeBackup | undefined> {
    const { received, chain, cut } = this;
    if (received === undefined) return undefined;
    const { copy } = received;
    if (chain === undefined || cut === undefined) return sealNodeCopy(copy, transfer);
    const takenMs = Math.round(copy.metadata.takenMs + cut.atMs - received.atMs);
    const step = transfer.track('bytes of changes applied', chain.bytes);
    const folded = await foldChanges(copy, chain.folder, { timestamp: cut.timestamp, takenMs }, step);
    await this.close();
    return sealNodeCopy({ ...copy, ...folded }, transfer);
  }

  async close(): Promise<void> {
    await this.chain?.remove();
    this.chain = undefined;
  }

  private async recording(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!isMemberFailure(error)) throw error;
      const isTooOld = hasCode(error, 'not-supported') || hasCode(error, 'bad-body');
      this.obstacle = isTooOld ? 'the upgrade of the cluster has ended meanwhile' : error.message;
      await this.close();
    }
  }
}
