/** Consumes a request's body. */
export interface BodyReader {
  onPiece(piece: Buffer): void;
  onEnd(): void;
}

/** A request as it was sent. Its body may still be arriving, and waits here until it has a reader. */
export class IncomingRequest {
  /** Whether all of it has been parsed. */
  isComplete = false;
  /** Called when the rest of the body is wanted. */
  onDemand: (() => void) | undefined;
  private readonly pieces: Buffer[] = [];
  private reader: BodyReader | undefined;
  private isPaused = false;

  constructor(
    readonly method: string,
    readonly target: string,
    readonly isHttp11: boolean,
    /** Alternating names and values. Each character is one byte. */
    readonly rawHeaders: readonly string[],
    /** Whether the client wants the connection to stay open. */
    readonly keepsAlive: boolean,
  ) {}

  /** The first header with this name, which is in lower case. Slower than `RequestContext.headers`. */
  header(name: string): string | undefined {
    const index = this.rawHeaders.findIndex((text, i) => i % 2 === 0 && text.toLowerCase() === name);
    return index < 0 ? undefined : this.rawHeaders[index + 1];
  }

  /** Whether the client may be waiting for `100 Continue` before it sends its body. */
  get expectsContinue(): boolean {
    return !this.isComplete && this.isHttp11 && /\b100-continue\b/i.test(this.header('expect') ?? '');
  }

  /** Whether more of the body would be consumed at once. */
  get wantsBody(): boolean {
    return this.reader !== undefined && !this.isPaused;
  }

  get hasUnreadPieces(): boolean {
    return this.pieces.length > 0;
  }

  add(piece: Buffer): void {
    this.pieces.push(piece);
  }

  end(): void {
    this.isComplete = true;
  }

  /** Gives the body to this reader, instead of an earlier one. It may be called before this method returns. */
  read(reader: BodyReader): void {
    this.reader = reader;
    this.resume();
  }

  /** Drops the rest of the body. */
  discard(): void {
    this.read(DISCARDING);
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    this.deliver();
    if (!this.isComplete) this.onDemand?.();
  }

  /** Gives the reader what has been parsed, unless it pauses. */
  deliver(): void {
    while (this.reader !== undefined && !this.isPaused) {
      const { reader } = this;
      const piece = this.pieces.shift();
      if (piece !== undefined) reader.onPiece(piece);
      else if (!this.isComplete) return;
      else {
        this.reader = undefined;
        reader.onEnd();
      }
    }
  }
}

const DISCARDING: BodyReader = { onPiece() {}, onEnd() {} };
