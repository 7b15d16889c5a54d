/** Encryption between nodes: TLS 1.3 with a pre-shared key (PSK). No certificates, so nothing expires. */
import { constants } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { connect as connectEncrypted, createSecureContext, type SecureContext, TLSSocket } from 'node:tls';
import type { PeerAddress, PeerKey } from '../../contracts/ports.ts';
import { KEEP_ALIVE_MS } from '../limits.ts';
import { NOT_A_HANDSHAKE } from './handshake.ts';

export interface Encryption {
  /** The keys that others may prove. Empty: no encryption. */
  readonly keys: readonly PeerKey[];
  /** Only encrypted connections are allowed. */
  readonly isSecured: boolean;
}

/** A key to prove, or undefined to connect without encryption. */
export type DialKey = PeerKey | undefined;

/** The kinds of connection to try, in order. While a cluster gets a secret, some nodes have none yet. */
export function dialKeysOf({ keys, isSecured }: Encryption): readonly DialKey[] {
  return isSecured ? keys : [...keys, undefined];
}

const NO_SECRET_THERE = 'the remote node has no secret, or has just stopped';
export const OTHER_SECRET_THERE = 'the remote node has another secret';
export const NO_SECRET_HERE = 'the connecting node has a secret, and this one has none';
export const OTHER_SECRET_HERE = 'the connecting node does not have the secret of this one';

/** `hung-up`: the other side has closed the connection instead of responding to the handshake. */
type RejectionCode = 'rejected' | 'hung-up';

export interface DialEvents {
  /** Both sides have proved the key, if there is one. */
  ready(): void;
  /** The node is reachable, but rejects this kind of connection. */
  rejected(reason: string, code: RejectionCode): void;
}

/** `address`: also the `path` of a socket on this machine. */
export function connectToPeer(
  address: PeerAddress | { readonly path: string },
  dialKey: DialKey,
  { ready, rejected }: DialEvents,
): Socket {
  if (dialKey === undefined) {
    const socket = connect({ ...address, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS });
    return socket.once('connect', ready);
  }
  const socket = connectEncrypted({
    ...address,
    secureContext: secureContext(),
    pskCallback: () => ({ psk: dialKey.key, identity: dialKey.identity }),
    // Called only for a server that presents a certificate instead of proving the key.
    checkServerIdentity: () => new Error(NOT_A_HANDSHAKE),
  });
  let isHandshaking = false;
  const onEnd = (error?: NodeJS.ErrnoException): void => {
    if (isHandshaking) rejected(...rejectionOf(socket, error));
  };
  socket.once('connect', () => {
    isHandshaking = true;
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
  });
  socket.once('secureConnect', () => {
    isHandshaking = false;
    ready();
  });
  return socket.once('end', onEnd).once('error', onEnd);
}

/**
 * A node with another secret sends an alert, and one without a secret closes the connection. No node presents a
 * certificate to its peers, or responds with bytes that are not TLS, but its port for clients does.
 */
function rejectionOf(
  { authorizationError }: TLSSocket,
  error: NodeJS.ErrnoException | undefined,
): [reason: string, code: RejectionCode] {
  if (error?.code?.includes('ALERT') === true) return [OTHER_SECRET_THERE, 'rejected'];
  const isOtherProtocol = Boolean(authorizationError) || (error !== undefined && isTlsError(error));
  return isOtherProtocol ? [NOT_A_HANDSHAKE, 'rejected'] : [NO_SECRET_THERE, 'hung-up'];
}

/**
 * Takes over an accepted connection that has begun with `first`. Nothing can be read from the returned socket before
 * the dialer has proved one of the keys. If it does not, the socket fails with an error for which {@link isTlsError}
 * holds.
 */
export function acceptEncrypted(socket: Socket, first: Buffer, keys: readonly PeerKey[]): Socket {
  socket.pause();
  socket.unshift(first);
  const options = {
    isServer: true,
    secureContext: secureContext(),
    pskCallback: (_socket: TLSSocket, identity: string): Buffer | null =>
      keys.find((one) => one.identity === identity)?.key ?? null,
  };
  return new TLSSocket(socket, options);
}

export function isTlsError({ code }: NodeJS.ErrnoException): boolean {
  return code?.startsWith('ERR_SSL') === true;
}

export const SNIFF_BYTES = 3;

/** A hello is shorter than 64 KiB, so the third byte of its frame is 0. In TLS it is part of the version. */
export function beginsEncrypted(bytes: Buffer): boolean {
  return bytes[0] === 0x16 && bytes[1] === 0x03 && bytes[2] !== 0;
}

let kept: SecureContext | undefined;

/** Shared by all connections: creating one takes longer than a handshake. */
function secureContext(): SecureContext {
  kept ??= createSecureContext({
    minVersion: 'TLSv1.3',
    // The only TLS 1.3 cipher that Node's pre-shared keys support.
    ciphers: 'TLS_AES_128_GCM_SHA256',
    // A session ticket would outlive a revoked secret.
    secureOptions: constants.SSL_OP_NO_TICKET,
    // Trusts no authority, not even those of the system.
    ca: [],
  });
  return kept;
}
