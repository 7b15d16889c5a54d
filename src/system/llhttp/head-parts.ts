import type { HeadPart } from './llhttp.ts';

const SPACE = 0x20;
const TAB = 0x09;

/** Collects the parts of a head, which may span several inputs: a request's target, then names and values of headers. */
export class HeadParts {
  private parts: string[] = [];
  private lastPart: HeadPart | undefined;
  /** Start and end of each part in the input that is not in `parts` yet. */
  private offsets: number[] = [];
  /** Whether the first of those continues the last of `parts`. */
  private isContinued = false;

  add(part: HeadPart, start: number, end: number): void {
    if (this.offsets.length === 0) this.isContinued = part === this.lastPart;
    this.lastPart = part;
    this.offsets.push(start, end);
  }

  /** Call it before the next input. Decodes all parts in one call, which is several times as fast as one for each. */
  read(input: Buffer): void {
    const { offsets, parts } = this;
    const [first] = offsets;
    if (first === undefined) return;
    const text = input.toString('latin1', first, offsets.at(-1));
    for (let i = 0; i < offsets.length; i += 2) {
      const part = text.slice((offsets[i] ?? 0) - first, (offsets[i + 1] ?? 0) - first);
      if (i === 0 && this.isContinued) parts[parts.length - 1] += part;
      else parts.push(part);
    }
    this.offsets = [];
  }

  /** Returns the head that ends in `input`, and begins another. Each character is one byte. */
  take(input: Buffer): string[] {
    this.read(input);
    const { parts } = this;
    this.parts = [];
    this.lastPart = undefined;
    return parts.map(withoutTrailingSpace);
  }
}

/** Not `trimEnd`: the byte 0xa0 may be the last of a character in UTF-8. */
function withoutTrailingSpace(value: string): string {
  let end = value.length;
  while (end > 0 && (value.charCodeAt(end - 1) === SPACE || value.charCodeAt(end - 1) === TAB)) end--;
  return end === value.length ? value : value.slice(0, end);
}
