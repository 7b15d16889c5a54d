import type { StoreError } from '../../../platform/contracts/errors.ts';
import type { HttpContext } from '../http-context.ts';
import { HELD_RESULTS_SHARE, STREAM_HELD_BYTES_MAX } from '../http-limits.ts';
import { hasData, type ItemOutcome, lineOf, withoutSiblings } from './item-outcome.ts';

/** Lines are joined into pieces of this size, since many short strings take far more memory than their text. */
const PIECE_BYTES = 64 * 1024;
/** The approximate memory of an entry in {@link Piece.redactions}. */
const REDACTION_BYTES = 40;

interface Piece {
  /** A buffer once the piece is full. */
  lines: string[] | Buffer;
  /** What replaces a line, by its index, if the token is revoked. Undefined stands for the error that says so. */
  readonly redactions: Map<number, string | undefined>;
  bytes: number;
}

/**
 * The results of one streamed batch that wait for its response to begin, in order. They count against the limit of the
 * stream, and that of all streams, until they are taken.
 */
export class HeldResults {
  bytes = 0;
  private pieces: Piece[] = [];

  constructor(private readonly http: HttpContext) {}

  /** Returns false, and adds nothing, if the result would exceed a limit. */
  add(outcome: ItemOutcome): boolean {
    const { http } = this;
    const line = lineOf(outcome);
    const isRedacted = hasData(outcome);
    const replacement = isRedacted && outcome.kind === 'written' ? lineOf(withoutSiblings(outcome)) : undefined;
    const bytes = Buffer.byteLength(line) + (isRedacted ? REDACTION_BYTES + (replacement?.length ?? 0) : 0);
    if (this.bytes + bytes > STREAM_HELD_BYTES_MAX) return false;
    if (http.heldResultBytes + bytes > HELD_RESULTS_SHARE * http.options.limits.bodyBytes) return false;
    const { piece, lines } = this.openPiece();
    if (isRedacted) piece.redactions.set(lines.length, replacement);
    lines.push(line);
    piece.bytes += bytes;
    if (piece.bytes >= PIECE_BYTES) piece.lines = Buffer.from(lines.join(''));
    this.count(bytes);
    return true;
  }

  /** Removes the oldest results; undefined if there are none. After a `rejection`, they lack what was read. */
  take(rejection: StoreError | undefined): Buffer | string | undefined {
    const piece = this.pieces.shift();
    if (piece === undefined) return undefined;
    this.count(-piece.bytes);
    const { lines, redactions } = piece;
    const text = Array.isArray(lines) ? lines.join('') : lines;
    if (rejection === undefined) return text;
    const rejected = lineOf({ kind: 'failed', error: rejection });
    const redact = (line: string, index: number) =>
      redactions.has(index) ? (redactions.get(index) ?? rejected) : line;
    return text
      .toString()
      .split(/(?<=\n)/)
      .map(redact)
      .join('');
  }

  clear(): void {
    this.pieces = [];
    this.count(-this.bytes);
  }

  private openPiece(): { readonly piece: Piece; readonly lines: string[] } {
    const last = this.pieces.at(-1);
    if (last !== undefined && Array.isArray(last.lines)) return { piece: last, lines: last.lines };
    const lines: string[] = [];
    const piece: Piece = { lines, redactions: new Map(), bytes: 0 };
    this.pieces.push(piece);
    return { piece, lines };
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    this.http.heldResultBytes += bytes;
  }
}
