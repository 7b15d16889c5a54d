import { on } from 'node:events';
import { setTimeout as wait } from 'node:timers/promises';
import type { Dice } from '../../simulator/world/chance.ts';
import type { Program } from '../../support/child-process.ts';
import type { RealCluster } from '../support/real-cluster.ts';
import type { DiskImage } from './disk-image.ts';
import type { Findings } from './fault-report.ts';
import type { Faults } from './fault-rounds.ts';
import { SettingsProbe } from './settings-probe.ts';

/** In the order of a round. The last one needs the clients stopped. */
export const MOMENTS = [
  'at random',
  'during a checkpoint',
  'after a checkpoint',
  'after a change of settings',
] as const;
export type Moment = (typeof MOMENTS)[number];

const LOAD_MS_MIN = 500;
const LOAD_MS_MAX = 2000;
/** How long the other nodes serve without the one that was cut. */
const OUTAGE_MS = 1000;
/** A cut may miss the checkpoint that it aims at, and is then repeated. */
const ATTEMPTS_MAX = 8;
/** A node under load begins a checkpoint at least every ten seconds. */
const CHECKPOINT_TIMEOUT_MS = 60_000;

/** Cuts the power of nodes that each have a disk image, and that run with `trace-checkpoints.ts`. */
export class PowerCuts implements Faults {
  /** By the moment that a cut has hit, which may not be the one that it aimed at. */
  readonly totals = new Map<string, number>();
  private readonly logs = new Map<Program, string>();
  private readonly settings: SettingsProbe;

  constructor(
    private readonly cluster: RealCluster,
    private readonly disks: ReadonlyMap<string, DiskImage>,
    private readonly moments: readonly Moment[],
    private readonly dice: Dice,
    private readonly findings: Findings,
  ) {
    this.settings = new SettingsProbe(cluster);
  }

  /** Cuts all nodes at each kind of moment. If there are several nodes, it also cuts a single one at each. */
  async round(_index: number, stopClients: () => Promise<void>): Promise<void> {
    const { ids } = this.cluster;
    for (const moment of this.moments) {
      // Raft shares the write-ahead log with the data, so a client's flush would hide one that Raft has omitted.
      if (moment === 'after a change of settings') await stopClients();
      await this.cutUntilHit(ids, moment);
      if (ids.length > 1) await this.cutUntilHit([this.dice.pick(ids)], moment);
    }
  }

  logBeforeDiskLoss(process: Program): string | undefined {
    return this.logs.get(process);
  }

  private async cutUntilHit(ids: readonly string[], moment: Moment): Promise<void> {
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      const hit = await this.cut(ids, moment, attempt);
      await this.restart(ids);
      if (moment !== 'during a checkpoint' || hit === moment) return;
    }
  }

  /** The disks fail first, while the nodes still run: killing them first would let flushes in progress complete. */
  private async cut(ids: readonly string[], moment: Moment, attempt: number): Promise<Moment> {
    const { cluster, dice, findings, totals } = this;
    const nodes = ids.map((id) => cluster.process(id));
    const shutdowns = this.disksOf(ids).map((disk) => disk.prepareShutdown());
    await wait(dice.whole(LOAD_MS_MIN, LOAD_MS_MAX));
    await this.waitFor(moment, dice.pick(ids), attempt);
    for (const node of nodes) if (node.isRunning) this.logs.set(node, node.stderr);
    await Promise.all(shutdowns.map((shutDown) => shutDown()));
    await cluster.kill(ids);
    const hit = momentHit(moment, nodes);
    const kind = `${ids.length === cluster.ids.length ? 'all nodes' : 'one node'} ${hit}`;
    totals.set(kind, (totals.get(kind) ?? 0) + 1);
    findings.say(`power cut of ${ids.join(', ')} ${hit}`);
    return hit;
  }

  private async waitFor(moment: Moment, id: string, attempt: number): Promise<void> {
    const node = this.cluster.process(id);
    if (moment === 'after a change of settings') await this.settings.change(id);
    else if (moment === 'after a checkpoint') await nextOutput(node, 'checkpoint ends');
    else if (moment === 'during a checkpoint') {
      await nextOutput(node, 'checkpoint begins');
      // Anywhere within the time that the last checkpoint took, and earlier after each miss.
      const delayMs = (this.dice.next() * lastCheckpointMs(node)) / attempt ** 2;
      if (delayMs >= 1) await wait(delayMs);
    }
  }

  private async restart(ids: readonly string[]): Promise<void> {
    if (ids.length < this.cluster.ids.length) await wait(OUTAGE_MS);
    for (const disk of this.disksOf(ids)) {
      await disk.unmount();
      await disk.mount();
    }
    await this.cluster.start(ids);
    this.findings.violated(await this.settings.check());
  }

  private disksOf(ids: readonly string[]): readonly DiskImage[] {
    return ids.flatMap((id) => this.disks.get(id) ?? []);
  }
}

/** Reads from the output of the killed nodes whether one of them was in a checkpoint. */
function momentHit(aim: Moment, nodes: readonly Program[]): Moment {
  if (aim === 'after a change of settings' || aim === 'after a checkpoint') return aim;
  if (nodes.some(({ stdout }) => stdout.endsWith('checkpoint begins\n'))) return 'during a checkpoint';
  return aim === 'during a checkpoint' ? 'after a checkpoint' : aim;
}

function lastCheckpointMs({ stdout }: Program): number {
  return Number([...stdout.matchAll(/^checkpoint ends after (\d+) ms$/gm)].at(-1)?.[1] ?? 0);
}

async function nextOutput({ child }: Program, text: string): Promise<void> {
  if (child.stdout === null) throw new Error('the node has no standard output');
  try {
    const chunks = on(child.stdout, 'data', { signal: AbortSignal.timeout(CHECKPOINT_TIMEOUT_MS) });
    for await (const [chunk] of chunks) if (String(chunk).includes(text)) return;
  } catch (cause) {
    throw new Error(`a node did not print "${text}" within ${CHECKPOINT_TIMEOUT_MS} ms`, { cause });
  }
}
