/** The trade-off as a static SVG, with a line of bars for each r and w. */

import { majorityOf } from '../../src/core/quorum/quorum-spec.ts';
import { html, type Markup } from '../report/markup.ts';
import { SVG_WIDTH, svgPlot } from '../report/svg.ts';
import type { Latency, QuorumsReport, Row } from './report.ts';
import { isAlwaysFresh, p50Text, settingText, setupText, staleShare, staleText, successText } from './text.ts';

const TITLE = 'What r and w cost, and what they buy';
const TOP = 100;
const ROW_HEIGHT = 26;
const BAR_WIDTH = 38;

interface Column {
  readonly x: number;
  readonly head: readonly [string, string];
  /** `share`: of the longest bar. */
  readonly bar?: { readonly slot: number; share(row: Row): number };
  text(row: Row): string;
  /** Whether the text has the colour of a warning. */
  warns?(row: Row): boolean;
}

function columnsOf(report: QuorumsReport): readonly Column[] {
  const { rows, n, down } = report;
  const latencies = rows.flatMap((row) => [row.read, row.blindWrite, row.r1Write, row.contextWrite]);
  const hasSloppy = rows.some(({ sloppy }) => sloppy);
  const slowestMs = Math.max(...latencies.map(({ p50Ms }) => p50Ms));
  const latency = (x: number, title: string, slot: number, of: (row: Row) => Latency): Column => ({
    x,
    head: [title, 'p50 in ms'],
    bar: { slot, share: (row) => of(row).p50Ms / slowestMs },
    text: (row) => p50Text(of(row)),
  });
  const tolerance: readonly Column[] = [
    { x: 714, head: ['May be down', 'read / write'], text: ({ r, w }) => `${n - r} / ${n - w}` },
    { x: 812, head: ['Survives', 'lost disks'], text: ({ w }) => `${w - 1}` },
  ];
  const success: Column = { x: 740, head: ['Succeed', 'read / write'], text: (row) => successText(row, report) };
  return [
    { x: 14, head: ['', ''], text: (row) => `${settingText(row)}${hasSloppy && !row.sloppy ? ' strict' : ''}` },
    latency(hasSloppy ? 130 : 104, 'Read', 0, (row) => row.read),
    latency(226, 'Write', 2, (row) => row.blindWrite),
    latency(350, 'Write with r=1', 2, (row) => row.r1Write),
    latency(464, 'With a context', 2, (row) => row.contextWrite),
    {
      x: 578,
      head: ['Stale reads', 'just after the write'],
      bar: { slot: 1, share: staleShare },
      text: (row) => staleText(row, n).replace(/:.*/, ''),
      warns: (row) => row.staleReads > 0 || !isAlwaysFresh(row, n),
    },
    ...(down > 0 ? [success] : tolerance),
  ];
}

export function quorumsPlot(report: QuorumsReport): string {
  const { rows, n } = report;
  const columns = columnsOf(report);
  const heads = columns.map(
    ({ x, head: [title, unit] }) =>
      html`<text class="title" x="${x}" y="${TOP - 24}">${title}</text><text class="soft" x="${x}" y="${TOP - 9}">${unit}</text>`,
  );
  const lines = rows.map((row, i) => {
    const isDefault = row.r === majorityOf(n) && row.w === majorityOf(n) && !row.sloppy;
    const shade = isDefault
      ? html`<rect class="shade" x="8" width="${SVG_WIDTH - 16}" height="${ROW_HEIGHT}"/>`
      : undefined;
    const rule = row.w === 1 ? html`<path class="hair" d="M8 0H${SVG_WIDTH - 8}"/>` : undefined;
    return html`<g transform="translate(0 ${TOP + i * ROW_HEIGHT})">${shade}${rule}${columns.map((column) => cell(column, row, isDefault))}</g>\n`;
  });
  const bottom = TOP + rows.length * ROW_HEIGHT;
  const body = html`<text class="soft" x="14" y="45">${setupText(report)}</text>
${heads}
${lines}<text class="soft" x="14" y="${bottom + 20}">The default is bold. Bars show p50. A plain write first asks a majority what it replaces; with r=1, it asks one owner.</text>`;
  return svgPlot(TITLE, bottom + 34, body, '.warns{fill:currentColor}');
}

function cell({ x, bar, text, warns }: Column, row: Row, isBold: boolean): Markup {
  const width = Math.ceil(BAR_WIDTH * (bar?.share(row) || 0));
  const rect = width > 0 ? html`<rect class="s${bar?.slot}" x="${x}" y="7" width="${width}" height="12"/>` : undefined;
  const classes = [isBold && 'title', warns?.(row) && 'warns s1'].filter(Boolean).join(' ');
  return html`${rect}<text${classes ? html` class="${classes}"` : undefined} x="${rect ? x + width + 5 : x}" y="17.5">${text(row)}</text>`;
}
