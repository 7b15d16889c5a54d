import { setTimeout } from 'node:timers/promises';
import type { Command } from 'commander';
import type { LoadRates, TopView } from '../../admin/top/top-view.ts';
import { ClientError } from '../../client/client-error.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import { EXIT, type ExitWith } from '../exit-codes.ts';
import { readableCount } from '../progress.ts';
import { clientOf, remote, type UrlOptions } from '../remote-command.ts';
import { forTerminal, print, table } from '../terminal.ts';

type TopOptions = UrlOptions & { readonly bucket?: string };

const REFRESH_MS = 2000;
const CLEAR_SCREEN = '\x1b[H\x1b[J';
/** The columns of the figures. */
const FIGURES_WIDTH = 48;

export function addTop(program: Command, exitWith: ExitWith): void {
  remote(program, 'top', 'show the buckets, keys and clients with the most requests in the last minute')
    .option('--bucket <name>', "show this bucket's keys and prefixes")
    .option('--json', "print the server's JSON response, once")
    .action(exitWith(top));
}

/** On a terminal it goes on until Ctrl-C, also while no node responds. */
async function top(options: TopOptions): Promise<number> {
  const client = clientOf(options);
  const read = (): Promise<TopView> => client.top({ bucket: options.bucket });
  const first = await read();
  if (options.json || !process.stdout.isTTY) {
    await print(options.json ? `${forTerminal(JSON.stringify(first))}\n` : describeTop(first, options.bucket));
    return EXIT.ok;
  }
  const onScreen = (view: TopView): string => describeTop(view, options.bucket, process.stdout);
  for (let text = onScreen(first); await print(CLEAR_SCREEN + text); ) {
    await setTimeout(REFRESH_MS);
    text = await read().then(onScreen, (error: unknown) => {
      if (error instanceof ClientError) return `${forTerminal(error.message)}\n`;
      throw error;
    });
  }
  return EXIT.ok;
}

type Rows = readonly (readonly [name: string, rates: LoadRates])[];

/** With `screen`, it fits into that. Some terminals report their size as 0. */
export function describeTop(view: TopView, bucket?: string, screen?: { rows: number; columns: number }): string {
  const { seconds, total, buckets, keys, prefixes, clients, missing } = view;
  const head = [
    `last ${Math.round(seconds)} s: ${rate(total.readsPerS)} reads and ${rate(total.writesPerS)} writes a second`,
    ...missing.map(({ node, failed }) => `without the requests to ${node}: ${forTerminal(failed, true)}`),
  ];
  const tables: readonly (readonly [string, Rows])[] =
    bucket === undefined
      ? [
          ['BUCKET', buckets.map((row) => [row.bucket, row])],
          ['KEY', keys.map((row) => [`${row.bucket}/${row.key}`, row])],
          ['CLIENT', clients.map((row) => [row.client, row])],
        ]
      : [
          ['KEY', keys.map((row) => [row.key, row])],
          ['PREFIX', prefixes.map((row) => [row.prefix, row])],
        ];
  const rowsMax = screen && Math.max(1, Math.floor(((screen.rows || 24) - head.length - 1) / tables.length) - 2);
  const nameMax = screen && Math.max(10, (screen.columns || 80) - FIGURES_WIDTH);
  const texts = tables.map(([title, rows]) =>
    table([
      ['READS/S', 'WRITES/S', 'BYTES/S', 'ERRORS/S', 'SHARE', title],
      ...rows.slice(0, rowsMax).map(([name, rates]) => [...figuresOf(rates), shortened(name, nameMax)]),
    ]),
  );
  return [`${head.join('\n')}\n`, ...texts].join('\n');
}

const rate = (perS: number): string =>
  perS > 0 && perS < 10 ? perS.toFixed(perS < 0.1 ? 2 : 1) : readableCount(Math.round(perS));

function figuresOf({ readsPerS, writesPerS, bytesPerS, errorsPerS, share }: LoadRates): readonly string[] {
  return [
    rate(readsPerS),
    rate(writesPerS),
    readableSize(bytesPerS),
    rate(errorsPerS),
    `${(100 * share).toFixed(1)} %`,
  ];
}

/** Escapes control characters in a pipe too, where a line break would forge a row. */
function shortened(name: string, max = Number.POSITIVE_INFINITY): string {
  const characters = [...forTerminal(name, true)];
  return characters.length > max ? `${characters.slice(0, max - 1).join('')}…` : characters.join('');
}
