import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { checkComplete } from '../../client/many-keys/listing.ts';
import { siblingsOf } from '../../client/values/results.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { writeAtomically } from '../../storage/atomic-file.ts';
import { EXIT } from '../exit-codes.ts';
import type { GivenTime } from '../follow/time-option.ts';
import { rateText } from '../progress.ts';
import type { UrlOptions } from '../remote-command.ts';
import { forTerminal, LiveLines, print, say } from '../terminal.ts';
import { bulkClientOf } from './bulk-client.ts';
import { withPieces } from './dump-pieces.ts';
import { hasProperties, lineWriter } from './dump-properties.ts';
import { clusterSource, type DumpSource } from './dump-source.ts';
import { dumpTable, type ListedValues } from './dump-table.ts';
import { exitCodeOf } from './list-command.ts';

export interface DumpOptions extends Pick<UrlOptions, 'url'> {
  readonly prefix?: string;
  readonly csv?: true;
  /** The folder of a backup to read. There is no `url` then. */
  readonly from?: string;
  readonly at?: GivenTime;
  /** The file to create or replace. Default: stdout. */
  readonly output?: string;
}

const LINE_END = '}\n';

/** Resolves to false if the reader has closed the output. */
type Write = (content: string | Uint8Array) => Promise<boolean>;

/**
 * Exports a bucket. Returns the exit code. Errors: ClientError; FatalError, if the bucket does not exist (3), or the
 * file was not written.
 */
export async function dump(bucket: string, options: DumpOptions): Promise<number> {
  const { url, prefix, from } = options;
  const dumpFrom = (source: DumpSource): Promise<number> => dumpSource(source, bucket, options);
  if (from === undefined && options.at !== undefined)
    throw new FatalError('--at: expected --from with the folder of a continuous backup', EXIT.usage);
  if (from === undefined) return dumpFrom(clusterSource(await bulkClientOf(url), bucket, prefix));
  const { withBackupSource } = await import('./dump-from-backup.ts');
  return withBackupSource(from, bucket, options, dumpFrom);
}

async function dumpSource(source: DumpSource, bucket: string, options: DumpOptions): Promise<number> {
  const { prefix, output, csv } = options;
  // The system's temporary folder is often small, or in memory.
  const folder = output === undefined ? tmpdir() : dirname(output);
  const onEmpty = async (): Promise<void> => {
    if (!hasProperties(await source.properties())) await source.requireBucket();
    say(`warning: ${bucket} has no keys${prefix ? ` that begin with ${JSON.stringify(prefix)}` : ''}`);
  };
  const dumpTo = (write: Write): Promise<number> =>
    csv
      ? dumpTable(entriesOf(source, bucket), folder, write, onEmpty)
      : dumpLines(source, bucket, options, write, onEmpty);
  if (output === undefined) return dumpTo(print);
  return writeAtomically(output, 0o600, async (append) => {
    const code = await dumpTo((content) => append(content).then(() => true));
    if (code === EXIT.quorumNotMet) throw new FatalError(`${output} was not written`, code);
    return code;
  });
}

/**
 * Writes a line for each key or piece, in the format of `quorate load` and in byte order of the keys, so that dumps can be
 * compared. The end of the latest line is held back until more follows or the dump is complete. So an interrupted dump
 * ends within a line, which `load` and every JSON parser report.
 */
async function dumpLines(
  source: DumpSource,
  bucket: string,
  { output }: DumpOptions,
  write: Write,
  onEmpty: () => Promise<void>,
): Promise<number> {
  const isTerminal = output === undefined && process.stdout.isTTY;
  const status = new LiveLines({ isDelayed: true });
  const beganMs = performance.now();
  let keys = 0;
  let isComplete = true;
  let heldBack = '';
  const writePage = (lines: string): Promise<boolean> => {
    if (isTerminal) return write(printable(lines));
    const all = heldBack + lines;
    heldBack = all.slice(-LINE_END.length);
    return write(all.slice(0, -LINE_END.length));
  };
  try {
    const properties = await source.properties();
    const textOf = lineWriter(properties);
    for await (const { entries, complete } of source.pages()) {
      for await (const lines of withPieces(source, entries))
        if (!(await writePage(lines.map(textOf).join('')))) return exitCodeOf(isComplete);
      keys += entries.length;
      isComplete &&= complete;
      // On a terminal it would be mixed with the lines.
      if (!isTerminal) status.show([`dumping ${bucket}: ${rateText(keys, (performance.now() - beganMs) / 1000)}`]);
    }
    if (keys === 0 && isComplete && hasProperties(properties)) await writePage(textOf({}));
    await write(heldBack);
  } finally {
    status.show([]);
  }
  if (keys === 0 && isComplete) await onEmpty();
  return exitCodeOf(isComplete);
}

/** Errors: ClientError `incomplete`. */
async function* entriesOf(source: DumpSource, bucket: string): AsyncGenerator<ListedValues, void> {
  for await (const page of source.pages()) {
    checkComplete(page);
    for (const { key, siblings } of page.entries)
      yield { key, siblings: siblingsOf(siblings, { status: 200, isWrite: false }, `${bucket}/${key}`) };
  }
}

/** Escapes each line by itself, because {@link forTerminal} would escape the line breaks. */
const printable = (lines: string): string =>
  lines
    .split('\n')
    .map((line) => forTerminal(line))
    .join('\n');
