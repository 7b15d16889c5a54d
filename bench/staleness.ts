import { randomUUID } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import type { Command } from 'commander';
import { QuorateClient } from '../src/client/quorate-client.ts';
import { LocalCluster } from '../src/testing/local-cluster.ts';
import { checkMachine } from './cluster/machine.ts';
import { SlowLink } from './cluster/slow-link.ts';
import { positive, whole } from './command/options.ts';
import { machineText } from './report/method.ts';
import { formatTable, liveLine } from './report/table.ts';
import { count, digits } from './report/units.ts';
import { median, quantile } from './statistics.ts';

interface StalenessOptions {
  readonly delay: number;
  readonly jitter: number;
  readonly reads: number;
  readonly connections: number;
}

export function addStaleness(bench: Command): void {
  bench
    .command('staleness')
    .description('how often a read misses the write before it, beside what `quorate quorums` predicts: six minutes')
    .option('--delay <ms>', 'of each message between nodes', positive('--delay'), 50)
    .option('--jitter <percent>', 'by which the delay varies', whole(0, 100), 20)
    .option('--reads <count>', 'for each r, w and time', whole(100, 1_000_000), 500)
    .option('--connections <count>', 'clients at a time', whole(1, 1024), 2)
    .action(staleness);
}

/** An address of this machine at which no node listens: the links between the nodes do. */
const LINKS = '127.0.1.1';
/** How long clients pause between a write and its read, in delays between nodes. */
const PAUSES = [0, 0.4, 0.8, 1.6];
/**
 * Predictions go by what the nodes have measured lately: at first by the warm-up, so what is stale most often comes
 * last.
 */
const WAYS = [
  { r: 2, w: 2, pause: 0 },
  { r: 2, w: 1, pause: 0 },
  { r: 1, w: 2, pause: 0 },
  ...PAUSES.map((pause) => ({ r: 1, w: 1, pause })),
];
/** Fresh processes are slow. */
const WARM_UP = 1000;
const WARM_UP_CLIENTS = 32;

interface Way {
  readonly r: number;
  readonly w: number;
  readonly pauseMs: number;
}

async function staleness({ delay, jitter, reads, connections }: StalenessOptions): Promise<void> {
  const where = await checkMachine();
  const links: SlowLink[] = [];
  const delayMs = () => delay * (1 + (jitter / 100) * (2 * Math.random() - 1));
  const between = async (port: number) => void links.push(await SlowLink.listen(LINKS, port, port, () => delayMs));
  const rows: string[][] = [];
  try {
    const cluster = await LocalCluster.start({ reachedAt: LINKS, between });
    await cluster.during(async () => {
      const clients = cluster.urls.map((url) => new QuorateClient([url]));
      liveLine('warm-up');
      await measure(clients, { r: 1, w: 1, pauseMs: 0 }, WARM_UP, WARM_UP_CLIENTS);
      for (const { pause, ...setting } of WAYS) {
        const way = { ...setting, pauseMs: pause * delay };
        liveLine(`r=${way.r} w=${way.w}, ${way.pauseMs} ms after the write`);
        rows.push(await comparison(clients, way, reads, connections));
      }
    });
  } finally {
    for (const link of links) link.close();
    liveLine('');
  }
  const head = ['r', 'w', 'read after', 'stale, predicted', 'stale, measured'];
  const setup = `${delay} ms between nodes, ${jitter} % more or less, ${count(reads)} reads for each line, ${connections} clients`;
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${formatTable({ rows: [head, ...rows], words: 0 })}`);
}

/**
 * A row of the table. What is predicted is the mean over the times that passed between write and read, which differ on
 * a busy machine: over ten of them, from the shortest to the longest.
 */
async function comparison(
  clients: readonly QuorateClient[],
  way: Way,
  reads: number,
  connections: number,
): Promise<string[]> {
  const { r, w } = way;
  const { stale, afterMs } = await measure(clients, way, reads, connections);
  let expected = 0;
  for (let i = 0; i < 10; i++) {
    const atMs = Math.round(quantile(afterMs, (i + 0.5) / 10));
    const view = await clients[0]?.quorums({ stale: 1, afterMs: atMs });
    const row = view?.rows.find((one) => one.r === r && one.w === w);
    const found = row?.stale.find((one) => one.afterMs === atMs);
    if (found === undefined) throw new Error(`nothing is predicted: that waits for ${view?.waitsFor.join(', ')}`);
    expected += found.probability / 10;
  }
  return [`${r}`, `${w}`, `${digits(median(afterMs))} ms`, `${digits(100 * expected)} %`, `${digits(100 * stale)} %`];
}

/**
 * Each write goes to a new key through any node, and each read goes through any node. For the nodes, more time passes
 * between the two than for the client: the way of the answer and that of the next question. Together they take as long
 * as a read that a node answers at once.
 */
async function measure(
  clients: readonly QuorateClient[],
  { r, w, pauseMs }: Way,
  reads: number,
  connections: number,
): Promise<{ readonly stale: number; readonly afterMs: readonly number[] }> {
  const anyClient = (): QuorateClient => clients[Math.floor(Math.random() * clients.length)] as QuorateClient;
  const afterMs: number[] = [];
  let begun = 0;
  let stale = 0;
  const next = async (): Promise<void> => {
    while (begun < reads) {
      begun++;
      const key = randomUUID();
      await anyClient().put('staleness', key, 'x', { w });
      const ackedMs = performance.now();
      if (pauseMs > 0) await wait(pauseMs);
      const pausedMs = performance.now() - ackedMs;
      if ((await anyClient().get('staleness', key, { r })).kind === 'missing') stale++;
      const idleMs = performance.now();
      await anyClient().get('staleness', 'no such key', { r: 1 });
      afterMs.push(pausedMs + performance.now() - idleMs);
    }
  };
  await Promise.all(Array.from({ length: connections }, next));
  return { stale: stale / reads, afterMs };
}
