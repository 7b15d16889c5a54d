import { bufferOf } from '../../core/bytes.ts';
import { Semaphore } from '../../core/semaphore.ts';
import { type ListedLines, NEWLINE } from './listing.ts';
import { PAGES_MAX, type ScanPosition } from './scan.ts';

const LINES_MAX = 1000;
/** The memory limit for the lines of all partitions. Beyond that there are a few pages, and the next line. */
const HELD_BYTES = 128 * 1024 * 1024;
const CHUNK_BYTES = 256 * 1024;

/**
 * K-way merge: yields the lines of a whole bucket in the order of the keys' UTF-8 bytes. Pages of several partitions
 * are fetched in parallel. Each partition is in order, so its next line is compared with those of the others.
 *
 * The more partitions there are, and the longer the lines, the smaller the pages. A page that exceeds the memory limit
 * is dropped, and fetched again when its first line is the next one.
 *
 * `partitions`: how many can have keys of the listing, which is all or one.
 */
export async function* linesInOrder(
  list: (position: ScanPosition) => Promise<ListedLines>,
  partitions: () => Promise<number>,
  heldBytes = HELD_BYTES,
): AsyncGenerator<ListedLines, void> {
  const first = await list({ limit: LINES_MAX });
  yield first;
  if (first.cursor === undefined) return;
  const positions = positionsAfter(first.cursor, await partitions());
  const controller = new AbortController();
  const listPage = (position: ScanPosition) => list({ ...position, signal: controller.signal });
  const pages = new Pages(listPage, first, heldBytes, positions.length);
  const queue: PartitionLines[] = [];
  let chunk: Uint8Array[] = [];
  let bytes = 0;
  const takeChunk = (): ListedLines => {
    const taken = { lines: Buffer.concat(chunk, bytes), count: chunk.length, complete: pages.areComplete };
    chunk = [];
    bytes = 0;
    return pages.areDegraded ? { ...taken, degraded: true } : taken;
  };
  try {
    const all = positions.map((position) => new PartitionLines(pages, position));
    await Promise.all(all.map((one) => one.fetch()));
    for (const one of all) enqueue(queue, one);
    for (let next = queue.pop(); next !== undefined; next = queue.pop()) {
      if (next.hasLine) {
        const line = next.take();
        chunk.push(line);
        bytes += line.length;
        if (!next.hasLine) await next.fetch();
      } else await next.fetch({ isNext: true });
      enqueue(queue, next);
      if (bytes >= CHUNK_BYTES) yield takeChunk();
    }
    yield takeChunk();
  } finally {
    controller.abort();
  }
}

/** Where the rest of each partition begins. If the keys lie in only one, the node knows which. */
function positionsAfter(cursor: string, partitions: number): ScanPosition[] {
  if (partitions === 1) return [{ cursor }];
  return Array.from({ length: partitions }, (_, i) => ({ partition: i, cursor }));
}

/** Fetches a limited number of pages concurrently, in FIFO order. */
class Pages {
  areComplete = true;
  areDegraded = false;
  private readonly permits = new Semaphore(PAGES_MAX);
  private heldBytes = 0;
  private readonly seen: { lines: number; bytes: number };

  constructor(
    private readonly list: (position: ScanPosition) => Promise<ListedLines>,
    { count, lines }: ListedLines,
    private readonly heldBytesMax: number,
    private readonly partitions: number,
  ) {
    this.seen = { lines: count, bytes: lines.length };
  }

  get hasCapacity(): boolean {
    return this.heldBytes <= this.heldBytesMax;
  }

  /** The page counts against the memory limit until it is {@link drop}ped. */
  async fetch(position: ScanPosition): Promise<ListedLines> {
    await new Promise<void>((start) => this.permits.acquire({ start }));
    try {
      const page = await this.list({ ...position, limit: this.limit });
      this.areComplete &&= page.complete;
      this.areDegraded ||= page.degraded === true;
      this.heldBytes += page.lines.length;
      this.seen.lines += page.count;
      this.seen.bytes += page.lines.length;
      return page;
    } finally {
      this.permits.release();
    }
  }

  drop(lines: Uint8Array): void {
    this.heldBytes -= lines.length;
  }

  /** Allows for two pages of each partition: the current one, and the next one. */
  private get limit(): number {
    const lineBytes = this.seen.bytes / Math.max(1, this.seen.lines);
    return Math.max(1, Math.min(LINES_MAX, Math.floor(this.heldBytesMax / (2 * this.partitions * lineBytes))));
  }
}

class PartitionLines {
  /** The key of the next line: see {@link keyAt}. Undefined: there is none. */
  key: string | undefined;
  private page: Buffer = NO_LINES;
  private at = 0;
  private position: ScanPosition | undefined;
  private ahead: Promise<ListedLines> | undefined;

  constructor(
    private readonly pages: Pages,
    position: ScanPosition,
  ) {
    this.position = position;
  }

  get hasLine(): boolean {
    return this.at < this.page.length;
  }

  take(): Uint8Array {
    const { page, at } = this;
    if (at === 0) this.fetchAhead();
    this.at = page.indexOf(NEWLINE, at) + 1;
    if (this.hasLine) this.key = keyAt(page, this.at);
    return page.subarray(at, this.at);
  }

  private fetchAhead(): void {
    if (this.position === undefined || !this.pages.hasCapacity) return;
    this.ahead = this.pages.fetch(this.position);
    // Its error is thrown when the page is due.
    this.ahead.catch(() => {});
  }

  /** Advances to the next page that has lines. `isNext`: it is kept even beyond the memory limit. */
  async fetch({ isNext = false } = {}): Promise<void> {
    this.drop();
    this.key = undefined;
    while (this.position !== undefined && !this.hasLine) {
      const { partition } = this.position;
      const { lines, cursor } = await (this.ahead ?? this.pages.fetch(this.position));
      this.ahead = undefined;
      this.position = cursor === undefined ? undefined : { partition, cursor };
      this.page = bufferOf(lines);
      if (!this.hasLine) continue;
      this.key = keyAt(this.page, 0);
      if (isNext || this.pages.hasCapacity) return;
      this.drop();
      this.position = { partition, start: Buffer.from(this.key, 'latin1').toString('utf8') };
      return;
    }
  }

  private drop(): void {
    this.pages.drop(this.page);
    this.page = NO_LINES;
    this.at = 0;
  }
}

const NO_LINES = Buffer.alloc(0);
/** Every line begins like this: the key is the first field. */
const HEAD = '{"key":';
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

/** The key of the line at `start`, with one character per UTF-8 byte, so that strings compare like the bytes. */
function keyAt(lines: Buffer, start: number): string {
  const from = start + HEAD.length + 1;
  let end = from;
  let isEscaped = false;
  for (; lines[end] !== QUOTE && end < lines.length; end++) {
    if (lines[end] !== BACKSLASH) continue;
    isEscaped = true;
    end++;
  }
  if (!isEscaped) return lines.toString('latin1', from, end);
  return Buffer.from(String(JSON.parse(lines.toString('utf8', from - 1, end + 1))), 'utf8').toString('latin1');
}

/** Inserts the partition into the priority queue by its next line: the last element has the first line of all. */
function enqueue(queue: PartitionLines[], one: PartitionLines): void {
  const { key } = one;
  if (key === undefined) return;
  let [from, to] = [0, queue.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if ((queue[middle]?.key ?? '') > key) from = middle + 1;
    else to = middle;
  }
  queue.splice(from, 0, one);
}
