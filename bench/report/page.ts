import { createHash } from 'node:crypto';
import { type BenchReport, SECTION_NAMES, SECTIONS, type Section, type Series } from './bench-report.ts';
import { machineText, notesOn, ratioLines, runText, termLines } from './method.ts';
import { html, type Markup, type Part, SLOTS, STYLE } from './page-parts.ts';
import { memoryPlot, type Plot, percentilePlot, plotScript, plotStyle, sweepPlots, timelinePlots } from './plots.ts';
import {
  COSTS_TITLE,
  costTable,
  FIGURES,
  failedOf,
  inSection,
  isDurable,
  KINDS,
  marksOf,
  seriesTable,
  sharedSettings,
} from './series.ts';
import type { Table } from './table.ts';
import { capital, count, duration, plural, short } from './units.ts';
import { invalidity, tallyOf } from './validity.ts';

/** Five digits are more than a plot shows. */
const rounded = (_: string, value: unknown): unknown =>
  typeof value === 'number' ? Number(value.toPrecision(5)) : value;

interface Chapter {
  readonly id: string;
  readonly title: string;
  readonly lead: string;
  readonly body: Part;
}

/** One page that asks for nothing from elsewhere. Only its own script runs: what the report says is text and data. */
export function htmlReport(report: BenchReport): string {
  const plots: Plot[] = [];
  const figures = (some: readonly Plot[]): Markup => {
    const places = some.map(
      (plot) =>
        html`<figure><figcaption>${plot.title}</figcaption><div data-plot="${plots.push(plot) - 1}"></div></figure>`,
    );
    return html`<div class="plots">${places}</div><noscript>The plots need JavaScript; the table has all figures.</noscript>`;
  };
  const sections = SECTION_NAMES.filter((section) => inSection(report, section).length > 0);
  const chapters = [
    ...sections.map((section) => sectionChapter(report, section, figures)),
    ...costsChapter(report, figures),
    methodChapter(report),
  ];
  const { machine, tookS, command, version, failure, series, date } = report;
  const failed = series.reduce((sum, one) => sum + failedOf(one), 0);
  const errors = failed === 0 ? 'no request failed' : `${plural(failed, 'request')} failed`;
  const invalid = invalidity(series.map(tallyOf));
  const terms = termLines(series.map((one) => sharedSettings([one])).join());
  const script = plotScript();
  const body = html`<main>
<header>
<h1>Quorate benchmark of ${date.slice(0, 10)}</h1>
<p>${machineText(machine)}.</p>
<p>${plural(series.length, 'measurement')} in ${duration(tookS)}, ${errors}. The load generator shares this machine with the servers that it started.</p>
${failure === undefined ? undefined : html`<p><strong>It ended early: ${failure}.</strong></p>`}
${invalid === undefined ? undefined : html`<p><strong>${capital(invalid)}.</strong></p>`}
<p><code>${command}</code>, version ${version}</p>
${terms === '' ? undefined : html`<p>${terms}</p>`}
</header>
<nav>${chapters.map(({ id, title }) => html`<a href="#${id}">${title}</a>`)}</nav>
${chapters.map(({ id, title, lead, body }) => html`<section id="${id}"><h2>${title}</h2><p class="lead">${lead}</p>${body}</section>\n`)}
</main>
<script type="application/json" id="plots">${{ markup: JSON.stringify(plots, rounded).replaceAll('<', '\\u003c') }}</script>
<script>${{ markup: script }}</script>`;
  const hash = createHash('sha256').update(script).digest('base64');
  return htmlPage(`Quorate benchmark, ${date.slice(0, 10)}`, `${plotStyle()}${STYLE}`, body, `sha256-${hash}`);
}

/** A page that may load nothing, and run only the script with this hash. */
export const htmlPage = (title: string, style: string, body: Markup, scriptHash = 'none'): string =>
  html`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src '${scriptHash}'">
<title>${title}</title>
<style>${{ markup: style }}</style>
${body}
</html>
`.markup;

type Figures = (plots: readonly Plot[]) => Markup;

function sectionChapter(report: BenchReport, section: Section, figures: Figures): Chapter {
  const series = inSection(report, section);
  const { title, lead, by } = SECTIONS[section];
  const slots = slotsOf(report);
  const curves = KINDS.flatMap(({ kind, title }) => {
    const found = series.filter((one) => one.kind === kind && one.percentiles.length > 1);
    const slotOf = ({ target }: Series): number => slots.get(target) ?? 0;
    return found.length === 0 ? [] : [percentilePlot(`${title}: latency by percentile`, found, slotOf)];
  });
  const body = (): Part => {
    if (by !== undefined) return figures(sweepPlots(series, by));
    if (section === 'matrix') return matrix(series);
    if (section === 'outage') return figures(series.filter(({ events }) => events.length > 0).flatMap(timelinePlots));
    if (section === 'open-loop') return figures(curves);
    return [bars(report, series, slots), section === 'main' ? figures(curves) : undefined];
  };
  const caption = 'Medians of the repetitions; min–max over them; errors of all of them.';
  const table = html`<details><summary>Figures of ${plural(series.length, 'measurement')}</summary>${dataTable(seriesTable(series), caption)}</details>`;
  const ratios = ratioLines(series).map((line) => html`<p>${line}</p>`);
  return { id: section, title, lead: `${lead} Here: ${sharedSettings(series)}.`, body: [body(), ratios, table] };
}

function costsChapter({ costs }: BenchReport, figures: Figures): readonly Chapter[] {
  if (costs === undefined) return [];
  const { memoryOverTime = [] } = costs;
  const lead = 'Measured at the processes of a cluster of Quorate that the benchmark started itself.';
  const plot = memoryOverTime.length < 2 ? undefined : figures([memoryPlot(memoryOverTime)]);
  return [{ id: 'costs', title: COSTS_TITLE, lead, body: [dataTable(costTable(costs)), plot] }];
}

function methodChapter(report: BenchReport): Chapter {
  const head = ['target', 'store', 'durability', 'survives a power cut', 'started by', 'nodes'];
  const rows = report.targets.map(({ name, store, version, durability, isOwn, nodes }) => {
    const isSafe = isDurable(durability);
    const survives = isSafe === undefined ? 'it does not say' : isSafe ? 'yes' : 'no';
    const starter = isOwn ? 'the benchmark' : 'someone else';
    return [name, `${store} ${version}`, durability, survives, starter, count(nodes)];
  });
  const lead = `${runText(report)} Targets take turns, so that a slow moment of the machine hits them all. Only successful requests count as operations. Processor time of servers is that of all their processes; a dash stands where they could not be watched. ${notesOn(report).join(' ')}`;
  return { id: 'method', title: 'How it was measured', lead, body: dataTable({ rows: [head, ...rows], words: 5 }) };
}

/** A colour for each target: the same for a store in every report, as long as there is one target of it. */
function slotsOf({ targets }: BenchReport): ReadonlyMap<string, number> {
  const preferred = ['quorate', 'etcd', 'consul', 'redis'];
  const slots = new Map<string, number>();
  let spare = preferred.length;
  for (const { name, store } of targets) {
    const slot = store === 'memory' ? SLOTS - 1 : preferred.indexOf(store);
    const isFree = slot >= 0 && ![...slots.values()].includes(slot);
    slots.set(name, isFree ? slot : Math.min(spare++, SLOTS - 2));
  }
  return slots;
}

/**
 * Kinds of requests first, then each mix by its name. Writes that outlive a power cut and writes that do not are two
 * things.
 */
function bars({ targets }: BenchReport, series: readonly Series[], slots: ReadonlyMap<string, number>): Markup {
  const durabilityOf = ({ target }: Series): string => targets.find(({ name }) => name === target)?.durability ?? '';
  const isPale = (one: Series): boolean => one.kind === 'write' && isDurable(durabilityOf(one)) === false;
  const [write, ...reads] = KINDS.map(({ title }) => title);
  const [safe, lossy] = [`${write}, on disk before it is acknowledged`, `${write}, acknowledged before it is on disk`];
  const groupOf = (one: Series): string => {
    if (one.kind === 'write') return isPale(one) ? lossy : safe;
    return KINDS.find(({ kind }) => kind === one.kind)?.title ?? one.workload;
  };
  const max = (read: (one: Series) => number): number => Math.max(...series.map(read)) || 1;
  const [rateMax, p99Max] = [max(({ spread }) => spread.maxPerS), max(({ median }) => median.p99Ms)];
  const bar = (one: Series, share: number, line?: Markup): Markup =>
    html`<td><svg viewBox="0 0 100 10" preserveAspectRatio="none" aria-hidden="true"><rect class="${isPale(one) ? 'pale' : ''}" fill="var(--s${slots.get(one.target)})" width="${100 * share}" height="10"/>${line}</svg></td>`;
  const row = (one: Series): Markup => {
    const { target, workload, median, spread, kind } = one;
    const errors = failedOf(one) === 0 ? '' : plural(failedOf(one), 'error');
    const words = [kind === 'mix' ? '' : workload, kind === 'write' ? durabilityOf(one) : '', errors].filter(Boolean);
    const line = html`<path d="M${(100 * spread.minPerS) / rateMax} 5H${(100 * spread.maxPerS) / rateMax}"/>`;
    return html`<tr><th scope="row">${target}<small>${words.join(', ')}</small></th>${bar(one, median.operationsPerS / rateMax, line)}<td class="figure">${FIGURES.rate.cell(one)}/s</td>${bar(one, median.p99Ms / p99Max)}<td class="figure">${FIGURES.p99.cell(one)} ms</td></tr>`;
  };
  const fastest = [...series].sort((a, b) => b.median.operationsPerS - a.median.operationsPerS);
  const groups = [...new Set([safe, lossy, ...reads, ...series.map(groupOf)])].map((title) => {
    const rows = fastest.filter((one) => groupOf(one) === title).map(row);
    return rows.length === 0 ? undefined : html`<tr class="group"><th colspan="5">${title}</th></tr>${rows}`;
  });
  return html`<div class="scroll"><table class="bars"><thead><tr><th></th><th colspan="2">Operations a second <small>longer is better; lines: slowest and fastest repetition</small></th><th colspan="2">p99 latency <small>shorter is better</small></th></tr></thead><tbody>${groups}</tbody></table></div>`;
}

/** A row for each w, a column for each r: the more operations, the darker. */
function matrix(series: readonly Series[]): Markup {
  const levels = [...new Set(series.flatMap(({ r = [], w = [] }) => [r, w].flat()))].sort((a, b) => a - b);
  const rates = series.map(({ median }) => median.operationsPerS);
  const [least, most] = [Math.min(...rates), Math.max(...rates)];
  const cell = (r: number, w: number): Markup => {
    const one = series.find((candidate) => candidate.r === r && candidate.w === w);
    if (one === undefined) return html`<td></td>`;
    const { operationsPerS } = one.median;
    const share = 5 + (45 * (operationsPerS - least)) / (most - least || 1);
    return html`<td class="${r + w > levels.length ? 'framed' : ''}" style="--share:${share}%"><b>${marksOf(one)}${short(operationsPerS)}</b>p99 ${FIGURES.p99.cell(one)} ms</td>`;
  };
  const head = levels.map((r) => html`<th scope="col">r = ${r}</th>`);
  const rows = levels.map((w) => html`<tr><th scope="row">w = ${w}</th>${levels.map((r) => cell(r, w))}</tr>`);
  return html`<div class="scroll"><table class="matrix"><caption>Operations a second</caption><thead><tr><td></td>${head}</tr></thead><tbody>${rows}</tbody></table></div>`;
}

export function dataTable({ rows: [head = [], ...rows], words = 1 }: Table, caption = ''): Markup {
  const text = (i: number): Part => (i < words ? html` class="text"` : undefined);
  const heads = head.map((title, i) => html`<th scope="col"${text(i)}>${title}</th>`);
  const body = rows.map((row) => html`<tr>${row.map((cell, i) => html`<td${text(i)}>${cell}</td>`)}</tr>\n`);
  return html`<div class="scroll"><table class="data"><caption>${caption}</caption><thead><tr>${heads}</tr></thead><tbody>${body}</tbody></table></div>`;
}
