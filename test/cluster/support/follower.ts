import { basename, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import type { RealCluster } from './real-cluster.ts';

/** `quorate backup --follow`, in a process of its own. */
export class Follower {
  readonly folder: string;
  private running: Program | undefined;

  constructor(
    private readonly cluster: RealCluster,
    name = 'continuous',
  ) {
    this.folder = join(cluster.folder, name);
  }

  get program(): Program {
    if (this.running === undefined) throw new Error('the follower was not started');
    return this.running;
  }

  start(...options: readonly string[]): this {
    return this.startWith(undefined, ...options);
  }

  /** `main`: another program than that of the cluster's nodes. */
  startWith(main: string | undefined, ...options: readonly string[]): this {
    const address = options.includes('--config') ? [] : ['--url', this.cluster.url('n1')];
    this.running = this.cluster.run(['backup', this.folder, '--follow', ...address, ...options], main);
    return this;
  }

  /** Another process with the same folder. */
  twin(): Follower {
    return new Follower(this.cluster, basename(this.folder));
  }

  /** Waits until the folder has the moment. */
  hasCovered(time: string): Promise<unknown> {
    const isCovered = async (): Promise<boolean> => {
      const spans = (await quorate(['backup', this.folder, '--moments'])).stdout.toString();
      return (spans.trim().split(' ').at(-1) ?? '') >= time;
    };
    return eventually(isCovered, { withinMs: 60_000 });
  }

  /** Waits until this process has taken `bases` first bases of each node. */
  async covers(ids: readonly string[], bases = 1): Promise<void> {
    for (const id of ids) await this.cluster.says(this.program, new RegExp(`(${id} is covered[^]*){${bases}}`));
    await moment();
  }

  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    this.program.child.kill(signal);
    return (await this.cluster.end(this.program)).code;
  }
}

/** The metric of each node, in seconds. */
export function lagsOf(cluster: RealCluster, ids: readonly string[] = cluster.ids): Promise<number[]> {
  const lagOf = async (id: string): Promise<number> => {
    const text = await (await fetch(`${cluster.url(id)}/metrics`)).text();
    return Number(/^quorate_follower_lag_seconds\S* (\S+)$/m.exec(text)?.[1]);
  };
  return Promise.all(ids.map(lagOf));
}

/** Far more than the error of a moment on loopback. */
const MARGIN_MS = 150;

/** A time that is clearly after all earlier requests, and before all later ones. */
export async function moment(): Promise<string> {
  await setTimeout(MARGIN_MS);
  const time = new Date().toISOString();
  await setTimeout(MARGIN_MS);
  return time;
}
