/**
 * Real nodes, n=3, under clients that keep all that they are told, while nodes are killed and frozen and the links between them cut. After each
 * round of faults, one of every kind, the clients rest until all nodes agree, and the cluster is judged by what they were told.
 *
 * `node dist/test/cluster/fault-run.js`: docs/inside/correctness.md has the options. Prints what it does and one line of figures; exits 1 when something is
 * wrong. The seed fixes which faults come in which order and what clients ask for, not how the processes interleave.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual, parseArgs } from 'node:util';
import { recorded } from '../../bench/report/long-runs.ts';
import { newSecret } from '../../src/system/cluster-secret.ts';
import { releasedProgram } from '../releases.ts';
import { Dice } from '../simulator/chance.ts';
import { AgreedWorkload } from './faults/agreed-workload.ts';
import { agreement } from './faults/agreement.ts';
import { type FaultReport, Findings, outcomeOf, summary, type Workload } from './faults/fault-report.ts';
import { type FaultKind, Nemesis, PACES } from './faults/nemesis.ts';
import { OrdinaryWorkload } from './faults/ordinary-workload.ts';
import { eventually, jsonOf, send } from './http-request.ts';
import { RealCluster } from './real-cluster.ts';

const NODES = 5;
/** Of linearizable keys: beside the others, and alone. */
const AGREED_CLIENTS = 6;
const AGREED_CLIENTS_ALONE = 16;
const AGREEMENT_MS = 30_000;
/** A node whose folder was emptied fetches partition after partition: seconds on an idle machine, over a minute beside other long runs. */
const READY_MS = 300_000;
/** Beside the log. */
const EXPECTED_LINE = /^$|: stopping \(SIGTERM\)$/;

export interface FaultRunOptions {
  readonly seed: number;
  /** Rounds of faults begin for so long; the first one always does. */
  readonly faultsMs: number;
  /** Of a round. Left out: every kind. */
  readonly kinds?: readonly FaultKind[];
  /** Left out: `steady`, or `calm` if there are only linearizable keys. */
  readonly pace?: keyof typeof PACES;
  readonly say?: (text: string) => void;
  /** The nodes encrypt what they send each other. */
  readonly isEncrypted?: boolean;
  /** Left out: 5. */
  readonly nodes?: number;
  /** Only the clients whose requests have to be linearizable, and more of them. */
  readonly isLinearizable?: boolean;
  /** The program of the release before: the nodes begin with it, and the first round of faults is their upgrade. */
  readonly released?: string | undefined;
  /** Keeps the folder even if nothing is wrong. */
  readonly keep?: boolean;
}

export async function runFaults(options: FaultRunOptions): Promise<FaultReport> {
  const { nodes = NODES, keep = false, say = () => undefined } = options;
  const cluster = await RealCluster.create({ nodes, n: 3, isProxied: true, patienceMs: READY_MS });
  let isKept = true;
  try {
    await cluster.start(cluster.ids, options.released);
    if (options.isEncrypted === true) await encrypt(cluster, options.released);
    const report = await new FaultRun(cluster, options).run();
    isKept = keep || report.violations.length + report.surprises.length > 0;
    return report;
  } finally {
    if (isKept) keepLogs(cluster, say);
    await cluster.remove(isKept);
  }
}

/** Clients need no tokens, because the cluster was created without a secret. */
async function encrypt(cluster: RealCluster, released: string | undefined): Promise<void> {
  await cluster.kill();
  cluster.setSecret(newSecret());
  await cluster.start(cluster.ids, released);
  for (const id of cluster.ids) {
    const access = async () => jsonOf(await send(cluster.httpPort(id), '/v1/cluster')).access;
    await eventually(async () => isDeepStrictEqual(await access(), { closed: false, waitsFor: [] }));
  }
}

class FaultRun {
  private readonly findings: Findings;

  constructor(
    private readonly cluster: RealCluster,
    private readonly options: FaultRunOptions,
  ) {
    this.findings = new Findings(options.say ?? (() => undefined));
  }

  async run(): Promise<FaultReport> {
    const { cluster, findings } = this;
    const { seed, faultsMs, isLinearizable, pace = isLinearizable ? 'calm' : 'steady', kinds, released } = this.options;
    const nemesis = new Nemesis(cluster, new Dice(seed), PACES[pace], findings.say);
    const workloads = await this.workloads();
    const endMs = performance.now() + faultsMs;
    let agreementS = 0;
    let isLast = false;
    let faults = () => (released === undefined ? nemesis.round(kinds) : nemesis.upgrade(released));
    while (!isLast) {
      await this.round(faults, workloads);
      faults = () => nemesis.round(kinds);
      const healedMs = performance.now();
      agreementS = Math.max(agreementS, await this.rest());
      isLast = performance.now() >= endMs;
      for (const workload of workloads) await workload.judge(isLast, healedMs + AGREEMENT_MS);
    }
    for (const id of cluster.ids) this.noteErrors(id);
    const figures = workloads.map((workload) => workload.figures);
    return {
      seed,
      operations: Object.assign({}, ...figures.map(({ operations }) => operations)),
      faults: Object.fromEntries([...nemesis.totals].sort()),
      keys: figures.reduce((sum, { keys }) => sum + keys, 0),
      agreementS,
      survivors: figures.reduce((sum, { survivors }) => sum + survivors, 0),
      violations: findings.violations,
      surprises: findings.surprises,
    };
  }

  private async workloads(): Promise<readonly Workload[]> {
    const { cluster, findings } = this;
    const { seed, isLinearizable = false } = this.options;
    const agreedClients = isLinearizable ? AGREED_CLIENTS_ALONE : AGREED_CLIENTS;
    const agreed = await AgreedWorkload.begin(cluster, seed, findings, agreedClients);
    return isLinearizable ? [agreed] : [new OrdinaryWorkload(cluster, seed, findings), agreed];
  }

  /** The clients are at work while there are faults, and have heard of all that they asked for when this resolves. */
  private async round(faults: () => Promise<void>, workloads: readonly Workload[]): Promise<void> {
    let isOver = false;
    const working = Promise.all(workloads.flatMap(({ clients }) => clients.map((client) => client.run(() => isOver))));
    // One that fails is heard below, once the nodes have been healed.
    working.catch(() => undefined);
    try {
      await faults();
    } finally {
      isOver = true;
      await working;
    }
  }

  /** Resolves with how many seconds it took the nodes to agree. When they do not in time, the clients' records may still tell more. */
  private async rest(): Promise<number> {
    const { findings } = this;
    const healedMs = performance.now();
    findings.say('all is healed, the clients rest');
    await agreement(this.cluster, AGREEMENT_MS).catch((error: Error) => findings.surprises.push(error.message));
    const agreementS = Math.round(performance.now() - healedMs) / 1000;
    findings.say(`agreement took ${agreementS} s`);
    return agreementS;
  }

  /** Only faults end nodes, and what a node calls an error must not happen. */
  private noteErrors(id: string): void {
    const { surprises } = this.findings;
    const lives = this.cluster.livesOf(id);
    for (const [i, life] of lives.entries()) {
      const { signalCode, exitCode } = life.child;
      const wasEnded = (signalCode === 'SIGKILL' || exitCode === 0) && i < lives.length - 1;
      if (!life.isRunning && !wasEnded) surprises.push(`${id} has ended by itself: ${life.stderr.slice(-1000)}`);
      const errors = life.stderr.split('\n').filter((line) => !line.startsWith('{') || /"level":"error"/.test(line));
      surprises.push(...errors.filter((line) => !EXPECTED_LINE.test(line)).map((line) => `${id} logged ${line}`));
    }
  }
}

/** What a node has said in all its lives. */
function logOf(cluster: RealCluster, id: string): string {
  return cluster
    .livesOf(id)
    .map(({ stderr }) => stderr)
    .join('--- the next life ---\n');
}

function keepLogs(cluster: RealCluster, say: (text: string) => void): void {
  for (const id of cluster.ids) writeFileSync(join(cluster.folder, `${id}.log`), logOf(cluster, id));
  say(`data folders and logs are kept in ${cluster.folder}`);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      ...{ minutes: { type: 'string' }, seed: { type: 'string' }, nodes: { type: 'string' } },
      ...{ encrypted: { type: 'boolean' }, linearizable: { type: 'boolean' }, keep: { type: 'boolean' } },
      ...{ upgrade: { type: 'boolean' }, report: { type: 'string' } },
    },
  });
  const { minutes = '5', seed = String(Math.floor(Math.random() * 1e6)), nodes = String(NODES) } = values;
  const { encrypted = false, linearizable = false, keep = false, upgrade = false } = values;
  const released = upgrade ? await releasedProgram() : undefined;
  const say = (text: string): void => void process.stdout.write(`${text}\n`);
  const flags = Object.entries({ upgrade, linearizable, encrypted }).flatMap(([name, isOn]) =>
    isOn ? [`--${name}`] : [],
  );
  const command = ['npm run faults', ...(flags.length > 0 ? ['--', ...flags] : [])].join(' ');
  const { failures } = await recorded(values.report, command, async () => {
    const report = await runFaults({
      ...{ seed: Number(seed), faultsMs: Number(minutes) * 60_000, say, released },
      ...{ isEncrypted: encrypted, isLinearizable: linearizable, nodes: Number(nodes), keep },
    });
    for (const surprise of new Set(report.surprises)) say(`surprise: ${surprise}`);
    const { violations, surprises, ...figures } = report;
    say(JSON.stringify(figures, null, 2));
    say(summary(report));
    return outcomeOf(report);
  });
  process.exitCode = failures.length === 0 ? 0 : 1;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main();
