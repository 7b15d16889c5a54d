import type { NodeId } from '../../src/core/ids.ts';
import { invariant } from '../../src/core/invariant.ts';
import { memoized } from '../../src/core/memoized.ts';
import { createNode, type Node } from '../../src/node/node.ts';
import type { ClusterConfig } from '../../src/platform/config/cluster-config.ts';
import type { Clock, PeerAddress, Store } from '../../src/platform/contracts/ports.ts';
import { loadHashes } from '../../src/platform/system/hash.ts';
import { tokenMacs } from '../../src/platform/system/token-mac.ts';
import { openStore } from '../../src/storage/open-store.ts';
import { CALM, SimulatedNetwork } from '../simulator/world/simulated-network.ts';
import { LABEL, NodeLife, simulatedClock, World } from '../simulator/world/world.ts';
import { randomOf } from '../support/in-process-cluster.ts';
import { MemoryLogDevice, type Settle } from '../support/memory-devices.ts';
import { callIdOf, noticeMethod, requestCount, requestOf } from '../support/messages.ts';
import { MeteredTable } from './metered-table.ts';

export interface Traffic {
  /** Requests, replies and notices, including each one inside a batched call. */
  messages: number;
  /** Calls of `Transport.send`. */
  frames: number;
  /** Without the transport's own headers. */
  bytes: number;
}

/** Calls that leave JavaScript, and so stand for processor time. */
export interface Calls {
  /** Searches for one key in a state table. */
  readonly lookups: number;
  readonly checksums: number;
  readonly clockReads: number;
}

export interface Usage extends Calls {
  /** By the name of the method. A reply counts for the method of its request. */
  readonly traffic: ReadonlyMap<string, Traffic>;
  /** Of the write-ahead logs. */
  readonly flushes: number;
  readonly loggedBytes: number;
  /** From state tables and memtables. */
  readonly recordsRead: number;
  /** Calls that read a range of keys. */
  readonly scans: number;
  /** The most records that a node has read without yielding to its event loop. */
  readonly longestStep: number;
}

interface Machine {
  readonly address: PeerAddress;
  readonly life: NodeLife;
  readonly log: MemoryLogDevice;
  readonly state: MeteredTable;
  readonly store: Store;
}

interface FrameContent {
  readonly method: string;
  readonly messages: number;
}

/** Delays are constant, and exact in binary, so that neither chance nor rounding decides what shares a flush. */
const NETWORK_MS = 0.25;
const FLUSH_MS = 0.5;
const SEGMENT_BYTES = 1 << 18;
const WAIT_MS_MAX = 60_000;

const hashes = await loadHashes();

/** Nodes on virtual time, with production's limits, whose messages, flushes and reads are counted. */
export class MeteredCluster {
  readonly nodes = new Map<NodeId, Node>();
  /** The methods whose requests are lost. */
  lostMethods: readonly number[] = [];
  /** Includes those of crashed nodes. */
  private readonly stores: Store[] = [];
  private readonly tables: MeteredTable[] = [];
  private readonly machines = new Map<NodeId, Machine>();
  private readonly world = new World(1);
  readonly clock = simulatedClock(this.world, { offsetMs: 0, rate: 1 }, new NodeLife());
  private readonly network = new SimulatedNetwork(this.world, { message: this.count.bind(this) });
  /** By caller and id of the call. */
  private readonly openCalls = new Map<string, FrameContent>();
  private traffic = new Map<string, Traffic>();
  private recordsRead = 0;
  private scans = 0;
  private checksums = 0;
  private clockReads = 0;

  constructor(private readonly config: ClusterConfig) {
    this.network.weather = { ...CALM, latencyMs: NETWORK_MS, jitterMs: 0 };
  }

  async start(): Promise<void> {
    await this.settle(Promise.all(this.config.nodes.map(({ id }) => this.launch(id))));
  }

  node(id: NodeId | undefined): Node {
    const node = id && this.nodes.get(id);
    invariant(node !== undefined, 'a node of the cluster');
    return node;
  }

  /** Returns what all nodes have used during the task. */
  async meter(task: () => Promise<unknown>): Promise<Usage> {
    const [flushes, logged] = [this.total('flushes'), this.total('logBytes')];
    this.traffic = new Map();
    const { recordsRead: read, scans, lookups, checksums, clockReads } = this;
    let [beforeStep, longestStep] = [read, 0];
    const endStep = (): void => {
      longestStep = Math.max(longestStep, this.recordsRead - beforeStep);
      beforeStep = this.recordsRead;
    };
    this.world.afterEvent = endStep;
    await task();
    endStep();
    return {
      traffic: structuredClone(this.traffic),
      flushes: this.total('flushes') - flushes,
      loggedBytes: this.total('logBytes') - logged,
      recordsRead: this.recordsRead - read,
      scans: this.scans - scans,
      longestStep,
      lookups: this.lookups - lookups,
      checksums: this.checksums - checksums,
      clockReads: this.clockReads - clockReads,
    };
  }

  store(id: NodeId): Store {
    return this.machine(id).store;
  }

  get records(): number {
    return this.stores.reduce((sum, store) => sum + store.metaWithPrefix('').length, this.total('objects'));
  }

  crash(id: NodeId): void {
    const { life, address } = this.machine(id);
    life.end();
    this.network.ended(address, /* silently */ false);
  }

  /** Ends the node's connections, and prevents new ones until {@link MeteredCluster.heal}. */
  isolate(id: NodeId): void {
    for (const other of this.nodes.keys()) {
      this.network.cut(id, other);
      this.network.cut(other, id);
      this.network.reset(id, other);
      this.network.reset(other, id);
    }
  }

  heal(): void {
    this.network.heal();
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.schedule(ms, LABEL.timer, resolve));
  }

  pass(ms: number): Promise<void> {
    return this.world.run(this.world.nowMs + ms);
  }

  /** Lets time pass until the promise is settled. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const mark = (): void => {
      isSettled = true;
    };
    promise.then(mark, mark);
    await this.world.run(this.world.nowMs + WAIT_MS_MAX, () => isSettled);
    invariant(isSettled, 'the cluster makes progress');
    return promise;
  }

  private get lookups(): number {
    return this.tables.reduce((sum, table) => sum + table.lookups, 0);
  }

  private total(name: 'flushes' | 'logBytes' | 'objects'): number {
    return this.stores.reduce((sum, store) => sum + store.stats()[name], 0);
  }

  private machine(id: NodeId): Machine {
    const machine = this.machines.get(id);
    invariant(machine !== undefined, 'a node of the cluster');
    return machine;
  }

  /** Starts a new node, or a crashed one from its disk. That one no longer knows the keys of earlier writes. */
  async launch(id: NodeId, config = this.config): Promise<void> {
    const own = config.nodes.find((node) => node.id === id);
    invariant(own !== undefined, 'a node is in its configuration');
    const address = { host: own.host, port: own.rpc };
    const life = new NodeLife();
    const clock = this.countingReads(simulatedClock(this.world, { offsetMs: 0, rate: 1 }, life));
    const checksum32 = (bytes: Uint8Array): number => {
      this.checksums++;
      return hashes.checksum32(bytes);
    };
    const ports = { ...hashes, checksum32, clock, logger: { debug() {}, info() {}, warn() {}, error() {} } };
    const delay: Settle = (operation) =>
      new Promise((resolve) => this.world.schedule(operation === 'sync' ? FLUSH_MS : 0, LABEL.disk, resolve));
    const failed = (error: Error): never => {
      throw error;
    };
    const crashed = this.machines.get(id);
    const log = crashed?.log.afterProcessCrash(delay) ?? new MemoryLogDevice(SEGMENT_BYTES, delay);
    const state = new MeteredTable(delay, () => this.recordsRead++, new Map(crashed?.state.content));
    const store = await openStore({ ...ports, log, state, failed });
    store.takeLogged();
    this.countReads(store);
    const transport = this.network.transport(id, life, address);
    const send = transport.send.bind(transport);
    transport.send = (to, frame) => (this.isLost(frame) ? 'sent' : send(to, frame));
    const random = randomOf(crashed === undefined ? id : `${id} ${this.stores.length}`);
    const node = createNode(config, id, { ...ports, store, transport, random, tokenMacs, onFatal: failed });
    this.stores.push(store);
    this.tables.push(state);
    this.machines.set(id, { address, life, log, state, store });
    this.nodes.set(id, node);
    await node.start();
  }

  private countingReads(clock: Clock): Clock {
    const counted = (read: () => number) => (): number => {
      this.clockReads++;
      return read();
    };
    return { ...clock, monotonicMs: counted(clock.monotonicMs), wallMs: counted(clock.wallMs) };
  }

  /** Counts scans, and the records that a store returns beyond those that it has read from its table. */
  private countReads(store: Store): void {
    const counted =
      <Args extends unknown[], Result>(read: (...args: Args) => Result) =>
      (...args: Args): Result => {
        const before = this.recordsRead;
        const result = read.apply(store, args);
        this.recordsRead = Math.max(this.recordsRead, before + (Array.isArray(result) ? result.length : 1));
        if (Array.isArray(result)) this.scans++;
        return result;
      };
    store.read = counted(store.read);
    store.readOutline = counted(store.readOutline);
    store.scan = counted(store.scan);
    store.scanOutlines = counted(store.scanOutlines);
  }

  private isLost(frame: Uint8Array): boolean {
    const request = this.lostMethods.length > 0 ? requestOf(frame) : undefined;
    return request !== undefined && this.lostMethods.includes(request.method);
  }

  private count(from: NodeId, to: NodeId, frame: Uint8Array): void {
    const { method, messages } = this.contentOf(from, to, frame);
    const traffic = memoized(this.traffic, method, () => ({ messages: 0, frames: 0, bytes: 0 }));
    traffic.messages += messages;
    traffic.frames++;
    traffic.bytes += frame.length;
  }

  private contentOf(from: NodeId, to: NodeId, frame: Uint8Array): FrameContent {
    const { methods } = this.node(from).calls;
    const nameOf = (id: number): string => methods.get(id)?.name ?? `method ${id}`;
    const notice = noticeMethod(frame);
    if (notice !== undefined) return { method: nameOf(notice), messages: 1 };
    const request = requestOf(frame);
    if (request === undefined) return this.closeCall(`${to} ${callIdOf(frame)}`);
    const isBatch = [...methods.values()].some(({ batch }) => batch?.id === request.method);
    const content = { method: nameOf(request.method), messages: isBatch ? requestCount(request) : 1 };
    this.openCalls.set(`${from} ${callIdOf(frame)}`, content);
    return content;
  }

  private closeCall(call: string): FrameContent {
    const content = this.openCalls.get(call);
    invariant(content !== undefined, 'a request has one reply');
    this.openCalls.delete(call);
    return content;
  }
}
