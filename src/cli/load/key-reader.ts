import type { Zone } from 'luxon';
import { LineSplitter } from '../../core/text/line-splitter.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import type { KeyCount } from '../data/key-count.ts';
import type { KeyToWrite } from '../data/key-writer.ts';
import { EXIT } from '../exit-codes.ts';
import { say } from '../terminal.ts';
import { CsvReader } from './csv-reader.ts';
import { type DumpedBucket, type DumpedKey, FieldError, NoKeyError, readDumpLine, readObject } from './dump-line.ts';
import type { TextReader } from './file-decoder.ts';
import { unescapeFormula } from './formula-escape.ts';
import { JsonReader } from './json-reader.ts';
import { TableRows } from './table-rows.ts';

/** More than any server accepts. */
const LINE_BYTES_MAX = 256 * 1024 * 1024;
/** The first line below comments, if it begins like JSON. Read as a table, JSON would be split at its commas. */
const BELOW_COMMENTS =
  /^(?:\s*(?:(?:#|\/\/|--).*[\r\n]|\/\*(?:(?!\*\/)[\s\S])*\*\/))+\s*(\[? *\{ *"[^"]*" *:.*|[[{][{ ]*(?=[\r\n]|$))/;
const CONVERT =
  "Convert an export of etcd, Consul or DynamoDB first: see the package's docs/import.md#from-another-store";

interface ReadOptions {
  /** The column or field that contains the keys. */
  readonly key?: string;
  /** The zone of times that have none. */
  readonly zone: Zone | undefined;
}

/** Turns the text of a dump, a table or a list of JSON objects into keys to write. */
export class KeyReader {
  private count = 0;

  /** `seen` counts the keys, to find duplicates. */
  constructor(
    private readonly options: ReadOptions,
    private readonly take: (line: KeyToWrite | DumpedBucket) => void,
    private readonly failed: (name: string, error: unknown) => void,
    private readonly seen: KeyCount,
  ) {}

  /** The reader throws a {@link FatalError} (2) if it cannot determine where the keys are. */
  begin(beginning: string): TextReader {
    const [, line] = BELOW_COMMENTS.exec(beginning) ?? [];
    if (line !== undefined && !hasSecondCell(line))
      throw new FatalError('expected JSON, but found a comment: delete everything above the first bracket', EXIT.usage);
    return /^\s*(?:[[{]|$)/.test(beginning) ? this.json(beginning) : this.table();
  }

  private json(beginning: string): TextReader {
    const { key, zone } = this.options;
    const read = (line: Buffer) => (key === undefined ? readDumpLine(line, zone) : readObject(line, key));
    let mayBePairs = key === 'key';
    const splitter = new LineSplitter(LINE_BYTES_MAX, (line) => {
      if (mayBePairs && line?.includes('"value":')) {
        mayBePairs = false;
        say(`warning: with --key, each object is stored whole, not only its "value". ${CONVERT}`);
      }
      this.add(json.name, line?.length ?? 0, () => {
        if (line === undefined) throw new Error('the line is too long');
        return read(line);
      });
    });
    const json = new JsonReader(splitter, beginning);
    return json;
  }

  private table(): TextReader {
    const rows = new TableRows(this.options.key, say);
    const table = new CsvReader({
      take: ({ cells, line }) => {
        const bytes = cells.reduce((sum, cell) => sum + cell.length, 0);
        this.add(`line ${line}`, bytes, () => rows.read(cells.map(unescapeFormula), line));
      },
      failed: (line, error) => this.failed(`line ${line}`, error),
    });
    return {
      push: (text) => table.push(text),
      end: async () => {
        await table.end();
        rows.end();
      },
    };
  }

  private add(name: string, bytes: number, read: () => DumpedKey | DumpedBucket | undefined): void {
    try {
      const found = read();
      if (found === undefined) return;
      // In a dump, the last line of a key wins. In other files, a duplicate key more likely means the wrong column.
      if (this.options.key !== undefined && 'key' in found && !this.seen.add(found.key))
        throw new Error(`duplicate key ${JSON.stringify(found.key)}: the first one is kept`);
      this.count++;
      this.take({ name, bytes, ...found });
    } catch (error) {
      if (error instanceof FatalError) throw error;
      const message =
        error instanceof FieldError && this.count === 0 ? `${error.message}. ${CONVERT}` : messageOf(error);
      // If the first one lacks the field, so do all others.
      if (error instanceof NoKeyError && this.count === 0) throw new FatalError(`${name}: ${message}`, EXIT.usage);
      this.failed(name, new Error(message, { cause: error }));
    }
  }
}

/** A header may begin with `#` too, and a cell may hold JSON. Then a separator follows all strings and brackets. */
function hasSecondCell(line: string): boolean {
  let depth = 0;
  for (const character of line.replace(/"(?:[^"\\]|\\.)*"?/g, '')) {
    if ('[{'.includes(character)) depth++;
    else if (']}'.includes(character)) depth--;
    else if (depth === 0 && ',;\t'.includes(character)) return true;
  }
  return false;
}
