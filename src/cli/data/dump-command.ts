import type { Sibling } from '../../client/results.ts';
import { FatalError } from '../../contracts/errors.ts';
import { bufferOf } from '../../core/bytes.ts';
import { isJsonObject, parseExact, stringifyExact } from '../../core/text/exact-json.ts';
import { writeAtomically } from '../../storage/atomic-file.ts';
import { EXIT } from '../exit-codes.ts';
import { rateText } from '../progress.ts';
import { clientOf, type UrlOptions } from '../remote-command.ts';
import { forTerminal, LiveLines, print, say } from '../terminal.ts';
import { withPieces } from './dump-pieces.ts';
import { BULK_TIMEOUT_MS } from './key-writer.ts';
import { exitCodeOf } from './list-command.ts';

export interface DumpOptions extends Pick<UrlOptions, 'url'> {
  readonly prefix?: string;
  readonly csv?: true;
  /** The file to create or replace. Default: stdout. */
  readonly output?: string;
}

/** Resolves to false if the reader has closed the output. */
type Write = (content: string | Uint8Array) => Promise<boolean>;

/** Exports a bucket. Returns the exit code. Errors: ClientError; FatalError, if the file was not written. */
export function dump(bucket: string, options: DumpOptions): Promise<number> {
  const { output, csv } = options;
  const dumpTo = (write: Write) => (csv ? dumpTable : dumpLines)(bucket, options, write);
  if (output === undefined) return dumpTo(print);
  return writeAtomically(output, 0o666, async (append) => {
    const code = await dumpTo((content) => append(content).then(() => true));
    if (code === EXIT.quorumNotMet) throw new FatalError(`${output} was not written`, code);
    return code;
  });
}

const LINE_END = '}\n';

/**
 * Writes a line for each key or piece, in the format of `quorate load` and in byte order of the keys, so that dumps can be
 * compared. The end of the latest line is held back until more follows or the dump is complete. So an interrupted dump
 * ends within a line, which `load` and every JSON parser report.
 */
async function dumpLines(bucket: string, { url, prefix, output }: DumpOptions, write: Write): Promise<number> {
  const isTerminal = output === undefined && process.stdout.isTTY;
  const client = clientOf({ url }, { ringAware: 'checked' });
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
    const pages = client.lines(bucket, { prefix, r: 'quorum', values: true, timeoutMs: BULK_TIMEOUT_MS });
    for await (const { lines, count, complete } of pages) {
      for await (const some of withPieces(client, bucket, withoutEtags(lines)))
        if (!(await writePage(some))) return exitCodeOf(isComplete);
      keys += count;
      isComplete &&= complete;
      // On a terminal it would be mixed with the lines.
      if (!isTerminal) status.show([`dumping ${bucket}: ${rateText(keys, (performance.now() - beganMs) / 1000)}`]);
    }
    await write(heldBack);
  } finally {
    status.show([]);
  }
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

type Fields = Readonly<Record<string, unknown>>;

const BOM = '\ufeff';
const ROWS_PER_WRITE = 1000;
/** Further ones are only counted. */
const NAMED_MAX = 100;

/**
 * Prints a CSV row for each key, for spreadsheets, which recognize UTF-8 only by a byte order mark. Reads the bucket
 * twice, because the header must list the fields of all objects, and they may not fit into memory. Returns the exit
 * code: 1 if a key does not fit into a table.
 */
async function dumpTable(bucket: string, { url, prefix }: DumpOptions, write: Write): Promise<number> {
  const client = clientOf({ url }, { ringAware: 'checked' });
  const entries = () => client.entries(bucket, { prefix, r: 'quorum' });
  const columns = new Set<string>();
  let keyColumns: readonly string[] | undefined;
  for await (const { key, siblings } of entries()) {
    const fields = fieldsOf(siblings);
    if (fields === undefined) continue;
    for (const name of Object.keys(fields)) columns.add(name);
    keyColumns = (keyColumns ?? Object.keys(fields)).filter((name) => cellOf(fields, name) === key);
  }
  // The objects from `load --key` contain the key in one of their fields.
  const hasKeys = keyColumns !== undefined && keyColumns.length > 0;
  const names = [...columns];
  const rowOf = (key: string, cells: readonly string[]): string =>
    `${(hasKeys ? cells : [key, ...cells]).map(quoted).join(',')}\n`;
  let rows = [`${BOM}${rowOf(columns.has('key') ? '_key' : 'key', names)}`];
  let left = 0;
  for await (const { key, siblings } of entries()) {
    const fields = fieldsOf(siblings);
    if (fields === undefined) {
      if (left++ < NAMED_MAX) say(`${forTerminal(key)}: ${kindOf(siblings)} cannot be exported to a table`);
      continue;
    }
    const cells = names.map((name) => cellOf(fields, name));
    rows.push(rowOf(key, cells));
    if (rows.length < ROWS_PER_WRITE) continue;
    if (!(await write(rows.join('')))) return EXIT.ok;
    rows = [];
  }
  await write(rows.join(''));
  if (left > NAMED_MAX) say(`${left} keys cannot be exported to a table`);
  return left === 0 ? EXIT.ok : EXIT.error;
}

function kindOf([first, another]: readonly Sibling[]): string {
  if (another !== undefined) return 'siblings';
  return first?.tooLarge === undefined ? 'binary values' : 'large collections';
}

/** Undefined for siblings, binary values and large collections. */
function fieldsOf([only, ...others]: readonly Sibling[]): Fields | undefined {
  if (only === undefined || others.length > 0) return undefined;
  let text: string;
  try {
    text = only.text();
  } catch {
    return undefined;
  }
  try {
    const document = parseExact(text);
    if (isJsonObject(document)) return document;
  } catch {
    // It is plain text.
  }
  return { value: text };
}

function cellOf(fields: Fields, name: string): string {
  const value = Object.hasOwn(fields, name) ? fields[name] : undefined;
  if (value === undefined || value === null) return '';
  return typeof value === 'object' ? stringifyExact(value) : String(value);
}

/** Also quotes semicolons, which some spreadsheets take for separators, and outer spaces, which would be lost. */
const quoted = (cell: string): string => (/[",;\t\r\n]|^\s|\s$/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell);
