import type { ListedEntry } from '../../client/many-keys/listing.ts';
import type { Sibling } from '../../client/values/results.ts';
import { isJsonObject, parseExact, stringifyExact } from '../../core/text/exact-json.ts';
import { typeOfPlain } from '../../features/collections/types/json-form.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';
import { escapeFormula, isNegativeNumber } from '../load/formula-escape.ts';
import { forTerminal, say } from '../terminal.ts';
import { Spool } from './spool.ts';

export type ListedValues = Pick<ListedEntry, 'key' | 'siblings'>;

type Field = readonly [name: string, cell: string];
type Row = readonly [key: string, fields: readonly Field[]];

/** Spreadsheets recognize UTF-8 only by a byte order mark. */
const BOM = '\ufeff';
const WRITE_CHARACTERS = 256 * 1024;
const HEADER_MIB_MAX = 16;
/** Further ones are only counted. */
const NAMED_MAX = 100;

/**
 * Writes a CSV row for each key. The header depends on all rows, which may not fit into memory, so they wait in a file
 * in `folder`. A second pass over the bucket would not do: clients may have added fields since the first.
 *
 * `write` resolves to false if the reader has closed the output. Returns the exit code: 1 if a key does not fit into a
 * table.
 */
export async function dumpTable(
  entries: AsyncIterable<ListedValues>,
  folder: string,
  write: (text: string) => Promise<boolean>,
  onEmpty: () => Promise<void>,
): Promise<number> {
  const rows = await Spool.open<Row>(folder);
  try {
    const columns = new Columns();
    let [keys, skipped] = [0, 0];
    for await (const { key, siblings } of entries) {
      keys++;
      const fields = fieldsOf(siblings);
      if (fields !== undefined) {
        columns.add([key, fields]);
        await rows.add([key, fields]);
      } else if (skipped++ < NAMED_MAX) say(`${forTerminal(key)}: ${kindOf(siblings)} cannot be exported to a table`);
    }
    if (keys === 0) await onEmpty();
    if (skipped > NAMED_MAX) say(`${skipped} keys cannot be exported to a table`);
    let text = `${BOM}${columns.header()}`;
    for await (const row of rows.items()) {
      text += columns.lineOf(row);
      if (text.length < WRITE_CHARACTERS) continue;
      if (!(await write(text))) return EXIT.ok;
      text = '';
    }
    await write(text);
    return skipped === 0 ? EXIT.ok : EXIT.error;
  } finally {
    await rows.close();
  }
}

/**
 * The fields of all rows, in the order of their first use. The key comes first, unless a field always holds it. That
 * field moves to the front if the first one has negative numbers, which would be escaped there, and so left out of sums.
 */
class Columns {
  private readonly positions = new Map<string, number>();
  private bytes = 0;
  /** The fields that hold the key in all rows so far, as in the objects from `load --key`. */
  private keyFields: readonly string[] | undefined;
  private firstHasNegative = false;

  /** Errors: FatalError, if the header gets too long. */
  add([key, fields]: Row): void {
    for (const [name] of fields) {
      if (this.positions.has(name)) continue;
      this.positions.set(name, this.positions.size);
      this.bytes += Buffer.byteLength(name) + 1;
    }
    if (this.bytes > HEADER_MIB_MAX * 1024 * 1024)
      throw new FatalError(`the names of the fields take more than ${HEADER_MIB_MAX} MiB: use --prefix, or omit --csv`);
    const holders = fields.filter(([name, cell]) => cell === key && isLoadable(name)).map(([name]) => name);
    this.keyFields = this.keyFields?.filter((name) => holders.includes(name)) ?? holders;
    this.firstHasNegative ||= fields.some(([name, cell]) => this.positions.get(name) === 0 && isNegativeNumber(cell));
  }

  header(): string {
    let keyName = 'key';
    while (this.positions.has(keyName)) keyName = `_${keyName}`;
    const names = this.arranged(keyName, [...this.positions.keys()]).map(escaped);
    // `load` would take a file that begins with a bracket for JSON.
    return `${names.map((name) => (/^[[{]/.test(name) ? quoted(name) : name)).join(',')}\n`;
  }

  lineOf([key, fields]: Row): string {
    const cells = new Array<string>(this.positions.size).fill('');
    for (const [name, cell] of fields) cells[this.positions.get(name) ?? 0] = cell;
    return `${this.arranged(key, cells).map(escaped).join(',')}\n`;
  }

  private arranged(key: string, cells: readonly string[]): readonly string[] {
    const [keyField] = this.keyFields ?? [];
    if (keyField === undefined) return [key, ...cells];
    if (!this.firstHasNegative) return cells;
    const at = this.positions.get(keyField) ?? 0;
    return [...cells.slice(at, at + 1), ...cells.toSpliced(at, 1)];
  }
}

/** `load` trims the names of columns, and drops those without one. */
const isLoadable = (name: string): boolean => name !== '' && name === name.trim();

function kindOf([first, another]: readonly Sibling[]): string {
  if (another !== undefined) return 'siblings';
  return first !== undefined && isCollection(first) ? 'Redis collections' : 'binary values';
}

const isCollection = ({ contentType }: Sibling): boolean => typeOfPlain(contentType) !== 'string';

/** Undefined for siblings, binary values and Redis collections. */
function fieldsOf([only, ...others]: readonly Sibling[]): readonly Field[] | undefined {
  if (only === undefined || others.length > 0 || isCollection(only)) return undefined;
  let text: string;
  try {
    text = only.text();
  } catch {
    return undefined;
  }
  try {
    const document = parseExact(text);
    if (isJsonObject(document)) return Object.entries(document).map(([name, value]) => [name, cellOf(value)]);
  } catch {
    // It is plain text, or nested too deeply to be written again.
  }
  return [['value', text]];
}

function cellOf(value: unknown): string {
  if (value === null) return '';
  return typeof value === 'object' ? stringifyExact(value) : String(value);
}

/** Also quotes semicolons, which some spreadsheets take for separators, and outer spaces, which would be lost. */
function escaped(text: string, column: number): string {
  const cell = escapeFormula(text, { beginsRow: column === 0 });
  return /[",;\t\r\n]|^\s|\s$/.test(cell) ? quoted(cell) : cell;
}

const quoted = (cell: string): string => `"${cell.replaceAll('"', '""')}"`;
