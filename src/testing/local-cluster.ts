import { writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { ClusterView } from '../admin/api.ts';
import { processName } from '../core/cluster/processes.ts';
import { messageOf } from '../platform/contracts/errors.ts';
import type { Durability } from '../platform/contracts/ports.ts';
import { freePortRange } from './free-ports.ts';
import { ProxiedNetwork } from './link-proxy.ts';
import { compiledUrl, type LaunchOptions, type ServerProcess, startServer } from './server-process.ts';
import { until } from './until.ts';
import { Workspace } from './workspace.ts';

export interface LocalClusterOptions {
  readonly nodes?: number;
  /** Replicas of a key; as many as there are nodes, at most 3, when left out. */
  readonly n?: number;
  readonly durability?: Durability;
  /** Of each node, which is then a machine with a supervisor. Default 1. */
  readonly processes?: number;
  /** Further settings of cluster.yaml. */
  readonly settings?: object;
  /** The nodes inherit no flags of Node.js from this process. */
  readonly isIsolated?: boolean;
  /** How long a node may take to be ready. Default: five minutes, for nodes with much data. */
  readonly readyWithinMs?: number;
  /** The nodes keep their data in a new folder within this one. */
  readonly folder?: string | undefined;
  /** An address of this machine at which the nodes reach each other, although they listen at 127.0.0.1. */
  readonly reachedAt?: string;
  /** Default: the nodes are in three zones. With four or five, one is alone in its zone, and so owns every key. */
  readonly hasZones?: boolean;
  /** Puts something in front of each RPC port of a node there, before the node starts. */
  readonly between?: (rpcPort: number, id: string) => Promise<void>;
  /** The nodes dial each other through {@link LocalCluster.network}. Only for founders with one process each. */
  readonly isProxied?: boolean;
  /** Of Node.js, besides those that nodes always have. */
  readonly flags?: readonly string[];
  /** Further environment variables of single nodes, by id. */
  readonly env?: Readonly<Record<string, NodeJS.ProcessEnv>>;
}

/** The first of a node's ports of each kind. */
interface Ports {
  readonly http: number;
  readonly rpc: number;
}

/** Several processes have an HTTP port each, after the one that they share. */
async function freeNodePorts(processes: number): Promise<Ports> {
  return { http: await freePortRange(processes === 1 ? 1 : 1 + processes), rpc: await freePortRange(processes) };
}

const NODES = 3;
const FILE = 'cluster.yaml';
const READY_WITHIN_MS = 300_000;
const MEET_WITHIN_MS = 60_000;
const RESPONSE_WITHIN_MS = 5000;

/**
 * Nodes of this build as processes of this machine: n1, n2, ... They end, and their data is removed, with
 * {@link remove} or with this process, however it ends. `startCluster` and the benchmarks are built on this class.
 */
export class LocalCluster {
  readonly folder: string;
  readonly n: number;
  readonly durability: Durability;
  ids: readonly string[];
  /** What lies between the nodes, with `isProxied`. */
  network: ProxiedNetwork | undefined;
  private readonly latest = new Map<string, ServerProcess>();
  private readonly workspace: Workspace;
  private isRemoved = false;
  private readonly processes: number;

  private constructor(
    private readonly options: LocalClusterOptions,
    private ports: readonly Ports[],
  ) {
    const { nodes = NODES, n = Math.min(3, nodes), durability = 'flush', folder = tmpdir() } = options;
    this.ids = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    this.n = n;
    this.durability = durability;
    this.processes = options.processes ?? 1;
    this.workspace = new Workspace(folder);
    this.folder = this.workspace.folder;
  }

  /** Writes a cluster.yaml with these nodes. JSON is valid YAML. */
  private writeConfig(file: string, ids: readonly string[], settings: object): void {
    const { reachedAt: host = '127.0.0.1', hasZones = true } = this.options;
    const nodes = ids.map((id) => ({
      id,
      zone: hasZones ? `z${this.ids.indexOf(id) % 3}` : undefined,
      host,
      bind: '127.0.0.1',
      http: this.httpPort(id),
      rpc: this.rpcPort(id),
      data: id,
      processes: this.processes,
    }));
    writeFileSync(join(this.folder, file), JSON.stringify({ cluster: 'local', nodes, ...settings }, undefined, 2));
  }

  /**
   * Starts the nodes and waits until each is ready and sees the others. Rejects when one does not get there; then
   * nothing is left.
   */
  static async start(options: LocalClusterOptions = {}): Promise<LocalCluster> {
    const { nodes = NODES, processes = 1 } = options;
    const ports: Ports[] = [];
    while (ports.length < nodes) ports.push(await freeNodePorts(processes));
    const cluster = new LocalCluster(options, ports);
    try {
      const { ids, n, durability } = cluster;
      cluster.writeConfig(FILE, ids, { replication: { n }, durability, ...options.settings });
      for (const id of ids) {
        for (let i = 0; i < processes; i++) await options.between?.(cluster.rpcPort(id) + i, id);
      }
      if (options.isProxied) cluster.network = await ProxiedNetwork.between(ids, (id) => cluster.rpcPort(id));
      await cluster.start();
      return cluster;
    } catch (error) {
      await cluster.remove();
      throw error;
    }
  }

  httpPort(id: string): number {
    return this.ports[this.ids.indexOf(id)]?.http ?? Number.NaN;
  }

  private rpcPort(id: string): number {
    return this.ports[this.ids.indexOf(id)]?.rpc ?? Number.NaN;
  }

  url(id: string): string {
    return `http://127.0.0.1:${this.httpPort(id)}`;
  }

  /** The address of each process of a node. */
  processUrls(id: string): readonly string[] {
    if (this.processes === 1) return [this.url(id)];
    return Array.from({ length: this.processes }, (_, i) => `http://127.0.0.1:${this.httpPort(id) + 1 + i}`);
  }

  get running(): readonly string[] {
    return this.ids.filter((id) => this.latest.get(id)?.isRunning());
  }

  /** Of the nodes that run. */
  get urls(): readonly string[] {
    return this.running.map((id) => this.url(id));
  }

  /** Of the nodes that run. */
  get pids(): readonly number[] {
    return this.running.flatMap((id) => this.latest.get(id)?.pid ?? []);
  }

  /**
   * Starts nodes that do not run (all, when none is named), and waits until each that runs is ready and sees the
   * others.
   */
  async start(ids: readonly string[] = this.ids): Promise<void> {
    for (const id of ids) this.launch(id);
    await this.ready(ids);
    if (this.ids.length * this.processes > 1) await this.meet();
  }

  /** Starts a node that does not run, and resolves as soon as it serves, to the seconds since its process was made. */
  async startOne(id: string, options: Pick<LaunchOptions, 'nice'> = {}): Promise<number> {
    const startMs = performance.now();
    this.launch(id, FILE, options);
    await this.ready([id]);
    return (performance.now() - startMs) / 1000;
  }

  /** Starts one node more, and resolves to its id once it waits to be let in. */
  async startNewcomer(): Promise<string> {
    const id = `n${this.ids.length + 1}`;
    this.ports = [...this.ports, await freeNodePorts(this.processes)];
    this.ids = [...this.ids, id];
    this.writeConfig(`${id}.yaml`, [id], { join: [`127.0.0.1:${this.rpcPort('n1')}`] });
    this.launch(id, `${id}.yaml`);
    const isKnown = (members: Members): boolean => members.some((member) => member.id === id);
    await this.untilSeen('n1', isKnown, `${id} waits to be admitted`);
    return id;
  }

  /** Starts the process of a node that does not run, without waiting for it. */
  launch(id: string, file = FILE, { nice }: Pick<LaunchOptions, 'nice'> = {}): void {
    if (this.isRemoved) throw new Error('the cluster was removed');
    if (this.running.includes(id)) throw new Error(`${id} runs already`);
    const { isIsolated } = this.options;
    const args = ['start', '--config', join(this.folder, file), '--node', id];
    const onProcesses = () => this.workspace.track([...this.latest.values()].flatMap((node) => node.pids()));
    const kind = { isSupervisor: this.processes > 1, isIsolated };
    this.latest.set(
      id,
      startServer('src/main.js', args, { name: id, nice, onProcesses, ...kind, ...this.runtimeOf(id) }),
    );
    onProcesses();
  }

  private runtimeOf(id: string): Pick<LaunchOptions, 'flags' | 'env'> {
    const { network } = this;
    const { flags = [], env } = this.options;
    if (network === undefined) return { flags, env: env?.[id] };
    const pairs = this.ids.filter((peer) => peer !== id).map((peer) => [this.rpcPort(peer), network.portOf(id, peer)]);
    return {
      flags: [...flags, `--import=${compiledUrl('src/testing/redirect-dials.js')}`],
      env: { ...env?.[id], PEER_PROXY_PORTS: JSON.stringify(pairs) },
    };
  }

  /** Resolves once these nodes have been ready. Rejects with the output of one that ends first, or takes too long. */
  async ready(ids: readonly string[]): Promise<void> {
    const { readyWithinMs = READY_WITHIN_MS } = this.options;
    await Promise.all(ids.map((id) => this.latest.get(id)?.serves(readyWithinMs)));
  }

  /** Resolves once each of these nodes sees all the others as up. Default: the nodes that run. */
  async meet(ids: readonly string[] = this.running): Promise<void> {
    const names = ids.flatMap((id) => this.processUrls(id).map((_, i) => processName(id, i + 1)));
    const seesAll = (members: Members): boolean =>
      names.every((name) => members.some(({ id, seenAs }) => id === name && seenAs === 'up'));
    await Promise.all(ids.map((id) => this.untilSeen(id, seesAll, `${id} sees ${names.join(', ')}`)));
  }

  /** Resolves once each process of a node responds, and its list of members passes. Rejects if the node ends. */
  async untilSeen(id: string, passes: (members: Members) => boolean, what: string): Promise<void> {
    const passesAt = async (url: string): Promise<boolean> => {
      if (!this.running.includes(id)) throw new Error(`${id} has ended:\n${this.output(id)}`);
      // A machine is ready as soon as one of its processes is: the others may not listen yet.
      const members = await membersAt(url).catch(() => undefined);
      return members !== undefined && passes(members);
    };
    await Promise.all(this.processUrls(id).map((url) => until(() => passesAt(url), MEET_WITHIN_MS, what)));
  }

  /** The end of what the node's latest process has printed. */
  output(id: string): string {
    return this.latest.get(id)?.output() ?? '';
  }

  /** Signals all processes of a node, without waiting for the effect. */
  signal(id: string, signal: NodeJS.Signals): void {
    this.latest.get(id)?.signal(signal);
  }

  /** Ends nodes (all, when none is named), at once or, with SIGTERM, after they have finished what is under way. */
  async kill(ids: readonly string[] = this.ids, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    await Promise.all(ids.map((id) => this.latest.get(id)?.end(signal)));
  }

  /** Does the work, and adds to an error what nodes said last that have ended. Removes the cluster afterwards. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const ended = [...this.latest].filter(([, node]) => !node.isRunning());
      const words = ended.map(([id, { output }]) => `\n${id} has ended: ${output()}`).join('');
      throw new Error(`${messageOf(error)}${words}`, { cause: error });
    } finally {
      await this.remove();
    }
  }

  /** Ends all nodes and removes what they keep. May be called again. */
  async remove(): Promise<void> {
    this.isRemoved = true;
    await this.kill();
    this.network?.close();
    await this.workspace.remove();
  }
}

type Members = ClusterView['members'];

/** Uses a new connection, since nodes come and go. Empty if the node does not know its cluster yet. */
async function membersAt(url: string): Promise<Members> {
  const options = { agent: false, signal: AbortSignal.timeout(RESPONSE_WITHIN_MS) };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(`${url}/v1/cluster`, options, resolve).on('error', reject);
  });
  return ((await json(response)) as Partial<ClusterView>).members ?? [];
}
