import { ByteReader } from '../../../core/bytes.ts';
import { type HintDelta, mergeAllHinted, mergeHinted } from '../../../core/causality/hinted-writes.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import { tryRead } from '../partition/record-errors.ts';
import {
  DELTAS,
  damagedHint,
  decodeHint,
  deltaKey,
  encodeHint,
  HINTS,
  type HintHeader,
  type HintRecord,
  parseDeltaKey,
  readHeader,
} from './hint-format.ts';

/** A hint, and the size of all its records. */
export interface SizedHint extends HintRecord {
  readonly bytes: number;
}

/** A change of a hint's records that is encoded, but not stored yet. Valid until the next one is prepared. */
export interface PreparedChange {
  /** The size of all its records afterwards. */
  readonly bytes: number;
  /** Stores the change and `others` in one step. */
  apply(others?: readonly MetaChange[]): Sequence;
}

/** The deltas that follow a hint's first record. */
interface Deltas {
  readonly count: number;
  readonly bytes: number;
  /** Each counts with its size, or with that of the versions that it has replaced, if those were larger. */
  readonly weight: number;
}

const NO_DELTAS: Deltas = { count: 0, bytes: 0, weight: 0 };
/** A hint of about this size is rewritten in any case. */
const SMALL_BYTES = 128;
const CACHE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Stores hints by their names, at a cost in proportion to each change: a large hint is a record and a log of deltas.
 *
 * 1. A hint is the merge of all its records. If one is unreadable or missing, so is the hint.
 * 2. It is rewritten as one record once its deltas, or the versions that they have replaced, are as large as the first
 *    record. So its records take about twice its size at most, and a rewrite costs about as much as the deltas did.
 */
export class HintRecords {
  private readonly deltas = new Map<string, Deltas>();
  /** Hints with deltas, decoded. The one that was changed or decoded last comes last. */
  private readonly cache = new Map<string, SizedHint>();
  private cachedBytes = 0;

  constructor(private readonly store: Store) {}

  /** Visits the hints of earlier processes. Call it first. Errors: storage-failed, if the store cannot be read at all. */
  load(visit: (name: string, found: (HintHeader & { readonly bytes: number }) | StoreError) => void): void {
    this.store.visitMeta(DELTAS, (name, value) => {
      const { hint, number } = parseDeltaKey(name);
      const { count, bytes } = this.deltasOf(hint);
      const size = name.length + (value?.length ?? 0);
      this.deltas.set(hint, { count: Math.max(count, number), bytes: bytes + size, weight: bytes + size });
    });
    const orphans = new Set(this.deltas.keys());
    this.store.visitMeta(HINTS, (name, value) => {
      orphans.delete(name);
      if (value === undefined) return visit(name, damagedHint());
      const header = tryRead(() => readHeader(new ByteReader(value)));
      visit(
        name,
        header instanceof StoreError ? header : { ...header, bytes: value.length + this.deltasOf(name).bytes },
      );
    });
    for (const name of orphans) visit(name, damagedHint());
  }

  read(name: string): SizedHint | StoreError {
    return this.cache.get(name) ?? tryRead(() => this.decode(name));
  }

  /** The hint as one record. Errors: storage-failed. */
  whole(name: string): Uint8Array | undefined {
    if (!this.deltas.has(name)) return this.store.meta(name);
    const hint = this.read(name);
    if (hint instanceof StoreError) throw hint;
    return Uint8Array.from(encodeHint(hint));
  }

  /** Undefined if the hint is to be rewritten instead. `before` must have been read in this tick. */
  prepareAppend(name: string, before: SizedHint, { writes, replacedBytes }: HintDelta): PreparedChange | undefined {
    const earlier = this.deltasOf(name);
    const spareBytes = before.bytes - earlier.bytes - earlier.weight - SMALL_BYTES;
    if (replacedBytes >= spareBytes) return undefined;
    const key = deltaKey(name, earlier.count + 1);
    const value = Uint8Array.from(encodeHint({ ...before, writes }));
    const size = key.length + value.length;
    if (size > spareBytes) return undefined;
    const bytes = before.bytes + size;
    const apply: PreparedChange['apply'] = (others = []) => {
      const sequence = this.store.applyMeta([{ key, value }, ...others]);
      this.deltas.set(name, {
        count: earlier.count + 1,
        bytes: earlier.bytes + size,
        weight: earlier.weight + Math.max(size, replacedBytes),
      });
      // Decoded again, because the versions of `writes` may be views into a message.
      this.remember(name, { ...before, writes: mergeHinted(before.writes, decodeHint(value).writes), bytes });
      return sequence;
    };
    return { bytes, apply };
  }

  prepareRewrite(name: string, hint: HintRecord): PreparedChange {
    const value = encodeHint(hint);
    return { bytes: value.length, apply: (others) => this.replace(name, value, others) };
  }

  remove(name: string): void {
    this.replace(name, undefined);
  }

  private replace(name: string, value: Uint8Array | undefined, others: readonly MetaChange[] = []): Sequence {
    const removals = this.deltaKeysOf(name).map((key) => ({ key, value: undefined }));
    const sequence = this.store.applyMeta([{ key: name, value }, ...removals, ...others]);
    this.deltas.delete(name);
    this.forget(name);
    return sequence;
  }

  /** Errors: storage-failed, DecodeError. */
  private decode(name: string): SizedHint {
    const first = this.recordAt(name);
    const record = decodeHint(first);
    if (!this.deltas.has(name)) return { ...record, bytes: first.length };
    const deltas = this.deltaKeysOf(name).map((key) => decodeHint(this.recordAt(key)).writes);
    const writes = mergeHinted(record.writes, mergeAllHinted(deltas));
    const hint = { ...record, writes, bytes: first.length + this.deltasOf(name).bytes };
    this.remember(name, hint);
    return hint;
  }

  private recordAt(key: string): Uint8Array {
    const value = this.store.meta(key);
    if (value === undefined) throw damagedHint();
    return value;
  }

  private deltasOf(name: string): Deltas {
    return this.deltas.get(name) ?? NO_DELTAS;
  }

  private deltaKeysOf(name: string): readonly string[] {
    return Array.from({ length: this.deltasOf(name).count }, (_, index) => deltaKey(name, index + 1));
  }

  private remember(name: string, hint: SizedHint): void {
    this.forget(name);
    for (const oldest of this.cache.keys()) {
      if (this.cachedBytes + hint.bytes <= CACHE_BYTES_MAX) break;
      this.forget(oldest);
    }
    this.cache.set(name, hint);
    this.cachedBytes += hint.bytes;
  }

  private forget(name: string): void {
    this.cachedBytes -= this.cache.get(name)?.bytes ?? 0;
    this.cache.delete(name);
  }
}
