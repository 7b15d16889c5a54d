/** CSV error recovery after malformed quotes. Only reported rows may be lost, and no cell may get a wrong value. */

/** `text`: from the beginning of the row, with one character per byte, so that positions are the same in both. */
export interface BrokenRow {
  readonly text: string;
  /** The position of the quoted cell that could not be parsed. */
  readonly cell: number;
  readonly separator: string;
  /** The number of cells in the previous row. */
  readonly width: number;
}

/** The positions of the cell's opening quote and of the next row. */
export interface RecoveryPoint {
  readonly quote: number;
  readonly next: number;
}

/**
 * Finds the next row. Undefined: more text is needed to decide.
 *
 * 1. In `1,"1/2" pipe`, text follows the closing quote of a cell. The row ends with that line, unless a later cell
 *    continues on the next one.
 * 2. In `1,"1/2 pipe`, the closing quote is missing: the next quote opens another cell, or there is none. If it is on a
 *    later line, only the first line is malformed.
 * 3. A file can also be truncated within a cell of many lines. These are taken for rows only if each has enough
 *    separators.
 *
 * `isEof`: no more text follows.
 */
export function recoveryPoint(row: BrokenRow, isEof: boolean): RecoveryPoint | undefined {
  const quote = row.text.indexOf('"', row.cell);
  const next = quote < 0 ? undefined : nextRow(row, quote, isEof);
  return next === undefined ? undefined : { quote, next };
}

function nextRow(row: BrokenRow, quote: number, isEof: boolean): number | undefined {
  const { text, separator } = row;
  const second = nextLineStart(text, quote);
  for (let opening = quote; ; ) {
    const closing = closingQuote(text, opening);
    if (closing < 0 && isEof) return hasRows(text.slice(second), row) ? second : text.length;
    // It may be the first half of an escaped quote.
    if (closing < 0 || (closing === text.length - 1 && !isEof)) return undefined;
    if (beginsCell(text, closing, separator)) {
      if (closing >= second) return second;
      opening = closing;
      continue;
    }
    const next = nextLineStart(text, closing);
    if (next === text.length && !isEof) return undefined;
    const later = openCell(text.slice(closing + 1, next), separator);
    if (later < 0) return next;
    opening = closing + 1 + later;
  }
}

/** The closing quote of the cell at `opening`, or -1. Two quotes in a row are an escaped one. */
function closingQuote(text: string, opening: number): number {
  let at = text.indexOf('"', opening + 1);
  while (at >= 0 && text[at + 1] === '"') at = text.indexOf('"', at + 2);
  return at;
}

function nextLineStart(text: string, from: number): number {
  const end = /\r\n?|\n/g;
  end.lastIndex = from;
  return end.test(text) ? end.lastIndex : text.length;
}

function beginsCell(text: string, at: number, separator: string): boolean {
  let before = at;
  while (text[before - 1] === ' ') before--;
  return text.endsWith(separator, before) || /[\r\n]/.test(text[before - 1] ?? '\n');
}

/** The opening quote of a cell that does not end on this line; -1 if there is none. */
function openCell(line: string, separator: string): number {
  for (let at = line.indexOf(separator); at >= 0; at = line.indexOf(separator, at + 1)) {
    const opening = at + separator.length + (/^ */.exec(line.slice(at + separator.length))?.[0].length ?? 0);
    if (line[opening] !== '"') continue;
    const closing = closingQuote(line, opening);
    if (closing < 0) return opening;
    at = closing;
  }
  return -1;
}

const SAMPLE_LINES = 10;

/** Whether each of the first lines has as many cells as the previous row. */
function hasRows(text: string, { separator, width }: BrokenRow): boolean {
  const lines = text.slice(0, BEGINNING).split(/\r\n?|\n/);
  const filled = lines.filter((line) => line.trim() !== '').slice(0, SAMPLE_LINES);
  return width > 1 && filled.length > 0 && filled.every((line) => line.split(separator).length === width);
}

const BEGINNING = 64 * 1024;
