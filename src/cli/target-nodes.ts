/** Finds the node that a command for one node applies to: `drain`, `catch-up`, and `backup` with one node. */
import { buffer } from 'node:stream/consumers';
import { undefinedOn } from '../client/client-error.ts';
import { credentialsOf } from '../client/requests/credentials.ts';
import { openStream } from '../client/requests/open-stream.ts';
import { memberUrl, nodeUrls } from '../client/routing/node-order.ts';
import { FatalError } from '../platform/contracts/errors.ts';
import { type ClusterAddress, singleNode } from './cluster-address.ts';
import { EXIT } from './exit-codes.ts';
import { clientOf, type UrlOptions } from './remote-command.ts';

export interface TargetNode {
  readonly id: string | undefined;
  readonly options: UrlOptions;
}

/** A balancer that chooses among three nodes at random sends them all to the same one once in 3^11 = 177,147 times. */
const PROBES = 12;
const PROBE_MS = 5000;

/**
 * One node, or each process of the machine that was specified. Errors: FatalError (2) if it is ambiguous, or the
 * address is that of a load balancer.
 */
export async function targetNodes(options: UrlOptions): Promise<readonly TargetNode[]> {
  const [address = ''] = nodeUrls([singleNode(options.url)]);
  const at = (url: string): UrlOptions => ({ ...options, url: { ...options.url, urls: [url], node: url } });
  const processes = options.url.processes ?? (await processesAt(at(address)));
  const scheme = address.startsWith('https:') ? 'https' : 'http';
  const own = processes.filter(({ state }) => state !== 'waiting' && state !== 'down');
  if (own.length === 0) return [{ id: undefined, options: at(address) }];
  return own.map((node) => ({ id: node.id, options: at(memberUrl(node, scheme)) }));
}

/**
 * The processes that share the address. None for a single node, or one without the cluster state. Errors: FatalError
 * (2) if the address also leads to other nodes.
 */
async function processesAt(options: UrlOptions): Promise<NonNullable<ClusterAddress['processes']>> {
  const { members = [], processes = [] } = (await undefinedOn('not-ready', clientOf(options).cluster())) ?? {};
  const responders = await Promise.all(Array.from({ length: PROBES }, () => nodeAt(options)));
  const nodes = [...new Set([...processes, ...responders.filter((node) => node !== undefined)])].sort();
  if (nodes.length > Math.max(1, processes.length)) {
    const found = `${options.url.node} leads to several nodes (${nodes.join(', ')}), as a load balancer does`;
    throw new FatalError(`${found}: expected --node, or the --url of one node`, EXIT.usage);
  }
  return members.filter(({ id }) => processes.includes(id));
}

/**
 * The node that responds at the address now. It uses a new connection, because some balancers choose a node for each.
 * Undefined if the request fails: the command's own request then reports why.
 */
export async function nodeAt({ url }: UrlOptions): Promise<string | undefined> {
  try {
    const signal = AbortSignal.timeout(PROBE_MS);
    const { headers, body } = await openStream(singleNode(url), '/v1/version', signal, credentialsOf(url));
    await buffer(body);
    return headers.get('quorate-node');
  } catch {
    return undefined;
  }
}
