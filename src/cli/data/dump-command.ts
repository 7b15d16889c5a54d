import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { BULK_TIMEOUT_MS } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { bufferOf } from '../../core/bytes.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { writeAtomically } from '../../storage/atomic-file.ts';
import { EXIT } from '../exit-codes.ts';
import { rateText } from '../progress.ts';
import type { UrlOptions } from '../remote-command.ts';
import { forTerminal, LiveLines, print, say } from '../terminal.ts';
import { bulkClientOf } from './bulk-client.ts';
import { withPieces } from './dump-pieces.ts';
import { LINE_END, propertiesAdder } from './dump-properties.ts';
import { dumpTable } from './dump-table.ts';
import { requireBucket } from './empty-dump.ts';
import { exitCodeOf } from './list-command.ts';

export interface DumpOptions extends Pick<UrlOptions, 'url'> {
  readonly prefix?: string;
  readonly csv?: true;
  /** The file to create or replace. Default: stdout. */
  readonly output?: string;
}

/** Resolves to false if the reader has closed the output. */
type Write = (content: string | Uint8Array) => Promise<boolean>;

/**
 * Exports a bucket. Returns the exit code. Errors: ClientError; FatalError, if the bucket does not exist (3), or the
 * file was not written.
 */
export async function dump(bucket: string, options: DumpOptions): Promise<number> {
  const { url, prefix, output, csv } = options;
  const client = await bulkClientOf(url);
  // The system's temporary folder is often small, or in memory.
  const folder = output === undefined ? tmpdir() : dirname(output);
  const onEmpty = async (): Promise<void> => {
    await requireBucket(client, bucket, prefix);
    say(
      `warning: the dump is empty: ${bucket} has no keys${prefix ? ` that begin with ${JSON.stringify(prefix)}` : ''}`,
    );
  };
  const dumpTo = (write: Write): Promise<number> =>
    csv
      ? dumpTable(client.entries(bucket, { prefix, r: 'quorum' }), folder, write, onEmpty)
      : dumpLines(client, bucket, options, write, onEmpty);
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
  client: QuorateClient,
  bucket: string,
  { prefix, output }: DumpOptions,
  write: Write,
  onEmpty: () => Promise<void>,
): Promise<number> {
  const isTerminal = output === undefined && process.stdout.isTTY;
  const status = new LiveLines({ isDelayed: true });
  const beganMs = performance.now();
  let keys = 0;
  let isComplete = true;
  let heldBack: Uint8Array = Buffer.alloc(0);
  const writePage = (lines: Uint8Array): Promise<boolean> => {
    if (isTerminal) return write(printable(lines));
    const all = Buffer.concat([heldBack, lines]);
    heldBack = all.subarray(-LINE_END.length);
    return write(all.subarray(0, -LINE_END.length));
  };
  try {
    const properties = await client.bucket(bucket).ownProperties({ prefix });
    const withProperties = propertiesAdder(properties);
    const pages = client.lines(bucket, { prefix, r: 'quorum', values: true, timeoutMs: BULK_TIMEOUT_MS });
    for await (const { lines, count, complete } of pages) {
      for await (const some of withPieces(client, bucket, withoutEtags(lines)))
        if (!(await writePage(withProperties(some)))) return exitCodeOf(isComplete);
      keys += count;
      isComplete &&= complete;
      // On a terminal it would be mixed with the lines.
      if (!isTerminal) status.show([`dumping ${bucket}: ${rateText(keys, (performance.now() - beganMs) / 1000)}`]);
    }
    await write(heldBack);
    if (properties === undefined && keys > 0)
      say(`warning: the dump lacks the properties of ${bucket}, because the node did not send them: upgrade it`);
  } finally {
    status.show([]);
  }
  if (keys === 0 && isComplete) await onEmpty();
  return exitCodeOf(isComplete);
}

/** An ETag has no meaning in another bucket. */
function withoutEtags(lines: Uint8Array): Uint8Array {
  if (!bufferOf(lines).includes('"context":"","etag":')) return lines;
  const head = /^(\{"key":"(?:[^"\\]|\\.)*","context":""),"etag":"[^,]*"/gm;
  return Buffer.from(bufferOf(lines).toString('latin1').replace(head, '$1'), 'latin1');
}

/** Escapes each line by itself, because {@link forTerminal} would escape the line breaks. */
const printable = (lines: Uint8Array): string =>
  bufferOf(lines)
    .toString('utf8')
    .split('\n')
    .map((line) => forTerminal(line))
    .join('\n');
