import { createHash } from 'node:crypto';
import { type NodeId, nodeId } from '../../src/core/ids.ts';
import type { IndexLimits } from '../../src/features/listings/index/key-indexes.ts';
import { createNode, type Node } from '../../src/node/node.ts';
import type { ClusterConfig } from '../../src/platform/config/cluster-config.ts';
import type {
  Compaction,
  Logger,
  PeerAddress,
  PeerSecurity,
  Random,
  Store,
} from '../../src/platform/contracts/ports.ts';
import type { OwnVersions } from '../../src/platform/rpc/transport/handshake.ts';
import { loadHashes } from '../../src/platform/system/hash.ts';
import { tokenMacs } from '../../src/platform/system/token-mac.ts';
import type { PageCache } from '../../src/storage/devices.ts';
import { openStore } from '../../src/storage/open-store.ts';
import { NodeLife } from '../simulator/world/world.ts';
import { clockOf, FaultyTransport, type Loses, TestDisk } from './faulty-ports.ts';
import { ManualClock } from './manual-clock.ts';
import { MemoryNetwork } from './memory-network.ts';

export interface InProcessOptions {
  readonly nodes?: number;
  readonly n?: number;
  readonly partitions?: number;
  readonly indexLimits?: IndexLimits;
  /** Nodes are in these zones in turn. Left out: 3. */
  readonly zones?: number;
  /** Whether the cluster is created with `sloppy: true`. */
  readonly sloppy?: boolean;
  /** How often ended actors are looked for. Left out: as in production. */
  readonly retirementMs?: number;
  /**
   * After a crash, nodes know the keys of the writes that their logs still have. Left out: then partitions are compared
   * in full.
   */
  readonly remembersWrites?: boolean;
  /** Whether the stores use no cached rows, so that each read shows what a test has done to a state table. */
  readonly isUncached?: boolean;
  /** Another cluster on the same network, with the same nodes at other ports. */
  readonly beside?: InProcessCluster;
}

interface Running {
  readonly node: Node;
  readonly store: Store;
  readonly transport: FaultyTransport;
  readonly life: NodeLife;
}

const { checksum32, hash64 } = await loadHashes();

const SEGMENT_BYTES = 1 << 18;
const WAIT_MS_MAX = 60_000;
const PORTS_BETWEEN = 100;
const SEEDS_BETWEEN = 1000;

/** A whole cluster in this process, on a clock that only the test moves, with disks and a network in memory. */
export class InProcessCluster {
  readonly clock: ManualClock;
  readonly config: ClusterConfig;
  readonly fatal = new Map<string, Error>();
  /** Which messages are lost. */
  loses: Loses = () => false;
  /** For nodes whose data does not fit into memory. */
  readonly pageCaches = new Map<string, PageCache>();
  readonly log: string[] = [];
  /** By how many ms a node's wall clock is ahead of the others'. */
  readonly wallAheadMs = new Map<string, number>();
  /** Where a node's cluster.yaml differs from the others'. */
  readonly configs = new Map<string, ClusterConfig>();
  /** Which nodes have another release, by the protocol versions that they speak. */
  readonly versions = new Map<string, OwnVersions>();
  /** The compactions of the nodes' stores, from their next start. Default: none. */
  readonly compactions = new Map<string, Compaction>();
  /** Set if the nodes have a secret, from their next start. */
  security: PeerSecurity | undefined;
  private readonly network: MemoryNetwork;
  private readonly isUncached: boolean;
  private readonly indexLimits: IndexLimits | undefined;
  private readonly disks = new Map<string, TestDisk>();
  private readonly running = new Map<string, Running>();
  private readonly retirementMs: number | undefined;
  private readonly remembersWrites: boolean;
  private seed: number;

  constructor(options: InProcessOptions = {}) {
    const { nodes = 3, n = Math.min(3, nodes), partitions = 8, zones = 3, beside } = options;
    this.clock = beside?.clock ?? new ManualClock();
    this.seed = beside === undefined ? 1 : 1 + SEEDS_BETWEEN;
    this.network = beside?.network ?? new MemoryNetwork(this.clock);
    const config = configOf(nodes, n, partitions, zones, beside === undefined ? 0 : PORTS_BETWEEN);
    this.config = options.sloppy ? { ...config, replication: { ...config.replication, sloppy: true } } : config;
    this.retirementMs = options.retirementMs;
    this.indexLimits = options.indexLimits;
    this.remembersWrites = options.remembersWrites === true;
    this.isUncached = options.isUncached ?? false;
  }

  get ids(): readonly NodeId[] {
    return this.config.nodes.map(({ id }) => id);
  }

  node(id: string): Node {
    return this.alive(id).node;
  }

  store(id: string): Store {
    return this.alive(id).store;
  }

  isRunning(id: string): boolean {
    return this.running.has(id);
  }

  disk(id: string): TestDisk {
    const disk = this.disks.get(id) ?? new TestDisk(SEGMENT_BYTES);
    this.disks.set(id, disk);
    return disk;
  }

  /** Starts the nodes (all, when none is named) and waits until each serves. */
  async start(ids: readonly string[] = this.ids): Promise<void> {
    for (const id of ids) await this.launch(id);
    const areReady = () => ids.every((id) => this.node(id).api.notReady() === undefined);
    // Asking is expensive, so it is done only when a timer has run.
    await this.stepUntil(areReady, `${ids} to be ready`, WAIT_MS_MAX, WAIT_MS_MAX);
  }

  /** Starts a node without waiting for anything. */
  async launch(id: string): Promise<void> {
    const { log, state } = this.disk(id);
    const logger = this.logger(id);
    const life = new NodeLife();
    const failed = (error: Error) => {
      if (!life.isOver) this.fatal.set(id, error);
    };
    const inTime = clockOf(this.clock, life);
    const clock = { ...inTime, wallMs: () => inTime.wallMs() + (this.wallAheadMs.get(id) ?? 0) };
    const self = nodeId(id);
    const inner = this.network.transport(self, this.addressOf(id), this.versions.get(id));
    const transport = new FaultyTransport(self, inner, life, (...message) => this.loses(...message));
    const disk = {
      name: id,
      keptBytes: (this.configs.get(id) ?? this.config).limits.diskFreeBytes,
      space: () => this.disk(id).space(),
    };
    const compaction = this.compactions.get(id);
    const store = await this.settle(
      openStore({
        log,
        state,
        compaction,
        pageCache: this.pageCaches.get(id),
        disk,
        limits: {
          memtableBytesMax: (this.configs.get(id) ?? this.config).limits.memtableBytes,
          ...(this.isUncached && { cachedMs: 0 }),
        },
        clock,
        logger,
        checksum32,
        failed,
      }),
    );
    if (!this.remembersWrites) store.takeLogged();
    const node = createNode(this.configs.get(id) ?? this.config, self, {
      clock,
      random: randomOf(`node ${this.seed++}`),
      transport,
      store,
      logger,
      hash64,
      checksum32,
      tokenMacs,
      security: this.security,
      onFatal: failed,
      verifiesReplacements: true,
      retirementMs: this.retirementMs,
      indexLimits: this.indexLimits,
      protocol: this.versions.get(id)?.latest,
    });
    this.running.set(id, { node, store, transport, life });
    node.start().catch(failed);
  }

  private addressOf(id: string): PeerAddress | undefined {
    const { nodes } = this.configs.get(id) ?? this.config;
    const own = nodes.find((node) => node.id === id);
    return own && { host: own.host, port: own.rpc };
  }

  /** Stops the node as SIGTERM does. */
  async stop(id: string): Promise<void> {
    const stopped = this.node(id).stop();
    this.running.delete(id);
    await this.settle(stopped);
  }

  /** The power fails: what was not flushed is lost, but for `kept` bytes of each write. */
  async crash(id: string, kept: (writeBytes: number) => number = () => 0): Promise<void> {
    const { life, transport } = this.alive(id);
    this.running.delete(id);
    life.end();
    this.disk(id).cutPower(kept);
    await transport.stop();
  }

  /** The process stands still (SIGSTOP) while time goes on. */
  pause(id: string): void {
    this.alive(id).life.pause();
  }

  resume(id: string): void {
    this.alive(id).life.resume();
  }

  /** A message that `loses` has kept back goes on its way after all. */
  send(from: string, to: string, message: Uint8Array): void {
    this.alive(from).transport.send(nodeId(to), message);
  }

  cut(a: string, b: string): void {
    this.network.cut(a, b);
  }

  mend(a: string, b: string): void {
    this.network.mend(a, b);
  }

  /** The node's data folder is emptied. It must not run. */
  wipe(id: string): void {
    this.disks.delete(id);
  }

  /** The node's data folder is put back from a copy. It must not run. */
  restore(id: string, copy: TestDisk): void {
    this.disks.set(id, copy);
  }

  /** Moves time on, in small steps, until the promise is settled. */
  async settle<T>(promise: Promise<T>, limitMs = WAIT_MS_MAX): Promise<T> {
    let isSettled = false;
    const mark = () => {
      isSettled = true;
    };
    promise.then(mark, mark);
    await this.until(() => isSettled, 'the promise to be settled', limitMs);
    return promise;
  }

  /** As {@link settle}, for a write whose first step must come before any time passes: its lane begins in a microtask. */
  async settleWrite<T>(write: Promise<T>): Promise<T> {
    write.catch(() => {});
    await undefined;
    return this.settle(write);
  }

  /** Steps through each millisecond, because the condition may depend on the time or on real sockets. */
  until(condition: () => boolean, what: string, limitMs = WAIT_MS_MAX): Promise<void> {
    return this.stepUntil(condition, what, limitMs, 1);
  }

  /** Lets `ms` of virtual time pass. */
  async pass(ms: number): Promise<void> {
    const endMs = this.clock.monotonicMs() + ms;
    // The first step is short, because the caller's pending promises may still set timers.
    if (ms > 0) await this.step(1);
    while (this.clock.monotonicMs() < endMs) await this.step(endMs - this.clock.monotonicMs());
  }

  private async stepUntil(condition: () => boolean, what: string, limitMs: number, stepMsMax: number): Promise<void> {
    const endMs = this.clock.monotonicMs() + limitMs;
    for (let isFirst = true; !condition(); isFirst = false) {
      if (this.clock.monotonicMs() > endMs)
        throw new Error(`waited ${limitMs} ms for ${what}\n${this.log.slice(-20).join('\n')}`);
      await this.step(isFirst ? 1 : stepMsMax);
    }
  }

  /** Jumps to the next millisecond in which a timer is due, but by at most `msMax`, and lets promises settle. */
  private step(msMax: number): Promise<void> {
    this.clock.advance(Math.max(1, Math.ceil(Math.min(msMax, this.clock.idleMs))));
    return new Promise((resolve) => setImmediate(resolve));
  }

  private alive(id: string): Running {
    const running = this.running.get(id);
    if (running === undefined) throw new Error(`${id} does not run`);
    return running;
  }

  private logger(id: string): Logger {
    const keep = (level: string) => (fields: object, message: string) => {
      this.log.push(`${this.clock.monotonicMs()} ${id} ${level} ${message} ${JSON.stringify(fields)}`);
    };
    return { debug: keep('debug'), info: keep('info'), warn: keep('warn'), error: keep('error') };
  }
}

/** The same name gives the same numbers. */
export function randomOf(name: string): Random {
  let count = 0;
  const bytes = (length: number): Uint8Array => {
    const block = createHash('sha512').update(`${name} ${count++}`).digest();
    return Uint8Array.from(block.subarray(0, length));
  };
  return { bytes, next: () => Buffer.from(bytes(4)).readUInt32LE() / 2 ** 32 };
}

export function configOf(count: number, n: number, partitions: number, zones: number, ports = 0): ClusterConfig {
  const nodes = Array.from({ length: count }, (_, i) => ({
    id: nodeId(`n${i + 1}`),
    zone: `z${i % zones}`,
    weight: 1,
    host: '127.0.0.1',
    http: 8081 + ports + i,
    rpc: 9081 + ports + i,
    data: `/data/n${i + 1}`,
    bind: '127.0.0.1',
  }));
  return {
    cluster: 'test',
    partitions,
    replication: { n, r: 'quorum', w: 'quorum', sloppy: false },
    durability: 'flush',
    nodes,
    join: [],
    given: new Set(),
    limits: {
      valueBytes: 1 << 20,
      siblings: 4,
      objectBytes: 1 << 24,
      collectionBytes: 2 ** 30,
      requests: 4096,
      bodyBytes: 1 << 28,
      peerQueueBytes: 1 << 26,
      peerRequests: 16_384,
      memtableBytes: 1 << 26,
      hintBytes: 1 << 26,
      diskFreeBytes: 0,
    },
    timeouts: {
      ...{ requestMs: 2000, drainMs: 10_000, progressMs: 10_000, idleMs: 120_000, drainNoticeMs: 0 },
      ...{ slowMs: 500, idempotencyMs: 600_000 },
    },
    origins: [],
    hosts: [],
    strictHosts: false,
    insecure: false,
  };
}
