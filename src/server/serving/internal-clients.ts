/** Tells clients in the nodes' own network, which keep using `host`, from those that get announced addresses. */
import { BlockList, isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Announcement, ClientAddress } from '../../core/cluster/cluster-state.ts';
import { canonicalHost } from '../../core/cluster/member-location.ts';

export interface Caller {
  /** The name by which the client has addressed the node: in the header `Host`, or in TLS (SNI). */
  readonly name: string | undefined;
  readonly address: string | undefined;
}

/** `own`: the node that the client has reached. `networks`: the addresses of its interfaces, as `10.0.0.2/24`. */
export function isInternalClient(
  own: (ClientAddress & Announcement) | undefined,
  { name, address = '' }: Caller,
  networks: () => readonly string[] = ownNetworks,
): boolean {
  if (own?.announced === undefined) return false;
  const [host, announced] = [canonicalHost(own.host), canonicalHost(own.announced.host)];
  const spellings = [host, own.host.toLowerCase(), `[${own.host}]`];
  if (host !== announced && name !== undefined && spellings.includes(name.toLowerCase())) return true;
  // Many Redis clients send no name. For another container, a port published on the host's loopback leads nowhere.
  const client = address.replace(/^::ffff:/, '');
  return announced === '127.0.0.1' && isIPv4(client) && networks().some((network) => isNeighbour(client, network));
}

/** Connections to a published port come from the network's gateway, its first address, or from the node's own. */
function isNeighbour(client: string, network: string): boolean {
  const [own = '', prefix] = network.split('/');
  const subnet = new BlockList();
  subnet.addSubnet(own, Number(prefix));
  const number = client.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0);
  const isGateway = number % 2 ** (32 - Number(prefix)) === 1;
  return subnet.check(client) && client !== own && !isGateway;
}

function ownNetworks(): readonly string[] {
  const interfaces = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return interfaces.flatMap(({ family, internal, cidr }) => (family === 'IPv4' && !internal && cidr ? [cidr] : []));
}
