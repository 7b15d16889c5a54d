import { type Dot, sameDot } from '../../../src/core/causality/dot.ts';
import { nextConfiguration } from '../../../src/core/cluster/metadata-configuration.ts';
import type { NodeId, ObjectKey } from '../../../src/core/ids.ts';
import { invariant } from '../../../src/core/invariant.ts';
import type { IndexLimits } from '../../../src/features/listings/index/key-indexes.ts';
import { createNode, type Node } from '../../../src/node/node.ts';
import type { ClusterConfig } from '../../../src/platform/config/cluster-config.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { Clock, Logger, PeerAddress, Random, Store } from '../../../src/platform/contracts/ports.ts';
import { PROTOCOL_VERSION, PROTOCOL_VERSION_MIN } from '../../../src/platform/rpc/protocol.ts';
import type { Hashes } from '../../../src/platform/system/hash.ts';
import { tokenMacs } from '../../../src/platform/system/token-mac.ts';
import type { KeyApi } from '../../../src/replication/coordinator/api.ts';
import { OLDER_FOLDER } from '../../../src/replication/membership/raft-group/group-membership.ts';
import type { MetadataLogLimits } from '../../../src/replication/membership/raft-group/raft-storage.ts';
import { SurvivingFolder } from '../../../src/replication/recovery/surviving-folder.ts';
import type { SyncLimits } from '../../../src/replication/repair/anti-entropy/messages/sent-keys.ts';
import type { StoredHint } from '../../../src/replication/replica/hints/hint-store.ts';
import type { ClientWrite } from '../../../src/replication/replica/writes/client-write.ts';
import { timeLeft } from '../../../src/server/serving/request-deadline.ts';
import { openStore } from '../../../src/storage/open-store.ts';
import { mix, roll } from './chance.ts';
import { ObservedStore, type StoreObserver, type WriteOf } from './observed-store.ts';
import { SimulatedDisk } from './simulated-disk.ts';
import type { SimulatedNetwork } from './simulated-network.ts';
import { type ClockError, NodeLife, simulatedClock, type World } from './world.ts';

export interface MachineOptions {
  readonly world: World;
  readonly network: SimulatedNetwork;
  readonly config: ClusterConfig;
  readonly hashes: Hashes;
  readonly id: NodeId;
  readonly index: number;
  readonly clock: ClockError;
  readonly metadataLog?: MetadataLogLimits | undefined;
  /** Until its first restart, the others take the node for one of the release before. */
  readonly startsAsPrevious: boolean;
  readonly exchange?: SyncLimits | undefined;
  readonly fullReplyBytes?: number | undefined;
  readonly isCold?: boolean | undefined;
  readonly dotLogMax?: number | undefined;
  readonly strippedBytesMax?: number | undefined;
  readonly indexLimits?: IndexLimits | undefined;
  readonly remembersWrites: true | undefined;
  readonly retirementMs?: number | undefined;
  readonly antiEntropy?: boolean | undefined;
  readonly splicedBytes?: number | undefined;
  readonly observer: MachineObserver;
}

export interface MachineObserver extends StoreObserver {
  log(id: NodeId, level: string, message: string, fields: object): void;
  /** The process has ended by itself. */
  died(id: NodeId, error: Error): void;
  /** For the tally. */
  noted(what: string): void;
  /** Returns the keys through which the node's clients are served. */
  serving(id: NodeId, keys: KeyApi): KeyApi;
}

/** A node as its clients reach it. */
export type Serving = Pick<Node, 'api' | 'membership' | 'redis'> & {
  readonly keys: KeyApi;
  readonly ports: { readonly clock: Clock; readonly random: Random; readonly logger: Logger };
};

/** What is left of a change's time-out. Errors: not-ready. */
type LeftOf = (timeoutMs: number) => number;

const STORE_LIMITS = { checkpointBytes: 4000, checkpointDelayMs: 200, batchEntries: 8, spareSegments: 1 };

/** Small, so that rows are evicted and become outdated within a run. A quarter of the runs use no cached rows. */
function cacheLimits(seed: number) {
  const cachedMs = [0, 300, 3000, 30_000][Math.floor(4 * roll(seed, 7001))] ?? 0;
  return { cachedMs, cachedBytes: Math.floor(2000 * 32 ** roll(seed, 7002)) };
}

/** A machine with its disk and clock, and the process that runs on it, if one does. */
export class Machine {
  readonly id: NodeId;
  readonly index: number;
  readonly disk: SimulatedDisk;
  readonly clock: ClockError;
  private life: NodeLife | undefined;
  private lives = 0;
  private current: { readonly node: Node; readonly store: Store; readonly serving: Serving } | undefined;
  /** The last one that the process has noticed, on its own clock. */
  private lastPause = { beganMs: 0, endedMs: 0 };
  private lostFolder = false;
  private latestView = { epoch: 0, sinceMs: 0, epochBefore: 0 };
  /** The Raft id that it must give up to count as restored. */
  private voidRaftId: number | undefined;
  /** Its latest Raft id, and the one that it had at a loss from which it has not rejoined yet. */
  private raftId = 0;
  private raftIdAtLoss: number | undefined;
  /** How often it has given up its folder as an older copy, and whether once without a loss that explains it. */
  rejoins = 0;
  hasRejoinedInVain = false;
  /** How often its folder was lost. */
  losses = 0;
  /** When its folder was last lost, and when its last process ended. */
  lostMs = Number.NEGATIVE_INFINITY;
  endedMs = Number.NEGATIVE_INFINITY;
  /** Raft ids under which this machine has made promises that its disk has forgotten. */
  readonly forsworn = new Set<number>();
  /** Down on purpose until the fault is over. */
  isHeldDown = false;
  /** Another process runs in its place: see {@link Guests}. */
  isDisplaced = false;
  diedOf: Error | undefined;
  /** It was a member, and its folder is refused for good. */
  hasLeft = false;

  constructor(readonly options: MachineOptions) {
    this.id = options.id;
    this.index = options.index;
    this.clock = options.clock;
    this.disk = new SimulatedDisk(options.world, options.index, (what) => options.observer.noted(what));
  }

  private get address(): PeerAddress {
    const own = this.options.config.nodes.find(({ id }) => id === this.id);
    invariant(own !== undefined, 'every machine is in cluster.yaml');
    return { host: own.host, port: own.rpc };
  }

  /** Undefined while no process runs, or it has not opened its store yet. */
  get node(): Node | undefined {
    return this.current?.node;
  }

  get store(): Store | undefined {
    return this.current?.store;
  }

  /**
   * Its folder was emptied or an older copy put back, and it has yet to get all data, or the metadata group enough
   * voters.
   */
  get isLost(): boolean {
    if (this.lostFolder && this.isRestored) this.lostFolder = false;
    return this.lostFolder;
  }

  /**
   * What a client is answered by the process that runs now. A request to a paused one waits in its socket. Never
   * settles if the process ends before it answers.
   */
  ask<Answer>(request: (node: Serving, leftOf: LeftOf) => Promise<Answer>): Promise<Answer> {
    const { life } = this;
    const node = this.current?.serving;
    invariant(life !== undefined && node !== undefined, 'a client is connected to a process');
    const serve = async (): Promise<Answer> => request(node, (timeoutMs) => this.timeLeft(node, timeoutMs));
    return new Promise((resolve, reject) => life.run(() => void serve().then(resolve, reject)));
  }

  /** As the HTTP server does it. All that has waited in sockets is read at the moment at which the process goes on. */
  private timeLeft({ membership }: Serving, timeoutMs: number): number {
    const nowMs = membership.pauseDetector.check();
    const { beganMs, endedMs } = this.lastPause;
    return timeLeft(timeoutMs, endedMs === nowMs ? Math.floor(nowMs - beganMs) : 0);
  }

  /** When its processes began. */
  readonly startedMs: number[] = [];

  /** `voidRaftId`: for a loss that the node would not notice by itself. */
  loseFolder(voidRaftId?: number): void {
    this.voidRaftId = voidRaftId;
    this.raftIdAtLoss = this.raftId;
    this.losses++;
    this.lostMs = this.options.world.nowMs;
    this.lostFolder = true;
  }

  /** To be called after every event. */
  noteRaftId(): void {
    this.raftId = this.node?.membership.metadata?.id ?? this.raftId;
    if (this.raftIdAtLoss === undefined || this.raftId === this.raftIdAtLoss || this.isLost) return;
    if (this.voidRaftId !== undefined) this.options.observer.noted('a snapshot of a running node was noticed');
    this.raftIdAtLoss = undefined;
  }

  leave(): void {
    this.hasLeft = true;
    this.lostFolder = false;
  }

  /** With an empty folder, as a node that the cluster has never seen. */
  begin(): void {
    this.hasLeft = false;
    this.disk.wipe();
  }

  private get isRestored(): boolean {
    const { servingState, metadata, view } = this.current?.node.membership ?? {};
    if (servingState?.mayCoordinate !== true || metadata === undefined || view === undefined) return false;
    if (metadata.id === this.voidRaftId) return false;
    return metadata.id === view.member(this.id)?.raft && nextConfiguration(view.state, () => true) === undefined;
  }

  get isRunning(): boolean {
    return this.life !== undefined;
  }

  /** Which life of the process this is, or was the last. */
  get lifeNumber(): number {
    return this.lives;
  }

  /**
   * At the moment when a pause ends, a node goes by heartbeats that have waited for it: its time may lag until it has
   * read the later ones.
   */
  knowsPast(wallMs: number): boolean {
    const membership = this.node?.membership;
    if (membership === undefined || wallMs > membership.peerClocks.nowMs()) return false;
    return this.options.world.nowMs * this.clock.rate > membership.detector.resumedMs;
  }

  get isPaused(): boolean {
    return this.life?.isPaused ?? false;
  }

  /** Whether this node serves, and knows that the other one does. */
  sees(other: Machine): boolean {
    const membership = this.current?.node.membership;
    if (membership?.servingState.actor === undefined) return false;
    return other === this || membership.detector.mayCoordinate(other.id, this.options.world.nowMs * this.clock.rate);
  }

  start(): void {
    if (this.life !== undefined || this.isDisplaced) return;
    const life = new NodeLife();
    this.life = life;
    this.lives++;
    this.startedMs.push(this.options.world.nowMs);
    this.diedOf = undefined;
    this.run(life).catch((error: unknown) => this.die(life, error));
  }

  pause(): void {
    this.life?.pause();
  }

  resume(): void {
    this.life?.resume();
  }

  /** As on SIGTERM, except that requests in flight get no response. */
  stop(): void {
    const { life, node } = this;
    if (life === undefined || node === undefined) return this.crash(false, false);
    this.current = undefined;
    node.drain();
    node
      .settle(this.options.config.timeouts.drainMs)
      .then(() => node.stop())
      .then(
        () => this.crash(false, false),
        (error: unknown) => this.die(life, error),
      );
  }

  /** A restart upgrades it. */
  get runsPreviousRelease(): boolean {
    return this.options.startsAsPrevious === true && this.lives === 1;
  }

  /** `silently`: no peer is told by its system. */
  crash(power: boolean, silently: boolean): void {
    if (this.life === undefined) return;
    this.end(silently);
    if (power) this.disk.powerCut();
    else this.disk.processEnded();
  }

  /** `quorate recover` on this machine's folder. No process may run on it. Rejects when the disk fails. */
  async recover(): Promise<void> {
    const { world, hashes } = this.options;
    const life = new NodeLife();
    const clock = simulatedClock(world, this.clock, life);
    const { checksum32 } = hashes;
    try {
      const options = { ...this.disk.devices(life), clock, logger: this.logger(), checksum32, failed: () => {} };
      const store = await openStore(options);
      await new SurvivingFolder(store).bootstrap(this.random(), clock.wallMs());
      await store.close();
    } finally {
      life.end();
      this.disk.processEnded();
    }
  }

  private async run(life: NodeLife): Promise<void> {
    const { world, network, config, hashes, observer, splicedBytes } = this.options;
    const clock = simulatedClock(world, this.clock, life);
    const logger = this.logger();
    const random = this.random();
    const failed = (error: Error) => this.die(life, error);
    const { checksum32, hash64 } = hashes;
    const engine = await openStore({
      ...this.disk.devices(life),
      pageCache: this.options.isCold ? this.disk.pageCache(life) : undefined,
      disk: { name: this.id, keptBytes: 0, space: () => this.disk.space() },
      clock,
      logger,
      checksum32,
      failed,
      limits: {
        ...STORE_LIMITS,
        ...cacheLimits(world.seed),
        ...(splicedBytes === undefined ? {} : { splicedBytes, outlinedBytes: splicedBytes }),
      },
    });
    if (life.isOver) return;
    const store = new ObservedStore(
      engine,
      observer,
      () => node.membership.servingState.actor,
      (dot, asFallback) => writeOf(dot, asFallback),
      (partition, key) => node.replicas.of(partition).damaged.has(key),
      this.disk,
    );
    if (!this.options.remembersWrites) store.takeLogged();
    const protocol = this.runsPreviousRelease ? PROTOCOL_VERSION_MIN : PROTOCOL_VERSION;
    const node: Node = createNode(config, this.id, {
      ...{ clock, logger, store, hash64, checksum32, tokenMacs },
      random,
      transport: network.transport(this.id, life, this.address, protocol),
      onFatal: failed,
      verifiesReplacements: true,
      fullReplyBytes: this.options.fullReplyBytes,
      dotLogMax: this.options.dotLogMax,
      strippedBytesMax: this.options.strippedBytesMax,
      indexLimits: this.options.indexLimits,
      protocol,
      retirementMs: this.options.retirementMs,
      antiEntropy: this.options.antiEntropy,
      ...(this.options.metadataLog && { metadataLog: this.options.metadataLog }),
      ...(this.options.exchange && { exchange: this.options.exchange }),
    });
    const writeOf = watchWrites(node);
    node.membership.pauseDetector.onEnd((beganMs, endedMs) => {
      this.lastPause = { beganMs, endedMs };
    });
    const { api, membership } = node;
    const ports = { clock, random, logger };
    this.current = {
      node,
      store,
      serving: { api, membership, ports, redis: node.redis, keys: observer.serving(this.id, api.keys) },
    };
    await node.start();
  }

  private die(life: NodeLife, error: unknown): void {
    if (life.isOver || life !== this.life) return;
    this.diedOf = error instanceof Error ? error : new Error(String(error));
    this.end(false);
    this.disk.processEnded();
    this.options.observer.died(this.id, this.diedOf);
  }

  private end(silently: boolean): void {
    this.life?.end();
    this.endedMs = this.options.world.nowMs;
    this.life = undefined;
    this.current = undefined;
    this.options.network.ended(this.address, silently);
  }

  private noteView(epoch: number): void {
    const { nowMs } = this.options.world;
    this.latestView = { epoch, sinceMs: nowMs, epochBefore: this.epochBeforeNow };
  }

  /** The epoch of the node's view when this instant began. After a pause, much happens in one instant. */
  get epochBeforeNow(): number {
    const { epoch, sinceMs, epochBefore } = this.latestView;
    return sinceMs === this.options.world.nowMs ? epochBefore : epoch;
  }

  private logger(): Logger {
    const log = (level: string) => (fields: object, message: string) => {
      if (message === 'cluster state' && 'epoch' in fields) this.noteView(Number(fields.epoch));
      if (message === OLDER_FOLDER) {
        this.rejoins++;
        this.hasRejoinedInVain ||= this.raftIdAtLoss === undefined;
      }
      this.options.observer.log(this.id, level, message, fields);
    };
    return { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') };
  }

  private random() {
    const seed = mix(this.options.world.seed, mix(this.index, this.lives));
    let drawn = 0;
    const next = (): number => roll(seed, drawn++);
    return { next, bytes: (length: number) => Uint8Array.from({ length }, () => Math.floor(next() * 256)) };
  }
}

/**
 * Returns a function that tells for which write the node is storing a new dot. The store cannot tell: a put that loses
 * at once leaves nothing in it but the dot.
 *
 * An owner also mints dots outside of writes, to delete losers. That may be the dot of a write that it has just rejected.
 */
function watchWrites({ replicas }: Node): WriteOf {
  // biome-ignore lint/complexity/useLiteralKeys: TypeScript lets private members be read in this form only
  const { versions } = replicas['deps'];
  const [make, coordinate] = [versions.make.bind(versions), replicas.storeWrite.bind(replicas)];
  let last: { readonly write: ClientWrite; readonly dot: Dot } | undefined;
  let isCoordinating = false;
  versions.make = (write, dot, ...rest) => {
    last = { write, dot };
    return make(write, dot, ...rest);
  };
  replicas.storeWrite = (write, actor) => {
    isCoordinating = true;
    try {
      return coordinate(write, actor);
    } finally {
      isCoordinating = false;
    }
  };
  return (dot, asFallback) =>
    (isCoordinating || asFallback) && last && sameDot(last.dot, dot) ? last.write : undefined;
}

/**
 * What the machine keeps of a key for others. None while its disk gives errors: what cannot be read is not relied upon.
 */
export function hintsOf({ node }: Machine, key: ObjectKey): readonly StoredHint[] {
  try {
    return node?.hints.hintsOf(key) ?? [];
  } catch (error) {
    if (error instanceof StoreError) return [];
    throw error;
  }
}

/**
 * The machines that vote in the metadata group, as the one knows it that has applied most of the log. None while others
 * are to vote.
 */
export function settledVoters(machines: readonly Machine[]): readonly Machine[] {
  const applied = ({ node }: Machine): number => node?.membership.raftMetrics?.applied ?? 0;
  const [latest] = machines.toSorted((a, b) => applied(b) - applied(a));
  const state = latest?.node?.membership.view?.state;
  if (state === undefined || nextConfiguration(state, () => true) !== undefined) return [];
  const voting = state.members.filter(({ raft }) => state.metadata.voters.includes(raft));
  return machines.filter((machine) => voting.some(({ id }) => id === machine.id));
}
