import type { ClientOptions } from '../../client/calls/call-options.ts';
import { ClientError } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { credentialsOf } from '../../client/requests/credentials.ts';
import { nodeUrls } from '../../client/routing/node-order.ts';
import { fetchRing } from '../../client/routing/ring-router.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import { clientOf } from '../remote-command.ts';

/**
 * A client for a command on many keys, which outlasts the given node. It knows the other members before its first
 * request: a client learns the ring only in the background, and the node may die before that.
 */
export async function bulkClientOf(url: ClusterAddress, options: ClientOptions = {}): Promise<QuorateClient> {
  return clientOf({ url: { ...url, urls: await nodesAt(url) } }, { ...options, ringAware: 'checked' });
}

/** The given URLs, and those of the members that respond at theirs. */
export async function nodesAt(address: ClusterAddress): Promise<readonly string[]> {
  const given = nodeUrls(address.urls, (address.token ?? address.ca) === undefined ? 'http' : 'https');
  return [...new Set([...given, ...(await membersAt(given, address))])];
}

/** Empty if no node can name them. The command's own requests then report why, or wait for a starting cluster. */
async function membersAt(given: readonly string[], address: ClusterAddress): Promise<readonly string[]> {
  try {
    return (await fetchRing(given, credentialsOf(address), /* isChecked */ true)).urls;
  } catch (error) {
    if (error instanceof ClientError) return [];
    throw error;
  }
}
