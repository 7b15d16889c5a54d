import { StoreError } from '../../contracts/errors.ts';
import type { Clock, Logger, MetaChange, Sequence, Store } from '../../contracts/ports.ts';
import { ByteReader } from '../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER } from '../../core/causality/container.ts';
import { type DotSet, EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { type HintedWrites, mergeHinted, sameHinted } from '../../core/causality/hinted-writes.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import type { MemberNumber, ObjectKey, Partition } from '../../core/ids.ts';
import type { KeyAddress } from '../messages/key-address.ts';
import { tryRead } from '../partition/damaged-records.ts';
import {
  DamagedHints,
  damagedHint,
  decodeHint,
  encodeHint,
  HINTS,
  type HintHeader,
  type HintKind,
  type HintRecord,
  hintKey,
  parseHintKey,
  readHeader,
} from './hint-records.ts';

interface HintEntry extends HintHeader {
  /** The space that the hint takes in the store and in memory. */
  readonly bytes: number;
  /**
   * Changes with the hint. It must be durable before the hint leaves this node (rules sync-flushed-only,
   * reply-after-flush); 0 if it already is.
   */
  readonly sequence: Sequence;
}

export interface StoredHint extends HintEntry, HintedWrites {
  readonly target: MemberNumber;
  readonly key: ObjectKey;
}

export type HintChanged = (
  hint: Pick<StoredHint, 'target' | 'partition' | 'key'>,
  before: Container,
  after: Container,
) => void;

export interface HintTotals {
  readonly target: MemberNumber;
  readonly count: number;
  readonly bytes: number;
  /** In ms since 1970. */
  readonly oldestMs: number;
}

interface TargetHints {
  bytes: number;
  /** Oldest first. */
  readonly entries: Map<ObjectKey, HintEntry>;
  /** See {@link HintStore.expedite}. */
  readonly expedited: Set<ObjectKey>;
}

/** The approximate memory of an entry, beside its key and record. */
const ENTRY_BYTES = 200;
/** Optional hints are accepted only while less than this share of the space is used. */
const OPTIONAL_SHARE = 0.5;

/**
 * Hinted handoff (Dynamo 4.6): this node's hints, one merged record for each unreachable owner and key, in the node's
 * own store. Only an index is in memory.
 *
 * 1. A hint stays until {@link HintStore.delivered} names the very state that was delivered. Nothing expires.
 * 2. At the limit of `bytesMax` new hints are rejected, and none is dropped (rule hints-never-expire).
 * 3. The hints for one owner are listed in the order in which they were created. One that was unreadable for a while
 *    comes last.
 * 4. An unreadable hint is set aside and does not block others (rule isolate-damage). Its record stays in the store.
 *    Until it can be read, this node serves no reads or writes of its key: either would treat the hint as absent.
 * 5. Retirements and the examination of a folder miss a hint while it is unreadable. If it has a write that may have
 *    been retired as lost (rule agreed-retirement), it is neither served nor extended: its context would delete live
 *    values, and no owner would accept it.
 */
export class HintStore {
  private readonly targets = new Map<MemberNumber, TargetHints>();
  private isClosed = false;
  private emptiedMs: number;
  readonly damaged: DamagedHints;
  bytes = 0;
  /** The number of hints that were rejected for lack of space, since the start. */
  rejected = 0;
  /** The number of hints that were delivered and removed, since the start. */
  removed = 0;

  /** Loads the hints of earlier processes. Errors: storage-failed, if the store cannot be read at all. */
  constructor(
    private readonly store: Store,
    private readonly clock: Clock,
    readonly bytesMax: number,
    logger: Logger,
    private readonly changed: HintChanged = () => {},
    private readonly hasStrays: (partition: Partition, dots: DotSet) => boolean = () => false,
  ) {
    this.emptiedMs = clock.monotonicMs();
    this.damaged = new DamagedHints(clock, logger);
    this.load();
  }

  get count(): number {
    return this.totals().reduce((sum, { count }) => sum + count, 0);
  }

  /** Whether nothing is left to deliver, nor any hint that may still become readable. */
  get isEmpty(): boolean {
    return this.targets.size === 0 && !this.damaged.mayBeReadLater;
  }

  get emptySinceMs(): number | undefined {
    return this.isEmpty ? this.emptiedMs : undefined;
  }

  totals(): readonly HintTotals[] {
    return Array.from(this.targets, ([target, { entries, bytes }]) => {
      const [oldest] = entries.values();
      return { target, count: entries.size, bytes, oldestMs: oldest?.createdMs ?? 0 };
    });
  }

  /**
   * Merges the writes into the target's hint, and stores `extraChanges` in the same step. The returned sequence must be
   * durable before the hint counts. Undefined if there is no space or the node is stopping; nothing was stored. Errors:
   * storage-failed, also if the current hint cannot be read and so must not be overwritten.
   */
  add(
    target: MemberNumber,
    { partition, key }: KeyAddress,
    writes: HintedWrites,
    kind: HintKind,
    extraChanges: readonly MetaChange[] = [],
  ): Sequence | undefined {
    if (this.isClosed) return undefined;
    const before = this.hint(target, key);
    if (this.damaged.has(target, key)) throw damagedHint();
    if (before !== undefined) this.checkNotStray(before);
    const merged = before === undefined ? writes : mergeHinted(before, writes);
    const header = {
      partition,
      createdMs: before?.createdMs ?? this.clock.wallMs(),
      kind: before?.kind === 'required' ? before.kind : kind,
    };
    if (before !== undefined && before.kind === header.kind && sameHinted(before, merged)) return before.sequence;
    const value = encodeHint({ ...header, writes: merged });
    if (!this.hasSpace(bytesOf(key, value) - (before?.bytes ?? 0), kind)) {
      this.rejected++;
      return undefined;
    }
    const sequence = this.write(target, key, header, value, extraChanges);
    this.changed({ target, partition, key }, before?.container ?? EMPTY_CONTAINER, merged.container);
    return sequence;
  }

  /**
   * Replaces the siblings of a hint after some have expired. Its dots and context stay, so the owner learns what is
   * gone. The hint must have been read in this tick, or a change since then would be overwritten.
   */
  reduce({ target, key, dots, container, partition, createdMs, kind }: StoredHint, siblings: readonly Sibling[]): void {
    if (this.isClosed) return;
    const header = { partition, createdMs, kind };
    const value = encodeHint({ ...header, writes: { dots, container: { ...container, siblings } } });
    this.write(target, key, header, value);
  }

  /** Stores an optional hint, unless the node is short of any resource. */
  addOptional(target: MemberNumber, address: KeyAddress, writes: HintedWrites): void {
    try {
      if (this.store.isBehind || !this.store.hasSpaceFor(0)) this.rejected++;
      else this.add(target, address, writes, 'optional');
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.rejected++;
    }
  }

  /**
   * Merges the key's hints for all targets. `sequence` must be durable before a reply. Errors: storage-failed (rule
   * loss-is-noticed).
   */
  mergedHint(key: ObjectKey): (HintedWrites & { readonly sequence: Sequence }) | undefined {
    const hints = this.hintsOf(key);
    if (this.damaged.hasAny(key)) throw damagedHint();
    if (hints.length === 0) return undefined;
    for (const hint of hints) this.checkNotStray(hint);
    const nothing: HintedWrites = { dots: EMPTY_DOTS, container: EMPTY_CONTAINER };
    return { ...hints.reduce(mergeHinted, nothing), sequence: Math.max(...hints.map(({ sequence }) => sequence)) };
  }

  hintsOf(key: ObjectKey, except?: MemberNumber): readonly StoredHint[] {
    const targets = [...this.targets.keys()].filter((target) => target !== except);
    return targets.flatMap((target) => this.hint(target, key) ?? []);
  }

  /** Undefined if there is none, or if it is unreadable and now set aside. */
  hint(target: MemberNumber, key: ObjectKey): StoredHint | undefined {
    const entry = this.targets.get(target)?.entries.get(key);
    if (entry === undefined) return undefined;
    const record = this.record(target, key);
    if (!(record instanceof StoreError)) return { target, key, ...entry, ...record.writes };
    this.damaged.note(target, key, entry.sequence, record);
    this.drop(target, key, entry);
    return undefined;
  }

  /** Retries hints that were set aside, because the disk may have failed only temporarily. Call it periodically. */
  recheck(): void {
    for (const { target, key, sequence } of this.damaged.due()) {
      const record = this.record(target, key);
      if (record instanceof StoreError) continue;
      this.damaged.markRepaired(target, key);
      const { writes, bytes, ...header } = record;
      this.index(target, key, { ...header, bytes, sequence });
    }
  }

  /** Removes the unreadable hints of a deleted bucket, whose keys begin with this prefix. */
  discardDamaged(prefix: ObjectKey): void {
    const records = this.damaged.takeAll(prefix);
    if (records.length > 0) this.store.applyMeta(records.map((key) => ({ key, value: undefined })));
  }

  /** Oldest first. */
  keysFor(target: MemberNumber): Iterable<ObjectKey> {
    return this.targets.get(target)?.entries.keys() ?? [];
  }

  /** Puts a hint ahead of the others, which may take long or be rejected by a full disk. */
  expedite({ target, key }: StoredHint): void {
    this.targets.get(target)?.expedited.add(key);
  }

  *deliveryOrder(target: MemberNumber): Iterable<ObjectKey> {
    yield* this.targets.get(target)?.expedited ?? [];
    yield* this.keysFor(target);
  }

  /**
   * Removes a hint that its owner has on disk. Keeps it and returns false if it has changed since the read (rule
   * hint-until-durable).
   */
  delivered({ target, partition, key, sequence, container }: StoredHint): boolean {
    const entry = this.targets.get(target)?.entries.get(key);
    if (this.isClosed || entry === undefined || entry.sequence !== sequence) return false;
    this.store.applyMeta([{ key: hintKey(target, key), value: undefined }]);
    this.drop(target, key, entry);
    this.changed({ target, partition, key }, container, EMPTY_CONTAINER);
    this.removed++;
    return true;
  }

  /** Call it before the store is closed: from then on nothing is stored or removed. */
  close(): void {
    this.isClosed = true;
  }

  private checkNotStray({ dots, partition }: StoredHint): void {
    if (this.hasStrays(partition, dots))
      throw new StoreError('storage-failed', 'a hint has a write that may have been retired as lost');
  }

  private load(): void {
    const found: { readonly target: MemberNumber; readonly key: ObjectKey; readonly entry: HintEntry }[] = [];
    this.store.visitMeta(HINTS, (name, value) => {
      const { target, key } = parseHintKey(name);
      const header =
        value === undefined
          ? damagedHint()
          : tryRead(() => ({ ...readHeader(new ByteReader(value)), bytes: bytesOf(key, value) }));
      if (header instanceof StoreError) this.damaged.note(target, key, 0, header);
      else found.push({ target, key, entry: { ...header, sequence: 0 } });
    });
    found.sort((a, b) => a.entry.createdMs - b.entry.createdMs);
    for (const { target, key, entry } of found) this.index(target, key, entry);
  }

  private write(
    target: MemberNumber,
    key: ObjectKey,
    header: HintHeader,
    value: Uint8Array,
    extraChanges: readonly MetaChange[] = [],
  ): Sequence {
    const bytes = bytesOf(key, value);
    const sequence = this.store.applyMeta([{ key: hintKey(target, key), value }, ...extraChanges]);
    this.index(target, key, { ...header, bytes, sequence });
    return sequence;
  }

  private record(target: MemberNumber, key: ObjectKey): (HintRecord & { readonly bytes: number }) | StoreError {
    return tryRead(() => {
      const value = this.store.meta(hintKey(target, key));
      return value === undefined ? damagedHint() : { ...decodeHint(value), bytes: bytesOf(key, value) };
    });
  }

  private hasSpace(growth: number, kind: HintKind): boolean {
    const limit = kind === 'required' ? this.bytesMax : this.bytesMax * OPTIONAL_SHARE;
    return growth <= 0 || this.bytes + growth <= limit;
  }

  private index(target: MemberNumber, key: ObjectKey, entry: HintEntry): void {
    const hints = this.targets.get(target) ?? { bytes: 0, entries: new Map(), expedited: new Set() };
    const growth = entry.bytes - (hints.entries.get(key)?.bytes ?? 0);
    hints.entries.set(key, entry);
    hints.bytes += growth;
    this.bytes += growth;
    this.targets.set(target, hints);
  }

  private drop(target: MemberNumber, key: ObjectKey, entry: HintEntry): void {
    const hints = this.targets.get(target);
    if (hints?.entries.delete(key) !== true) return;
    hints.expedited.delete(key);
    hints.bytes -= entry.bytes;
    this.bytes -= entry.bytes;
    if (hints.entries.size === 0) this.targets.delete(target);
    this.emptiedMs = this.clock.monotonicMs();
  }
}

const bytesOf = (key: ObjectKey, value: Uint8Array): number => ENTRY_BYTES + 2 * key.length + value.length;
