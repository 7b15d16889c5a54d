import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { processName } from '../../src/core/cluster/processes.ts';
import type { Durability } from '../../src/ports.ts';
import { freePortRange } from './free-ports.ts';
import { getJson, until } from './get.ts';
import { type LaunchOptions, removedAtTheEnd, type ServerProcess, startServer } from './server-process.ts';

export interface LocalClusterOptions {
  readonly nodes?: number;
  /** Replicas of a key; as many as there are nodes, at most 3, when left out. */
  readonly n?: number;
  readonly durability?: Durability;
  /** Of each node, which is then a machine with a supervisor. Default 1. */
  readonly processes?: number;
  /** Further lines of cluster.yaml. */
  readonly settings?: string;
  /** The nodes keep their data in a new folder within this one. */
  readonly folder?: string | undefined;
  /** An address of this machine at which the nodes reach each other, although they listen at 127.0.0.1. */
  readonly reachedAt?: string;
  /** Puts something in front of each RPC port of a node there, before the node starts. */
  readonly between?: (rpcPort: number, id: string) => Promise<void>;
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
/** What a node may take to be ready, however much it keeps. */
const READY_WITHIN_MS = 300_000;
const MEET_WITHIN_MS = 60_000;
const View = z.object({ members: z.array(z.object({ id: z.string(), seenAs: z.string() })) });

/**
 * Nodes of this build as processes of this machine: n1, n2, ... They end, and what they keep is removed, with
 * {@link remove} or with this process; when SIGKILL ends this process, the nodes still stop, and only the folder is
 * left.
 */
export class LocalCluster {
  readonly folder: string;
  readonly n: number;
  readonly durability: Durability;
  private nodes: readonly string[];
  private readonly latest = new Map<string, ServerProcess>();
  private readonly forget: () => void;
  private isRemoved = false;
  private readonly processes: number;

  private constructor(
    private readonly options: LocalClusterOptions,
    private ports: readonly Ports[],
  ) {
    const { nodes = NODES, n = Math.min(3, nodes), durability = 'flush', settings, folder = tmpdir() } = options;
    this.nodes = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    this.n = n;
    this.durability = durability;
    this.processes = options.processes ?? 1;
    this.folder = mkdtempSync(join(folder, 'quorate-bench-'));
    this.forget = removedAtTheEnd(() => this.removeNow());
    const head = ['cluster: bench', `replication: { n: ${n} }`, `durability: ${durability}`, 'nodes:'];
    const members = this.ids.map((id) => this.entryOf(id));
    writeFileSync(join(this.folder, 'cluster.yaml'), [...head, ...members, settings, ''].join('\n'));
  }

  private entryOf(id: string): string {
    const i = this.ids.indexOf(id);
    const { reachedAt } = this.options;
    const host = reachedAt === undefined ? '127.0.0.1' : `${reachedAt}, bind: 127.0.0.1`;
    const place = `host: ${host}, http: ${this.httpPort(id)}, rpc: ${this.rpcPort(id)}, data: ${id}`;
    const processes = this.processes === 1 ? '' : `, processes: ${this.processes}`;
    return `  - { id: ${id}, zone: z${i % 3}, ${place}${processes} }`;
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
      for (const id of cluster.ids) {
        for (let i = 0; i < processes; i++) await options.between?.(cluster.rpcPort(id) + i, id);
      }
      await cluster.start();
      return cluster;
    } catch (error) {
      await cluster.remove();
      throw error;
    }
  }

  get ids(): readonly string[] {
    return this.nodes;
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

  private get running(): readonly string[] {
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
    await Promise.all(ids.map((id) => this.startOne(id)));
    await this.meet();
  }

  /** Starts a node that does not run, and resolves as soon as it serves, to the seconds since its process was made. */
  async startOne(id: string, options: Pick<LaunchOptions, 'nice'> = {}): Promise<number> {
    const startMs = performance.now();
    await this.launch(id, 'cluster.yaml', options).serves(READY_WITHIN_MS);
    return (performance.now() - startMs) / 1000;
  }

  /** Starts one node more, and resolves to its id once it waits to be let in. */
  async startNewcomer(): Promise<string> {
    const id = `n${this.ids.length + 1}`;
    this.ports = [...this.ports, await freeNodePorts(this.processes)];
    this.nodes = [...this.ids, id];
    const lines = ['cluster: bench', `join: ['127.0.0.1:${this.rpcPort('n1')}']`, 'nodes:', this.entryOf(id), ''];
    writeFileSync(join(this.folder, `${id}.yaml`), lines.join('\n'));
    this.launch(id, `${id}.yaml`);
    const isKnown = async (): Promise<boolean> =>
      View.parse(await getJson(`${this.url('n1')}/v1/cluster`)).members.some((member) => member.id === id);
    await until(isKnown, MEET_WITHIN_MS, `${id} waits to be admitted`);
    return id;
  }

  private launch(id: string, file: string, { nice }: LaunchOptions = {}): ServerProcess {
    if (this.isRemoved) throw new Error('the cluster was removed');
    if (this.running.includes(id)) throw new Error(`${id} runs already`);
    const args = ['start', '--config', join(this.folder, file), '--node', id];
    const { flags, env } = this.options;
    const isSupervisor = this.processes > 1;
    const node = startServer('src/main.js', args, { flags, env: env?.[id], nice, isSupervisor });
    this.latest.set(id, node);
    return node;
  }

  /** Resolves once each node that runs sees every other one that does. Rejects after a minute. */
  async meet(): Promise<void> {
    const ids = this.running.flatMap((id) => this.processUrls(id).map((_, i) => processName(id, i + 1)));
    const seesAll = async (url: string): Promise<boolean> => {
      // A machine is ready as soon as one of its processes is: the others may not listen yet.
      const { members = [] } = View.safeParse(await getJson(`${url}/v1/cluster`).catch(() => undefined)).data ?? {};
      return ids.every((id) => members.some((member) => member.id === id && member.seenAs === 'up'));
    };
    const urls = this.running.flatMap((id) => this.processUrls(id));
    await Promise.all(urls.map((url) => until(() => seesAll(url), MEET_WITHIN_MS, `${url} sees ${ids}`)));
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
      throw new Error(`${error instanceof Error ? error.message : error}${words}`, { cause: error });
    } finally {
      await this.remove();
    }
  }

  /** Ends all nodes and removes what they keep. May be called again. */
  async remove(): Promise<void> {
    this.isRemoved = true;
    await this.kill();
    this.removeNow();
    this.forget();
  }

  private removeNow(): void {
    for (const node of this.latest.values()) node.kill();
    // A process that was told to end a moment ago may still make a file.
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  }
}
