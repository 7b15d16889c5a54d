import { writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import { LocalCluster } from '../../src/testing/local-cluster.ts';
import { until } from '../../src/testing/until.ts';
import { checkMachine } from '../cluster/machine.ts';
import { positive, whole } from '../command/options.ts';
import { each, type RepairCluster, repairCluster } from '../repair/cluster.ts';
import { FOREGROUND_KEYS, type Latency, latencyDuring, round } from '../repair/foreground.ts';
import { machineText } from '../report/method.ts';
import { formatTable, liveLine } from '../report/table.ts';
import { count, decimalBytes, digits, times } from '../report/units.ts';
import { median } from '../statistics.ts';

/** Calls by which copies get to their new owners. */
const MOVE_METHODS = ['sync', 'missing', 'compare'];
const LOOK_MS = 250;
const SETTLED_WITHIN_MS = 60_000;

interface RebalanceOptions {
  readonly keys: number;
  readonly value: number;
  readonly seconds: number;
  readonly pairs: number;
  readonly json?: string;
}

/** One change of members, and the time just before it, under the same load. */
interface Move {
  readonly kind: 'join' | 'leave';
  readonly calm: Latency;
  readonly busy: Latency;
  /** Copies of keys that came to another node. */
  readonly keys: number;
  /** From the decision until every copy was in place, and the old ones dropped. */
  readonly seconds: number;
  readonly bytes: number;
}

export function addRebalance(bench: Command): void {
  bench
    .command('rebalance')
    .description('what it takes to add a node to a cluster of three, and to take it away again, under a light load')
    .option('--keys <count>', 'that are written before', whole(1, 100_000_000), 100_000)
    .option('--value <bytes>', 'size of a value', whole(1, 1_048_576), 100)
    .option('--seconds <seconds>', 'of load before each change', positive('--seconds'), 8)
    .option('--pairs <count>', 'how often a node comes and goes', whole(1, 100), 3)
    .option('--json <file>', 'where all figures go')
    .action(rebalance);
}

async function rebalance(options: RebalanceOptions): Promise<void> {
  const { keys, value, json } = options;
  const where = machineText(await checkMachine());
  const setup = `3 nodes and a fourth, n=3, ${keys} keys, ${value}-byte values, durability flush`;
  liveLine('starting three nodes');
  const nodes = await LocalCluster.start();
  const cluster = repairCluster(nodes);
  const moves = await nodes.during(() => comeAndGo(cluster, options)).finally(() => cluster.agent.destroy());
  liveLine('');
  process.stdout.write(`${where}\n${setup}; the load generator runs on the same machine\n\n${format(moves)}`);
  if (json !== undefined) writeFileSync(json, `${JSON.stringify({ machine: where, setup, moves }, null, 2)}\n`);
}

async function comeAndGo(cluster: RepairCluster, options: RebalanceOptions): Promise<readonly Move[]> {
  const { keys, pairs } = options;
  const { ids, nodes } = cluster;
  const value = Buffer.alloc(options.value, 'quorate');
  liveLine(`writing ${keys} keys`);
  await each(0, keys, (i) => cluster.write(ids[i % ids.length] ?? '', `rebalance/key-${i}`, value));
  await each(0, FOREGROUND_KEYS, (i) => cluster.write('n1', `foreground/key-${i}`, value));
  const moves: Move[] = [];
  for (let pair = 0; pair < pairs; pair++) {
    const id = await nodes.startNewcomer();
    for (const kind of ['join', 'leave'] as const) {
      await cluster.healed();
      moves.push(await moveOf(cluster, { kind, id }, (work) => latencyDuring(cluster, value, work), options.seconds));
    }
  }
  return moves;
}

async function moveOf(
  { nodes, ids, sum }: RepairCluster,
  { kind, id }: { readonly kind: 'join' | 'leave'; readonly id: string },
  clients: <T>(work: () => Promise<T>) => Promise<{ readonly latency: Latency; readonly result: T }>,
  calmS: number,
): Promise<Move> {
  const all = [...ids, id];
  const operator = new QuorateClient([nodes.url('n1')]);
  liveLine(`${id} is to ${kind}: clients, all calm`);
  const { latency: calm } = await clients(() => pause(calmS * 1000));
  liveLine(`${id} is to ${kind}: copies move`);
  const read = async () => ({ bytes: await sum(all, MOVE_METHODS), keys: await sum([id], 'objects') });
  const before = await read();
  const { latency: busy, result: moved } = await clients(async () => {
    await operator.stage({ kind, id });
    const { epoch } = await operator.plan();
    const startMs = performance.now();
    await operator.apply(epoch);
    let after = before;
    do {
      await pause(LOOK_MS);
      // A node that has left ends, with nothing left to drop.
      after = await read().catch(() => ({ ...after, keys: 0 }));
    } while ((await operator.transfers()).transfers.length > 0);
    const seconds = round((performance.now() - startMs) / 1000);
    return { seconds, bytes: after.bytes - before.bytes, keys: Math.abs(after.keys - before.keys) };
  });
  const isSettled = async () => (await operator.cluster()).members.every(({ state }) => state === 'active');
  await until(isSettled, SETTLED_WITHIN_MS, `${id} is a member, or has left`);
  return { kind, calm, busy, ...moved };
}

function format(moves: readonly Move[]): string {
  const million = (total: number, keys: number): number => (total / keys) * 1e6;
  const head = ['', 'keys', 's', 's/million', 'bytes/million', 'PUT calm', 'PUT', '×calm', 'GET calm', 'GET', '×calm'];
  const rows = moves.map(({ kind, calm, busy, keys, seconds, bytes }) => [
    ...[kind, count(keys), digits(seconds), digits(million(seconds, keys)), decimalBytes(million(bytes, keys))],
    ...[digits(calm.putP99Ms), digits(busy.putP99Ms), times(busy.putP99Ms / calm.putP99Ms)],
    ...[digits(calm.getP99Ms), digits(busy.getP99Ms), times(busy.getP99Ms / calm.getP99Ms)],
    count(calm.errors + busy.errors),
  ]);
  const ratio = (of: 'putP99Ms' | 'getP99Ms'): string =>
    times(median(moves.map(({ busy, calm }) => busy[of] / calm[of])));
  return `keys: copies that came to another node; s: until all were in place, and the old ones dropped; PUT, GET: p99 in ms
${formatTable({ rows: [[...head, 'errors'], ...rows] })}p99 against calm, middle of all pairs: PUT ${ratio('putP99Ms')}, GET ${ratio('getP99Ms')}\n`;
}
