import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { EXIT } from '../../../../src/cli/exit-codes.ts';
import type { Dice } from '../../../simulator/world/chance.ts';
import { dumpedValues } from '../../support/dumped-values.ts';
import { Follower } from '../../support/follower.ts';
import type { RealCluster } from '../../support/real-cluster.ts';
import type { Findings } from '../fault-report.ts';
import type { Books, Transfer } from './books.ts';

const PAUSE_MS = 6000;
const LOOK_MS = 100;
const MOMENTS_PER_ROUND = 8;
/** Longer than a round, whose moments are read at its end. */
const KEEP = '10m';

/** Takes backups of the bank during the faults, and has a follower, whose moments it reads. */
export class BankBackups {
  private readonly follower: Follower;
  private taken: { readonly folder: string; readonly isComplete: boolean }[] = [];
  private begun = 0;
  private round = { fromMs: 0, toMs: 0 };

  constructor(
    private readonly cluster: RealCluster,
    private readonly dice: Dice,
    private readonly findings: Findings,
    private readonly count: (what: string) => void,
  ) {
    this.follower = new Follower(cluster);
  }

  async follow(ids: readonly string[]): Promise<void> {
    await this.follower.start('--keep', KEEP).covers(ids);
  }

  async run(isOver: () => boolean): Promise<void> {
    const { cluster, dice } = this;
    const fromMs = Date.now();
    for (let dueMs = fromMs; !isOver(); await wait(LOOK_MS)) {
      if (Date.now() < dueMs) continue;
      const folder = join(cluster.folder, `backup-${this.begun++}`);
      const { code } = await cluster
        .run(['backup', folder, '--all', '--url', cluster.url(dice.pick(cluster.ids))])
        .ended();
      if (code === EXIT.ok || code === EXIT.incomplete) this.taken.push({ folder, isComplete: code === EXIT.ok });
      else this.count('backup failed');
      dueMs = Date.now() + dice.whole(0, PAUSE_MS);
    }
    this.round = { fromMs, toMs: Date.now() };
  }

  /** The books of the last round's backups and of some of its moments, unless `dump` says that they are not whole. */
  async *booksOfRound(prefix: string): AsyncGenerator<readonly [source: string, books: Books]> {
    const { follower, dice, round, findings } = this;
    for (const { folder, isComplete } of this.taken.splice(0)) {
      const books = await booksIn(['--from', folder], prefix);
      this.count(typeof books === 'string' ? 'backup incomplete' : 'backup checked');
      if (typeof books !== 'string') yield [folder, books];
      else if (isComplete) findings.surprises.push(`${folder} was complete, but dump says: ${books}`);
      if (findings.violations.length + findings.surprises.length === 0) rmSync(folder, { recursive: true });
    }
    if (!follower.program.isRunning) findings.surprises.push(`the follower has ended: ${follower.program.stderr}`);
    for (let left = MOMENTS_PER_ROUND; left > 0; left--) {
      const time = new Date(dice.whole(round.fromMs, round.toMs)).toISOString();
      const books = await booksIn(['--from', follower.folder, '--at', time], prefix);
      this.count(typeof books === 'string' ? 'moment not covered' : 'moment checked');
      if (typeof books !== 'string') yield [`the moment ${time}`, books];
      else if (!books.includes('does not cover')) findings.surprises.push(`dump of the moment ${time} says: ${books}`);
    }
  }
}

/** Returns the words of `dump` instead, if it fails or warns of split transactions. */
async function booksIn(source: readonly string[], prefix: string): Promise<Books | string> {
  const accounts = await dumpedValues<number>(['accounts', ...source]);
  if (accounts.code !== EXIT.ok || accounts.stderr.includes('may be split')) return accounts.stderr;
  const ledger = await dumpedValues<Transfer>(['ledger', ...source, '--prefix', prefix]);
  return ledger.code === EXIT.ok ? { balances: accounts.values, ledger: ledger.values } : ledger.stderr;
}
