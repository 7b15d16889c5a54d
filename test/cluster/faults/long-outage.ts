/**
 * `npm run faults -- --long-outage`: five real nodes serve a steady mixed load while one is down, and while it returns.
 * No request may fail, the cost must not grow, and all that was retained must be freed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { metric, metricsOf } from '../../../bench/cluster/metrics.ts';
import { readings } from '../../../bench/cluster/process-meter.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { keepLogs } from './fault-rounds.ts';
import { MixedLoad } from './mixed-load.ts';

const DOWN = 'n5';
const PERIODS = 6;
/** The cost of the last period, against that of the second. The first has cold code. */
const GROWTH_MAX = 1.2;
/** Requests that are in flight to a killed node may fail, so the load begins after that. */
const NOTICED_MS = 3000;
const FREED_WITHIN_MS = 600_000;
/** Under load, even a healthy cluster has a few tombstones that wait for their proof. */
const LEFT_SHARE_MAX = 0.01;

const say = (text: string): void => void process.stdout.write(`${text}\n`);

/** Resolves with the exit code. */
export async function longOutageCommand(args: string[]): Promise<number> {
  const text = { type: 'string' } as const;
  const options = { 'long-outage': { type: 'boolean' }, minutes: text, rate: text } as const;
  const { minutes = '30', rate = '200' } = parseArgs({ args, options }).values;
  if (!(Number(minutes) > 0 && Number(rate) > 0)) throw new Error('--minutes and --rate: expected numbers above 0');
  const failures = await runLongOutage(Number(minutes) * 60_000, Number(rate));
  for (const failure of failures) say(failure);
  return failures.length === 0 ? 0 : 1;
}

/** Resolves with the failures. */
async function runLongOutage(outageMs: number, rate: number): Promise<string[]> {
  const cluster = await RealCluster.create({ nodes: 5, n: 3 });
  let isKept = true;
  try {
    await cluster.start();
    const running = cluster.ids.filter((id) => id !== DOWN);
    const load = await MixedLoad.prepare(running.map((id) => cluster.url(id)));
    await cluster.kill([DOWN]);
    await sleep(NOTICED_MS);
    load.start(rate);
    const costs: number[] = [];
    for (let period = 1; period <= PERIODS; period++) {
      const [usBefore, sentBefore] = [processorUs(cluster, running), load.sent];
      await sleep(outageMs / PERIODS);
      const cost = (processorUs(cluster, running) - usBefore) / (load.sent - sentBefore);
      costs.push(cost);
      say(
        `period ${period}: ${cost.toFixed(0)} µs a request, ${load.failed} failed, ${describe(await retained(cluster))}`,
      );
    }
    const growth = (costs.at(-1) ?? 0) / (costs[1] ?? 0);
    say(`the last period costs ${growth.toFixed(2)} times the second`);
    const failures = growth <= GROWTH_MAX ? [] : [`the cost of a request has grown ${growth.toFixed(2)} times`];
    if (!(await returnsAndFrees(cluster))) failures.push(`still retained: ${describe(await retained(cluster))}`);
    failures.push(...(await load.stop()));
    say(`${load.sent} requests, ${load.failed} failed`);
    isKept = failures.length > 0;
    return failures;
  } finally {
    if (isKept) keepLogs(cluster, say);
    await cluster.remove(isKept);
  }
}

async function returnsAndFrees(cluster: RealCluster): Promise<boolean> {
  const before = await retained(cluster);
  const startMs = performance.now();
  await cluster.start([DOWN]);
  while (performance.now() - startMs < FREED_WITHIN_MS) {
    await sleep(5000);
    const left = await retained(cluster);
    say(`${((performance.now() - startMs) / 1000).toFixed(0)} s after its start: ${describe(left)}`);
    if (left.hintBytes === 0 && left.otherBytes <= LEFT_SHARE_MAX * before.otherBytes) return true;
  }
  return false;
}

function processorUs(cluster: RealCluster, ids: readonly string[]): number {
  const all = readings(ids.flatMap((id) => cluster.process(id).child.pid ?? []));
  if (all === undefined) throw new Error('the processor time of the nodes cannot be read');
  return all.reduce((sum, { cpuUs }) => sum + cpuUs, 0);
}

interface Retained {
  readonly hintBytes: number;
  readonly otherBytes: number;
}

async function retained(cluster: RealCluster): Promise<Retained> {
  const running = cluster.ids.filter((id) => cluster.process(id).child.signalCode === null);
  const metrics = await metricsOf(running.map((id) => cluster.url(id)));
  return { hintBytes: metric(metrics, 'hint_bytes'), otherBytes: metric(metrics, 'retained_bytes') };
}

const describe = ({ hintBytes, otherBytes }: Retained): string =>
  `${hintBytes} bytes of hints, ${otherBytes} other retained bytes`;
