/**
 * Real nodes, n=3, under clients that keep all that they are told, while nodes are killed and frozen and the links
 * between them cut. After each round of faults, one of every kind, the clients rest until all nodes agree, and the
 * cluster is judged by what they were told.
 *
 * `node dist/test/cluster/faults/fault-run.js`: docs/inside/correctness.md has the options. Prints what it does and one line
 * of figures; exits 1 when something is wrong. The seed fixes which faults come in which order and what clients ask
 * for, not how the processes interleave.
 */
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual, parseArgs } from 'node:util';
import { newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { reportCounts } from '../../gate/counts.ts';
import { Dice } from '../../simulator/world/chance.ts';
import { eventually } from '../../support/eventually.ts';
import { releasedProgram } from '../../support/releases.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { type FaultReport, Findings, summary, totalsOf } from './fault-report.ts';
import { FaultRounds, type Faults, keepLogs } from './fault-rounds.ts';
import { LinearizableWorkload } from './linearizable-workload.ts';
import { longOutageCommand } from './long-outage.ts';
import { type FaultKind, Nemesis, PACES } from './nemesis.ts';
import { EventualWorkload } from './ordinary-workload.ts';
import { powerCutCommand } from './power-cut-command.ts';

const NODES = 5;
/** Of linearizable keys: beside the others, and alone. */
const LINEARIZABLE_CLIENTS = 6;
const LINEARIZABLE_CLIENTS_ALONE = 16;
/**
 * A node whose folder was emptied fetches partition after partition: seconds on an idle machine, over a minute beside
 * other long runs.
 */
const READY_MS = 300_000;

export interface FaultRunOptions {
  readonly seed: number;
  /** Rounds of faults begin for so long; the first one always does. */
  readonly faultsMs: number;
  /** Further rounds begin until this holds. */
  readonly isEnough?: (operations: FaultReport['operations']) => boolean;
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
    const report = await runRounds(cluster, options, new Findings(say));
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

async function runRounds(cluster: RealCluster, options: FaultRunOptions, findings: Findings): Promise<FaultReport> {
  const { seed, faultsMs, isLinearizable, pace = isLinearizable ? 'calm' : 'steady', kinds, released } = options;
  const nemesis = new Nemesis(cluster, new Dice(seed), PACES[pace], findings.say);
  const linearizableClients = isLinearizable ? LINEARIZABLE_CLIENTS_ALONE : LINEARIZABLE_CLIENTS;
  const linearizable = await LinearizableWorkload.begin(cluster, seed, findings, linearizableClients);
  const workloads = isLinearizable ? [linearizable] : [new EventualWorkload(cluster, seed, findings), linearizable];
  const faults: Faults = {
    totals: nemesis.totals,
    round: (index) => (index === 0 && released !== undefined ? nemesis.upgrade(released) : nemesis.round(kinds)),
  };
  return new FaultRounds(cluster, workloads, faults, findings).run(seed, faultsMs, options.isEnough);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      ...{ minutes: { type: 'string' }, seed: { type: 'string' }, nodes: { type: 'string' } },
      ...{ encrypted: { type: 'boolean' }, linearizable: { type: 'boolean' }, keep: { type: 'boolean' } },
      upgrade: { type: 'boolean' },
    },
  });
  const { minutes = '5', seed = String(Math.floor(Math.random() * 1e6)), nodes = String(NODES) } = values;
  const { encrypted = false, linearizable = false, keep = false, upgrade = false } = values;
  const released = upgrade ? await releasedProgram() : undefined;
  const say = (text: string): void => void process.stdout.write(`${text}\n`);
  const report = await runFaults({
    ...{ seed: Number(seed), faultsMs: Number(minutes) * 60_000, say, released },
    ...{ isEncrypted: encrypted, isLinearizable: linearizable, nodes: Number(nodes), keep },
  });
  for (const surprise of new Set(report.surprises)) say(`surprise: ${surprise}`);
  const { violations, surprises, ...figures } = report;
  say(JSON.stringify(figures, null, 2));
  say(summary(report));
  const { failures, ...counts } = totalsOf(report);
  reportCounts(counts);
  process.exitCode = failures === 0 ? 0 : 1;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  if (process.argv.includes('--power-cuts') || process.argv.includes('--bank'))
    process.exitCode = await powerCutCommand(process.argv.slice(2));
  else if (process.argv.includes('--long-outage')) process.exitCode = await longOutageCommand(process.argv.slice(2));
  else await main();
}
