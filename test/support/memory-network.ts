import { type ClusterIdentity, relationOf } from '../../src/core/cluster/cluster-identity.ts';
import type { NodeId } from '../../src/core/ids.ts';
import { invariant } from '../../src/core/invariant.ts';
import {
  type Clock,
  isSameAddress,
  type PeerAddress,
  type SendOutcome,
  type Transport,
  type TransportReceiver,
} from '../../src/platform/contracts/ports.ts';
import {
  checkHello,
  checkReply,
  encodeAcceptance,
  encodeHello,
  encodeRejection,
  type Identity,
  NO_CLUSTER,
  OWN_VERSIONS,
  type OwnVersions,
  type ReplyVerdict,
  RUN_ID_BYTES,
} from '../../src/platform/rpc/transport/handshake.ts';

const QUEUE_BYTES_MAX = 64 * 1024 * 1024;

type Addresses = ReadonlyMap<NodeId, readonly PeerAddress[]>;

/** The default address of a node. */
export const addressOf = (node: NodeId): PeerAddress => ({ host: node, port: 1 });
export const peersInMemory = (...nodes: readonly NodeId[]): Addresses =>
  new Map(nodes.map((node) => [node, [addressOf(node)]]));

const resolved = ({ host, port }: PeerAddress): PeerAddress => ({
  host: host === 'localhost' ? '127.0.0.1' : host,
  port,
});

/** The network between the nodes of one process. */
export class MemoryNetwork {
  private readonly running = new Set<MemoryTransport>();
  private readonly cuts = new Set<string>();

  constructor(
    private readonly clock: Clock,
    private readonly queueBytesMax: number = QUEUE_BYTES_MAX,
  ) {}

  /** The transport of one run of `node`. */
  transport(node: NodeId, address: PeerAddress = addressOf(node), versions = OWN_VERSIONS): MemoryTransport {
    return new MemoryTransport(node, address, this, this.clock, this.queueBytesMax, versions);
  }

  /** @internal The transport that listens at the address. */
  at(address: PeerAddress): MemoryTransport | undefined {
    return [...this.running].find((transport) => isSameAddress(resolved(transport.address), resolved(address)));
  }

  /** @internal */
  join(transport: MemoryTransport): void {
    invariant(this.at(transport.address) === undefined, `${transport.node} runs already`);
    this.running.add(transport);
    this.relink();
  }

  /** @internal */
  leave(transport: MemoryTransport): void {
    this.running.delete(transport);
    this.relink();
  }

  /** @internal Updates the links: one goes from a node to each of its peers that runs and accepts it, and back. */
  relink(): void {
    for (const transport of this.running) transport.linkPeers();
    this.clock.after(0, () => {
      for (const transport of this.running) transport.linkBack([...this.running]);
    });
  }

  /** Partitions the network: no message gets from one to the other, in either direction, until it is mended. */
  cut(a: string, b: string): void {
    this.cuts.add([a, b].sort().join());
    this.relink();
  }

  mend(a: string, b: string): void {
    this.cuts.delete([a, b].sort().join());
    this.relink();
  }

  /** @internal */
  isCut(a: MemoryTransport, b: MemoryTransport): boolean {
    return this.cuts.size > 0 && this.cuts.has([a.node, b.node].sort().join());
  }
}

interface Link {
  readonly target: MemoryTransport;
  /** Whether the other node was dialed because it had dialed this one, and from there. */
  isReturned: boolean;
  queuedBytes: number;
}

/** Delivers each message in a later event-loop tick, in order, as a copy: nodes share no memory. */
export class MemoryTransport implements Transport {
  private identity: Identity;
  private peers: Addresses = new Map();
  private readonly links = new Map<NodeId, Link>();
  private receiver: TransportReceiver | undefined;

  constructor(
    readonly node: NodeId,
    readonly address: PeerAddress,
    private readonly network: MemoryNetwork,
    private readonly clock: Clock,
    private readonly queueBytesMax: number,
    versions: OwnVersions,
  ) {
    const runId = new Uint8Array(RUN_ID_BYTES);
    this.identity = { cluster: 'memory', node, address, runId, ...NO_CLUSTER, versions };
  }

  async start(receiver: TransportReceiver): Promise<void> {
    this.receiver = receiver;
    this.network.join(this);
  }

  setClusterIdentity(clusterIdentity: ClusterIdentity, isConfirmed: boolean): void {
    this.identity = { ...this.identity, clusterIdentity, isConfirmed };
    this.network.relink();
  }

  requireProtocol(least: number, release: string): void {
    this.identity = { ...this.identity, versions: { ...this.identity.versions, least, release } };
    this.network.relink();
  }

  setPeers(peers: Addresses): void {
    this.peers = peers;
    this.network.relink();
  }

  identify(address: PeerAddress): Promise<NodeId | undefined> {
    return new Promise((resolve) => {
      this.clock.after(0, () => {
        const target = this.network.at(address);
        resolve(target === undefined || this.network.isCut(this, target) ? undefined : target.node);
      });
    });
  }

  send(to: NodeId, message: Uint8Array): SendOutcome {
    const link = this.links.get(to);
    if (link === undefined) return 'disconnected';
    if (link.queuedBytes > 0 && link.queuedBytes + message.length > this.queueBytesMax) return 'full';
    const copy = new Uint8Array(message);
    link.queuedBytes += copy.length;
    this.clock.after(0, () => {
      link.queuedBytes -= copy.length;
      if (link.target.hears(this)) link.target.receiver?.received(this.node, copy);
    });
    return 'sent';
  }

  async stop(): Promise<void> {
    this.receiver = undefined;
    this.links.clear();
    this.network.leave(this);
  }

  /** @internal Updates the links to peers; reports that in a later tick. */
  linkPeers(): void {
    for (const [peer, { target, isReturned }] of this.links) {
      const isWanted = isReturned ? target.peers.has(this.node) : this.peers.has(peer);
      if (!isWanted || this.network.at(target.address) !== target || !this.reaches(target)) this.unlink(peer);
    }
    for (const [peer, addresses] of this.peers) {
      const target = addresses.map((address) => this.network.at(address)).find((one) => one?.node === peer);
      if (target !== undefined && this.reaches(target)) this.linkTo(target, false);
    }
  }

  /**
   * @internal Dials a node that has dialed this one: it may not be a peer, or have another address than this node
   * knows.
   */
  linkBack(running: readonly MemoryTransport[]): void {
    for (const dialer of running) {
      const link = dialer.links.get(this.node);
      if (link?.target === this && !link.isReturned) this.linkTo(dialer, true);
    }
  }

  private linkTo(target: MemoryTransport, isReturned: boolean): void {
    const link = this.links.get(target.node);
    if (link !== undefined) link.isReturned &&= isReturned;
    else {
      this.links.set(target.node, { target, isReturned, queuedBytes: 0 });
      this.clock.after(0, () => this.receiver?.connected(target.node));
    }
  }

  private unlink(peer: NodeId): void {
    this.links.delete(peer);
    this.clock.after(0, () => this.receiver?.disconnected(peer, 'the peer has gone'));
  }

  /** Whether the other node accepts this one. */
  private reaches(target: MemoryTransport): boolean {
    if (this.network.isCut(this, target)) return false;
    const verdict = greet(this.identity, target.identity);
    const rejection = verdict.kind === 'refused' ? verdict.rejection : undefined;
    if (rejection !== undefined) this.clock.after(0, () => this.receiver?.rejected(target.node, rejection));
    return verdict.kind === 'accepted';
  }

  /** Messages that were in flight when either node changed its cluster, or when the link was cut, are lost. */
  private hears(sender: MemoryTransport): boolean {
    const kinship = relationOf(this.identity.clusterIdentity, sender.identity.clusterIdentity);
    return kinship === 'same' && !this.network.isCut(this, sender);
  }
}

/** The result of a handshake between two nodes, for networks without sockets. */
export function greet(dialer: Identity, acceptor: Identity): ReplyVerdict {
  const verdict = checkHello(encodeHello(dialer, acceptor.node), acceptor, () => true);
  invariant(verdict.kind !== 'garbage', 'a hello is understood');
  const reply = verdict.kind === 'welcome' ? encodeAcceptance(acceptor) : encodeRejection(acceptor, verdict);
  return checkReply(reply, dialer, acceptor.node);
}
