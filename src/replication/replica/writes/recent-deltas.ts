import { ByteReader, ByteWriter, bufferOf } from '../../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { dotSetOf, dotsIn, EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import {
  type HintedWrites,
  hintedWrites,
  mergeAllHinted,
  readHinted,
  writeHinted,
} from '../../../core/causality/hinted-writes.ts';
import { statsOf } from '../../../core/versions/sibling-stats.ts';
import type { KeyAddress } from '../messages/key-address.ts';

/** Keys up to this size cost little to send whole. */
const SMALL_KEY_BYTES = 1024;
const GENERATION_BYTES = 4 * 1024 * 1024;
/** The approximate memory of an entry, beside its name and its delta. */
const ENTRY_BYTES = 200;

/**
 * The deltas of the latest operations on large CRDTs, whoever has coordinated them: the delta buffer of Almeida, Shoker
 * and Baquero, "Delta State Replicated Data Types" (JPDC 2018).
 *
 * With several coordinators, a delta often overtakes one that it builds on. Its receiver then gets those that it lacks
 * from here, instead of the whole value. They are passed on unchanged, and only within their epoch. So they have the
 * effect of the original messages, and meet the same checks.
 *
 * It is in memory, and may forget any delta at any time.
 */
export class RecentDeltas {
  /**
   * Encoded, under each of their dots. When the newer generation is full, it replaces the older one. They are byte
   * strings (latin1), because a small buffer would keep a slab of 8 KiB from Node's pool alive.
   */
  private newer = new Map<string, string>();
  private older = new Map<string, string>();
  private newerBytes = 0;
  private readonly out = new ByteWriter();
  /** How many deltas were passed on, since the start. */
  relayed = 0;

  constructor(private readonly smallKeyBytes = SMALL_KEY_BYTES) {}

  areKeptFor({ siblings }: Container): boolean {
    return statsOf(siblings).bytes > this.smallKeyBytes;
  }

  add(address: KeyAddress, delta: Container, dots: readonly Dot[]): void {
    const writes = hintedWrites(delta, dotSetOf(dots));
    writeHinted(this.out.reset(), writes);
    const encoded = bufferOf(this.out.view()).toString('latin1');
    this.newerBytes += encoded.length;
    for (const dot of dotsIn(writes.dots)) {
      // A single delta is preferred to a merge of several, which would grow each time that it is passed on.
      const name = nameOf(address, dot);
      if (encoded.length < (this.get(name)?.length ?? Number.POSITIVE_INFINITY)) this.newer.set(name, encoded);
      this.newerBytes += ENTRY_BYTES + name.length;
    }
    if (this.newerBytes > GENERATION_BYTES) [this.older, this.newer, this.newerBytes] = [this.newer, new Map(), 0];
  }

  /** The deltas of these writes to the key, as one. Undefined if one is not kept. */
  merged(address: KeyAddress, dots: readonly Dot[]): HintedWrites | undefined {
    const found = new Set<string>();
    for (const dot of dots) {
      const encoded = this.get(nameOf(address, dot));
      if (encoded === undefined) return undefined;
      found.add(encoded);
    }
    this.relayed += found.size;
    return mergeAllHinted([NO_WRITES, ...Array.from(found, decode)]);
  }

  private get(name: string): string | undefined {
    return this.newer.get(name) ?? this.older.get(name);
  }
}

const NO_WRITES: HintedWrites = { dots: EMPTY_DOTS, container: EMPTY_CONTAINER };

const decode = (encoded: string): HintedWrites => readHinted(new ByteReader(Buffer.from(encoded, 'latin1')));

const nameOf = ({ epoch, key }: KeyAddress, { actor, counter }: Dot): string => `${epoch} ${actor} ${counter} ${key}`;
