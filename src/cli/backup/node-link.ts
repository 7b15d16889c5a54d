import { hasCode } from '../../client/client-error.ts';
import { credentialsOf } from '../../client/requests/credentials.ts';
import { badResponse, type NodeResponse, problemOf } from '../../client/requests/response.ts';
import type { Transport, TransportRequest } from '../../client/requests/transport.ts';
import { transportTo } from '../../client/routing/ring-router.ts';
import { ByteReader } from '../../core/bytes.ts';
import { FIRST_POLL_FIELDS, POLL_REPLY, type Poll, type PollReply } from '../../features/backups/changes/poll.ts';
import { unpackAs } from '../../platform/encoding/message-pack.ts';
import type { ClusterAddress } from '../cluster-address.ts';

const DEADLINE_MS = 30_000;
const PATH = '/v1/backup/changes';
/** A node is polled this often, unless it is busy. */
export const POLL_MS = 1000;
const BUSY_BYTES = 4 << 20;

export interface TimedReply extends PollReply {
  /** By this machine's wall clock. */
  readonly sentMs: number;
  readonly receivedMs: number;
  /** False for a node of release 0.15.0, which does not tell processes apart. */
  readonly knowsProcesses: boolean;
}

/** Whether the node should be polled again at once, so that its backlog stays small. */
export const isBusy = ({ blocks, hasMore }: PollReply): boolean =>
  hasMore || blocks.reduce((sum, { changes }) => sum + changes.length, 0) >= BUSY_BYTES;

/** A backup's requests for the changes of one node. Errors of all methods: ClientError. */
export class NodeLink {
  private readonly transport: Transport;

  constructor(address: ClusterAddress) {
    this.transport = transportTo(address.urls, credentialsOf(address));
  }

  async poll(poll: Poll, signal: AbortSignal): Promise<TimedReply> {
    try {
      return await this.post(poll, signal, true);
    } catch (error) {
      // Legacy: a node of release 0.15.0 refuses fields that it does not know.
      if (!hasCode(error, 'bad-body') || poll.isTemporary) throw error;
      const known = Object.entries(poll).filter(([name]) => name in FIRST_POLL_FIELDS);
      return this.post(Object.fromEntries(known), signal, false);
    }
  }

  /** With `follower`, only if that is the node's. Returns false, and changes nothing, if the node cannot check that. */
  async unfollow(follower?: string): Promise<boolean> {
    const target = follower === undefined ? PATH : `${PATH}?follower=${encodeURIComponent(follower)}`;
    try {
      await this.send({ method: 'DELETE', target, headers: {} });
      return true;
    } catch (error) {
      // Legacy: release 0.15.0.
      if (hasCode(error, 'bad-parameter')) return false;
      throw error;
    }
  }

  private async post(fields: object, signal: AbortSignal, knowsProcesses: boolean): Promise<TimedReply> {
    const [headers, body] = [{ 'content-type': 'application/json' }, Buffer.from(JSON.stringify(fields))];
    const sentMs = Date.now();
    const response = await this.send({ method: 'POST', target: PATH, headers, body, signal });
    const receivedMs = Date.now();
    const reply = unpackAs(POLL_REPLY, new ByteReader(response.body));
    if (reply === undefined) throw badResponse(response, 'no changes');
    return { ...reply, sentMs, receivedMs, knowsProcesses };
  }

  private async send(request: Omit<TransportRequest, 'deadlineMs'>): Promise<NodeResponse> {
    const response = await this.transport.send({ ...request, deadlineMs: DEADLINE_MS, isRead: true });
    if (response.status >= 300) throw problemOf(response);
    return response;
  }
}
