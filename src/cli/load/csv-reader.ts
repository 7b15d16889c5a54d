import { isUtf8 } from 'node:buffer';
import { finished } from 'node:stream/promises';
import { TextDecoder } from 'node:util';
import { CsvError, type Info, type Parser, parse } from 'csv-parse';
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';
import { recoveryPoint } from './broken-row.ts';
import type { TextReader } from './file-decoder.ts';

export interface TableRow {
  readonly cells: readonly string[];
  readonly line: number;
}

export interface RowReader {
  take(row: TableRow): void;
  failed(line: number, error: Error): void;
}

/** Parses CSV with commas, semicolons or tabs, and any line endings. Skips rows with malformed quotes. */
export class CsvReader implements TextReader {
  /** Buffered until the separator can be detected. */
  private beginning: Buffer | undefined = NO_TEXT;
  private separator = ',';
  private parser: Parser | undefined;
  private error: unknown;
  /** The text after the last row, by the parser's count. */
  private rest = NO_TEXT;
  private rowEnd = 0;
  private width = 0;
  /** The line of the next row, if no blank lines precede it. */
  private nextLine = 1;
  /** The offset from the parser's line numbers to those of the file. */
  private linesBefore = 0;
  private lines = 0;
  private readonly decoder = new TextDecoder('utf-8', { fatal: true });

  constructor(private readonly reader: RowReader) {}

  /** Errors: an Error if the rest of the text cannot be parsed; those of the reader. */
  async push(text: Buffer): Promise<void> {
    this.check(text);
    if (this.beginning === undefined) return this.write(text);
    this.beginning = Buffer.concat([this.beginning, text]);
    if (this.beginning.length >= BEGINNING_BYTES) await this.begin(this.beginning);
  }

  async end(): Promise<void> {
    if (this.beginning !== undefined) await this.begin(this.beginning);
    this.check(NO_TEXT, { stream: false });
    do {
      await this.skipBrokenRows({ isEof: true });
      this.parser?.end();
      if (this.parser !== undefined) await finished(this.parser).catch(this.fail);
    } while (this.error !== undefined);
  }

  private async begin(beginning: Buffer): Promise<void> {
    this.beginning = undefined;
    const text = beginning.toString('utf8');
    const [line = '', separator] = /^sep=(.)\r?\n/.exec(text) ?? [];
    this.separator = separator ?? separatorOf(text);
    if (line !== '') this.nextLine++;
    this.parser = this.newParser();
    await this.write(beginning.subarray(Buffer.byteLength(line)));
  }

  private async write(text: Buffer): Promise<void> {
    const before = this.rowEnd;
    this.rest = this.rest.length === 0 ? text : Buffer.concat([this.rest, text]);
    // A malformed row needs the text after it.
    if (this.error === undefined) await this.parse(text, before);
    await this.skipBrokenRows({ isEof: false });
  }

  private async parse(text: Buffer, before: number): Promise<void> {
    await new Promise<void>((resolve) => {
      this.parser?.write(text, (error) => {
        if (error) this.fail(error);
        resolve();
      });
    });
    this.rest = this.rest.subarray(this.rowEnd - before);
  }

  private readonly fail = (error: unknown): void => {
    this.error ??= error;
  };

  /** Resumes after each malformed row, once there is enough text to find its end. `isEof`: no more text follows. */
  private async skipBrokenRows({ isEof }: { readonly isEof: boolean }): Promise<void> {
    while (this.error !== undefined) {
      const { error, rest, nextLine } = this;
      if (!(error instanceof CsvError)) throw error;
      const isTooLong = error.code === 'CSV_MAX_RECORD_SIZE';
      const point =
        this.recoveryPoint(error, USUAL_BYTES) ?? this.recoveryPoint(error, rest.length, isEof || isTooLong);
      if (point === undefined) return;
      const line = nextLine + linesIn(rest.subarray(0, point.quote));
      this.nextLine = nextLine + linesIn(rest.subarray(0, point.next));
      const isOpen = isTooLong || error.code === 'CSV_QUOTE_NOT_CLOSED';
      const said = isOpen
        ? 'a quoted cell has no closing quote'
        : 'text follows a closing quote. Write a quote within a cell twice';
      if (isTooLong && point.next === rest.length)
        throw new Error(`line ${line}: ${said}. Nothing after that was read`);
      const more = this.nextLine > line + 1 ? `. Everything up to line ${this.nextLine - 1} was skipped` : '';
      this.reader.failed(line, new Error(`${said}${more}`, { cause: error }));
      this.error = undefined;
      this.rest = rest.subarray(point.next);
      this.parser = this.newParser();
      await this.parse(this.rest, 0);
    }
  }

  /** Searches only this many bytes of the remaining text. `isEof`: no more text follows them. */
  private recoveryPoint({ column, bytes }: CsvError, length: number, isEof = false): ReturnType<typeof recoveryPoint> {
    const separator = Buffer.from(this.separator).toString('latin1');
    const cell = Number(bytes) - this.rowEnd + (column === 0 ? 0 : separator.length);
    return recoveryPoint({ text: this.rest.toString('latin1', 0, length), cell, separator, width: this.width }, isEof);
  }

  private newParser(): Parser {
    this.linesBefore = this.nextLine - 1;
    this.rowEnd = 0;
    const parser = parse({
      delimiter: this.separator,
      record_delimiter: ['\r\n', '\n', '\r'],
      max_record_size: ROW_CHARACTERS_MAX,
      relax_column_count: true,
      relax_quotes: true,
      skip_empty_lines: true,
      trim: true,
      on_record: (cells: readonly string[], { lines, bytes }: Info) => {
        this.take(cells, lines);
        this.rowEnd = bytes;
        return null;
      },
    });
    return parser.on('error', this.fail).resume();
  }

  /** `line`: the last line of the row, by the parser's count. */
  private take(cells: readonly string[], line: number): void {
    const within = cells.flatMap((cell) => cell.match(LINE_ENDS) ?? []);
    // The parser counts a CRLF within quotes as two line breaks.
    this.linesBefore -= within.filter((end) => end.length === 2).length;
    const last = this.linesBefore + line;
    this.nextLine = last + 1;
    this.width = cells.length;
    this.reader.take({ cells, line: last - within.length });
  }

  /** Errors: FatalError (2) with the line, if the text is not UTF-8. */
  private check(text: Buffer, { stream = true } = {}): void {
    try {
      this.decoder.decode(text, { stream });
    } catch (cause) {
      const lines = text.toString('latin1').split('\n');
      const at = lines.findIndex(
        (line, i) => !isUtf8(Buffer.from(i === 0 ? line.replace(/^[\x80-\xbf]+/, '') : line, 'latin1')),
      );
      const message = `line ${this.lines + Math.max(at, 0) + 1} is not in UTF-8: save the table as "CSV UTF-8", or name its encoding, such as --encoding windows-1252`;
      throw new FatalError(message, EXIT.usage, { cause });
    }
    for (let at = text.indexOf(NEWLINE); at >= 0; at = text.indexOf(NEWLINE, at + 1)) this.lines++;
  }
}

/** The separator by which most lines have equally many cells. Titles and commas within text are irregular. */
function separatorOf(beginning: string): string {
  const lines = beginning
    .replace(QUOTED_CELL, 'cell')
    .split(/\r\n?|\n/)
    .filter((line) => line.trim() !== '')
    .slice(0, SAMPLE_LINES);
  const scores = SEPARATORS.map((separator) => {
    const counts = lines.map((line) => line.split(separator).length - 1).filter((count) => count > 0);
    const usual = counts.toSorted((a, b) => a - b)[counts.length >> 1] ?? 0;
    return { separator, score: counts.filter((count) => count === usual).length + usual / 1e6 };
  });
  return scores.toSorted((a, b) => b.score - a.score)[0]?.separator ?? ',';
}

const linesIn = (text: Buffer): number => text.toString('latin1').match(LINE_ENDS)?.length ?? 0;

const NO_TEXT: Buffer = Buffer.alloc(0);
const LINE_ENDS = /\r\n?|\n/g;
/** A quote within a cell, as in `1/2" pipe`, opens nothing. */
const QUOTED_CELL = /"(?<=(?:^|[,;\t\r\n]) *")(?:[^"]|"")*"/g;
const SEPARATORS = [',', ';', '\t'];
/** More than any server accepts. Without this limit, a stray quote would buffer the rest of the file in memory. */
const ROW_CHARACTERS_MAX = 64 * 1024 * 1024;
const USUAL_BYTES = 8 * 1024;
const SAMPLE_LINES = 50;
const BEGINNING_BYTES = 16 * 1024;
const NEWLINE = 0x0a;
