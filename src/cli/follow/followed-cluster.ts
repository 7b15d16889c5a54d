import type { ClusterView } from '../../admin/api.ts';
import { ClientError, hasCode } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import type { Poll } from '../../features/backups/changes/poll.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { membersWithData } from '../backup/backup-coverage.ts';
import { type Member, MemberAddresses, memberUrls } from '../backup/member-addresses.ts';
import { NodeLink, type TimedReply } from '../backup/node-link.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import { EXIT } from '../exit-codes.ts';
import { clientOf } from '../remote-command.ts';

/** While requests fail, the configuration and the secret are read again this often. */
const REREAD_MS = 5000;

/** Whether a request has failed for the node or the way to it, and not for a bug. */
export const isNodeFailure = (error: unknown): error is Error =>
  error instanceof ClientError || error instanceof FatalError;

/** The cluster as a process that runs for months must see it: its members, addresses and credentials all change. */
export class FollowedCluster {
  private client: QuorateClient;
  private readonly links = new Map<string, NodeLink>();
  private hasFailed = false;
  private rereadMs = performance.now();

  private constructor(
    private address: ClusterAddress,
    private view: ClusterView,
  ) {
    this.client = this.newClient();
  }

  /** Errors: ClientError. */
  static async at(address: ClusterAddress): Promise<FollowedCluster> {
    return new FollowedCluster(address, await clientOf({ url: address }).cluster());
  }

  get creation(): string {
    return this.view.creation ?? '';
  }

  get members(): readonly Member[] {
    return membersWithData(this.view.members);
  }

  /** Keeps what it knows if no node responds. Errors: FatalError (2), if another cluster does. */
  async refresh(signal: AbortSignal): Promise<void> {
    if (this.hasFailed && performance.now() >= this.rereadMs + REREAD_MS) {
      [this.hasFailed, this.rereadMs] = [false, performance.now()];
      this.address = await this.orKnown(this.address.reread?.(), this.address);
      this.client = this.newClient();
    }
    const view = await this.orKnown(this.client.cluster({ signal }), this.view);
    if (view.creation !== this.view.creation)
      throw new FatalError('another cluster responds now: expected a new folder', EXIT.usage);
    this.view = view;
  }

  /** Errors: FatalError, unless that member of this cluster responds. */
  addressOf({ id }: Member, signal: AbortSignal): Promise<ClusterAddress> {
    const member = this.view.members.find((one) => one.id === id);
    if (member === undefined) return Promise.reject(new FatalError(`${id} has left the cluster`));
    return new MemberAddresses(this.address, this.view).of(member, signal);
  }

  /** Errors: ClientError, FatalError. */
  async poll(member: Member, poll: Poll, signal: AbortSignal): Promise<TimedReply> {
    try {
      const link = this.links.get(member.id) ?? new NodeLink(await this.addressOf(member, signal));
      this.links.set(member.id, link);
      const reply = await link.poll(poll, signal);
      // Another cluster may have taken over the address.
      if (reply.beginsAt !== undefined) this.links.delete(member.id);
      return reply;
    } catch (error) {
      if (hasCode(error, 'conflict')) throw error;
      this.links.delete(member.id);
      this.hasFailed = true;
      throw error;
    }
  }

  /** The given nodes may all have left. */
  private newClient(): QuorateClient {
    const { address, members } = this;
    const urls = new Set([...address.urls, ...members.flatMap((member) => memberUrls(member, address))]);
    return clientOf({ url: { ...address, urls: [...urls] } });
  }

  private async orKnown<Value>(fresh: Promise<Value> | undefined, known: Value): Promise<Value> {
    try {
      return (await fresh) ?? known;
    } catch (error) {
      if (!isNodeFailure(error)) throw error;
      this.hasFailed = true;
      return known;
    }
  }
}
