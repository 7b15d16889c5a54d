/** The columns in which the terminal and the docs show series. */

import { readableSize } from '../../src/core/text/readable-size.ts';
import type { BenchReport, Costs, Loop, Sample, Section, Series } from './bench-report.ts';
import type { Table } from './table.ts';
import { count, digits, duration, NOT_MEASURED, perSecond, plural, rangeText, supported } from './units.ts';

export const inSection = ({ series }: Pick<BenchReport, 'series'>, section: Section): readonly Series[] =>
  series.filter((one) => one.section === section);

/** Requests that failed, of all repetitions together. */
export const failedOf = ({ median }: { readonly median: Pick<Sample, 'errors'> }): number =>
  Object.values(median.errors).reduce((sum, failed) => sum + failed, 0);

/** The generator has one thread. Above this share of a core, responses often wait for it. */
const GENERATOR_SHARE_MAX = 0.7;
export const DEVIATION_MAX = 0.1;

/** Whether the rate says more about the load generator than about the store. */
export function isGeneratorLimited({ loop, median: { clientCpuUs, serverCpuUs, operationsPerS } }: Series): boolean {
  if ((clientCpuUs * operationsPerS) / 1e6 > GENERATOR_SHARE_MAX) return true;
  // On shared cores the generator may never get that share, and still take most of the time.
  return loop.kind === 'closed' && serverCpuUs !== undefined && clientCpuUs > serverCpuUs;
}

export const isUnsteady = ({ deviation = 0 }: Series): boolean => deviation > DEVIATION_MAX;

/** `warningsOn` explains these marks. */
export const marksOf = (one: Series): string => `${isUnsteady(one) ? '~' : ''}${isGeneratorLimited(one) ? '*' : ''}`;

export interface Column {
  readonly title: string;
  readonly isText?: true;
  cell(series: Series): string;
}

/** `phrase`: in a sentence, where all series share the setting. */
interface Setting extends Column {
  phrase(series: Series): string;
}

export const GENERATOR: Setting = {
  title: 'generator',
  isText: true,
  cell: ({ generator }) => generator,
  phrase: ({ generator }) => `sent by ${GENERATOR_TITLES[generator]}`,
};

export const GENERATOR_TITLES = { autocannon: 'autocannon', sessions: 'the built-in sessions' } as const;

const SETTINGS: readonly Setting[] = [
  { title: 'loop', isText: true, cell: ({ loop }) => loopText(loop), phrase: ({ loop }) => loopText(loop) },
  {
    title: 'connections',
    cell: (one) => count(one.connections),
    phrase: (one) => plural(one.connections, 'connection'),
  },
  { title: 'nodes', cell: ({ nodes }) => count(nodes), phrase: ({ nodes }) => plural(nodes, 'node') },
  { title: 'keys', cell: ({ keys }) => count(keys), phrase: ({ keys }) => plural(keys, 'key') },
  {
    title: 'value',
    cell: (one) => readableSize(one.valueBytes),
    phrase: (one) => `values of ${readableSize(one.valueBytes)}`,
  },
  { title: 'distribution', isText: true, cell: (one) => one.distribution, phrase: (one) => `${one.distribution} keys` },
  { title: 'r', cell: ({ r }) => `${r ?? ''}`, phrase: ({ r }) => `r=${r}` },
  { title: 'w', cell: ({ w }) => `${w ?? ''}`, phrase: ({ w }) => `w=${w}` },
  GENERATOR,
];

const loopText = (loop: Loop): string =>
  loop.kind === 'closed' ? 'closed loop' : `open loop at ${perSecond(loop.ratePerS)}`;

const TARGET: Column = { title: 'target', isText: true, cell: ({ target }) => target };
export const WORKLOAD: Column = { title: 'workload', isText: true, cell: ({ workload }) => workload };

/** A column of medians, with the digits that the rounds support. */
const medianColumn = (title: string, of: (sample: Sample) => number | undefined): Column => ({
  title,
  cell({ median, repetitions }) {
    const [value, rounds] = [of(median), repetitions.flatMap((round) => of(round) ?? [])];
    return value === undefined ? NOT_MEASURED : supported(value, rounds);
  },
});

const RATE = medianColumn('ops/s', (one) => one.operationsPerS);

/** What was found. */
export const FIGURES = {
  rate: { ...RATE, cell: (one) => `${marksOf(one)}${RATE.cell(one)}` },
  spread: {
    title: 'min–max',
    cell: ({ spread, repetitions }) =>
      rangeText(
        [spread.minPerS, spread.maxPerS],
        repetitions.map((one) => one.operationsPerS),
      ),
  },
  p50: medianColumn('p50 ms', (one) => one.p50Ms),
  p90: medianColumn('p90 ms', (one) => one.p90Ms),
  p99: medianColumn('p99 ms', (one) => one.p99Ms),
  p999: medianColumn('p99.9 ms', (one) => one.p999Ms),
  max: medianColumn('max ms', (one) => one.maxMs),
  serverCpu: medianColumn('server µs/op', (one) => one.serverCpuUs),
  clientCpu: medianColumn('client µs/op', (one) => one.clientCpuUs),
  errors: { title: 'errors', cell: ({ median }) => errorsText(median.errors) },
} as const satisfies Record<string, Column>;

export function errorsText(errors: Sample['errors']): string {
  const found = Object.entries(errors).filter(([, failed]) => failed > 0);
  return found.map(([what, failed]) => `${what}: ${count(failed)}`).join(', ') || '0';
}

export const figure = (value: number | undefined): string => (value === undefined ? NOT_MEASURED : supported(value));

/** The latencies of a mix's reads and writes. */
export const LATENCIES: readonly Column[] = (['read', 'write'] as const).flatMap((kind): Column[] => [
  medianColumn(`${kind} p50 ms`, (one) => one[`${kind}s`]?.p50Ms),
  medianColumn('p99 ms', (one) => one[`${kind}s`]?.p99Ms),
]);

/** Target, workload, and the settings in which these series differ; words first. */
export function settingColumns(series: readonly Series[]): readonly Column[] {
  const differing = SETTINGS.filter(({ cell }) => new Set(series.map(cell)).size > 1);
  return [TARGET, WORKLOAD, ...differing].sort((a, b) => Number(b.isText ?? false) - Number(a.isText ?? false));
}

/** The settings that all of these series share: "64 connections, 100,000 keys". */
export function sharedSettings(series: readonly Series[]): string {
  const [first] = series;
  if (first === undefined) return '';
  const shared = SETTINGS.filter(({ cell }) => cell(first) !== '' && new Set(series.map(cell)).size === 1);
  return shared.map(({ phrase }) => phrase(first)).join(', ');
}

export function seriesTable(series: readonly Series[]): Table {
  const { rate, spread, max, serverCpu, clientCpu, errors } = FIGURES;
  const isMixed = series.every(
    ({ r, w, median }) => (r ?? w) !== undefined && (median.reads ?? median.writes) !== undefined,
  );
  const figures = isMixed ? [rate, spread, ...LATENCIES, max, serverCpu, clientCpu, errors] : Object.values(FIGURES);
  return tableOf([...settingColumns(series), ...figures], series);
}

export function tableOf(columns: readonly Column[], series: readonly Series[]): Table {
  const rows = series.map((one) => columns.map(({ cell }) => cell(one)));
  return { rows: [columns.map(({ title }) => title), ...rows], words: columns.filter(({ isText }) => isText).length };
}

/** Each cost that was measured. */
export function costTable(costs: Costs): Table {
  const { perPut, memory, disk, memoryOverTime = [], start, idleCpuPercent, valueBytes, nodes, durability } = costs;
  const rows = [[`cost, ${plural(nodes, 'node')}, durability ${durability}`, 'found']];
  if (perPut !== undefined) {
    const put = `per PUT of ${readableSize(valueBytes)}, w=2`;
    rows.push(
      [`written to disk by each replica ${put}`, readableSize(perPut.diskBytesPerReplica)],
      [`sent between nodes ${put}`, readableSize(perPut.wireBytes)],
      [`flushes of all nodes ${put}`, digits(perPut.flushes)],
      [`processor time of all nodes ${put}`, `${digits(perPut.nodeCpuUs)} µs`],
      [`processor time of the client ${put}`, `${digits(perPut.clientCpuUs)} µs`],
    );
  }
  const byKeys = <T extends { keys: number }>(what: string, text: (one: T) => string, found: readonly T[] = []) => {
    const counts = found.map(({ keys }) => count(keys)).join(' / ');
    if (found.length > 0) rows.push([`${what}, ${counts} keys`, found.map(text).join(' / ')]);
  };
  byKeys('disk space of a node', ({ bytesPerNode }) => readableSize(bytesPerNode), disk);
  byKeys('memory of a node', ({ bytesPerNode }) => readableSize(bytesPerNode), memory);
  const last = memoryOverTime.at(-1);
  if (last !== undefined) {
    // Memory that only grows is highest at the end.
    const bytes = [Math.max(...memoryOverTime.map(({ bytesPerNode }) => bytesPerNode)), last.bytesPerNode];
    const what = `memory of a node in ${duration(last.second)} of load, highest / at the end`;
    rows.push([what, bytes.map(readableSize).join(' / ')]);
  }
  byKeys('start of a killed node', ({ seconds }) => `${digits(seconds)} s`, start);
  if (idleCpuPercent !== undefined) {
    rows.push(['processor time of an idle node', `${digits(idleCpuPercent)} % of a core`]);
  }
  return { rows };
}
