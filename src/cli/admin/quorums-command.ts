import type { Command } from 'commander';
import {
  AIM_FIELDS,
  type QuorumAim,
  type QuorumRow,
  type QuorumsView,
  settingWords,
} from '../../admin/quorums-view.ts';
import type { ExitWith } from '../exit-codes.ts';
import { expecting } from '../option-values.ts';
import { clientOf, remote, show, type UrlOptions } from '../remote-command.ts';
import { table } from '../terminal.ts';

type AimName = keyof typeof AIM_FIELDS;
type QuorumsOptions = UrlOptions & { readonly [name in AimName]?: number };

const HELP: Readonly<Record<AimName, string>> = {
  stale: 'find the cheapest setting with at most this share of stale reads',
  after: 'for --stale: reads that begin this long after the write; default: 0ms',
  reads: 'find one with at most this 99th percentile of read latency',
  writes: 'find one with at most this 99th percentile of write latency',
  survives: 'find one that keeps serving after the loss of this many owners of a key',
};

export function addQuorums(program: Command, exitWith: ExitWith): void {
  const command = remote(
    program,
    'quorums',
    'predict latency and staleness for each r and w, from the latencies of this cluster',
  );
  for (const [name, { expected, read }] of Object.entries(AIM_FIELDS))
    command.option(`--${name} <value>`, HELP[name as AimName], expecting(expected, read));
  command.option('--json', "print the server's JSON response").action(exitWith(quorums));
}

async function quorums(options: QuorumsOptions): Promise<number> {
  const named = Object.entries(AIM_FIELDS).map(([name, { field }]) => [field, options[name as AimName]]);
  const aim: QuorumAim = Object.fromEntries(named.filter(([, value]) => value !== undefined));
  return show(await clientOf(options).quorums(aim), options.json, describe);
}

const STRICT =
  'this cluster has sloppy=true, so 0 stale reads needs sloppy=false, in each request or with `quorate bucket NAME --sloppy false`\n';
const MEASURE = 'to measure each r and w now, run `quorate bench quorums`; with `--url URL` it loads this cluster\n';

function describe({ rows, waitsFor, aim, best, samples, runs }: QuorumsView): string {
  const [first] = rows;
  if (first === undefined)
    return `predictions need a few hundred recent writes and reads. Still missing:\n${waitsFor.map((line) => `  ${line}\n`).join('')}${MEASURE}`;
  const after = first.stale.map(({ afterMs }, i) => `${i === 0 ? 'STALE AFTER ' : ''}${afterMs} MS`);
  const head = ['R', 'W', 'READ MS', '99 %', 'WRITE MS', '99 %', 'MAY LOSE', ...after];
  const lines = rows.map((row) => {
    const { r, w, read, write, survives, stale } = row;
    const times = [read.p50Ms, read.p99Ms, write.p50Ms, write.p99Ms].map(milliseconds);
    const shares = stale.map(({ probability }) => percentage(row, probability, runs));
    return [r, w, ...times, Math.min(survives.reads, survives.writes), ...shares];
  });
  const wanted = best ? `cheapest that meets that: ${settingWords(best).join(' ')}\n` : 'no setting meets that\n';
  const strict = rows.some(({ sloppy }) => sloppy === false) ? STRICT : '';
  return `${table([head, ...lines])}from ${samples} latencies of this cluster\n${strict}${aim === undefined ? '' : wanted}`;
}

const milliseconds = (ms: number): string => (ms < 10 ? ms.toFixed(2) : ms.toFixed(0));

/** If the simulation has seen no stale read, this only proves an upper bound, unless the quorums overlap. */
function percentage({ w, survives }: QuorumRow, probability: number, runs: number): string {
  if (w > survives.reads) return '0';
  const percent = 100 * Math.max(probability, 1 / runs);
  const text = `${percent < 1 ? percent.toPrecision(1) : percent.toFixed(0)} %`;
  return probability === 0 ? `< ${text}` : text;
}
