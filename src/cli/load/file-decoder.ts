import { TextDecoder } from 'node:util';
import { encodingOf } from '../../core/text/text-encoding.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';

export interface TextReader {
  /** May modify the buffer. */
  push(text: Buffer): void | Promise<void>;
  end(): void | Promise<void>;
}

/** Detects a file's encoding and format from its first bytes, and passes it as UTF-8 to the reader for that format. */
export class FileDecoder {
  /** Buffered until the format can be detected. */
  private beginning: Buffer | undefined = Buffer.alloc(0);
  private decoder: TextDecoder | undefined;
  private reader: TextReader | undefined;

  /**
   * `readerOf` gets the first characters: at least two that are not whitespace, unless the file has fewer. Without an
   * `encoding`, the file must be UTF-8 or UTF-16.
   */
  constructor(
    private readonly readerOf: (beginning: string) => TextReader,
    private readonly encoding?: string,
  ) {}

  /** May modify the buffer. Errors: FatalError, if the file has another encoding, and those of the reader. */
  async push(chunk: Buffer): Promise<void> {
    if (this.beginning === undefined) return this.take(chunk);
    this.beginning = Buffer.concat([this.beginning, chunk]);
    const isDetectable = this.beginning.length > 1 && DETECTABLE.test(this.firstCharacters(this.beginning));
    if (isDetectable || this.beginning.length >= BEGINNING_BYTES) await this.begin(this.beginning);
  }

  async end(): Promise<void> {
    if (this.beginning !== undefined) await this.begin(this.beginning);
    await this.reader?.end();
  }

  private async begin(beginning: Buffer): Promise<void> {
    const characters = this.firstCharacters(beginning);
    const encoding = this.encoding ?? encodingOf(beginning);
    if (encoding !== 'utf-8') this.decoder = new TextDecoder(encoding, { fatal: true });
    this.reader = this.readerOf(characters);
    this.beginning = undefined;
    const hasMark = this.decoder === undefined && beginning.indexOf(UTF8_BOM) === 0;
    await this.take(beginning.subarray(hasMark ? UTF8_BOM.length : 0));
  }

  private async take(chunk: Buffer): Promise<void> {
    await this.reader?.push(this.decoder === undefined ? chunk : decoded(this.decoder, chunk));
  }

  private firstCharacters(file: Buffer): string {
    // Streaming, because the chunk may end within a character.
    const decoder = new TextDecoder(this.encoding ?? encodingOf(file));
    return decoder.decode(file.subarray(0, BEGINNING_BYTES), { stream: true });
  }
}

function decoded(decoder: TextDecoder, chunk: Buffer): Buffer {
  try {
    return Buffer.from(decoder.decode(chunk, { stream: true }));
  } catch (cause) {
    const message = `the file begins as ${decoder.encoding}, but is not valid ${decoder.encoding} further on`;
    throw new FatalError(message, EXIT.error, { cause });
  }
}

const UTF8_BOM = Buffer.from('\ufeff');
/**
 * An array; a line that is one flat object; any other object up to its second line; or any two other characters that do
 * not begin a comment.
 */
const DETECTABLE = /^\s*(?:\[|\{[^[{\r\n]*\}[\r\n]|\{[^\r\n]*[\r\n]\s*\S|[^\s#/{-]\s*\S)/;
/** Detection ends here, even if there was only whitespace. */
const BEGINNING_BYTES = 4096;
