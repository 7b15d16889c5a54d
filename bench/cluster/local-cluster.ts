import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import type { Durability } from '../../src/ports.ts';
import { freePorts } from './free-ports.ts';
import { getJson, until } from './get.ts';
import { removedAtTheEnd, type ServerProcess, startServer } from './server-process.ts';

export interface LocalClusterOptions {
  readonly nodes?: number;
  /** Replicas of a key; as many as there are nodes, at most 3, when left out. */
  readonly n?: number;
  readonly durability?: Durability;
  /** Further lines of cluster.yaml. */
  readonly settings?: string;
  /** The nodes keep their data in a new folder within this one. */
  readonly folder?: string | undefined;
  /** An address of this machine at which the nodes reach each other, although they listen at 127.0.0.1. */
  readonly reachedAt?: string;
  /** Puts something in front of a node's port there, before the node starts. */
  readonly between?: (rpcPort: number) => Promise<void>;
  /** Of Node.js, besides those that nodes always have. */
  readonly flags?: readonly string[];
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
  private readonly reachedAt: string | undefined;
  private readonly flags: readonly string[] | undefined;

  private constructor(
    options: LocalClusterOptions,
    private ports: readonly number[],
  ) {
    const { nodes = NODES, n = Math.min(3, nodes), durability = 'flush', settings, folder = tmpdir() } = options;
    this.nodes = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    this.n = n;
    this.durability = durability;
    this.reachedAt = options.reachedAt;
    this.flags = options.flags;
    this.folder = mkdtempSync(join(folder, 'quorate-bench-'));
    this.forget = removedAtTheEnd(() => this.removeNow());
    const head = ['cluster: bench', `replication: { n: ${n} }`, `durability: ${durability}`, 'nodes:'];
    const members = this.ids.map((id) => this.entryOf(id));
    writeFileSync(join(this.folder, 'cluster.yaml'), [...head, ...members, settings, ''].join('\n'));
  }

  private entryOf(id: string): string {
    const i = this.ids.indexOf(id);
    const host = this.reachedAt === undefined ? '127.0.0.1' : `${this.reachedAt}, bind: 127.0.0.1`;
    const place = `host: ${host}, http: ${this.ports[2 * i]}, rpc: ${this.ports[2 * i + 1]}, data: ${id}`;
    return `  - { id: ${id}, zone: z${i % 3}, ${place} }`;
  }

  /**
   * Starts the nodes and waits until each is ready and sees the others. Rejects when one does not get there; then
   * nothing is left.
   */
  static async start(options: LocalClusterOptions = {}): Promise<LocalCluster> {
    const cluster = new LocalCluster(options, await freePorts(2 * (options.nodes ?? NODES)));
    try {
      for (const id of cluster.ids) await options.between?.(cluster.rpcPort(id));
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
    return this.ports[2 * this.ids.indexOf(id)] ?? Number.NaN;
  }

  private rpcPort(id: string): number {
    return this.ports[2 * this.ids.indexOf(id) + 1] ?? Number.NaN;
  }

  url(id: string): string {
    return `http://127.0.0.1:${this.httpPort(id)}`;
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
  async startOne(id: string): Promise<number> {
    const startMs = performance.now();
    await this.launch(id, 'cluster.yaml').serves(READY_WITHIN_MS);
    return (performance.now() - startMs) / 1000;
  }

  /** Starts one node more, and resolves to its id once it waits to be let in. */
  async startNewcomer(): Promise<string> {
    const id = `n${this.ids.length + 1}`;
    this.ports = [...this.ports, ...(await freePorts(2))];
    this.nodes = [...this.ids, id];
    const lines = ['cluster: bench', `join: ['127.0.0.1:${this.ports[1]}']`, 'nodes:', this.entryOf(id), ''];
    writeFileSync(join(this.folder, `${id}.yaml`), lines.join('\n'));
    this.launch(id, `${id}.yaml`);
    const isKnown = async (): Promise<boolean> =>
      View.parse(await getJson(`${this.url('n1')}/v1/cluster`)).members.some((member) => member.id === id);
    await until(isKnown, MEET_WITHIN_MS, `${id} waits to be admitted`);
    return id;
  }

  private launch(id: string, file: string): ServerProcess {
    if (this.isRemoved) throw new Error('the cluster was removed');
    if (this.running.includes(id)) throw new Error(`${id} runs already`);
    const args = ['start', '--config', join(this.folder, file), '--node', id];
    const node = startServer('src/main.js', args, this.flags);
    this.latest.set(id, node);
    return node;
  }

  /** Resolves once each node that runs sees every other one that does. Rejects after a minute. */
  async meet(): Promise<void> {
    const ids = this.running;
    const seesAll = async (from: string): Promise<boolean> => {
      const { members } = View.parse(await getJson(`${this.url(from)}/v1/cluster`));
      return ids.every((id) => members.some((member) => member.id === id && member.seenAs === 'up'));
    };
    await Promise.all(ids.map((id) => until(() => seesAll(id), MEET_WITHIN_MS, `${id} sees ${ids}`)));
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
