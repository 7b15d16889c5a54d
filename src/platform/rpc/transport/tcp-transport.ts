import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { type ClusterIdentity, mayStayConnected } from '../../../core/cluster/cluster-identity.ts';
import type { NodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { cannotListen } from '../../contracts/errors.ts';
import type {
  Clock,
  Diagnosis,
  Logger,
  PeerAddress,
  PeerKey,
  PeerSecurity,
  Random,
  SendOutcome,
  Transport,
  TransportReceiver,
} from '../../contracts/ports.ts';
import { DEFAULT_RPC_LIMITS, type RpcLimits } from '../limits.ts';
import { diagnoseDial, diagnoseRejection, loopbackAdvice } from './connection-advice.ts';
import {
  type AcceptedHello,
  encodeHello,
  HANDSHAKE_BYTES_MAX,
  type Identity,
  NO_CLUSTER,
  OWN_VERSIONS,
  type OwnVersions,
  RUN_ID_BYTES,
} from './handshake.ts';
import { identifyPeer } from './identify-peer.ts';
import { Inbound } from './inbound.ts';
import { listenLocally } from './local-socket.ts';
import { Outbound, type TransportContext } from './outbound.ts';

/** Wildcard addresses. */
const ALL_ADDRESSES: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

export interface TcpTransportOptions {
  readonly cluster: string;
  readonly node: NodeId;
  /** The address to listen on. Port 0 takes any free one: see {@link TcpTransport.port}. */
  readonly host: string;
  readonly port: number;
  /** The hostname or address under which other nodes reach this one. Default: `host`. */
  readonly reachedAt?: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits?: Partial<RpcLimits>;
  /** Default: those of this release. */
  readonly versions?: OwnVersions;
  /** The secret of the cluster. Default: no encryption. */
  readonly secret?: { readonly peerKeys: readonly PeerKey[] } | undefined;
}

/**
 * The transport of a real cluster: one TCP connection for each pair of nodes and direction. Each node dials every peer,
 * and sends only on the connection that it dialed. So two nodes never have to agree on which connection to use.
 *
 * A node that dials without being a peer is a guest: it is dialed too, at the address that it reports, while its
 * connection lasts.
 */
export class TcpTransport implements Transport, TransportContext, PeerSecurity {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: RpcLimits;
  self: Identity;
  receiver: TransportReceiver | undefined;
  readonly keys: readonly PeerKey[];
  isSecured: boolean;
  private readonly listenAt: PeerAddress;
  private readonly reachedAt: string;
  private readonly server: Server;
  private localServer: Server | undefined;
  private readonly outbound = new Map<NodeId, Outbound>();
  private readonly guests = new Set<NodeId>();
  private readonly inbound = new Inbound(this, {
    isPeer: (node) => this.outbound.has(node) && !this.guests.has(node),
    guestProblem: (node) => this.guestProblem(node),
    addressesOf: (node) => this.outbound.get(node)?.addresses.all,
    onOpened: (hello, isEncrypted) => this.onInbound(hello, isEncrypted),
    onClosed: (node) => this.onInboundClosed(node),
    lost: (node) => this.outbound.get(node)?.onInboundLost(),
  });
  /** Reasons of nodes that refused to identify themselves, by address. Each is logged once. */
  private readonly rejections = new Map<string, string>();
  /** Set if this node listens only on loopback by mistake, as it seems until a node of another host reaches it. */
  private loopbackAdvice: string | undefined;
  private hasWarnedOfLoopback = false;
  private isDialing = false;
  private stopped: Promise<void> | undefined;

  constructor(options: TcpTransportOptions) {
    const { cluster, node, host, port, reachedAt = host, random, versions = OWN_VERSIONS, secret } = options;
    this.keys = secret?.peerKeys ?? [];
    this.isSecured = secret !== undefined;
    this.clock = options.clock;
    this.random = random;
    this.logger = options.logger;
    this.limits = { ...DEFAULT_RPC_LIMITS, ...options.limits };
    this.reachedAt = reachedAt;
    const address = { host: reachedAt, port };
    const runId = random.bytes(RUN_ID_BYTES);
    this.self = { cluster, node, address, runId, ...NO_CLUSTER, versions };
    invariant(
      encodeHello(this.self, node).length <= HANDSHAKE_BYTES_MAX,
      'the names of cluster, node and host are too long',
    );
    this.listenAt = { host, port };
    this.server = createServer((socket) => this.inbound.accept(socket));
  }

  get port(): number {
    const address = this.server.address();
    return address !== null && typeof address === 'object' ? address.port : this.listenAt.port;
  }

  /** Rejects with a `FatalError` when the address cannot be listened on. */
  async start(receiver: TransportReceiver): Promise<void> {
    invariant(this.receiver === undefined && this.stopped === undefined, 'a transport starts once');
    this.receiver = receiver;
    const { host, port } = this.listenAt;
    await once(this.server.listen({ host, port }), 'listening').catch((error: NodeJS.ErrnoException) => {
      throw cannotListen(`${host}:${port}`, 'rpc', error);
    });
    const address = { host: this.reachedAt, port: this.port };
    this.self = { ...this.self, address };
    // A node that is reached at another address is behind a proxy or NAT, which a local socket would let peers bypass.
    if (this.reachedAt === host || ALL_ADDRESSES.has(host)) await this.listenLocally(address);
    this.server.on('error', (error) => this.logger.error({ reason: error.message }, 'accepting connections failed'));
    this.logger.info({ host, port: this.port }, 'listening for peers');
    const bound = this.server.address();
    if (typeof bound === 'object' && bound !== null && this.reachedAt === host)
      this.loopbackAdvice = loopbackAdvice(this.self.node, host, bound.address);
    this.warnOfLoopback();
    this.isDialing = this.stopped === undefined;
    if (!this.isDialing) this.localServer?.close();
    for (const peer of this.outbound.values()) peer.dial();
  }

  private async listenLocally(address: PeerAddress): Promise<void> {
    try {
      this.localServer = await listenLocally(address, (socket) => this.inbound.accept(socket));
    } catch (error) {
      this.server.close();
      throw cannotListen(`${address.host}:${address.port}`, 'rpc', error as NodeJS.ErrnoException);
    }
  }

  setClusterIdentity(clusterIdentity: ClusterIdentity, isConfirmed: boolean): void {
    const before = this.self.clusterIdentity;
    this.self = { ...this.self, clusterIdentity, isConfirmed };
    if (mayStayConnected(clusterIdentity, before)) return;
    this.inbound.keepOnly((_, theirs) => mayStayConnected(clusterIdentity, theirs.clusterIdentity));
    for (const peer of this.outbound.values()) peer.onClusterIdentity(clusterIdentity);
  }

  requireProtocol(least: number, release: string): void {
    this.self = { ...this.self, versions: { ...this.self.versions, least, release } };
    this.inbound.keepOnly((_, { version }) => version >= least);
    for (const peer of this.outbound.values()) peer.closeIfBefore(least);
  }

  setSecured(isSecured: boolean): void {
    if (this.keys.length === 0 || isSecured === this.isSecured) return;
    this.isSecured = isSecured;
    if (!isSecured) return;
    this.inbound.closeUnencrypted();
    for (const peer of this.outbound.values()) peer.closeUnencrypted();
  }

  isEncrypted(peer: NodeId): boolean {
    return this.outbound.get(peer)?.isEncrypted === true;
  }

  setPeers(peers: ReadonlyMap<NodeId, readonly PeerAddress[]>): void {
    if (this.stopped !== undefined) return;
    for (const [node, peer] of this.outbound) {
      if (peers.has(node) || this.guests.has(node)) continue;
      this.outbound.delete(node);
      peer.drop('no longer a peer');
    }
    for (const [node, addresses] of peers) {
      this.guests.delete(node);
      const known = this.outbound.get(node);
      if (known !== undefined) known.moveTo(addresses);
      else if (node !== this.self.node) this.dial(node, addresses);
    }
    this.inbound.keepOnly((node) => this.outbound.has(node));
    this.warnOfLoopback();
  }

  async identify(address: PeerAddress): Promise<NodeId | undefined> {
    const at = `${address.host}:${address.port}`;
    let isRejected = false;
    const rejected = (reason: string): void => {
      isRejected = true;
      if (this.rejections.get(at) !== reason) this.logger.warn({ ...address, reason }, 'refused by the remote node');
      this.rejections.set(at, reason);
    };
    const there = await identifyPeer(address, undefined, this, this.limits.handshakeMs, rejected);
    if (!isRejected) this.rejections.delete(at);
    return there === 'silent' ? undefined : there?.from;
  }

  diagnose(target: NodeId | PeerAddress): Diagnosis | undefined {
    if (typeof target !== 'string') {
      const reason = this.rejections.get(`${target.host}:${target.port}`);
      return reason === undefined ? undefined : diagnoseRejection(target, reason);
    }
    const peer = this.outbound.get(target);
    const found = peer?.failure && diagnoseDial(target, peer.failure, this.inbound.hasDialed(target));
    if (found?.isMisconfigured || this.loopbackAdvice === undefined || !this.isElsewhere(peer)) return found;
    return { isMisconfigured: true, advice: this.loopbackAdvice };
  }

  private isElsewhere(peer: Outbound | undefined): boolean {
    return peer?.addresses.all.some(({ host }) => host !== this.reachedAt) === true;
  }

  private warnOfLoopback(): void {
    if (this.loopbackAdvice === undefined || this.hasWarnedOfLoopback) return;
    this.hasWarnedOfLoopback = [...this.outbound.values()].some((peer) => this.isElsewhere(peer));
    if (this.hasWarnedOfLoopback) this.logger.warn({ action: this.loopbackAdvice }, 'listening only on loopback');
  }

  send(to: NodeId, message: Uint8Array): SendOutcome {
    return this.outbound.get(to)?.send(message) ?? 'disconnected';
  }

  stop(): Promise<void> {
    this.stopped ??= this.shutDown();
    return this.stopped;
  }

  isGuest(node: NodeId): boolean {
    return this.guests.has(node);
  }

  private dial(node: NodeId, addresses: readonly PeerAddress[]): void {
    const peer = new Outbound(node, addresses, this);
    this.outbound.set(node, peer);
    if (this.isDialing) peer.dial();
  }

  private guestProblem(node: NodeId): string | undefined {
    if (this.outbound.has(node) || this.guests.size < this.limits.guestsMax) return undefined;
    return `${this.self.node} is connected to ${this.guests.size} nodes that it does not know, and accepts no more`;
  }

  private onInbound(hello: AcceptedHello, isEncrypted: boolean): void {
    if (hello.address.host !== this.reachedAt) this.loopbackAdvice = undefined;
    const known = this.outbound.get(hello.from);
    if (known !== undefined) return known.onInbound(hello, isEncrypted);
    this.guests.add(hello.from);
    this.dial(hello.from, [hello.address]);
  }

  private onInboundClosed(node: NodeId): void {
    if (!this.guests.delete(node)) return;
    this.outbound.get(node)?.drop('the non-member node has disconnected');
    this.outbound.delete(node);
  }

  private async shutDown(): Promise<void> {
    this.receiver = undefined;
    const closed = Promise.all([this.server, this.localServer].map(closing));
    this.inbound.close();
    const peers = [...this.outbound.values()];
    this.outbound.clear();
    this.guests.clear();
    await Promise.all(peers.map((peer) => peer.finish()));
    await closed;
  }
}

function closing(server: Server | undefined): Promise<void> {
  return new Promise((resolve) => (server === undefined ? resolve() : server.close(() => resolve())));
}
