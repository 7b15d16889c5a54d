import { json } from 'node:stream/consumers';
import type { ClusterView } from '../../admin/api.ts';
import { credentialsOf } from '../../client/requests/credentials.ts';
import { openStream } from '../../client/requests/open-stream.ts';
import { memberUrl, nodeUrls } from '../../client/routing/node-order.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { ClusterAddress } from '../cluster-address.ts';

export type Member = ClusterView['members'][number];

/** The id of the node that responds at an address, or why none of the cluster does. */
type Probe = { readonly node: string | undefined } | { readonly failure: string };

const PROBE_MS = 10_000;

/** The addresses that the cluster knows of a member, with the scheme of the given ones. */
export function memberUrls(member: Member, given: ClusterAddress): readonly string[] {
  const scheme = nodeUrls(given.urls).some((url) => url.startsWith('https:')) ? 'https' : 'http';
  return [member, member.internal, member.announced].flatMap((one) => (one?.host ? memberUrl(one, scheme) : []));
}

/**
 * Finds an address at which this machine reaches a member. Behind NAT or a tunnel, those that the cluster knows may
 * lead nowhere, to another node, or even to another cluster.
 */
export class MemberAddresses {
  private readonly probes = new Map<string, Promise<Probe>>();

  constructor(
    private readonly given: ClusterAddress,
    private readonly cluster: ClusterView,
  ) {}

  /** Tries the member's own addresses, and then those that the command was given. Errors: FatalError. */
  async of(member: Member, signal: AbortSignal): Promise<ClusterAddress> {
    const given = nodeUrls(this.given.urls);
    const own = memberUrls(member, this.given);
    const failures: string[] = [];
    for (const url of new Set([...own, ...given])) {
      const probe = this.probes.get(url) ?? this.probe(url, signal);
      this.probes.set(url, probe);
      const found = await probe;
      signal.throwIfAborted();
      if ('node' in found && found.node === member.id) return { ...this.given, urls: [url], node: url };
      if (own.includes(url)) failures.push('node' in found ? `${url} leads to ${found.node}` : found.failure);
    }
    throw new FatalError(failures.join('; ') || 'its address is unknown until it has started');
  }

  private async probe(url: string, signal: AbortSignal): Promise<Probe> {
    try {
      const credentials = credentialsOf(this.given);
      const { headers, body } = await openStream(url, '/v1/cluster', signal, credentials, { waitMsMax: PROBE_MS });
      const { creation } = (await json(body)) as Partial<ClusterView>;
      if (creation !== this.cluster.creation) return { failure: `${url} leads to another cluster` };
      return { node: headers.get('quorate-node') };
    } catch (error) {
      return { failure: error instanceof Error ? error.message : String(error) };
    }
  }
}
