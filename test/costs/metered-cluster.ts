import type { ClusterConfig } from '../../src/config/cluster-config.ts';
import type { PeerAddress, Store } from '../../src/contracts/ports.ts';
import type { NodeId } from '../../src/core/ids.ts';
import { invariant } from '../../src/core/invariant.ts';
import { memoized } from '../../src/core/memoized.ts';
import { createNode, type Node } from '../../src/node/node.ts';
import { requestsOf } from '../../src/rpc/batch-handler.ts';
import { openStore } from '../../src/storage/open-store.ts';
import { loadHashes } from '../../src/system/hash.ts';
import { tokenMacs } from '../../src/system/token-mac.ts';
import { CALM, SimulatedNetwork } from '../simulator/world/simulated-network.ts';
import { LABEL, NodeLife, simulatedClock, World } from '../simulator/world/world.ts';
import { randomOf } from '../support/in-process-cluster.ts';
import { MemoryLogDevice, MemoryStateTable, type Settle } from '../support/memory-devices.ts';
import { callIdOf, noticeMethod, requestOf } from '../support/messages.ts';

export interface Traffic {
  /** Requests, replies and notices, including each one inside a batched call. */
  messages: number;
  /** Calls of `Transport.send`. */
  frames: number;
  /** Without the transport's own headers. */
  bytes: number;
}

export interface Usage {
  /** By the name of the method. A reply counts for the method of its request. */
  readonly traffic: ReadonlyMap<string, Traffic>;
  /** Of the write-ahead logs. */
  readonly flushes: number;
  readonly loggedBytes: number;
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

/** Nodes on virtual time, with production's limits, whose messages and flushes are counted. */
export class MeteredCluster {
  readonly nodes = new Map<NodeId, Node>();
  private readonly stores: Store[] = [];
  private readonly crashes = new Map<NodeId, () => void>();
  private readonly world = new World(1);
  private readonly network = new SimulatedNetwork(this.world, { message: this.count.bind(this) });
  /** By caller and id of the call. */
  private readonly openCalls = new Map<string, FrameContent>();
  private traffic = new Map<string, Traffic>();

  constructor(private readonly config: ClusterConfig) {
    this.network.weather = { ...CALM, latencyMs: NETWORK_MS, jitterMs: 0 };
  }

  async start(): Promise<void> {
    await this.settle(Promise.all(this.config.nodes.map(({ id, host, rpc }) => this.launch(id, { host, port: rpc }))));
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
    await task();
    const traffic = structuredClone(this.traffic);
    return { traffic, flushes: this.total('flushes') - flushes, loggedBytes: this.total('logBytes') - logged };
  }

  get records(): number {
    return this.stores.reduce((sum, store) => sum + store.metaWithPrefix('').length, this.total('objects'));
  }

  crash(id: NodeId): void {
    this.crashes.get(id)?.();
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

  private total(name: 'flushes' | 'logBytes' | 'objects'): number {
    return this.stores.reduce((sum, store) => sum + store.stats()[name], 0);
  }

  private async launch(id: NodeId, address: PeerAddress): Promise<void> {
    const life = new NodeLife();
    const clock = simulatedClock(this.world, { offsetMs: 0, rate: 1 }, life);
    const ports = { ...hashes, clock, logger: { debug() {}, info() {}, warn() {}, error() {} } };
    const delay: Settle = (operation) =>
      new Promise((resolve) => this.world.schedule(operation === 'sync' ? FLUSH_MS : 0, LABEL.disk, resolve));
    const failed = (error: Error): never => {
      throw error;
    };
    const log = new MemoryLogDevice(SEGMENT_BYTES, delay);
    const store = await openStore({ ...ports, log, state: new MemoryStateTable(delay), failed });
    const transport = this.network.transport(id, life, address);
    const random = randomOf(id);
    const node = createNode(this.config, id, { ...ports, store, transport, random, tokenMacs, onFatal: failed });
    this.stores.push(store);
    this.crashes.set(id, () => {
      life.end();
      this.network.ended(address, /* silently */ false);
    });
    this.nodes.set(id, node);
    await node.start();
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
    const content = { method: nameOf(request.method), messages: isBatch ? requestsOf(request.body).length : 1 };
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
