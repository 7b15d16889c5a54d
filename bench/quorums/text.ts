/** A report of `quorums` in words and tables: for the terminal, the manual and the page. */

import { majorityOf } from '../../src/core/quorum/quorum-spec.ts';
import { machineText, originText } from '../report/method.ts';
import { formatTable, markdownTable, markdownText, printable, type Table } from '../report/table.ts';
import { count, digits, duration, NOT_MEASURED, plural, smallPercent, supported } from '../report/units.ts';
import { type Setting, VALUE_BYTES } from './probe.ts';
import type { Latency, QuorumsReport, Row } from './report.ts';

export function setupText({ nodes, down, n, durability, delay, clients, rowSeconds }: QuorumsReport): string {
  const added = delay?.ms ? `${digits(delay.ms)} ms ± ${delay.jitterPercent} % each way` : 'no delay';
  const network = delay === undefined ? 'of a running cluster' : `on one machine, ${added} between them`;
  const killed = down > 0 ? `, ${down} of them down,` : '';
  const length =
    rowSeconds === undefined
      ? ''
      : `, ${rowSeconds < 60 ? `${digits(rowSeconds)} s` : duration(rowSeconds)} for each row`;
  return `${plural(nodes, 'node')}${killed} ${network}; n=${n}, durability ${durability}, ${plural(clients, 'client')}${length}`;
}

export const settingText = ({ r, w, sloppy }: Setting): string => `r=${r} w=${w}${sloppy ? ' sloppy' : ''}`;

const METHOD = `Each client writes ${VALUE_BYTES} bytes through a random node, then immediately reads them through a random node.`;

/** The p99 of fewer requests would be their maximum. */
const P99_REQUESTS_MIN = 100;

export const p50Text = ({ requests, p50Ms }: Latency): string => (requests === 0 ? NOT_MEASURED : supported(p50Ms));

export function latencyText(latency: Latency): string {
  if (latency.requests === 0) return NOT_MEASURED;
  return `${p50Text(latency)} / ${latency.requests < P99_REQUESTS_MIN ? NOT_MEASURED : supported(latency.p99Ms)}`;
}

/** Fallbacks count for a sloppy quorum, so two of them need not overlap, whatever their size. */
export const isAlwaysFresh = ({ r, w, sloppy }: Setting, n: number): boolean => r + w > n && !sloppy;

export const staleShare = (row: Row): number => row.staleReads / Math.max(1, row.checkedReads);

/** A stale read is shown even where the quorums should have prevented it, and a zero only where they do. */
export function staleText(row: Row, n: number): string {
  const reads = count(row.checkedReads);
  if (row.staleReads > 0) return `${smallPercent(staleShare(row))} of ${reads}`;
  return isAlwaysFresh(row, n) ? `never: 0 of ${reads}` : 'possible, not seen';
}

/** A fallback counts for a read only if it has a hint, as it does here: each read follows a write of its key. */
const needsHint = ({ r, sloppy }: Setting, { n, down }: QuorumsReport): boolean => sloppy && r > n - down;

/** The shares of reads and of writes. They are rounded down, so that 100 % means all. */
export function successText(row: Row, report: QuorumsReport): string {
  const { read, blindWrite, r1Write, contextWrite, failedReads, failedWrites } = row;
  const share = (succeeded: number, failed: number): string =>
    succeeded + failed === 0 ? NOT_MEASURED : `${Math.floor((100 * succeeded) / (succeeded + failed))} %`;
  const writes = blindWrite.requests + r1Write.requests + contextWrite.requests;
  return `${share(read.requests, failedReads)}${needsHint(row, report) ? '†' : ''} / ${share(writes, failedWrites)}`;
}

interface Column {
  /** Two lines. */
  readonly head: readonly [string, string];
  readonly meaning?: string;
  cell(row: Row): string;
}

/** The columns that name a row. */
function settingColumns({ rows }: QuorumsReport): readonly Column[] {
  const quorum: Column = {
    head: ['', 'quorum'],
    meaning: 'strict, the default, counts only owners; sloppy (sloppy=true) also counts fallbacks',
    cell: ({ sloppy }) => (sloppy ? 'sloppy' : 'strict'),
  };
  return [
    { head: ['', 'r'], cell: ({ r }) => `${r}` },
    { head: ['', 'w'], cell: ({ w }) => `${w}` },
    ...(rows.some(({ sloppy }) => sloppy) ? [quorum] : []),
  ];
}

function columnsOf(report: QuorumsReport, hasP99 = true): readonly Column[] {
  const [percentiles, text] = hasP99 ? ['p50 / p99', latencyText] : ['p50', p50Text];
  const { n, down } = report;
  const succeed: Column = {
    head: ['succeed', 'read / write'],
    meaning: 'the share of reads / writes that succeeded. Rates and latencies count only those',
    cell: (row) => successText(row, report),
  };
  const mayBeDown: Column = {
    head: ['may be down', 'read / write'],
    meaning: "how many of a key's owners can fail while reads / writes continue, without fallbacks (n - r, n - w)",
    cell: ({ r, w }) => `${n - r} / ${n - w}`,
  };
  return [
    ...settingColumns(report),
    {
      head: ['requests', 'a second'],
      meaning: 'of these clients, which wait for each response: not the capacity of the cluster',
      cell: (row) => `${row.marks}${supported(row.requestsPerS)}`,
    },
    { head: ['read ms', percentiles], cell: (row) => text(row.read) },
    {
      head: ['write ms', percentiles],
      meaning: 'a plain PUT. It first asks a majority what it replaces, even with w=1',
      cell: (row) => text(row.blindWrite),
    },
    {
      head: ['write, r=1', percentiles],
      meaning: 'a PUT with ?r=1 asks only one owner what it replaces. If that one is stale, a sibling stays',
      cell: (row) => text(row.r1Write),
    },
    {
      head: ['with context', percentiles],
      meaning: 'a PUT with a Causal-Context waits only for w replicas, as a plain PUT does under lww',
      cell: (row) => text(row.contextWrite),
    },
    {
      head: ['stale', 'reads'],
      meaning: 'missed the write just acknowledged. Only "never" (r + w > n, without fallbacks) is a guarantee',
      cell: (row) => staleText(row, n),
    },
    down > 0 ? succeed : mayBeDown,
    {
      head: ['survives', 'lost disks'],
      meaning: 'how many disks can be lost without losing an acknowledged write (w - 1)',
      cell: ({ w }) => `${w - 1}`,
    },
  ];
}

/** `heads` returns the first rows. */
function tableOf(report: QuorumsReport, heads: (columns: readonly Column[]) => Table['rows'], hasP99 = true): Table {
  const columns = columnsOf(report, hasP99);
  const cells = report.rows.map((row) => columns.map(({ cell }) => cell(row)));
  return { rows: [...heads(columns), ...cells], words: settingColumns(report).length };
}

export const figuresTable = (report: QuorumsReport, hasP99 = true): Table =>
  tableOf(report, (columns) => [columns.map(({ head }) => head.join('\n').trim())], hasP99);

function legendTable(report: QuorumsReport): Table {
  const rows = columnsOf(report).flatMap(({ head, meaning }) => (meaning ? [[head[0] || head[1], meaning]] : []));
  return { rows: [['column', 'meaning'], ...rows], words: 2 };
}

/** The settings follow from `n` and the number of nodes alone. Where two needs lead to one, the first is shown. */
export function adviceTable({ n, rows: measured }: QuorumsReport): Table {
  const majority = majorityOf(n);
  const spare = n > majority ? `, even with ${plural(n - majority, 'node')} down` : '';
  const advice = (need: string, r: number, w: number, price: string): readonly string[] => {
    const row = measured.find((one) => one.r === r && one.w === w && !one.sloppy);
    const medians = [row?.read, row?.blindWrite].map((one) => (one?.requests ? one.p50Ms.toFixed(1) : NOT_MEASURED));
    return [need, `r=${r} w=${w}`, price, ...medians];
  };
  const rows = [
    advice(`fresh reads and safe writes${spare}`, majority, majority, 'both wait for a majority (the default)'),
    advice('the fastest fresh reads', 1, n, 'writes fail while an owner is down'),
    advice('the fastest reads, and safe writes', 1, majority, 'reads can be stale'),
    advice('the lowest latency, or service from a single node', 1, 1, 'stale reads; a lost disk can lose writes'),
  ].filter(([, setting], i, all) => all.findIndex((row) => row[1] === setting) === i);
  return { rows: [['you need', 'choose', 'the price', 'p50 ms: read', 'write'], ...rows], words: 3 };
}

const USAGE = 'Set them for a request with `?r=2` or `?w=2`, or with `quorate bucket NAME --r 2 --w 2`.';

/** What makes the figures invalid. A quorum that lacks its owners is refused with 503, which is a result. */
export function problemsOf({ rows, n, down }: QuorumsReport): readonly string[] {
  return rows.flatMap((row) => {
    const { r, w, errors, staleReads } = row;
    const mayLackOwners = Math.max(r, w) > n - down;
    const problems = Object.entries(errors)
      .filter(([why]) => !(mayLackOwners && why === '503'))
      .map(([why, times]) => `${plural(times, 'request')} failed (${why})`);
    if (isAlwaysFresh(row, n) && staleReads > 0)
      problems.push(`${plural(staleReads, 'stale read')}, although r + w > n`);
    return problems.length === 0 ? [] : [`${settingText(row)}: ${problems.join(', ')}`];
  });
}

function notesOn(report: QuorumsReport): readonly string[] {
  const { nodes, down, urls, n, delay, durability, rows, warnings } = report;
  const notes = [
    rows.some((row) => needsHint(row, report)) &&
      '† These reads succeed only for keys written during the outage. For other keys, they fail as strict ones do.',
    delay?.ms === 0 && 'Quorums differ more over a network: try `--delay 1` for zones, or `--delay 20` for regions.',
    urls < nodes - down &&
      `Requests went to ${plural(urls, 'URL')} of ${nodes} nodes, which can hide stale reads: repeat \`--url\`.`,
    nodes > n &&
      'Sloppy reads can be stale even if r + w > n: an owner that returns lacks the writes that fallbacks took for it.',
    durability !== 'flush' && 'These nodes acknowledge before they flush, so a power cut counts as a lost disk.',
  ];
  return [...problemsOf(report), ...warnings, ...notes.filter((note) => note !== false)];
}

export function formatQuorums(report: QuorumsReport): string {
  const lines = (...texts: readonly string[]): string => texts.map((text) => `${printable(text)}\n`).join('');
  const legend = legendTable(report);
  return [
    lines(machineText(report.machine), setupText(report), METHOD),
    formatTable(tableOf(report, (columns) => [columns.map(({ head }) => head[0]), columns.map(({ head }) => head[1])])),
    formatTable({ ...legend, rows: legend.rows.slice(1) }),
    lines(...notesOn(report)),
    formatTable(adviceTable(report)) + lines(USAGE),
  ].join('\n');
}

/** For the page of results. `link` is the path of the report, relative to the page. */
export function quorumsSection(report: QuorumsReport, link: string): string {
  return [
    `${markdownText(setupText(report))}. ${METHOD} See [what the columns mean](benchmark.md#quorums).`,
    // A p99 of all rounds together is a single sample.
    markdownTable(figuresTable(report, false)),
    ...report.warnings.map((warning) => markdownText(warning).replace(/^\*/, '\\*')),
    `The [report](${link}) of ${markdownText(originText(report))}.`,
  ].join('\n\n');
}
