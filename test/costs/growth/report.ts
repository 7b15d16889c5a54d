/** Counts and prints the growth table. `docs/inside/cluster-size.md` explains the method. */
import { setFlagsFromString } from 'node:v8';
import { formatTable } from '../../../bench/report/table.ts';
import { messageOf } from '../../../src/platform/contracts/errors.ts';
import { COLUMNS, type Column } from './columns.ts';
import { readCommitted, writeCommitted } from './committed-counts.ts';
import { COUNTS, type Counts, excessDrift, excessGrowth, factorOf, type Growth } from './counts.ts';
import { countIndexedRows, INDEXED_ROWS, PARTITION_COUNTS, PARTITIONS_COLUMN } from './partitions.ts';
import { JOB_ROWS, REQUEST_ROWS, seed, sweep } from './rows.ts';
import { Scene } from './scene.ts';
import { visitedRanges } from './visited-ranges.ts';

export interface GrowthOptions {
  /** Selects the columns whose names have this text. */
  readonly only: string;
  readonly isShort: boolean;
  readonly rewrites: boolean;
}

const ROWS = { sweep, ...REQUEST_ROWS, ...JOB_ROWS, ...INDEXED_ROWS };
/** Cells that still break the rule. They are printed, and must not exceed their committed counts. */
const KNOWN_GROWTH =
  /^missed writes, comparison broken off: |^own writes: join$|^missed deletes: add to map$|^partitions: indexed /;
const cellName = (column: string, row: string): string => `${column}: ${row}`;

/** Returns the problems. */
export async function reportGrowth({ only, isShort, rewrites }: GrowthOptions): Promise<readonly string[]> {
  const all = comparisons(isShort);
  const columns = [...all].filter(([name]) => name.includes(only));
  if (columns.length === 0) return [`expected one of these columns: ${[...all.keys()].join('; ')}`];
  // Each scene takes new paths, so V8 optimises the same code again and again. Without inlining that is cheaper.
  setFlagsFromString('--no-turbo-inlining');
  const cells = new Map<string, Growth>();
  const problems: string[] = [];
  for (const [name, { sizes, count }] of columns) {
    const countAt = (at: number) => count(at, (problem) => problems.push(`${name} (${at}): ${problem}`));
    const [smaller, larger] = [await countAt(sizes[0]), await countAt(sizes[1])];
    const rows = [[`${name}: ${sizes.join(' > ')}`, ...COUNTS]];
    for (const [row, small] of smaller) {
      const large = larger.get(row);
      if (large === undefined) continue;
      cells.set(cellName(name, row), [small, large]);
      rows.push([row, ...COUNTS.map((count) => `${small[count]} > ${large[count]}`)]);
    }
    process.stdout.write(`${formatTable({ rows })}\n`);
  }
  process.stdout.write(
    summary(
      columns.map(([name]) => name),
      cells,
    ),
  );
  if (visitedRanges() === 0) return [...problems, 'no range was counted: see visited-ranges.ts'];
  const committed = await readCommitted();
  if (rewrites) await writeCommitted(only === '' ? cells : new Map([...committed, ...cells]));
  for (const [cell, growth] of cells) {
    const drift = isShort && !rewrites ? excessDrift(committed.get(cell), growth) : [];
    const excess = excessGrowth(growth).map((problem) => `${cell}: ${problem}`);
    if (KNOWN_GROWTH.test(cell)) for (const problem of excess) process.stdout.write(`known: ${problem}\n`);
    else problems.push(...excess);
    problems.push(...drift.map((problem) => `${cell}: ${problem}`));
  }
  return problems;
}

interface Comparison {
  readonly sizes: readonly [small: number, large: number];
  count(size: number, report: (problem: string) => void): Promise<ReadonlyMap<string, Counts>>;
}

function comparisons(isShort: boolean): ReadonlyMap<string, Comparison> {
  const all = new Map<string, Comparison>();
  for (const [name, column] of Object.entries(COLUMNS)) {
    const size = isShort ? column.size : 10 * column.size;
    all.set(name, { sizes: [size, 10 * size], count: (at, report) => countRows(column, at, report) });
  }
  return all.set(PARTITIONS_COLUMN, { sizes: PARTITION_COUNTS, count: countIndexedRows });
}

/** Ends at the first row that fails. */
async function countRows(column: Column, size: number, report: (problem: string) => void) {
  const scene = new Scene();
  await scene.cluster.start();
  await scene.notice();
  await seed(scene);
  await column.grow(scene, size);
  const jobs = column.jobs?.map((job) => [job, JOB_ROWS[job]] as const) ?? Object.entries(JOB_ROWS);
  const rows = new Map<string, Counts>();
  for (const [name, row] of [...Object.entries({ ...(column.hasSweep && { sweep }), ...REQUEST_ROWS }), ...jobs]) {
    try {
      rows.set(name, await row(scene));
    } catch (error) {
      report(`${name} fails: ${messageOf(error)}`);
      break;
    }
  }
  for (const problem of scene.problems) report(problem);
  return rows;
}

/** The highest factor of each cell. Columns are numbered to fit a terminal. */
function summary(columns: readonly string[], cells: ReadonlyMap<string, Growth>): string {
  const highest = (growth: Growth | undefined): string =>
    growth === undefined ? '' : Math.max(...COUNTS.map((count) => factorOf(growth, count))).toFixed(1);
  const rows = Object.keys(ROWS).map((row) => [row, ...columns.map((name) => highest(cells.get(cellName(name, row))))]);
  const head = ['growth at ten times the size', ...columns.map((_, at) => `(${at + 1})`)];
  return `${formatTable({ rows: [head, ...rows] })}\n${columns.map((name, at) => `(${at + 1}) ${name}\n`).join('')}`;
}
