/** Latency over time as a static SVG: a panel for each fault, a line for each run. */
import { html, type Markup } from '../report/page-parts.ts';
import { SVG_WIDTH, svgPlot } from '../report/svg.ts';
import { FAULTS } from './faults.ts';
import { BEFORE_MS, FAULT_NAMES, type FaultName, type Run, STEP_MS, type Trial } from './report.ts';
import { setupName } from './text.ts';

const COLUMNS = 4;
const MARGIN = { left: 62, right: 14, top: 84, bottom: 24 };
const GAP = 14;
const PANEL = { width: (SVG_WIDTH - MARGIN.left - MARGIN.right - (COLUMNS - 1) * GAP) / COLUMNS, height: 132 };
/** With the title above a panel, and the seconds below it. */
const ROW_HEIGHT = PANEL.height + 52;
/** The scale is logarithmic, with a label for each power of ten from 1 ms on. */
const DECADES = ['1 ms', '10 ms', '100 ms', '1 s', '10 s'];
const HEADROOM = 0.2;

const STYLE = '.quorate{stroke-width:2.4}.leader,.follower{stroke-width:1.5}';
const CLASSES = { quorate: 'quorate s0', leader: 'leader s1', follower: 'follower s7' };

const classOf = ({ setup }: Run): string => CLASSES[setup.store === 'etcd' ? setup.role : 'quorate'];

/** `runs`: at most one of Quorate, and one for each role of etcd. */
export function latencyPlot(runs: readonly Run[], seconds: number): string {
  const faults = FAULT_NAMES.filter((name) => runs.some(({ trials }) => trials.some(({ fault }) => fault === name)));
  const height = MARGIN.top + Math.ceil(faults.length / COLUMNS) * ROW_HEIGHT + MARGIN.bottom - 18;
  const title = `The slowest request in each ${STEP_MS} ms, while one node …`;
  const body = html`${legend(runs)}
${faults.map((fault, i) => panel(fault, i, runs, seconds))}<text class="soft" x="${SVG_WIDTH - MARGIN.right}" y="${height - 12}" text-anchor="end">seconds since the fault began</text>`;
  return svgPlot(title, height, body, STYLE);
}

function legend(runs: readonly Run[]): Markup {
  let x = 14;
  const entries = runs.map((run) => {
    const name = setupName(run.setup);
    const entry = html`<path class="${classOf(run)}" d="M${x} 45h22"/><text x="${x + 28}" y="49">${name}</text>`;
    // An SVG cannot measure its text, so the width is an estimate that suits wide fonts.
    x += 46 + 6.8 * name.length;
    return entry;
  });
  return html`${entries}<text x="${x}" y="49">× requests failed</text>`;
}

function panel(fault: FaultName, place: number, runs: readonly Run[], seconds: number): Markup {
  const [column, row] = [place % COLUMNS, Math.floor(place / COLUMNS)];
  const xOf = (ms: number): number => (PANEL.width * (ms + BEFORE_MS)) / (BEFORE_MS + 1000 * seconds);
  const grid = DECADES.map((label, decade) => {
    const y = yOf(10 ** decade);
    const text = html`<text class="soft" x="-7" y="${y + 4}" text-anchor="end">${label}</text>`;
    return html`<path class="hair" d="M0 ${y}H${PANEL.width}"/>${column === 0 ? text : undefined}`;
  });
  const tickS = Math.ceil(seconds / 4);
  const ticks = Array.from({ length: Math.floor(seconds / tickS) + 1 }, (_, i) => i * tickS).map(
    (second) =>
      html`<text class="soft" x="${xOf(1000 * second)}" y="${PANEL.height + 15}" text-anchor="middle">${second}</text>`,
  );
  // The first run is drawn last, above the others.
  const lines = [...runs].reverse().map((run) => {
    const trial = run.trials.find((one) => one.fault === fault);
    return trial && line(trial, classOf(run), xOf);
  });
  const lacksEtcd = runs.some((run) => run.setup.store === 'etcd' && run.trials.every((one) => one.fault !== fault));
  const note = html`<text class="soft" x="${xOf(0) + 6}" y="${yOf(3000) + 4}">etcd was not measured</text>`;
  return html`<g transform="translate(${MARGIN.left + column * (PANEL.width + GAP)} ${MARGIN.top + row * ROW_HEIGHT})">
<text class="title" y="-8">${FAULTS[fault].title}</text>
<rect class="shade" x="${xOf(0)}" width="${PANEL.width - xOf(0)}" height="${PANEL.height}"/>${grid}${ticks}
${lines}${lacksEtcd ? note : undefined}</g>
`;
}

function line({ timeline }: Trial, name: string, xOf: (ms: number) => number): Markup {
  const points = timeline.maxMs.map((ms, step) => {
    const x = Math.min(PANEL.width, xOf((step + 0.5) * STEP_MS - BEFORE_MS));
    return `${x.toFixed(1)} ${yOf(ms).toFixed(1)}`;
  });
  const crosses = points.filter((_, step) => timeline.errors[step] !== 0).map((at) => `M${at}m-3-3l6 6m0-6l-6 6`);
  return html`<path class="${name}" d="M${points.join('L')}${crosses.join('')}"/>\n`;
}

/** Latencies beyond the scale are drawn at its ends. */
function yOf(ms: number): number {
  const top = DECADES.length - 1 + HEADROOM;
  return PANEL.height * (1 - Math.min(top, Math.log10(Math.max(1, ms))) / top);
}
