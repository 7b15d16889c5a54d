import { setTimeout as wait } from 'node:timers/promises';
import { QuorateClient } from '../../../../src/quorate.ts';
import type { Dice } from '../../../simulator/world/chance.ts';
import type { Program } from '../../../support/child-process.ts';
import { eventually } from '../../../support/eventually.ts';
import type { RealCluster } from '../../support/real-cluster.ts';
import type { DiskImage } from '../disk-image.ts';
import type { Findings } from '../fault-report.ts';
import type { Faults } from '../fault-rounds.ts';
import { type FaultKind, Nemesis, PACES } from '../nemesis.ts';
import { PowerCuts } from '../power-cuts.ts';

/** Those that leave a data folder in its place, which is a mount point here. */
const KINDS: readonly FaultKind[] = [
  'kill one',
  'kill two',
  'kill in a split',
  'freeze one',
  'cut one off',
  'cut what one hears',
  'split 2 from 3',
  'flap',
];
/** A node looks at its disk once a second. */
const FULL_MS = 5000;
const JOIN_MS = 300_000;

/** A round has faults of processes and links, full disks and power cuts. The first begins with the join of the last node. */
export class BankFaults implements Faults {
  readonly expectedError = /no space left on /;
  private readonly own = new Map<string, number>();
  private readonly nemesis: Nemesis;
  private readonly powerCuts: PowerCuts;

  constructor(
    private readonly cluster: RealCluster,
    private readonly disks: ReadonlyMap<string, DiskImage>,
    private readonly dice: Dice,
    private readonly findings: Findings,
  ) {
    this.nemesis = new Nemesis(cluster, dice, PACES.steady, findings.say);
    this.powerCuts = new PowerCuts(cluster, disks, ['at random'], dice, findings);
  }

  get totals(): ReadonlyMap<string, number> {
    return new Map([...this.own, ...this.nemesis.totals, ...this.powerCuts.totals]);
  }

  async round(index: number, stopClients: () => Promise<void>): Promise<void> {
    if (index === 0) await this.join();
    await this.nemesis.round(KINDS);
    await this.fillDisks();
    await this.powerCuts.round(index, stopClients);
  }

  logBeforeDiskLoss(process: Program): string | undefined {
    return this.powerCuts.logBeforeDiskLoss(process);
  }

  private async join(): Promise<void> {
    const { cluster } = this;
    const id = cluster.ids.at(-1) ?? '';
    this.note('join', id);
    await cluster.says(cluster.launch(id), new RegExp(`^waiting ${id} `, 'm'));
    const operator = new QuorateClient([cluster.url('n1')]);
    await operator.stage({ kind: 'join', id });
    await operator.apply((await operator.plan()).epoch);
    const hasJoined = async (): Promise<boolean> => {
      await wait(500);
      const [{ transfers }, { members }] = await Promise.all([operator.transfers(), operator.cluster()]);
      return transfers.length === 0 && members.every(({ state }) => state === 'active');
    };
    await eventually(hasJoined, { what: `${id} has its partitions`, withinMs: JOIN_MS });
  }

  /** With two full disks, some keys of a transaction can be written, and others cannot. */
  private async fillDisks(): Promise<void> {
    const { ids } = this.cluster;
    const first = this.dice.pick(ids);
    const full = [first, this.dice.pick(ids.filter((id) => id !== first))];
    for (const id of full) {
      this.note('full disk', id);
      this.disks.get(id)?.fill();
      await wait(FULL_MS);
    }
    for (const id of full) await this.disks.get(id)?.free();
    await wait(FULL_MS / 2);
  }

  private note(kind: string, id: string): void {
    this.own.set(kind, (this.own.get(kind) ?? 0) + 1);
    this.findings.say(`${kind}: ${id}`);
  }
}
