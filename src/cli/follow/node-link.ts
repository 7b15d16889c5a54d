import { credentialsOf } from '../../client/requests/credentials.ts';
import { badResponse, type NodeResponse, problemOf } from '../../client/requests/response.ts';
import type { Transport, TransportRequest } from '../../client/requests/transport.ts';
import { transportTo } from '../../client/routing/ring-router.ts';
import { ByteReader } from '../../core/bytes.ts';
import { POLL_REPLY, type Poll, type PollReply } from '../../features/backups/changes/poll.ts';
import { unpackAs } from '../../platform/encoding/message-pack.ts';
import type { ClusterAddress } from '../cluster-address.ts';

const DEADLINE_MS = 30_000;

/** The follower's requests to one node. Errors of all methods: ClientError. */
export class NodeLink {
  private readonly transport: Transport;

  constructor(address: ClusterAddress) {
    this.transport = transportTo(address.urls, credentialsOf(address));
  }

  async poll(poll: Poll, signal: AbortSignal): Promise<PollReply> {
    const headers = { 'content-type': 'application/json' };
    const response = await this.send({ method: 'POST', headers, body: Buffer.from(JSON.stringify(poll)), signal });
    const reply = unpackAs(POLL_REPLY, new ByteReader(response.body));
    if (reply === undefined) throw badResponse(response, 'no changes');
    return reply;
  }

  async unfollow(): Promise<void> {
    await this.send({ method: 'DELETE', headers: {} });
  }

  private async send(request: Omit<TransportRequest, 'target' | 'deadlineMs'>): Promise<NodeResponse> {
    const target = '/v1/backup/changes';
    const response = await this.transport.send({ ...request, target, deadlineMs: DEADLINE_MS, isRead: true });
    if (response.status >= 300) throw problemOf(response);
    return response;
  }
}
