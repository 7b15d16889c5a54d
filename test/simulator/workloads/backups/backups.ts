import { restoreBackup } from '../../../../src/features/backups/backup-transfer.ts';
import { FatalError, StoreError } from '../../../../src/platform/contracts/errors.ts';
import { MemoryStateTable } from '../../../support/memory-devices.ts';
import type { Simulation } from '../../simulation.ts';
import { roll } from '../../world/chance.ts';
import type { Machine } from '../../world/machine.ts';
import { LABEL } from '../../world/world.ts';
import type { Workload } from '../workload.ts';
import type { BackupRound } from './backup-plan.ts';
import { Causes } from './causes.ts';
import { Follower } from './follower.ts';
import { type BackupSet, RestoreDrill } from './restore-drill.ts';
import { type NodeBackup, takeBackup } from './take-backup.ts';
import { type JournalEntry, journalOf } from './write-journal.ts';

const POLL_MS = 50;
const RETRY_MS = 1000;
/** A backup waits for missing pages for 30 s. */
const FINISH_MS = 40_000;

/** It belongs to one process and one data folder of its machine. */
interface Attempt {
  readonly life: number;
  readonly losses: number;
  backup?: NodeBackup;
  /** Set if it has failed. */
  retryMs?: number;
}

/** An operator who backs up all members among the requests and faults of the run, and later tests these backups. */
export class Backups implements Workload {
  private readonly rounds: readonly BackupRound[];
  private readonly sets: BackupSet[] = [];
  private journal: readonly JournalEntry[] = [];

  constructor(private readonly simulation: Simulation) {
    this.rounds = simulation.plan.backupRounds ?? [];
  }

  owns(): boolean {
    return false;
  }

  minted(): void {}

  begin(): void {
    const { simulation, rounds } = this;
    if (rounds.length > 0 || simulation.plan.isFollowed) this.journal = journalOf(simulation, 'told');
    for (const round of rounds) simulation.later(round.atMs, () => this.advance(round, new Map()));
    if (!simulation.plan.isFollowed) return;
    const causes = new Causes(simulation);
    simulation.marks.begin(this.journal);
    for (const machine of simulation.machines) new Follower(simulation, machine, causes).keepPolling();
  }

  async finish(): Promise<void> {
    const { simulation, rounds, sets } = this;
    simulation.marks.finish();
    if (rounds.length > 0 && !(await simulation.until(FINISH_MS, () => sets.length === rounds.length)))
      simulation.violated('backups', `some node could not be backed up within ${FINISH_MS} ms after healing`);
    for (const set of sets) if (simulation.violations.length === 0) await new RestoreDrill(simulation, set).run();
  }

  /** Begins the backups that are due or have failed, until all members have one. */
  private advance(round: BackupRound, attempts: Map<Machine, Attempt>): void {
    const { machines, clusterState, world, sinceReadyMs, healed } = this.simulation;
    for (const [machine, { life, losses, backup, retryMs = Infinity }] of attempts) {
      const hasFailed = backup === undefined && (life !== machine.lifeNumber || retryMs <= world.nowMs);
      // The manual says not to use the backup of a node that has lost its folder since.
      if (hasFailed || losses !== machine.losses || machine.hasLeft) attempts.delete(machine);
    }
    const members = machines.filter(({ id }) =>
      clusterState?.members.some((one) => one.id === id && one.state !== 'down'),
    );
    const backups = members.flatMap((machine) => attempts.get(machine)?.backup ?? []);
    if (clusterState !== undefined && backups.length === members.length)
      return void this.sets.push({ round, backups, writes: [...this.journal], lastState: clusterState });
    for (const machine of members) {
      const isDue = healed || sinceReadyMs >= round.atMs + round.forMs * roll(world.seed, round.id, machine.index, 41);
      if (isDue && machine.node !== undefined && !attempts.has(machine)) void this.attempt(round, machine, attempts);
    }
    world.schedule(POLL_MS, LABEL.operation, () => this.advance(round, attempts));
  }

  private async attempt(round: BackupRound, machine: Machine, attempts: Map<Machine, Attempt>): Promise<void> {
    const { simulation } = this;
    const attempt: Attempt = { life: machine.lifeNumber, losses: machine.losses };
    attempts.set(machine, attempt);
    simulation.say(machine.id, `backup ${round.id} begins`);
    try {
      attempt.backup = await machine.ask(() => takeBackup(machine, round.copyMs));
    } catch (error) {
      const isAborted = error instanceof FatalError && error.message.includes('aborted the backup');
      if (!(error instanceof StoreError || isAborted)) throw error;
      simulation.say(machine.id, `backup ${round.id} fails: ${error.message}`);
      attempt.retryMs = simulation.world.nowMs + RETRY_MS;
      return;
    }
    simulation.say(machine.id, `backup ${round.id} is complete ${attempt.backup.metadata.gaps.join('; ')}`);
    const { backup } = attempt;
    // The manual says to take an incomplete backup again: earlier backups of other nodes may not have its pages.
    const lacksPages = backup.metadata.gaps.some((gap) => gap.includes('is incomplete on this node'));
    if (lacksPages && [...attempts.values()].some((other) => other !== attempt && other.backup !== undefined))
      attempts.set(machine, { life: attempt.life, losses: attempt.losses, retryMs: simulation.world.nowMs });
    if (round.inPlace?.node === machine.index) await this.restoreInPlace(machine, backup, round.inPlace.afterMs);
  }

  /** As `quorate restore --data` does. The checkers of all workloads judge what follows. */
  private async restoreInPlace(machine: Machine, backup: NodeBackup, afterMs: number): Promise<void> {
    const { simulation } = this;
    const folder = new MemoryStateTable();
    await restoreBackup(backup.source, backup, folder, machine.options.hashes.checksum32, async () => {});
    simulation.later(afterMs, () => {
      if (!simulation.healed) simulation.faults.wipe(machine, folder);
    });
  }
}
