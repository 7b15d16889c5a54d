import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Program } from '../../support/child-process.ts';
import type { RealCluster } from '../support/real-cluster.ts';
import { agreement } from './agreement.ts';
import type { FaultReport, Findings, Workload } from './fault-report.ts';

const AGREEMENT_MS = 30_000;
/** What a node may print besides its log. */
const EXPECTED_LINE = /^$|: stopping \(SIGTERM\)$/;

/** A source of faults. */
export interface Faults {
  /** The number of faults so far, by kind. */
  readonly totals: ReadonlyMap<string, number>;
  /** Injects one round of faults, and may stop the clients early. All nodes run again when it resolves. */
  round(index: number, stopClients: () => Promise<void>): Promise<void>;
  /** What nodes may log as an error because of these faults. */
  readonly expectedError?: RegExp;
  /** For a process that lost its disk, and may therefore log errors and exit: its log up to that moment. */
  logBeforeDiskLoss?(process: Program): string | undefined;
}

/** Runs rounds of faults under load. After each round the clients pause, the replicas converge, and all is checked. */
export class FaultRounds {
  constructor(
    private readonly cluster: RealCluster,
    private readonly workloads: readonly Workload[],
    private readonly faults: Faults,
    private readonly findings: Findings,
  ) {}

  /** Begins new rounds for `faultsMs`, and until the operations so far are enough. There is always one round. */
  async run(seed: number, faultsMs: number, isEnough = (_: FaultReport['operations']) => true): Promise<FaultReport> {
    const { cluster, workloads, faults, findings } = this;
    const endMs = performance.now() + faultsMs;
    const operations = () => Object.assign({}, ...workloads.map(({ figures }) => figures.operations));
    let agreementS = 0;
    for (let index = 0, isLast = false; !isLast; index++) {
      await this.round(index);
      const healedMs = performance.now();
      agreementS = Math.max(agreementS, await this.rest());
      isLast = performance.now() >= endMs && isEnough(operations());
      for (const workload of workloads) await workload.judge(isLast, healedMs + AGREEMENT_MS);
    }
    for (const id of cluster.ids) this.noteErrors(id);
    const figures = workloads.map((workload) => workload.figures);
    return {
      seed,
      operations: operations(),
      faults: Object.fromEntries([...faults.totals].sort()),
      keys: figures.reduce((sum, { keys }) => sum + keys, 0),
      agreementS,
      survivors: figures.reduce((sum, { survivors }) => sum + survivors, 0),
      violations: findings.violations,
      surprises: findings.surprises,
    };
  }

  /** The clients work during the faults. None has a request in flight when this resolves. */
  private async round(index: number): Promise<void> {
    let isOver = false;
    const clients = this.workloads.flatMap((workload) => workload.clients);
    const working = Promise.all(clients.map((client) => client.run(() => isOver)));
    // A client's failure is thrown below, once the nodes have been healed.
    working.catch(() => undefined);
    const stopClients = async (): Promise<void> => {
      isOver = true;
      await working;
    };
    await this.faults.round(index, stopClients).finally(stopClients);
  }

  /** Resolves with the seconds that the nodes took to agree. If they do not, the clients' records may tell why. */
  private async rest(): Promise<number> {
    const { findings } = this;
    const healedMs = performance.now();
    findings.say('all is healed, the clients rest');
    await agreement(this.cluster, AGREEMENT_MS).catch((error: Error) => findings.surprises.push(error.message));
    const agreementS = Math.round(performance.now() - healedMs) / 1000;
    findings.say(`agreement took ${agreementS} s`);
    return agreementS;
  }

  /** Only faults may end a node, and no node may log an error. */
  private noteErrors(id: string): void {
    const { surprises } = this.findings;
    const lives = this.cluster.livesOf(id);
    for (const [i, life] of lives.entries()) {
      const { signalCode, exitCode } = life.child;
      const earlyLog = this.faults.logBeforeDiskLoss?.(life);
      const wasEnded = (signalCode === 'SIGKILL' || exitCode === 0 || earlyLog !== undefined) && i < lives.length - 1;
      if (!life.isRunning && !wasEnded) surprises.push(`${id} has ended by itself: ${life.stderr.slice(-1000)}`);
      const lines = (earlyLog ?? life.stderr).split('\n');
      const errors = lines.filter((line) => !line.startsWith('{') || /"level":"error"/.test(line));
      const isExpected = (line: string) => EXPECTED_LINE.test(line) || this.faults.expectedError?.test(line);
      surprises.push(...errors.filter((line) => !isExpected(line)).map((line) => `${id} logged ${line}`));
    }
  }
}

/** Writes the logs of all processes of each node into the cluster's folder. */
export function keepLogs(cluster: RealCluster, say: (text: string) => void): void {
  for (const id of cluster.ids) {
    const logs = cluster.livesOf(id).map(({ stderr }) => stderr);
    writeFileSync(join(cluster.folder, `${id}.log`), logs.join('--- the next life ---\n'));
  }
  say(`data and logs are kept in ${cluster.folder}`);
}
