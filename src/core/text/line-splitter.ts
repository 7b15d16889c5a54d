const NEWLINE = 0x0a;

/** Windows tools end a line with a carriage return, and begin even an empty file with a byte order mark. */
const isBlank = (line: Buffer): boolean => line.length <= 4 && /^\uFEFF?\r?$/.test(line.toString());

/** Splits a byte stream into lines, and skips blank ones. Buffers at most one line of up to `lineBytesMax`. */
export class LineSplitter {
  bufferedBytes = 0;
  /** The number of lines so far, including blank ones and the one that `take` is called with. */
  count = 0;
  private chunks: Buffer[] = [];
  private isTooLong = false;

  /** `take` gets each line without its newline, or undefined for a line longer than `lineBytesMax`. */
  constructor(
    private readonly lineBytesMax: number,
    private readonly onLine: (line: Buffer | undefined) => void,
  ) {}

  /** `continues` is asked after each line, even a blank one. Returns the rest of the chunk if it has said no. */
  push(chunk: Buffer, continues: () => boolean = () => true): Buffer | undefined {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      this.buffer(chunk.subarray(start, end));
      this.end();
      start = end + 1;
      if (!continues() && start < chunk.length) return chunk.subarray(start);
    }
    if (start < chunk.length) this.buffer(chunk.subarray(start));
    return undefined;
  }

  /** Ends the current line. Call it at the end of the stream too, since the last line may lack its newline. */
  end(): void {
    const [first] = this.chunks;
    const line =
      this.chunks.length === 1 && first !== undefined ? first : Buffer.concat(this.chunks, this.bufferedBytes);
    const { isTooLong } = this;
    this.count++;
    this.chunks = [];
    this.bufferedBytes = 0;
    this.isTooLong = false;
    if (isTooLong) this.onLine(undefined);
    else if (!isBlank(line)) this.onLine(line);
  }

  private buffer(piece: Buffer): void {
    if (this.isTooLong) return;
    this.chunks.push(piece);
    this.bufferedBytes += piece.length;
    if (this.bufferedBytes <= this.lineBytesMax) return;
    this.isTooLong = true;
    this.chunks = [];
    this.bufferedBytes = 0;
  }
}
