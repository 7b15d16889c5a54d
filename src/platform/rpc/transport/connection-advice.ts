/** What an operator can do if nodes do not connect. */
import { isIP } from 'node:net';
import type { NodeId } from '../../../core/ids.ts';
import type { Diagnosis, PeerAddress } from '../../contracts/ports.ts';

/** Why a connection has ended. */
export interface Loss {
  readonly reason: string;
  /** That of the socket's error; `cluster-found`; `rejected` or `hung-up`, if a process has ended the handshake. */
  readonly code?: string | undefined;
}

export interface FailedDial extends Loss {
  readonly address: PeerAddress;
}

/** `hasDialed`: the peer has a connection to this node, or has just been refused one. */
export function diagnoseDial(peer: NodeId, { address, reason, code }: FailedDial, hasDialed: boolean): Diagnosis {
  // A proxy in front of a stopped node closes the connection, just like a node without a secret.
  if (code === 'rejected' || (code === 'hung-up' && hasDialed)) return diagnoseRejection(address, reason);
  const at = textOf(address);
  const check = 'check its `host`, `bind` and `rpc`, and the firewalls';
  // The connection of a machine that has lost power stays open for a while, but such a machine refuses nothing.
  if (hasDialed && code === 'ECONNREFUSED')
    return { isMisconfigured: true, advice: `The node ${peer} runs, but does not listen at ${at}: ${check}` };
  const cause = code === 'ECONNREFUSED' ? `Nothing listens at ${at}` : `No node responds at ${at} (${reason})`;
  return { isMisconfigured: false, advice: `${cause}: start ${peer}, or if it runs, ${check}` };
}

export function diagnoseRejection(address: PeerAddress, reason: string): Diagnosis {
  const check = 'Check that this is the `rpc` port of the right node, and that both have the same secret or none';
  return {
    isMisconfigured: true,
    advice: `A process responds at ${textOf(address)}, but not as a peer (${reason}). ${check}`,
  };
}

/** Undefined unless the name `host` has led to a loopback `address` by surprise, as a machine's own does on Debian. */
export function loopbackAdvice(node: NodeId, host: string, address: string): string | undefined {
  const isLoopback = address.startsWith('127.') || address === '::1';
  if (!isLoopback || isIP(host) !== 0 || /(?:^|\.)localhost$/i.test(host)) return undefined;
  return `The name ${host} resolves to the loopback address ${address} here, so other machines cannot reach ${node}. Set \`bind\` to the machine's address or to 0.0.0.0, or correct /etc/hosts, on each such machine`;
}

const textOf = ({ host, port }: PeerAddress): string => `${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
