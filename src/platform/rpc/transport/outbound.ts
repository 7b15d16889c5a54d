import type { Socket } from 'node:net';
import { jitteredBackoffMs } from '../../../core/backoff.ts';
import { type ClusterIdentity, mayStayConnected } from '../../../core/cluster/cluster-identity.ts';
import type { NodeId } from '../../../core/ids.ts';
import type {
  Clock,
  Logger,
  PeerAddress,
  Random,
  SendOutcome,
  Timer,
  TransportReceiver,
} from '../../contracts/ports.ts';
import type { RpcLimits } from '../limits.ts';
import type { FailedDial, Loss } from './connection-advice.ts';
import { encodeFrame, FrameReader } from './frame.ts';
import {
  type AcceptedHello,
  checkReply,
  encodeHello,
  HANDSHAKE_BYTES_MAX,
  type Identity,
  NOT_A_HANDSHAKE,
  type RemoteIdentity,
} from './handshake.ts';
import { localPath } from './local-socket.ts';
import { PeerAddresses } from './peer-addresses.ts';
import { connectToPeer, type DialKey, dialKeysOf, type Encryption } from './peer-encryption.ts';
import { SocketWriter } from './socket-writer.ts';

export interface TransportContext extends Encryption {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: RpcLimits;
  /** Changes when this node finds its cluster. */
  readonly self: Identity;
  /** Undefined before the start, and once the transport stops. */
  readonly receiver: TransportReceiver | undefined;
  isGuest(node: NodeId): boolean;
}

/**
 * The outgoing connection to one peer, on which this node sends everything. Reconnects until it is closed, and pauses
 * only after it has tried all addresses.
 *
 * Every lost connection is logged and reported. If it repeatedly fails to connect for the same reasons, only the first
 * time is.
 */
export class Outbound {
  private dialed: PeerAddress | undefined;
  readonly addresses: PeerAddresses;
  private socket: Socket | undefined;
  /** The current kind of connection, or the last one, and its index in {@link dialKeys}. */
  private dialKey: DialKey;
  private keyIndex = 0;
  /** The peer's socket on this machine. Undefined once connecting to it has failed. */
  private localPath: string | undefined;
  private isReached = false;
  /** Whether the node at the current address rejects this kind of connection. */
  private isKeyRejected = false;
  /** Whether the peer proved a key when it last dialed. Then it is never dialed without one (downgrade attack). */
  private isEncrypting = false;
  /** Defined while messages can be sent. */
  private writer: SocketWriter | undefined;
  remote: RemoteIdentity | undefined;
  /** The handshake timeout, or the pause before the next attempt. */
  private timer: Timer | undefined;
  private failures = 0;
  private waitedMs = 0;
  private upSinceMs = 0;
  private isClosed = false;
  private loss: Loss | undefined;
  /** Why the addresses that were tried since the last pause have failed. */
  private losses: readonly (Loss & { readonly address: PeerAddress | undefined })[] = [];
  private reported: string | undefined;
  /** The most telling failure of the last attempt at all addresses. Undefined once connected. */
  failure: FailedDial | undefined;

  constructor(
    private readonly peer: NodeId,
    addresses: readonly PeerAddress[],
    private readonly context: TransportContext,
  ) {
    this.addresses = new PeerAddresses(addresses);
  }

  send(message: Uint8Array): SendOutcome {
    if (this.writer === undefined) return 'disconnected';
    if (message.length <= this.context.limits.frameBytesMax) return this.writer.send(message);
    this.context.logger.error({ peer: this.peer, bytes: message.length }, 'message exceeds the maximum frame size');
    return 'full';
  }

  /** Whether the peer is connected, and knows the key that this node proves first. */
  get isEncrypted(): boolean {
    return this.writer !== undefined && this.dialKey !== undefined && this.dialKey === this.context.keys[0];
  }

  dial(): void {
    const { next } = this.addresses;
    this.localPath = next?.host === this.context.self.address?.host && next ? localPath(next) : undefined;
    this.keyIndex = 0;
    this.connect();
  }

  private get dialKeys(): readonly DialKey[] {
    return this.isEncrypting ? this.context.keys : dialKeysOf(this.context);
  }

  private connect(): void {
    const { limits, clock } = this.context;
    const address = this.addresses.next;
    this.dialKey = this.dialKeys[this.keyIndex];
    this.isKeyRejected = false;
    this.dialed = address;
    this.loss = undefined;
    if (address === undefined) {
      this.loss = { reason: 'no address is known' };
      return this.lost();
    }
    const purpose = this.context.isGuest(this.peer) ? 'guest' : 'peer';
    this.isReached = false;
    const socket = connectToPeer(this.localPath === undefined ? address : { path: this.localPath }, this.dialKey, {
      ready: () => socket.write(encodeFrame(encodeHello(this.context.self, this.peer, purpose))),
      rejected: (reason, code) => {
        this.isKeyRejected = true;
        this.abandon(reason, code);
      },
    });
    const reader = new FrameReader(HANDSHAKE_BYTES_MAX, (frame) => this.onFrame(socket, frame));
    this.socket = socket;
    this.timer = clock.after(limits.handshakeMs, () => this.abandon(`no answer within ${limits.handshakeMs} ms`));
    socket.once('connect', () => {
      this.isReached = true;
    });
    socket.on('data', (chunk) => {
      if (!reader.push(chunk)) this.abandon(NOT_A_HANDSHAKE, 'rejected');
    });
    socket.on('end', () => this.abandon('closed by the peer'));
    socket.on('error', ({ message, code }: NodeJS.ErrnoException) => this.abandon(message, code));
    socket.on('close', () => this.lost());
  }

  /** An open connection stays, whatever its address: the handshake has shown that it leads to the peer. */
  moveTo(addresses: readonly PeerAddress[]): void {
    if (this.addresses.setGiven(addresses)) this.dialAgain();
  }

  /** Call it when the peer has dialed this node, so that it is reachable. */
  onInbound({ address, runId }: Pick<AcceptedHello, 'address' | 'runId'>, isEncrypted: boolean): void {
    this.isEncrypting = isEncrypted;
    const isNew = this.addresses.setReported(address);
    const isOther = this.remote !== undefined && Buffer.compare(this.remote.runId, runId) !== 0;
    if (isOther) this.abandon('another process of the peer has dialed');
    else if (isNew && this.writer === undefined) this.abandon('the peer has dialed from another address');
    else if (isEncrypted) this.closeUnencrypted();
    this.dialAgain();
  }

  /**
   * Call it when the peer's connection to this node is dead, so that this one must be too. The operating system would
   * retry on it only every two minutes: the nodes would stay apart that long after the network is back.
   */
  onInboundLost(): void {
    if (this.writer !== undefined) this.abandon('the peer cannot be reached');
  }

  closeUnencrypted(): void {
    if (this.socket !== undefined && this.dialKey === undefined) this.abandon('replaced by an encrypted connection');
  }

  private dialAgain(): void {
    const isWaiting = this.socket === undefined && this.timer !== undefined;
    if (this.isClosed || !isWaiting) return;
    this.timer?.cancel();
    this.dial();
  }

  /** Call it when this node's cluster identity has changed, and the peer may belong to another cluster. */
  onClusterIdentity(own: ClusterIdentity): void {
    if (this.remote !== undefined && !mayStayConnected(own, this.remote.clusterIdentity))
      this.abandon('this node has found its cluster, and repeats the handshake', 'cluster-found');
  }

  closeIfBefore(version: number): void {
    if (this.remote !== undefined && this.remote.version < version) this.abandon('the release of the peer is too old');
  }

  /** Closes the connection immediately; unsent messages are lost. */
  drop(reason: string): void {
    this.isClosed = true;
    this.timer?.cancel();
    this.abandon(reason);
  }

  /** Closes the connection once everything was passed to the operating system, or `stopMs` later. */
  async finish(): Promise<void> {
    const { socket, writer } = this;
    if (writer === undefined || socket === undefined) return this.drop('stopped');
    this.isClosed = true;
    this.writer = undefined;
    const timer = this.context.clock.after(this.context.limits.stopMs, () => socket.destroy());
    const gone = new Promise<void>((resolve) => socket.once('close', () => resolve()));
    writer.end();
    await gone;
    timer.cancel();
  }

  private onFrame(socket: Socket, frame: Buffer): void {
    if (this.writer !== undefined) return this.abandon('the peer sent a message on a connection that is not its own');
    const verdict = checkReply(frame, this.context.self, this.peer);
    if (verdict.kind === 'accepted') return this.established(socket, verdict);
    this.abandon(`${verdict.kind}: ${verdict.reason}`, 'rejected');
    if (verdict.kind === 'refused' && verdict.rejection !== undefined)
      this.context.receiver?.rejected(this.peer, verdict.rejection);
  }

  private established(socket: Socket, remote: RemoteIdentity): void {
    this.timer?.cancel();
    this.remote = remote;
    this.writer = new SocketWriter(socket, this.context.limits.queueBytesMax);
    this.upSinceMs = this.context.clock.monotonicMs();
    this.reported = undefined;
    this.failure = undefined;
    this.losses = [];
    const runId = Buffer.from(remote.runId).toString('hex');
    const fields = { peer: this.peer, ...this.dialed, version: remote.version, incarnation: runId };
    const encrypted = this.context.keys.length === 0 ? {} : { encrypted: this.dialKey !== undefined };
    this.context.logger.info({ ...fields, ...encrypted }, 'connected');
    this.context.receiver?.connected(this.peer);
  }

  /** The first reason counts: further ones on the same socket are its consequences. */
  private abandon(reason: string, code?: string): void {
    this.loss ??= { reason, code };
    this.socket?.destroy();
  }

  private lost(): void {
    const { clock, receiver, logger, self } = this.context;
    const wasUp = this.writer !== undefined;
    // A connection shorter than the pause before it counts as a failure, so that reconnect loops back off.
    if (wasUp && clock.monotonicMs() - this.upSinceMs >= this.waitedMs) this.failures = 0;
    this.writer = undefined;
    this.remote = undefined;
    this.socket = undefined;
    this.timer?.cancel();
    this.timer = undefined;
    if (this.isKeyRejected && this.keyIndex + 1 < this.dialKeys.length && !this.isClosed) {
      this.keyIndex++;
      return this.connect();
    }
    if (this.localPath !== undefined && !this.isReached && !this.isClosed) {
      this.localPath = undefined;
      return this.connect();
    }
    this.losses = [...this.losses, { reason: 'closed', ...this.loss, address: this.dialed }];
    if (!wasUp) this.addresses.failed(this.dialed);
    if (!wasUp && !this.isClosed && this.losses.length < this.addresses.all.length) return this.dial();
    const { losses } = this;
    const reason = [...new Set(losses.map((loss) => loss.reason))].join('; ');
    this.losses = [];
    const telling = losses.find(({ code }) => code === 'rejected' || code === 'hung-up') ?? losses[0];
    if (!wasUp) this.failure = telling?.address && { ...telling, address: telling.address };
    if (!this.isClosed) this.timer = clock.after(this.backOffMs(), () => this.dial());
    if (!wasUp && (this.isClosed || reason === this.reported)) return;
    this.reported = reason;
    // Not worth a warning: the peer has not started yet, or all nodes reconnect because their cluster was created.
    const isFounding = losses[0]?.code === 'cluster-found' || self.clusterIdentity.clusterId === undefined;
    const isExpected = wasUp ? isFounding : losses.every(({ code }) => code === 'ECONNREFUSED');
    const fields = { peer: this.peer, ...this.dialed, reason };
    logger[isExpected ? 'info' : 'warn'](fields, wasUp ? 'disconnected' : 'cannot connect');
    receiver?.disconnected(this.peer, reason);
  }

  /** Exponential backoff with jitter, so that peers do not reconnect all together. */
  private backOffMs(): number {
    this.waitedMs = jitteredBackoffMs(BACKOFF, this.failures++, this.context.random.next());
    return this.waitedMs;
  }
}

const BACKOFF = { firstMs: 50, maxMs: 2000, jitter: [0.5, 1] } as const;
