/// <reference types="node" preserve="true" />
/** The exports of `quorate/testing`: a cluster of real nodes for a program's tests. */

import { rejectPlugNPlay } from '../cli/plug-n-play.ts';
import { rejectUnknown } from '../client/calls/call-options.ts';
import { QuorateClient } from '../client/quorate-client.ts';
import type { SiblingsResult } from '../client/values/results.ts';
import type { StoredValue } from '../client/values/stored-value.ts';
import { VOTERS_MAX } from '../core/cluster/metadata-configuration.ts';
import { type CountLevel, isByZone, levelWord, resolveLevel } from '../core/quorum/quorum-spec.ts';
import type { LIMIT_SETTINGS, TIMEOUT_SETTINGS } from '../platform/config/settings.ts';
import type { ProxiedNetwork } from './link-proxy.ts';
import { LocalCluster } from './local-cluster.ts';

export interface TestClusterOptions {
  /** The number of nodes, 1..16. Default 1. They are called `n1`, `n2`, and so on. */
  readonly nodes?: number | undefined;
  /** Allows `cut` and `heal`. The nodes then reach each other through proxies in this process. Default false. */
  readonly cuts?: boolean | undefined;
  readonly settings?: TestClusterSettings | undefined;
}

/** Settings as in cluster.yaml, with the same defaults unless stated. */
export interface TestClusterSettings {
  /** `n` defaults to the number of nodes, at most 3. */
  readonly replication?: {
    readonly n?: number;
    readonly r?: CountLevel;
    readonly w?: CountLevel;
    readonly sloppy?: boolean;
  };
  readonly partitions?: number;
  readonly durability?: 'flush' | 'os';
  readonly limits?: { readonly [Name in keyof typeof LIMIT_SETTINGS]?: number | string };
  /** `request` defaults to `10s`, because tests that run in parallel overload a machine. */
  readonly timeouts?: { readonly [Name in keyof typeof TIMEOUT_SETTINGS]?: string };
  readonly origins?: readonly string[];
}

/**
 * Running nodes, each in a process of its own. Methods that name nodes take effect in the order of their calls, and
 * reject an unknown id.
 */
export interface TestCluster extends AsyncDisposable {
  /** `n1`, `n2`, and so on. */
  readonly ids: readonly string[];
  /** `http://127.0.0.1:PORT` for each node. A node keeps its port when it is restarted. */
  readonly urls: readonly string[];
  /** `redis://127.0.0.1:PORT` for each node. */
  readonly redisUrls: readonly string[];
  /** A client of all nodes. */
  readonly client: QuorateClient;
  /** The temporary folder with the nodes' data. */
  readonly folder: string;
  /** Kills nodes with SIGKILL, and waits until the others have noticed. Their data stays. */
  kill(...ids: readonly [string, ...string[]]): Promise<void>;
  /**
   * Starts nodes again with their data, after killing those that run, and waits until they serve. While too many others
   * are down for a quorum, it only waits until they listen.
   */
  restart(...ids: readonly [string, ...string[]]): Promise<void>;
  /** Makes nodes hang with SIGSTOP: their connections stay open, and nobody is told. Not on Windows. */
  pause(...ids: readonly [string, ...string[]]): Promise<void>;
  /** Lets paused nodes continue, and waits as `restart` does. */
  resume(...ids: readonly [string, ...string[]]): Promise<void>;
  /**
   * Cuts the network between groups of nodes, and waits until they have noticed. The nodes that are not named form one
   * more group. Clients still reach all nodes. Replaces an earlier cut, and outlasts restarts. Needs the option `cuts`.
   */
  cut(...groups: readonly [readonly string[], ...(readonly string[])[]]): Promise<void>;
  /** Ends the cut, and waits until the nodes see each other again. Their data may take longer to converge. */
  heal(): Promise<void>;
  /**
   * Writes the values as concurrent clients would, all with the context of one read, and returns the key's siblings.
   * Rejects if that leaves none, as in a bucket with `conflict: lww`.
   */
  writeSiblings(bucket: string, key: string, values: readonly StoredValue[]): Promise<SiblingsResult>;
  /** The last 16,384 characters of a node's log, since its latest start. */
  log(id: string): string;
  /** Kills all nodes and removes the folder. `await using` calls it. May be called again. */
  stop(): Promise<void>;
}

const NODES_MAX = 16;
const READY_WITHIN_MS = 120_000;
const SETTINGS = ['replication', 'partitions', 'durability', 'limits', 'timeouts', 'origins'];

/**
 * Starts a new cluster on free ports of 127.0.0.1, and resolves once all nodes serve. No cluster.yaml or `QUORATE_`
 * variable affects it. Its processes and its folder are removed by `stop`, or when this process ends, even by SIGKILL.
 *
 * Rejects with a node's own output if that node cannot start.
 */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  rejectPlugNPlay();
  rejectUnknown(options, ['nodes', 'cuts', 'settings'], []);
  const { nodes = 1, cuts = false, settings = {} } = options;
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX)
    throw new RangeError(`nodes: expected a whole number 1..${NODES_MAX}, not ${JSON.stringify(nodes)}`);
  if (typeof cuts !== 'boolean') throw new TypeError(`cuts: expected true or false, not ${JSON.stringify(cuts)}`);
  rejectUnknown(settings, SETTINGS, []);
  for (const name of ['replication', 'timeouts'] as const) {
    if (typeof (settings[name] ?? {}) !== 'object') throw new TypeError(`settings.${name}: expected an object`);
  }
  const { n = Math.min(3, nodes), r = 'quorum', w = 'quorum' } = settings.replication ?? {};
  const local = await LocalCluster.start({
    nodes,
    hasZones: false,
    isIsolated: true,
    isProxied: cuts,
    readyWithinMs: READY_WITHIN_MS,
    settings: {
      ...settings,
      replication: { ...settings.replication, n },
      timeouts: { request: '10s', ...settings.timeouts },
    },
  });
  const levels = [r, w].map((level) => levelWord(level) ?? level);
  const spareOwners = n - Math.max(...levels.map((level) => (isByZone(level) ? n : (resolveLevel(level, n) ?? n))));
  const spareVoters = Math.floor((Math.min(nodes, VOTERS_MAX) - 1) / 2);
  return new RunningCluster(local, Math.min(spareOwners, spareVoters));
}

class RunningCluster implements TestCluster {
  readonly ids: readonly string[];
  readonly urls: readonly string[];
  readonly redisUrls: readonly string[];
  readonly client: QuorateClient;
  readonly folder: string;
  private readonly paused = new Set<string>();
  /** The groups of nodes that can reach each other. Each node is in one. */
  private sides: readonly (readonly string[])[];
  private lastChange: Promise<unknown> = Promise.resolve();
  private isStopped = false;

  /** `downMax`: how many nodes may be down while the others can still become ready. */
  constructor(
    private readonly local: LocalCluster,
    private readonly downMax: number,
  ) {
    this.ids = local.ids;
    this.sides = [local.ids];
    this.urls = local.urls;
    this.redisUrls = this.urls.map((url) => url.replace(/^http/, 'redis'));
    this.client = new QuorateClient(this.urls);
    this.folder = local.folder;
  }

  kill(...ids: readonly string[]): Promise<void> {
    return this.change(ids, () => this.end(ids));
  }

  restart(...ids: readonly string[]): Promise<void> {
    return this.change(ids, async () => {
      await this.end(ids);
      for (const id of new Set(ids)) this.local.launch(id);
      await this.settle();
    });
  }

  pause(...ids: readonly string[]): Promise<void> {
    return this.change(ids, async () => {
      this.signal(ids, 'SIGSTOP');
      for (const id of ids) this.paused.add(id);
    });
  }

  resume(...ids: readonly string[]): Promise<void> {
    return this.change(ids, async () => {
      this.signal(ids, 'SIGCONT');
      for (const id of ids) this.paused.delete(id);
      await this.settle();
    });
  }

  async cut(...groups: readonly (readonly string[])[]): Promise<void> {
    const named = groups.flat();
    const rest = this.ids.filter((id) => !named.includes(id));
    const sides = rest.length > 0 ? [...groups, rest] : groups;
    if (!groups.every((group) => Array.isArray(group) && group.length > 0))
      throw new TypeError(
        `groups: expected lists of ids, as in cut(['n1'], ['n2', 'n3']), not ${JSON.stringify(groups)}`,
      );
    if (new Set(named).size < named.length || sides.length < 2)
      throw new RangeError(`groups: expected at least two sides, and each node once, not ${JSON.stringify(groups)}`);
    return this.change(named, () => this.divide(sides));
  }

  heal(): Promise<void> {
    return this.change(this.ids, () => this.divide([this.ids]));
  }

  async writeSiblings(bucket: string, key: string, values: readonly StoredValue[]): Promise<SiblingsResult> {
    if (!Array.isArray(values) || values.length < 2) throw new RangeError('values: expected a list of at least two');
    const { context } = await this.client.get(bucket, key);
    for (const value of values) await this.client.put(bucket, key, value, { context });
    const result = await this.client.get(bucket, key);
    if (result.kind === 'siblings') return result;
    throw new Error(`${bucket}/${key} has no siblings: expected different values, in a bucket with conflict: siblings`);
  }

  log(id: string): string {
    this.requireKnown([id]);
    return this.local.output(id);
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return this.local.remove();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private get active(): readonly string[] {
    return this.local.running.filter((id) => !this.paused.has(id));
  }

  private get network(): ProxiedNetwork {
    const { network } = this.local;
    if (network === undefined) throw new Error('cut and heal need a cluster from startCluster({ cuts: true })');
    return network;
  }

  /** Runs one change at a time, so that none waits for a node which the next one has killed. */
  private change(ids: readonly string[], apply: () => Promise<void>): Promise<void> {
    const done = this.lastChange.then(() => {
      this.requireKnown(ids);
      if (this.isStopped) throw new Error('the cluster was stopped');
      return apply();
    });
    this.lastChange = done.catch(() => {});
    return done;
  }

  private requireKnown(ids: readonly string[]): void {
    if (ids.length > 0 && ids.every((id) => this.ids.includes(id))) return;
    throw new RangeError(`expected ids of nodes (${this.ids.join(', ')}), not ${JSON.stringify(ids)}`);
  }

  private signal(ids: readonly string[], signal: NodeJS.Signals): void {
    const killed = ids.find((id) => !this.local.running.includes(id));
    if (killed !== undefined) throw new Error(`${killed} does not run: restart it first`);
    for (const id of ids) this.local.signal(id, signal);
  }

  private async end(ids: readonly string[]): Promise<void> {
    await this.local.kill(ids);
    for (const id of ids) this.paused.delete(id);
    const noticedBy = (other: string) =>
      this.local.untilSeen(
        other,
        (members) => members.every(({ id, seenAs }) => !ids.includes(id) || seenAs !== 'up'),
        `${other} notices the end of ${ids.join(', ')}`,
      );
    await Promise.all(this.active.map(noticedBy));
  }

  private async divide(sides: readonly (readonly string[])[]): Promise<void> {
    const { network } = this;
    network.heal();
    // Over a connection that is merely silent, a node only suspects its peer, and requests wait for their timeouts.
    for (const [i, side] of sides.entries()) network.refuse(side, sides.slice(i + 1).flat());
    this.sides = sides;
    await this.settle();
  }

  /** Waits for all active nodes: one that was restarted without a quorum becomes ready only now. */
  private async settle(): Promise<void> {
    await Promise.all(this.sides.map((side) => this.settleSide(side)));
  }

  private async settleSide(side: readonly string[]): Promise<void> {
    const { local } = this;
    const near = this.active.filter((id) => side.includes(id));
    if (this.ids.length - near.length <= this.downMax) {
      await local.ready(near);
      await local.meet(near);
    }
    const noticedBy = (node: string) =>
      local.untilSeen(
        node,
        (members) =>
          members.every(({ id, seenAs }) =>
            near.includes(id) ? seenAs === 'up' : side.includes(id) || seenAs === 'down',
          ),
        `${node} listens, and reaches only ${near.join(', ')}`,
      );
    await Promise.all(near.map(noticedBy));
  }
}
