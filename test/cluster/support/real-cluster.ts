import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { clusterSecret } from '../../../src/platform/system/cluster-secret.ts';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { ProxiedNetwork } from '../../../src/testing/link-proxy.ts';
import { compiledUrl } from '../../../src/testing/server-process.ts';
import { type Finished, Program } from '../../support/child-process.ts';
import { eventually } from '../../support/eventually.ts';
import { jsonOf, send } from './http-request.ts';

/** The program that users run. */
const MAIN = 'src/main.js';
/** A machine with other work starts five nodes in half of it. */
const WAIT_MS = 60_000;

export interface ClusterOptions {
  /** As its data folders have it. Left out: `test`. */
  readonly name?: string;
  readonly nodes?: number;
  /**
   * So many of the nodes create the cluster; each of the others has a file of its own, and waits to be let in. Left
   * out: all.
   */
  readonly founders?: number;
  readonly n?: number;
  /** Lines added to cluster.yaml. */
  readonly settings?: string;
  /** As in cluster.yaml. A request that names no deadline has more time than a busy machine takes for it. */
  readonly timeouts?: Readonly<Record<string, string>>;
  /**
   * The nodes reach each other through proxies that can be cut: see {@link RealCluster.network}. With `dials`, their
   * connections are redirected, and their files have the true addresses, which a newcomer and a backup need.
   */
  readonly isProxied?: boolean | 'dials';
  /**
   * The nodes share so many addresses of loopback, as if each were a machine, and are all in one zone. Left out: one,
   * and three zones.
   */
  readonly hosts?: number;
  /**
   * All nodes have one address and one zone, and the setting `machine` says on which of so many machines each is: m1,
   * m2, ... in turn.
   */
  readonly machines?: number;
  /** How long a program may take to say something, such as that it is ready. Left out: a minute. */
  readonly patienceMs?: number;
  /** Left out: the program that users run. */
  readonly main?: string;
}

/** A cluster of real processes on loopback, in a folder of its own. */
export class RealCluster {
  readonly folder = mkdtempSync(join(tmpdir(), 'quorate-'));
  readonly file = join(this.folder, 'cluster.yaml');
  private readonly lives = new Map<string, readonly Program[]>();
  private readonly programs = new Map<string, string>();
  private readonly all = new Set<Program>();
  /** For requests to a closed cluster. */
  headers: Readonly<Record<string, string>> = {};

  private constructor(
    readonly ids: readonly string[],
    private readonly founders: number,
    private readonly ports: readonly number[],
    private readonly proxies: ProxiedNetwork | undefined,
    private readonly redirectsDials: boolean,
    private readonly hosts: number,
    private readonly patienceMs: number,
    private readonly main: string,
  ) {}

  static async create(options: ClusterOptions = {}): Promise<RealCluster> {
    const { nodes = 3, founders = nodes, isProxied = false, hosts = 1, patienceMs = WAIT_MS } = options;
    const ids = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    const ports = await freePorts(nodes * 2);
    const rpcPort = (id: string): number => ports[2 * ids.indexOf(id) + 1] ?? 0;
    const proxies = isProxied ? await ProxiedNetwork.between(ids, rpcPort) : undefined;
    const cluster = new RealCluster(
      ids,
      founders,
      ports,
      proxies,
      isProxied === 'dials',
      hosts,
      patienceMs,
      options.main ?? MAIN,
    );
    cluster.writeFiles(options);
    return cluster;
  }

  /** What lies between the nodes of a proxied cluster. */
  get network(): ProxiedNetwork {
    if (this.proxies === undefined) throw new Error('this cluster was not created with isProxied');
    return this.proxies;
  }

  url(id: string): string {
    return `http://${this.host(id)}:${this.httpPort(id)}`;
  }

  host(id: string): string {
    return `127.0.0.${1 + (this.ids.indexOf(id) % this.hosts)}`;
  }

  httpPort(id: string): number {
    return this.port(2 * this.ids.indexOf(id));
  }

  rpcPort(id: string): number {
    return this.port(2 * this.ids.indexOf(id) + 1);
  }

  dataFolder(id: string): string {
    return join(this.folder, id);
  }

  /** Gives the cluster a secret, or another one. Nodes read it when they start. */
  setSecret(text: string): void {
    writeFileSync(join(this.folder, 'cluster.secret'), text, { mode: 0o600 });
    this.headers = { Authorization: `Bearer ${clusterSecret(text, 'test').operatorTokens[0]}` };
    for (const file of new Set(this.ids.map((id) => this.fileOf(id)))) {
      const isSet = /^secret:/m.test(readFileSync(file, 'utf8'));
      if (!isSet) appendFileSync(file, 'secret: cluster.secret\ntls: off\n');
    }
  }

  /** Loses all that a node keeps, which must not run. */
  wipe(id: string): void {
    rmSync(this.dataFolder(id), { recursive: true });
  }

  /** Copies all that a node keeps to a folder beside it, which is returned. It must not run. */
  copyFolder(id: string, name: string): string {
    const copy = join(this.folder, name);
    rmSync(copy, { recursive: true, force: true });
    cpSync(this.dataFolder(id), copy, { recursive: true });
    return copy;
  }

  /** Gives a node, which must not run, what was copied instead of what it has. */
  restoreFolder(id: string, copy: string): void {
    rmSync(this.dataFolder(id), { recursive: true, force: true });
    cpSync(copy, this.dataFolder(id), { recursive: true });
  }

  /** The latest process of the node. */
  process(id: string): Program {
    const process = this.livesOf(id).at(-1);
    if (process === undefined) throw new Error(`${id} was not started`);
    return process;
  }

  /** Every process of the node so far, in order. */
  livesOf(id: string): readonly Program[] {
    return this.lives.get(id) ?? [];
  }

  /**
   * Starts nodes (all, when none is named) and waits until each is ready and sees every node that runs, and is seen by
   * it. Rejects when one ends, or takes too long. `main`: another release's program.
   */
  async start(ids: readonly string[] = this.ids, main = this.main): Promise<void> {
    const launched = (id: string) => this.launch(id, this.fileOf(id), main);
    await Promise.all(ids.map((id) => this.says(launched(id), new RegExp(`^ready ${id} `, 'm'))));
    const running = this.ids.filter((id) => this.livesOf(id).at(-1)?.isRunning === true);
    for (const from of running)
      await eventually(() => this.seesAll(from, running), {
        what: `${from} sees ${running}`,
        withinMs: this.patienceMs,
      });
  }

  /**
   * Starts a node without waiting. `file`: another cluster.yaml than the cluster's own. `main`: another release's
   * program.
   */
  launch(id: string, file: string = this.fileOf(id), main = this.main): Program {
    const node = this.run(
      ['start', '--config', file, '--node', id],
      main,
      this.redirectsDials ? this.redirectionOf(id) : {},
    );
    this.lives.set(id, [...this.livesOf(id), node]);
    this.programs.set(id, main);
    return node;
  }

  /** Runs the program; whatever it is, it ends with the cluster. */
  run(args: readonly string[], main = this.main, env: Readonly<Record<string, string>> = {}): Program {
    const program = new Program(main, args, env);
    this.all.add(program);
    return program;
  }

  /** Waits for output, {@link ClusterOptions.patienceMs} at most. */
  says(program: Program, pattern: RegExp): Promise<RegExpExecArray> {
    return program.until(pattern, this.patienceMs);
  }

  /** Ends the nodes with `signal` and waits for it. */
  async kill(ids: readonly string[] = this.ids, signal: NodeJS.Signals = 'SIGKILL'): Promise<readonly Finished[]> {
    const nodes = ids.map((id) => this.process(id));
    for (const node of nodes) node.child.kill(signal);
    return Promise.all(nodes.map((node) => this.end(node)));
  }

  /** SIGSTOP: the process stands still, its connections stay. */
  freeze(id: string): void {
    this.process(id).child.kill('SIGSTOP');
  }

  thaw(id: string): void {
    this.process(id).child.kill('SIGCONT');
  }

  /** Waits for the program's end, a minute at most. */
  end(program: Program): Promise<Finished> {
    return inTime(program.ended(), () => `did not end:\n${program.stdout}${program.stderr}`);
  }

  /** Ends what still runs and removes the folder, or keeps it. */
  async remove(keep = false): Promise<void> {
    for (const program of this.all) if (program.isRunning) program.child.kill('SIGKILL');
    await Promise.all([...this.all].map((program) => program.ended()));
    this.proxies?.close();
    if (!keep) rmSync(this.folder, { recursive: true, force: true });
  }

  private async seesAll(from: string, ids: readonly string[]): Promise<boolean> {
    const { members = [] } = jsonOf(await send(this.httpPort(from), '/v1/cluster', { headers: this.headers })) as {
      members?: { id: string; seenAs: string }[];
    };
    return ids.every((id) => members.some((member) => member.id === id && member.seenAs === 'up'));
  }

  private redirectionOf(id: string): Readonly<Record<string, string>> {
    const pairs = this.ids
      .filter((peer) => peer !== id)
      .map((peer) => [this.rpcPort(peer), this.network.portOf(id, peer)]);
    return {
      NODE_OPTIONS: `--import=${compiledUrl('src/testing/redirect-dials.js')}`,
      PEER_PROXY_PORTS: JSON.stringify(pairs),
    };
  }

  /** Whether each node has a file of its own, with the ports of its proxies. */
  private get hasProxiesInFiles(): boolean {
    return this.proxies !== undefined && !this.redirectsDials;
  }

  private port(index: number): number {
    const port = this.ports[index];
    if (port === undefined) throw new Error('no such node');
    return port;
  }

  /** The cluster.yaml that the node is started with. */
  private fileOf(id: string): string {
    const isShared = !this.hasProxiesInFiles && this.ids.indexOf(id) < this.founders;
    return isShared ? this.file : join(this.folder, `${id}.yaml`);
  }

  private writeFiles(options: ClusterOptions): void {
    writeFileSync(this.file, this.yaml(options, undefined));
    for (const id of this.ids) {
      const file = this.fileOf(id);
      if (file !== this.file) writeFileSync(file, this.yaml(options, id));
    }
  }

  /** As `reader` is to see the cluster: in a proxied one each reaches the others in ways of its own. */
  private yaml(
    { name = 'test', n, settings = '', timeouts, machines }: ClusterOptions,
    reader: string | undefined,
  ): string {
    const founders = this.ids.slice(0, this.founders);
    const isFounder = reader === undefined || founders.includes(reader);
    const nodes = (isFounder ? founders : [reader]).map((id) => {
      const rpc =
        !this.hasProxiesInFiles || reader === undefined || reader === id
          ? this.rpcPort(id)
          : this.network.portOf(reader, id);
      const index = this.ids.indexOf(id);
      const place = machines === undefined ? '' : `, machine: m${1 + (index % machines)}`;
      const zone = this.hosts > 1 || machines !== undefined ? 'default' : `z${index % 3}`;
      // Nodes look for each other first where the cluster has them on record. Nobody listens there, so they go through
      // the proxies.
      const host = this.hasProxiesInFiles && reader === id ? '127.0.1.1, bind: 127.0.0.1' : this.host(id);
      return `  - { id: ${id}, zone: ${zone}, host: ${host}, http: ${this.httpPort(id)}, rpc: ${rpc}, data: ${id}${place} }`;
    });
    const beginning = isFounder
      ? `replication: { n: ${n ?? Math.min(3, founders.length)} }`
      : `join: ['127.0.0.1:${this.rpcPort('n1')}']`;
    // Behind proxies requests do get lost, and clients are to hear of it soon.
    const patience = this.proxies === undefined ? { request: '20s' } : {};
    const times = `timeouts: ${JSON.stringify({ ...patience, ...timeouts })}`;
    return [`cluster: ${name}`, beginning, 'nodes:', ...nodes, times, settings, ''].join('\n');
  }
}

function inTime<T>(promise: Promise<T>, message: () => string): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(message())), WAIT_MS);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
