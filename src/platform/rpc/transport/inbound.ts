import type { Socket } from 'node:net';
import { relationOf } from '../../../core/cluster/cluster-identity.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { PeerAddress, Timer } from '../../contracts/ports.ts';
import { TickQueue } from '../../scheduling/tick-queue.ts';
import { KEEP_ALIVE_MS } from '../limits.ts';
import { encodeFrame, FrameReader } from './frame.ts';
import {
  type AcceptedHello,
  checkDuplicate,
  checkHello,
  encodeAcceptance,
  encodeRejection,
  HANDSHAKE_BYTES_MAX,
  type Rejected,
} from './handshake.ts';
import { identifyPeer } from './identify-peer.ts';
import type { TransportContext } from './outbound.ts';
import {
  acceptEncrypted,
  beginsEncrypted,
  isTlsError,
  NO_SECRET_HERE,
  OTHER_SECRET_HERE,
  SNIFF_BYTES,
} from './peer-encryption.ts';

interface PeerConnection {
  /** Replaced if it turns out to be encrypted. */
  socket: Socket;
  /** Whether the dialer has proved a key, without which it cannot send anything. */
  isEncrypted: boolean;
  readonly address: string | undefined;
  readonly reader: FrameReader;
  readonly timer: Timer;
  hello: AcceptedHello | undefined;
}

export interface InboundListener {
  isPeer(node: NodeId): boolean;
  /** Why a node that is not a peer cannot be a guest. Undefined if it can. */
  guestProblem(guest: NodeId): string | undefined;
  /** The node's addresses. Undefined if it is neither a peer nor a guest. */
  addressesOf(node: NodeId): readonly PeerAddress[] | undefined;
  onOpened(hello: AcceptedHello, isEncrypted: boolean): void;
  onClosed(node: NodeId): void;
  /** The node's machine does not respond to the operating system's keep-alive probes. */
  lost(node: NodeId): void;
}

/** Errors of a connection that ends because the network is down, not because the other side has closed it. */
const UNREACHABLE: ReadonlySet<string | undefined> = new Set(['ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH']);

/** A running peer dials again within this time. */
const REDIAL_MS = 5000;
const ONLY_ENCRYPTED = 'the cluster is secured: nodes need its secret, and the connecting node does not use it';

/**
 * Incoming connections, dialed by peers: this node receives everything on them.
 *
 * 1. No message is passed on before the handshake. A stranger that does not speak this protocol loses its own
 *    connection, and affects no other.
 * 2. One connection per peer: a newer one replaces the older, which the peer may have abandoned. If another process
 *    opened the older one, the process stays that responds at the first of the peer's known addresses, and the other
 *    one is told where the node runs.
 * 3. The messages of all peers are passed on together, once the tick has read every socket. So the calls and flushes
 *    that they cause form one batch each, instead of one for each peer.
 */
export class Inbound {
  private readonly connections = new Map<NodeId, PeerConnection>();
  private readonly handshaking = new Set<PeerConnection>();
  /** When each peer last dialed without encryption. */
  private readonly refusedMs = new Map<NodeId, number>();
  private readonly afterReads = new TickQueue();

  constructor(
    private readonly context: TransportContext,
    private readonly listener: InboundListener,
  ) {}

  accept(socket: Socket): void {
    const { clock, limits } = this.context;
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    const reader = new FrameReader(HANDSHAKE_BYTES_MAX, (frame) => {
      if (connection.hello === undefined) this.onHello(connection, frame);
      else this.context.receiver?.received(connection.hello.from, frame);
    });
    const expired = () => this.drop(connection, `no handshake within ${limits.handshakeMs} ms`);
    const timer = clock.after(limits.handshakeMs, expired);
    const address = socket.remoteAddress;
    const connection: PeerConnection = { socket, isEncrypted: false, address, reader, timer, hello: undefined };
    this.addHandshaking(connection);
    if (this.context.keys.length === 0) this.receive(connection);
    else this.receiveEither(connection);
    socket.on('error', (error) => this.failed(connection, error));
    socket.on('close', () => this.forget(connection));
  }

  private receiveEither(connection: PeerConnection): void {
    const { socket } = connection;
    let first = Buffer.alloc(0);
    const sniff = (chunk: Buffer): void => {
      first = Buffer.concat([first, chunk]);
      if (first.length < SNIFF_BYTES) return;
      socket.off('data', sniff);
      connection.isEncrypted = beginsEncrypted(first);
      if (connection.isEncrypted) {
        connection.socket = acceptEncrypted(socket, first, this.context.keys);
        connection.socket.on('error', (error) => this.failed(connection, error));
      } else this.take(connection, first);
      this.receive(connection);
    };
    socket.on('data', sniff);
  }

  private receive(connection: PeerConnection): void {
    connection.socket.on('data', (chunk: Buffer) => {
      if (connection.hello === undefined) this.take(connection, chunk);
      else this.afterReads.add(() => this.take(connection, chunk));
    });
  }

  private take(connection: PeerConnection, chunk: Buffer): void {
    if (connection.reader.push(chunk)) return;
    const isEncrypted = connection.hello === undefined && beginsEncrypted(chunk);
    this.drop(connection, isEncrypted ? NO_SECRET_HERE : 'a frame is damaged or larger than allowed');
  }

  private failed(connection: PeerConnection, error: NodeJS.ErrnoException): void {
    if (connection.hello === undefined && isTlsError(error)) return this.drop(connection, OTHER_SECRET_HERE);
    const peer = connection.hello?.from;
    this.context.logger.debug({ peer, reason: error.message }, 'receiving failed');
    if (peer !== undefined && this.connections.get(peer) === connection && UNREACHABLE.has(error.code))
      this.listener.lost(peer);
  }

  /** Whether the peer is connected, or keeps trying without the secret. */
  hasDialed(peer: NodeId): boolean {
    const refusedMs = this.refusedMs.get(peer) ?? Number.NEGATIVE_INFINITY;
    return this.connections.has(peer) || this.context.clock.monotonicMs() - refusedMs < REDIAL_MS;
  }

  keepOnly(mayStay: (peer: NodeId, theirs: AcceptedHello) => boolean): void {
    for (const [peer, connection] of this.connections) {
      if (connection.hello !== undefined && !mayStay(peer, connection.hello)) destroy(connection);
    }
  }

  closeUnencrypted(): void {
    for (const connection of [...this.handshaking, ...this.connections.values()])
      if (!connection.isEncrypted) destroy(connection);
  }

  /** Closes all connections. Nothing is received any more when this returns. */
  close(): void {
    for (const connection of this.handshaking) destroy(connection);
    for (const connection of this.connections.values()) destroy(connection);
  }

  private onHello(connection: PeerConnection, frame: Uint8Array): void {
    const { self } = this.context;
    const verdict = checkHello(frame, self, (node) => this.listener.isPeer(node));
    if (verdict.kind === 'garbage') return this.drop(connection, verdict.reason);
    if (this.context.isSecured && !connection.isEncrypted) {
      if (verdict.kind === 'welcome' && this.listener.isPeer(verdict.from))
        this.refusedMs.set(verdict.from, this.context.clock.monotonicMs());
      return this.reject(connection, { kind: 'refused', reason: ONLY_ENCRYPTED });
    }
    if (verdict.kind === 'refused') return this.reject(connection, verdict);
    const { runId } = this.connections.get(verdict.from)?.hello ?? verdict;
    const problem = verdict.purpose === 'peer' ? this.listener.guestProblem(verdict.from) : undefined;
    if (verdict.purpose === 'identify') connection.socket.end(encodeFrame(encodeAcceptance(self)));
    else if (problem !== undefined) this.reject(connection, { kind: 'refused', reason: problem });
    else if (Buffer.compare(runId, verdict.runId) === 0) this.establish(connection, verdict);
    else void this.onDuplicateHello(connection, verdict);
  }

  /** Decides between two processes of the same node. Until then the dialer gets no response, and sends nothing. */
  private async onDuplicateHello(connection: PeerConnection, hello: AcceptedHello): Promise<void> {
    const { context } = this;
    // The dialer waits for `handshakeMs`, and the verdict must still reach it.
    const withinMs = context.limits.handshakeMs / 2;
    const addresses = this.listener.addressesOf(hello.from);
    if (addresses === undefined) return destroy(connection);
    const probe = async (address: PeerAddress) => {
      return { address, there: await identifyPeer(address, hello.from, context, withinMs) };
    };
    const replies = await Promise.all(addresses.map(probe));
    const first = replies.find(({ there }) => there !== undefined);
    if (!this.handshaking.has(connection)) return;
    // This node may have found its cluster, or raised its format, meanwhile. Then the dialer must dial again.
    if (relationOf(context.self.clusterIdentity, hello.clusterIdentity) !== 'same') return destroy(connection);
    if (hello.version < context.self.versions.least) return destroy(connection);
    const rejection = first && checkDuplicate(hello, first.there, first.address);
    if (rejection === undefined) this.establish(connection, hello);
    else this.reject(connection, rejection);
  }

  private establish(connection: PeerConnection, hello: AcceptedHello): void {
    const { limits, logger, self } = this.context;
    const { from: peer, runId } = hello;
    this.handshaking.delete(connection);
    connection.timer.cancel();
    const older = this.connections.get(peer);
    if (older !== undefined) destroy(older);
    this.connections.set(peer, connection);
    connection.hello = hello;
    connection.reader.setLimit(limits.frameBytesMax);
    connection.socket.write(encodeFrame(encodeAcceptance(self)));
    logger.debug({ peer, incarnation: Buffer.from(runId).toString('hex') }, 'peer has dialed');
    this.listener.onOpened(hello, connection.isEncrypted);
  }

  private reject(connection: PeerConnection, rejection: Rejected): void {
    this.logRejection(connection, rejection.reason);
    connection.reader.close();
    connection.socket.end(encodeFrame(encodeRejection(this.context.self, rejection)), () =>
      connection.socket.destroy(),
    );
  }

  private drop(connection: PeerConnection, reason: string): void {
    this.logRejection(connection, reason);
    destroy(connection);
  }

  private logRejection({ hello, address }: PeerConnection, reason: string): void {
    const fields = { peer: hello?.from, address, reason };
    this.context.logger.warn(fields, 'connection refused');
  }

  private addHandshaking(connection: PeerConnection): void {
    this.handshaking.add(connection);
    const [oldest] = this.handshaking;
    if (oldest === undefined || this.handshaking.size <= this.context.limits.strangersMax) return;
    this.drop(oldest, 'too many connections without a handshake');
    this.handshaking.delete(oldest);
  }

  private forget(connection: PeerConnection): void {
    connection.timer.cancel();
    this.handshaking.delete(connection);
    const peer = connection.hello?.from;
    if (peer === undefined || this.connections.get(peer) !== connection) return;
    this.connections.delete(peer);
    this.listener.onClosed(peer);
  }
}

function destroy({ reader, socket }: PeerConnection): void {
  reader.close();
  socket.destroy();
}
