/** `npm run costs`: prints what requests and idle nodes cost in clusters of several sizes, and the growth table. */

import { readFile, writeFile } from 'node:fs/promises';
import { Command } from 'commander';
import { withSection } from '../../bench/docs.ts';
import { formatTable, markdownTable, type Table } from '../../bench/report/table.ts';
import { countBulkReads } from './bulk-reads.ts';
import { type Costs, countCalls, countCosts, type RequestCost } from './count-costs.ts';
import { reportGrowth } from './growth/report.ts';

const PAGE = 'docs/inside/cluster-size.md';

const command = new Command('costs')
  .argument('[nodes...]', 'the sizes of the clusters', ['3', '9', '27', '81'])
  .option('--docs', `also write a summary to ${PAGE}`)
  .option('--growth [column]', 'print only the growth table, or its columns whose names have this text')
  .option('--short', 'print only that table, at a tenth of its sizes, and compare it with the committed counts')
  .option('--rewrite', 'like --short, but rewrite the committed counts')
  .parse();
const { docs, growth, short, rewrite } = command.opts();
const sizes: number[] = command.processedArgs[0].map(Number);
if (!sizes.every((nodes) => Number.isInteger(nodes) && nodes >= 3 && nodes <= 256))
  command.error('expected numbers of nodes from 3 to 256');

const clusters: Costs[] = [];
const isOnlyGrowth = growth || short || rewrite;
if (!isOnlyGrowth) await reportClusters();
if (isOnlyGrowth || (command.args.length === 0 && !docs)) {
  const only = typeof growth === 'string' ? growth : '';
  const problems = await reportGrowth({ only, isShort: short || rewrite, rewrites: rewrite });
  for (const problem of problems) process.stderr.write(`${problem}\n`);
  if (problems.length > 0) process.exitCode = 1;
}

async function reportClusters(): Promise<void> {
  for (const nodes of sizes) clusters.push(await countCosts(nodes));
  const tables = Object.entries({
    'One request at a time': requestTable('alone'),
    'In a burst': requestTable('burst'),
    'A whole bucket': await bulkTable(),
    'An idle node': idleTable(),
    'The calls of three nodes for a write': await callsTable(),
  });
  for (const [title, table] of tables) process.stdout.write(`${title}\n${formatTable(table)}\n`);
  if (docs) await writeFile(PAGE, withSection(await readFile(PAGE, 'utf8'), markdownTable(summaryTable()), PAGE));
}

function summaryTable(): Table {
  const kinds = ['GET', 'PUT', 'keyed PUT', 'PUT with context', 'lww PUT', 'linearizable GET', 'linearizable PUT'];
  const jobs = Object.entries({ heartbeat: 'heartbeats', raft: 'Raft', unchanged: 'anti-entropy' });
  return tableOf('count', ({ requests, idle }) => {
    const atOwner = (kind: string) => requests.get(`${kind}, owner`);
    // With three nodes, every node is an owner.
    const anywhere = (kind: string) => requests.get(`${kind}, any node`) ?? atOwner(kind);
    const row = (name: string, count: number | undefined, digits: number) =>
      [name, count?.toFixed(digits) ?? ''] as const;
    return [
      ...kinds.map((kind) => row(`messages, ${kind}`, anywhere(kind)?.alone.messages, 1)),
      row('messages, PUT at an owner', atOwner('PUT')?.alone.messages, 1),
      row('bytes, GET', anywhere('GET')?.alone.bytes, 0),
      row('bytes, PUT', anywhere('PUT')?.alone.bytes, 0),
      row('flushes, PUT', anywhere('PUT')?.alone.flushes, 2),
      row('flushes, PUT in a burst', anywhere('PUT')?.burst.flushes, 2),
      row('frames, PUT in a burst', anywhere('PUT')?.burst.frames, 2),
      row('frames, PUT in a burst at owners', atOwner('PUT')?.burst.frames, 2),
      ...jobs.map(([method, job]) => row(`idle frames a second, ${job}`, idle.get(method)?.frames, 1)),
    ];
  });
}

function requestTable(load: 'alone' | 'burst'): Table {
  const text = ({ messages, frames, bytes, flushes }: RequestCost): string =>
    [messages.toFixed(1), frames.toFixed(2), bytes.toFixed(0), flushes.toFixed(2)].join(' / ');
  return tableOf('messages / frames / bytes / flushes', ({ requests }) =>
    [...requests].map(([name, costs]) => [name, text(costs[load])]),
  );
}

function idleTable(): Table {
  return tableOf('frames / bytes in a second', ({ idle }) =>
    [...idle].map(([method, { frames, bytes }]) => [method, `${frames.toFixed(1)} / ${bytes.toFixed(0)}`]),
  );
}

async function bulkTable(): Promise<Table> {
  const cells = new Map<Costs, (readonly [string, string])[]>();
  for (const [at, costs] of clusters.entries()) {
    const reads = await countBulkReads(sizes[at] ?? 0);
    cells.set(
      costs,
      Array.from(reads, ([name, { messages, steps }]) => [name, `${messages} / ${steps}`]),
    );
  }
  return tableOf('messages / steps', (costs) => cells.get(costs) ?? []);
}

async function callsTable(): Promise<Table> {
  const rows = Array.from(await countCalls(), ([name, { lookups, checksums, clockReads }]) => [
    name,
    ...[lookups, checksums, clockReads].map((count) => count.toFixed(1)),
  ]);
  return { rows: [['write', 'lookups', 'checksums', 'reads of the clock'], ...rows] };
}

/** Has a column for each cluster. */
function tableOf(units: string, cellsOf: (costs: Costs) => readonly (readonly [row: string, text: string])[]): Table {
  const columns = clusters.map((costs) => new Map(cellsOf(costs)));
  const names = new Set(columns.flatMap((column) => [...column.keys()]));
  const rows = [...names].map((name) => [name, ...columns.map((column) => column.get(name) ?? '')]);
  return { rows: [[units, ...sizes.map((nodes) => `${nodes} nodes`)], ...rows] };
}
