import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';
import type { TableRow } from './csv-reader.ts';
import type { DumpedKey } from './dump-line.ts';

type Cells = TableRow['cells'];

/** The header must be within the first rows. */
const ROWS_ABOVE_MAX = 10;
/** The scientific notation in which spreadsheets display long numbers, and then export them: `4.00638E+12`. */
const SHORTENED = /^[+-]?\d(?:[.,]\d+)?E\+\d+$/;

/** Converts rows to JSON objects. Cells remain strings: only the data's owner knows whether `007` is a number. */
export class TableRows {
  /** The rows before the header has been found. */
  private above: TableRow[] = [];
  /** The names of the columns. One without a name, often the row number, is omitted. */
  private columns: Cells = [];
  private keyColumn = -1;
  /** Columns with a shortened number, or without a name. Each is reported once. */
  private readonly warned = new Set<number>();

  constructor(
    private readonly key: string | undefined,
    private readonly warn: (text: string) => void,
  ) {}

  /**
   * Undefined for the header and for empty rows. Errors: an Error that says what is wrong with the row;
   * {@link FatalError} (2) if there is no header with the key column.
   */
  read(cells: Cells, line: number): DumpedKey | undefined {
    if (cells.every((cell) => cell === '')) return undefined;
    if (this.keyColumn < 0) {
      this.lookForHeader({ cells, line });
      return undefined;
    }
    this.checkLength(cells);
    const fields = this.columns.flatMap((name, i) => (name === '' ? [] : [[name, cells[i] ?? '']]));
    const value = { json: Object.fromEntries(fields) };
    const version = { value, contentType: undefined, meta: undefined, ttl: undefined, expires: undefined };
    const key = this.keyOf(cells);
    this.warnOf(cells, line);
    return { key, versions: [version] };
  }

  end(): void {
    if (this.keyColumn < 0 && this.above.length > 0) throw this.noHeader();
  }

  private lookForHeader(row: TableRow): void {
    const names = row.cells.map((cell) => cell.trim());
    this.above.push({ ...row, cells: names });
    const matches = this.keyNames(names);
    const [keyName] = matches;
    if (keyName === undefined) {
      if (this.above.length === ROWS_ABOVE_MAX) throw this.noHeader();
      return;
    }
    if (this.above.length > 1) throw new FatalError(`${this.title()}, which has the column "${keyName}"`, EXIT.usage);
    const twice = names.find((name, i) => name !== '' && names.indexOf(name) < i);
    if (twice !== undefined) {
      const message = `line ${row.line}: two columns are named "${twice}": give each a name of its own`;
      throw new FatalError(message, EXIT.usage);
    }
    if (matches.length > 1) {
      const message = `line ${row.line}: --key ${this.key} matches the columns "${matches.join('", "')}": spell it exactly like one of them`;
      throw new FatalError(message, EXIT.usage);
    }
    this.columns = names;
    this.keyColumn = names.indexOf(keyName);
  }

  /** The names that `--key` may mean: the exact one, or else those in another letter case. */
  private keyNames(names: Cells): Cells {
    const { key } = this;
    if (key === undefined) return [];
    return names.includes(key) ? [key] : names.filter((name) => name.toLowerCase() === key.toLowerCase());
  }

  private noHeader(): FatalError {
    const header = this.header();
    const columns = header.cells.filter((name) => name !== '').map((name) => `"${name}"`);
    const what =
      this.key === undefined
        ? 'use --key to name the column that contains the keys'
        : `there is no column "${this.key}"`;
    const hint = header === this.above[0] ? '' : `. ${this.title()}`;
    return new FatalError(`${what}: line ${header.line} has ${columns.join(', ')}${hint}`, EXIT.usage);
  }

  /** The likely header, for an error message: a title is usually the only cell of its row. */
  private header(): TableRow {
    const header = this.above.find(({ cells }) => cells.filter((cell) => cell !== '').length > 1) ?? this.above[0];
    if (header === undefined) throw new Error('the table is empty');
    return header;
  }

  private title(): string {
    const header = this.above.find(({ cells }) => this.keyNames(cells).length > 0) ?? this.header();
    const title = this.above[0]?.cells.find((cell) => cell !== '');
    return `Line ${this.above[0]?.line}, "${title}", seems to be a title: delete everything above line ${header.line}`;
  }

  private checkLength(cells: Cells): void {
    const length = this.columns.findLastIndex((name) => name !== '') + 1;
    const filled = cells.findLastIndex((cell) => cell !== '') + 1;
    if (cells.length >= length && filled <= this.columns.length) return;
    const hint = filled > length ? ': text that contains a separator needs quotes' : '';
    throw new Error(`expected ${length} cells, as in the header, but found ${Math.max(filled, cells.length)}${hint}`);
  }

  private keyOf(cells: Cells): string {
    const key = cells[this.keyColumn] ?? '';
    if (key === '') throw new Error(`column "${this.columns[this.keyColumn]}": expected a key, but the cell is empty`);
    if (SHORTENED.test(key)) throw new Error(`column "${this.columns[this.keyColumn]}": ${shortened(key)}`);
    return key;
  }

  private warnOf(cells: Cells, line: number): void {
    for (const [i, cell] of cells.entries()) {
      const name = this.columns[i] ?? '';
      const isNameless = name === '' && cell !== '';
      if (!(isNameless || cell.includes('E+')) || this.warned.has(i)) continue;
      if (isNameless)
        this.warn(`line ${line}: cell ${i + 1}, "${cell}", has no name in the header: its column is ignored`);
      else if (SHORTENED.test(cell))
        this.warn(`line ${line}, column "${name}": is stored as it is, but ${shortened(cell)}`);
      else continue;
      this.warned.add(i);
    }
  }
}

const shortened = (cell: string): string =>
  `${cell} may be a long number that the spreadsheet rounded: format the column as text there, and save the file again`;
