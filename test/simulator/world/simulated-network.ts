import { type ClusterIdentity, relationOf } from '../../../src/core/cluster/cluster-identity.ts';
import type { NodeId } from '../../../src/core/ids.ts';
import {
  isSameAddress,
  type PeerAddress,
  type SendOutcome,
  type Transport,
  type TransportReceiver,
} from '../../../src/platform/contracts/ports.ts';
import { KEEP_ALIVE_MS } from '../../../src/platform/rpc/limits.ts';
import {
  checkDuplicate,
  type Identity,
  NO_CLUSTER,
  OWN_VERSIONS,
  type Rejected,
  RUN_ID_BYTES,
} from '../../../src/platform/rpc/transport/handshake.ts';
import { greet } from '../../support/memory-network.ts';
import { isRaft } from '../../support/messages.ts';
import { roll } from './chance.ts';
import { LABEL, type NodeLife, type World } from './world.ts';

/** How the network treats messages. Probabilities are per message. */
export interface NetworkWeather {
  readonly latencyMs: number;
  readonly jitterMs: number;
  /** The message is lost with its connection, which is there again before anybody notices. */
  readonly loss: number;
  /** The frame arrives damaged: the receiver ends the connection. */
  readonly corruption: number;
  /** The message, and all behind it, waits for up to {@link STALL_MS_MAX}. Left out: 0. */
  readonly stalls?: number;
}

export const CALM: NetworkWeather = {
  latencyMs: 0.3,
  jitterMs: 0.7,
  loss: 0,
  corruption: 0,
};

const STALL_MS_MAX = 120;
const CONNECT_MS = 2;
/** TCP tries ever more rarely to get through: what it kept during a split arrives within this time after it. */
const RETRANSMITTED_MS = 1500;
/**
 * How many connections outlive a split, and deliver what was sent meanwhile. The others lose it, and nobody is told.
 */
const OUTLIVING = 0.6;
/** Whoever has to wait for another process of its node to answer asks again after so long. */
const AGAIN_MS = 1000;
/** A peer's end is noticed after so long, when it is noticed at all. */
const RESET_MS = 1;
/** The operating system closes a connection after ten keep-alive probes without a response. */
const PROBES_MS = 10_000;
const QUEUE_BYTES_MAX = 16 * 1024 * 1024;

/** The fate of one message. `cut`: it waits for the end of a split, and may come `late`. */
export type Fate = 'delivered' | 'lost' | 'cut' | 'late' | 'corrupted';

export interface NetworkObserver {
  message(from: NodeId, to: NodeId, bytes: Uint8Array, fate: Fate, delayMs: number): void;
}

/** One connection, which carries messages one way and in order, as TCP does. */
interface Link {
  readonly from: SimulatedTransport;
  readonly target: SimulatedTransport;
  readonly underWay: { readonly bytes: Uint8Array; readonly isDamaged: boolean }[];
  /** The time at which the last of them arrives. */
  arrivesMs: number;
  /** The number of messages that were to arrive during a split, and wait for its end. */
  heldUp: number;
}

/** The network of a world: a link for each pair and direction, which faults cut and the weather troubles. */
export class SimulatedNetwork {
  weather: NetworkWeather = CALM;
  /** The nodes for which the messages of the metadata group are lost. */
  readonly withoutMetadata = new Set<NodeId>();
  /** By address. */
  private readonly running = new Map<string, SimulatedTransport>();
  private lives = 0;
  private readonly cuts = new Set<string>();
  private readonly lags = new Map<string, number>();
  private messages = 0;
  private readonly heldUp = new Set<Link>();
  private heals = 0;
  /** The last arrival of a message that was sent before the end of a split. */
  lateUntilMs = 0;

  constructor(
    readonly world: World,
    readonly observer: NetworkObserver,
    private readonly hasLastingLinks = false,
  ) {}

  /** The transport of one life. */
  transport(node: NodeId, life: NodeLife, address: PeerAddress, protocol = OWN_VERSIONS.latest): SimulatedTransport {
    return new SimulatedTransport(node, address, this, life, ++this.lives, protocol);
  }

  /** Nothing gets from one to the other any more. Connections stay: that is for the nodes to find out. */
  cut(from: NodeId, to: NodeId): void {
    this.cuts.add(`${from}>${to}`);
  }

  /** Messages from one to the other take so much longer from now on. */
  lag(from: NodeId, to: NodeId, delayMs: number): void {
    this.lags.set(`${from}>${to}`, delayMs);
  }

  /** Ends the weather, all lags and all late views. */
  calm(): void {
    this.weather = CALM;
    this.lags.clear();
    this.withoutMetadata.clear();
  }

  heal(): void {
    this.cuts.clear();
    this.retransmit();
    this.dialAgain();
  }

  isCut(from: NodeId, to: NodeId): boolean {
    return this.cuts.size > 0 && this.cuts.has(`${from}>${to}`);
  }

  /** A reset that only one side sees: `from` loses its link to `to`, and dials again. */
  reset(from: NodeId, to: NodeId): void {
    for (const transport of this.running.values()) if (transport.node === from) transport.lose(to, 'reset');
  }

  /** @internal */
  started(transport: SimulatedTransport): void {
    this.running.set(nameOf(transport.address), transport);
    this.dialAgain();
  }

  /** @internal Something has changed by which a node may let in another. */
  dialAgain(): void {
    for (const transport of this.running.values()) transport.connectAll();
  }

  /**
   * The process at the address has ended; peers learn of it, or only by TCP keep-alive (`silently`: the machine is
   * gone, and nothing answers).
   */
  ended(address: PeerAddress, silently: boolean): void {
    const transport = this.at(address);
    if (transport === undefined) return;
    this.running.delete(nameOf(address));
    const afterMs = silently ? KEEP_ALIVE_MS + PROBES_MS : RESET_MS;
    for (const other of this.running.values())
      this.world.schedule(afterMs, LABEL.link, () => other.loseLink(transport.node, transport, 'closed'));
  }

  /** @internal */
  at(address: PeerAddress): SimulatedTransport | undefined {
    return this.running.get(nameOf(address));
  }

  /** @internal Another process of the node that is connected there. */
  otherProcess(transport: SimulatedTransport, target: SimulatedTransport): SimulatedTransport | undefined {
    const others = [...this.running.values()].filter((one) => one.node === transport.node && one !== transport);
    return others.find((other) => other.isLinkedTo(target));
  }

  /** @internal Messages are numbered in the order of sending; their number decides their fate. */
  carry(link: Link, bytes: Uint8Array): void {
    const id = this.messages++;
    const { weather } = this;
    const [from, to] = [link.from.node, link.target.node];
    const fate = this.withoutMetadata.has(to) && isRaft(bytes) ? 'lost' : this.fateOf(id, from, to);
    const delayMs =
      weather.latencyMs + weather.jitterMs * roll(this.world.seed, id, 1) ** 2 + this.lateMs(id, from, to);
    this.observer.message(from, to, bytes, fate, delayMs);
    if (fate === 'lost') return;
    // A copy: sender and receiver may do with theirs what they like.
    link.underWay.push({ bytes: Buffer.from(bytes), isDamaged: fate === 'corrupted' });
    if (fate === 'cut') this.holdUp(link);
    else this.post(link, delayMs);
  }

  private lateMs(id: number, from: NodeId, to: NodeId): number {
    const { seed } = this.world;
    const { stalls = 0 } = this.weather;
    const stallMs = stalls > 0 && roll(seed, id, 3) < stalls ? STALL_MS_MAX * roll(seed, id, 4) ** 2 : 0;
    return this.lags.size === 0 ? stallMs : stallMs + (this.lags.get(`${from}>${to}`) ?? 0);
  }

  /** The next message arrives in `delayMs`, or right behind the one before it. */
  private post(link: Link, delayMs: number): void {
    const { nowMs } = this.world;
    link.arrivesMs = Math.max(nowMs + delayMs, link.arrivesMs);
    this.world.schedule(link.arrivesMs - nowMs, LABEL.deliver, () => this.arrive(link));
  }

  private arrive(link: Link): void {
    const { from, target, underWay } = link;
    if (this.isCut(from.node, target.node)) return this.holdUp(link);
    const message = underWay.shift();
    if (message === undefined) return;
    const running = this.at(target.address);
    // Whoever has taken the place of a process that ended unseen knows nothing of its connections.
    if (running !== undefined && running !== target) from.loseLink(target.node, target, 'reset by a later process');
    else if (message.isDamaged) target.hangUp(link);
    else target.deliver(link, message.bytes);
  }

  private holdUp(link: Link): void {
    link.heldUp++;
    this.heldUp.add(link);
  }

  /** Ends a split for the connections that have lasted. The others have lost what was under way. */
  private retransmit(): void {
    const { seed } = this.world;
    const heal = this.heals++;
    for (const link of this.heldUp) {
      const { from, target, underWay } = link;
      const waiting = underWay.slice(0, link.heldUp);
      link.heldUp = 0;
      const name = [heal, from.number, target.number];
      const hasLasted = this.hasLastingLinks && from.isLinkedTo(target) && roll(seed, 8, ...name) <= OUTLIVING;
      if (!hasLasted) underWay.length = 0;
      if (!hasLasted) continue;
      const delayMs = RETRANSMITTED_MS * roll(seed, 9, ...name);
      this.lateUntilMs = Math.max(this.lateUntilMs, this.world.nowMs + delayMs);
      for (const { bytes } of waiting) {
        this.observer.message(from.node, target.node, bytes, 'late', delayMs);
        this.post(link, delayMs);
      }
    }
    this.heldUp.clear();
  }

  private fateOf(id: number, from: NodeId, to: NodeId): Fate {
    const { seed } = this.world;
    const { weather } = this;
    if (weather !== CALM && roll(seed, id, 2) < weather.loss) return 'lost';
    if (this.isCut(from, to)) return 'cut';
    if (weather === CALM) return 'delivered';
    return roll(seed, id, 7) < weather.corruption ? 'corrupted' : 'delivered';
  }
}

const nameOf = ({ host, port }: PeerAddress): string => `${host}:${port}`;

/** One life's end of the network. */
export class SimulatedTransport implements Transport {
  private identity: Identity;
  private receiver: TransportReceiver | undefined;
  private peers: ReadonlyMap<NodeId, readonly PeerAddress[]> = new Map();
  /** Where nodes have said to be that were not known there: guests, and peers that have moved. */
  private readonly told = new Map<NodeId, PeerAddress>();
  private readonly links = new Map<NodeId, Link>();
  /** The latest link from each node: nothing is heard of an earlier one. */
  private readonly callers = new Map<NodeId, Link>();
  private readonly dialing = new Set<NodeId>();
  private queuedBytes = 0;
  private isStopped = false;

  constructor(
    readonly node: NodeId,
    readonly address: PeerAddress,
    private readonly network: SimulatedNetwork,
    private readonly life: NodeLife,
    readonly number: number,
    protocol: number,
  ) {
    const incarnation = new Uint8Array(RUN_ID_BYTES);
    new DataView(incarnation.buffer).setUint32(0, number);
    const versions = { ...OWN_VERSIONS, latest: protocol };
    this.identity = { cluster: 'simulated', node, address, runId: incarnation, ...NO_CLUSTER, versions };
  }

  async start(receiver: TransportReceiver): Promise<void> {
    this.receiver = receiver;
    this.network.started(this);
  }

  setClusterIdentity(affiliation: ClusterIdentity, isConfirmed: boolean): void {
    this.identity = { ...this.identity, clusterIdentity: affiliation, isConfirmed };
    for (const [peer, { target }] of this.links) {
      if (this.isAkin(target)) continue;
      this.lose(peer, 'of another cluster');
      target.loseLink(this.node, this, 'of another cluster');
    }
    this.network.dialAgain();
  }

  requireProtocol(least: number, release: string): void {
    this.identity = { ...this.identity, versions: { ...this.identity.versions, least, release } };
    for (const [peer, { target }] of this.links) {
      if (target.identity.versions.latest >= least) continue;
      this.lose(peer, 'too old');
      target.loseLink(this.node, this, 'too old');
    }
  }

  setPeers(peers: ReadonlyMap<NodeId, readonly PeerAddress[]>): void {
    const former = [...this.peers.keys()].filter((peer) => !peers.has(peer));
    this.peers = peers;
    for (const peer of former) this.forget(peer);
    this.connectAll();
  }

  private forget(peer: NodeId): void {
    const target = this.links.get(peer)?.target;
    this.told.delete(peer);
    this.lose(peer, 'no longer a peer');
    target?.loseLink(this.node, this, 'no longer a peer');
  }

  identify(address: PeerAddress): Promise<NodeId | undefined> {
    return new Promise((resolve) => {
      this.network.world.schedule(CONNECT_MS, LABEL.link, () => {
        const target = this.network.at(address);
        const answers = target !== undefined && !target.life.isPaused && this.reaches(target.node);
        this.life.run(() => resolve(answers ? target.node : undefined));
      });
    });
  }

  send(to: NodeId, message: Uint8Array): SendOutcome {
    const link = this.links.get(to);
    if (link === undefined || this.isStopped) return 'disconnected';
    if (this.queuedBytes + message.length > QUEUE_BYTES_MAX) return 'full';
    this.network.carry(link, message);
    return 'sent';
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.network.ended(this.address, false);
  }

  /** Dials whoever is not connected. Succeeds with those that run and can be reached in both directions. */
  connectAll(): void {
    if (this.receiver === undefined || this.isStopped || this.life.isOver) return;
    for (const peer of this.peers.keys()) {
      if (!this.links.has(peer) && !this.dialing.has(peer)) this.dial(peer);
    }
  }

  deliver(link: Link, message: Uint8Array): void {
    const { from } = link;
    this.life.run(() => {
      const isHeard = this.callers.get(from.node) === link && this.isAkin(from);
      if (!this.isStopped && isHeard) this.receiver?.received(from.node, message);
    });
  }

  /** Ends a connection on which a damaged frame has come. */
  hangUp(link: Link): void {
    if (this.callers.get(link.from.node) === link) this.callers.delete(link.from.node);
    link.from.loseLink(this.node, this, 'corrupted frame');
  }

  /**
   * The link to one process of the peer. It may have been followed by another since: that one has nothing to do with
   * it.
   */
  loseLink(peer: NodeId, target: SimulatedTransport, reason: string): void {
    if (this.links.get(peer)?.target === target) this.lose(peer, reason);
  }

  lose(peer: NodeId, reason: string): void {
    if (!this.links.delete(peer) || this.life.isOver || this.isStopped) return;
    this.life.run(() => this.receiver?.disconnected(peer, reason));
    this.dial(peer);
  }

  private dial(peer: NodeId): void {
    this.dialing.add(peer);
    this.network.world.schedule(CONNECT_MS, LABEL.link, () => {
      this.dialing.delete(peer);
      if (this.life.isOver || this.isStopped || this.links.has(peer)) return;
      const target = this.find(peer);
      // Whoever starts, and healing, dials again: until then there is nothing to reach.
      if (target === undefined || !this.reaches(peer) || !this.isWelcome(target)) return;
      const link = { from: this, target, underWay: [], arrivesMs: 0, heldUp: 0 };
      this.links.set(peer, link);
      // A process that stands still first reads what has come on the earlier connection.
      target.life.run(() => void target.callers.set(this.node, link));
      this.life.run(() => this.receiver?.connected(peer));
      target.visited(this);
    });
  }

  private reaches(peer: NodeId): boolean {
    return !this.network.isCut(this.node, peer) && !this.network.isCut(peer, this.node);
  }

  private addressesOf(peer: NodeId): readonly PeerAddress[] {
    const told = this.told.get(peer);
    return [...(this.peers.get(peer) ?? []), ...(told === undefined ? [] : [told])];
  }

  private find(peer: NodeId): SimulatedTransport | undefined {
    return this.addressesOf(peer)
      .map((address) => this.network.at(address))
      .find((target) => target?.node === peer);
  }

  /** Dials the node back if it is a guest, or a peer at another address than the known ones. */
  private visited(dialer: SimulatedTransport): void {
    if (this.peers.get(dialer.node)?.some((address) => isSameAddress(address, dialer.address))) return;
    this.told.set(dialer.node, dialer.address);
    const present = this.links.get(dialer.node)?.target;
    if (present === undefined) this.dial(dialer.node);
    else if (present !== dialer) this.lose(dialer.node, 'another process of the node has dialed');
  }

  isLinkedTo(target: SimulatedTransport): boolean {
    return this.links.get(target.node)?.target === target;
  }

  private isWelcome(target: SimulatedTransport): boolean {
    // A guest is dialed only while it keeps this node as a peer.
    if (!this.peers.has(target.node) && !target.peers.has(this.node)) return false;
    const verdict = greet(this.identity, target.identity);
    const refusal = verdict.kind === 'accepted' ? this.refusalBeside(target) : verdict;
    if (refusal?.kind !== 'refused') return refusal === undefined;
    const { rejection } = refusal;
    if (rejection !== undefined) this.life.run(() => this.receiver?.rejected(target.node, rejection));
    else if (verdict.kind === 'accepted') this.network.world.schedule(AGAIN_MS, LABEL.link, () => this.connectAll());
    return false;
  }

  /**
   * Another process of this node is connected to the target, which asks who answers at the node's address, and keeps
   * that one.
   */
  private refusalBeside(target: SimulatedTransport): Rejected | undefined {
    const other = this.network.otherProcess(this, target);
    if (other === undefined) return undefined;
    const answering = target.find(this.node);
    const there = answering?.life.isPaused ? 'silent' : answering?.identity;
    const hello = { from: this.node, runId: this.identity.runId };
    const refusal = checkDuplicate(hello, there, answering?.address ?? this.address);
    if (refusal === undefined) other.loseLink(target.node, target, 'another process of the node has dialed');
    return refusal;
  }

  private isAkin({ identity }: SimulatedTransport): boolean {
    return relationOf(this.identity.clusterIdentity, identity.clusterIdentity) === 'same';
  }
}
