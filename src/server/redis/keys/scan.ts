import { hasPartitionKeys } from '../../../core/bucket-name.ts';
import { numberIn, Options } from '../commands/arguments.ts';
import { CommandError, SYNTAX } from '../commands/command-error.ts';
import { type Glob, glob } from '../commands/glob.ts';
import type { Reply } from '../protocol/reply.ts';
import { type KeySpace, matchingName, NAMES_BYTES_MAX, PAGE_KEYS, page } from './key-space.ts';

const PARTITION_TOO_LARGE = 'ERR a partition has too many keys for one reply: narrow MATCH, or list them over HTTP';
const COUNT = 10;
/** Fraction of the request timeout after which `SCAN` returns early. */
const SCAN_SHARE = 0.25;
/** A page has so many keys beyond `COUNT`, so that its whole partitions are mostly enough. A reply may have them all. */
const SPARE_KEYS = 16;
/** While too few keys match, each page is this many times as long as the last. */
const GROWTH = 8;

/**
 * A stateless scan: the cursor is the next partition's number, so any node can continue, and no key is skipped. A reply
 * has whole partitions: `COUNT` says how many keys are enough. A database with few keys fits into one reply.
 */
export async function scan(space: KeySpace, [text = '', ...args]: readonly string[]): Promise<Reply> {
  const { clock, limits } = space.service.options;
  const { pattern, count, type } = scanOptions(args);
  const partitions = space.service.api.partitionCount();
  if (!/^\d{1,19}$/.test(text)) throw new CommandError('ERR invalid cursor');
  const first = Number(text);
  if (first >= partitions) return ['0', []];
  const endMs = clock.monotonicMs() + SCAN_SHARE * limits.requestTimeoutMs;
  // Without partition keys, a partition has only its share of the keys.
  const reply = new ScanReply(first, hasPartitionKeys(space.bucket) ? NAMES_BYTES_MAX : Number.POSITIVE_INFINITY);
  let limit = first === 0 ? PAGE_KEYS : Math.min(PAGE_KEYS, count + SPARE_KEYS);
  let cursor: string | undefined;
  let end = partitions;
  for (;;) {
    const where = { order: 'partition', partition: first, partitionCount: end - first, cursor, limit } as const;
    const { entries, cursor: next, nextPartition = end } = await page(space, { pattern, type, ...where });
    const isAll = first === 0 && cursor === undefined && next === undefined;
    for (const entry of entries) {
      if (reply.moveTo(entry.partition ?? first) && reply.size >= count + SPARE_KEYS && !isAll)
        return reply.wholePartitions();
      const name = matchingName(entry, pattern, type);
      if (name !== undefined && !reply.add(name)) return reply.wholePartitions();
    }
    const isEnough = reply.size >= count || clock.monotonicMs() >= endMs;
    const hasMoved = reply.moveTo(nextPartition);
    if (nextPartition === partitions) return ['0', reply.names];
    if (next === undefined || reply.wholeCount >= count || (hasMoved && isEnough)) return reply.wholePartitions();
    if (isEnough) end = nextPartition + 1;
    limit = isEnough ? PAGE_KEYS : Math.min(PAGE_KEYS, GROWTH * limit);
    cursor = next;
  }
}

/** The names of some whole partitions, followed by those of the one that is being listed. */
class ScanReply {
  readonly names: string[] = [];
  /** How many of them are of whole partitions. */
  wholeCount = 0;

  constructor(
    private partition: number,
    private leftBytes: number,
  ) {}

  get size(): number {
    return this.names.length;
  }

  /** Whether that ends a partition. */
  moveTo(partition: number): boolean {
    if (partition === this.partition) return false;
    this.partition = partition;
    this.wholeCount = this.size;
    return true;
  }

  /** False if the name does not fit. Errors: CommandError if its partition alone is too large. */
  add(name: string): boolean {
    this.leftBytes -= name.length;
    if (this.leftBytes >= 0) this.names.push(name);
    else if (this.wholeCount === 0) throw new CommandError(PARTITION_TOO_LARGE);
    return this.leftBytes >= 0;
  }

  wholePartitions(): Reply {
    return [String(this.partition), this.names.slice(0, this.wholeCount)];
  }
}

function scanOptions(args: readonly string[]) {
  const options = new Options(args);
  let [pattern, count, type]: [Glob, number, string | undefined] = [glob('*'), COUNT, undefined];
  for (let option = options.next(); option !== undefined; option = options.next()) {
    if (option === 'MATCH') pattern = glob(options.value());
    else if (option === 'COUNT') count = numberIn(options.value());
    else if (option === 'TYPE') type = options.value().toLowerCase();
    else throw new CommandError(SYNTAX);
  }
  if (count < 1) throw new CommandError(SYNTAX);
  return { pattern, count, type };
}
