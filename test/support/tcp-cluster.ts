/** Builders for tests with real sockets on the loopback interface. */

import { type NodeId, nodeId } from '../../src/core/ids.ts';
import type { Clock, Logger, PeerAddress, TransportReceiver } from '../../src/platform/contracts/ports.ts';
import type { RpcLimits } from '../../src/platform/rpc/limits.ts';
import type { OwnVersions } from '../../src/platform/rpc/transport/handshake.ts';
import { TcpTransport, type TcpTransportOptions } from '../../src/platform/rpc/transport/tcp-transport.ts';
import { systemClock } from '../../src/platform/system/system-clock.ts';
import { freePorts } from '../../src/testing/free-ports.ts';
import { memoryLogger, seededRandom, until } from './rpc-ports.ts';
import type { ContractNetwork } from './transport-contract.ts';

export const HOST = '127.0.0.1';
export const QUEUE_BYTES_MAX = 1024 * 1024;

let seed = 1;

export interface TcpNodeOptions {
  readonly port: number;
  readonly cluster?: string;
  readonly limits?: Partial<RpcLimits>;
  readonly logger?: Logger;
  readonly clock?: Clock;
  readonly host?: string;
  readonly reachedAt?: string;
  readonly versions?: OwnVersions;
  readonly secret?: TcpTransportOptions['secret'];
}

export function tcpTransport(node: string, options: TcpNodeOptions): TcpTransport {
  const all: TcpTransportOptions = {
    cluster: 'test',
    node: nodeId(node),
    host: HOST,
    clock: systemClock,
    random: seededRandom(seed++),
    logger: memoryLogger(),
    ...options,
  };
  return new TcpTransport(all);
}

export const silent: TransportReceiver = {
  received: () => {},
  connected: () => {},
  disconnected: () => {},
  rejected: () => {},
};

/** A port that no other test gets: it is still free when a test's node comes back to it. */
export async function freePort(): Promise<number> {
  const [port = 0] = await freePorts(1);
  return port;
}

export function peersAt(ports: Readonly<Record<string, number>>): ReadonlyMap<NodeId, readonly PeerAddress[]> {
  return new Map(Object.entries(ports).map(([node, port]) => [nodeId(node), [{ host: HOST, port }]]));
}

/** For the contract of transports. */
export function tcpNetwork(secret?: TcpNodeOptions['secret']): ContractNetwork {
  const addresses = new Map<NodeId, PeerAddress>();
  return {
    queueBytesMax: QUEUE_BYTES_MAX,
    transport: async (node, hasMoved = false) => {
      const port = (hasMoved ? undefined : addresses.get(node)?.port) ?? (await freePort());
      addresses.set(node, { host: HOST, port });
      return tcpTransport(node, { port, limits: { queueBytesMax: QUEUE_BYTES_MAX }, secret });
    },
    addresses: () => addresses,
    unusedAddress: async () => ({ host: HOST, port: await freePort() }),
    until,
    close: async () => {},
  };
}
