/** A report of `quorums` in words and tables: for the terminal, the manual and the page. */

import { majorityOf } from '../../src/core/quorum/quorum-spec.ts';
import { machineText, originText } from '../report/method.ts';
import { formatTable, markdownTable, markdownText, printable, type Table } from '../report/table.ts';
import { count, digits, NOT_MEASURED, plural, smallPercent } from '../report/units.ts';
import { VALUE_BYTES } from './probe.ts';
import type { Latency, QuorumsReport, Row } from './report.ts';

export function setupText({ nodes, n, durability, delay, clients }: QuorumsReport): string {
  const added = delay?.ms ? `${digits(delay.ms)} ms ± ${delay.jitterPercent} % each way` : 'no delay';
  const network = delay === undefined ? 'of a running cluster' : `on one machine, ${added} between them`;
  return `${plural(nodes, 'node')} ${network}; n=${n}, durability ${durability}, ${plural(clients, 'client')}`;
}

export const METHOD = `Each client writes ${VALUE_BYTES} bytes through a random node, then immediately reads them through a random node.`;

/** The p99 of fewer requests would be their maximum. */
const P99_REQUESTS_MIN = 100;

export function latencyText({ requests, p50Ms, p99Ms }: Latency): string {
  const text = (ms: number): string => (ms < 100 ? ms.toFixed(1) : count(ms));
  if (requests === 0) return NOT_MEASURED;
  return `${text(p50Ms)} / ${requests < P99_REQUESTS_MIN ? NOT_MEASURED : text(p99Ms)}`;
}

/** A stale read is shown even where the quorums should have prevented it. */
export function staleText({ r, w, staleReads, read: { requests } }: Row, n: number): string {
  if (staleReads > 0) return `${smallPercent(staleReads / requests)} of ${count(requests)}`;
  return `${r + w > n ? 'never: ' : ''}0 of ${count(requests)}`;
}

/** The head of each column has two lines. */
const HEADS = [
  ['', 'r'],
  ['', 'w'],
  ['requests', 'a second'],
  ['read ms', 'p50 / p99'],
  ['write ms', 'p50 / p99'],
  ['with context', 'p50 / p99'],
  ['stale', 'reads'],
  ['may be down', 'read / write'],
  ['survives', 'lost disks'],
] as const;

function cellsOf({ rows, n }: QuorumsReport): Table['rows'] {
  return rows.map((row) => [
    `${row.r}`,
    `${row.w}`,
    `${row.marks}${count(row.requestsPerS)}`,
    ...[row.read, row.blindWrite, row.contextWrite].map(latencyText),
    staleText(row, n),
    `${n - row.r} / ${n - row.w}`,
    `${row.w - 1}`,
  ]);
}

export const figuresTable = (report: QuorumsReport): Table => ({
  rows: [HEADS.map((lines) => lines.join('\n').trim()), ...cellsOf(report)],
  words: 2,
});

export const LEGEND: Table = {
  rows: [
    ['column', 'meaning'],
    ['requests', 'of these clients, which wait for each response: not the capacity of the cluster'],
    ['write', 'a plain PUT. It first asks a majority what it replaces, even with w=1'],
    ['with context', 'a PUT with a Causal-Context waits only for w replicas, as a plain PUT does under lww'],
    ['stale', 'missed the write just acknowledged. Only "never" (r + w > n) is a guarantee'],
    ['may be down', "how many of a key's nodes can fail while reads / writes continue (n - r, n - w)"],
    ['survives', 'how many disks can be lost without losing an acknowledged write (w - 1)'],
  ],
  words: 2,
};

/** Follows from `n` alone. Where two needs lead to one setting, the first is shown. */
export function adviceTable({ n }: QuorumsReport): Table {
  const majority = majorityOf(n);
  const spare = n > majority ? `, even with ${plural(n - majority, 'node')} down` : '';
  const rows = [
    [`fresh reads and safe writes${spare}`, `r=${majority} w=${majority}`, 'both wait for a majority (the default)'],
    ['the fastest fresh reads', `r=1 w=${n}`, 'writes fail while a node is down'],
    ['the fastest reads, and safe writes', `r=1 w=${majority}`, 'reads can be stale'],
    ['the lowest latency, or service from a single node', 'r=1 w=1', 'stale reads; a lost disk can lose writes'],
  ].filter(([, setting], i, all) => all.findIndex((row) => row[1] === setting) === i);
  return { rows: [['you need', 'choose', 'the price'], ...rows], words: 3 };
}

export const USAGE = 'Set them for a request with `?r=1` or `?w=2`, or with `quorate bucket NAME --r 1 --w 2`.';

/** What makes the figures invalid. */
export function problemsOf({ rows, n }: QuorumsReport): readonly string[] {
  return rows.flatMap(({ r, w, errors, staleReads }) => {
    const problems = Object.entries(errors).map(([why, times]) => `${plural(times, 'request')} failed (${why})`);
    if (r + w > n && staleReads > 0) problems.push(`${plural(staleReads, 'stale read')}, although r + w > n`);
    return problems.length === 0 ? [] : [`r=${r} w=${w}: ${problems.join(', ')}`];
  });
}

export function notesOn(report: QuorumsReport): readonly string[] {
  const { nodes, urls, n, delay, durability, warnings } = report;
  const notes = [
    delay?.ms === 0 && 'Quorums differ more over a network: try `--delay 1` for zones, or `--delay 20` for regions.',
    urls < nodes &&
      `Requests went to ${plural(urls, 'URL')} of ${nodes} nodes, which can hide stale reads: repeat \`--url\`.`,
    nodes > n && 'Requests had `sloppy=false`. Without it, more nodes may be down, but any read can then be stale.',
    durability !== 'flush' && 'These nodes acknowledge before they flush, so a power cut counts as a lost disk.',
  ];
  return [...problemsOf(report), ...warnings, ...notes.filter((note) => note !== false)];
}

export function formatQuorums(report: QuorumsReport): string {
  const lines = (...texts: readonly string[]): string => texts.map((text) => `${printable(text)}\n`).join('');
  const heads = [HEADS.map(([upper]) => upper), HEADS.map(([, lower]) => lower)];
  return [
    lines(machineText(report.machine), setupText(report), METHOD),
    formatTable({ rows: [...heads, ...cellsOf(report)], words: 2 }),
    formatTable({ ...LEGEND, rows: LEGEND.rows.slice(1) }),
    formatTable(adviceTable(report)),
    lines(USAGE, ...notesOn(report)),
  ].join('\n');
}

/** For the page of results. `link` is the path of the report, relative to the page. */
export function quorumsSection(report: QuorumsReport, link: string): string {
  return [
    `${markdownText(setupText(report))}. ${METHOD} See [what the columns mean](benchmark.md#quorums).`,
    markdownTable(figuresTable(report)),
    ...report.warnings.map((warning) => markdownText(warning).replace(/^\*/, '\\*')),
    `The [report](${link}) of ${markdownText(originText(report))}.`,
  ].join('\n\n');
}
