import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Program } from '../../support/child-process.ts';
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
    this.running = this.cluster.run(['backup', this.folder, '--follow', '--url', this.cluster.url('n1'), ...options]);
    return this;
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

/** Far more than the error of a moment on loopback. */
const MARGIN_MS = 150;

/** A time that is clearly after all earlier requests, and before all later ones. */
export async function moment(): Promise<string> {
  await setTimeout(MARGIN_MS);
  const time = new Date().toISOString();
  await setTimeout(MARGIN_MS);
  return time;
}
