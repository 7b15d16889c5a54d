import type { LineSplitter } from '../../core/text/line-splitter.ts';
import type { TextReader } from './file-decoder.ts';

/**
 * Converts JSON text in any common layout to NDJSON for a {@link LineSplitter}, one document per line:
 *
 * 1. With the line endings of any system, including a single `\r`.
 * 2. As lines, as one array, or as objects of several lines, such as those from `jq`.
 *
 * JSON escapes line breaks in strings, so those in the bytes are never part of a value.
 */
export class JsonReader implements TextReader {
  private readonly flattener: JsonFlattener | undefined;
  private endsWithReturn = false;

  constructor(
    private readonly lines: LineSplitter,
    beginning: string,
  ) {
    if (/^\s*(?:\[|\{[ \t]*[\r\n])/.test(beginning) || continuesOnNextLine(beginning))
      this.flattener = new JsonFlattener();
  }

  get name(): string {
    return `${this.flattener === undefined ? 'line' : 'item'} ${this.lines.count}`;
  }

  push(text: Buffer): void {
    this.endLines(text);
    this.flattener?.rewrite(text);
    this.lines.push(text);
  }

  /** Errors: an Error if the text ends within an array. */
  end(): void {
    this.lines.end();
    if (this.flattener?.isInList) throw new Error('it ends within an array: the rest is missing');
  }

  /** Converts all line endings to `\n`. If a `\r\n` is split between two chunks, the `\n` becomes a space. */
  private endLines(text: Buffer): void {
    if (text.length === 0) return;
    if (this.endsWithReturn && text[0] === NEWLINE) text[0] = BLANK;
    this.endsWithReturn = text.at(-1) === RETURN;
    for (let at = text.indexOf(RETURN); at >= 0; at = text.indexOf(RETURN, at + 1))
      if (text[at + 1] !== NEWLINE) text[at] = NEWLINE;
  }
}

/**
 * Whether the first object goes on in the second line, as in `{"rows":[`. A line of NDJSON that is cut off leaves
 * brackets open too, but must not take the other lines with it: there, the next object is out of place.
 */
function continuesOnNextLine(beginning: string): boolean {
  const [, line = '', next] = /^\s*([^\r\n]*)[\r\n]\s*(\S)/.exec(beginning) ?? [];
  const outsideStrings = line.replace(/"(?:[^"\\]|\\.)*"/g, '0').trimEnd();
  const open: string[] = [];
  for (const character of outsideStrings) {
    if ('[{'.includes(character)) open.push(character);
    else if (']}'.includes(character)) open.pop();
  }
  if (open.length === 0 || outsideStrings.includes('"')) return false;
  return next !== '{' || (open.at(-1) === '[' && /[[,]$/.test(outsideStrings));
}

/** Puts each item of an array, and each object, on a single line, and changes nothing else. */
class JsonFlattener {
  isInList = false;
  private depth = 0;
  private isInText = false;
  private isEscaped = false;
  private isBlank = true;

  rewrite(text: Buffer): void {
    for (let at = 0; at < text.length; at++) {
      const byte = text[at] ?? BLANK;
      if (this.isInText) this.passText(byte);
      else if (this.depth === 0 && this.endsDocument(byte)) {
        text[at] = this.isBlank ? BLANK : NEWLINE;
        this.isBlank = true;
      } else if (byte === NEWLINE || byte === RETURN) text[at] = BLANK;
      else if (byte > BLANK) this.pass(byte);
    }
  }

  private passText(byte: number): void {
    if (this.isEscaped) this.isEscaped = false;
    else if (byte === BACKSLASH) this.isEscaped = true;
    else if (byte === QUOTE) this.isInText = false;
  }

  private endsDocument(byte: number): boolean {
    if (byte === LIST_BEGINS || byte === LIST_ENDS) {
      this.isInList = byte === LIST_BEGINS;
      return true;
    }
    return this.isInList ? byte === COMMA : byte === NEWLINE;
  }

  private pass(byte: number): void {
    this.isBlank = false;
    if (byte === QUOTE) this.isInText = true;
    else if (byte === OBJECT_BEGINS || byte === LIST_BEGINS) this.depth++;
    else if (byte === OBJECT_ENDS || byte === LIST_ENDS) this.depth = Math.max(0, this.depth - 1);
  }
}

const NEWLINE = 0x0a;
const RETURN = 0x0d;
const BLANK = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const LIST_BEGINS = 0x5b;
const LIST_ENDS = 0x5d;
const OBJECT_BEGINS = 0x7b;
const OBJECT_ENDS = 0x7d;
