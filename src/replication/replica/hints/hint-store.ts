import { type Container, EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { type DotSet, dotSetOf, runCount } from '../../../core/causality/dot-set.ts';
import {
  deltaOf,
  type HintedWrites,
  hintedWrites,
  isScattered,
  mergeHinted,
  pruned,
} from '../../../core/causality/hinted-writes.ts';
import { canMergeDelta } from '../../../core/causality/partial-container.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { MemberNumber, ObjectKey, Partition } from '../../../core/ids.ts';
import { statsOf } from '../../../core/versions/sibling-stats.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Logger, Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import type { KeyAddress } from '../messages/key-address.ts';
import { DamagedHints } from './damaged-hints.ts';
import { damagedHint, type HintHeader, type HintKind, hintKey, parseHintKey } from './hint-format.ts';
import { HintRecords, type PreparedChange } from './hint-records.ts';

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

export type HintName = Pick<StoredHint, 'target' | 'partition' | 'key'>;

export type HintChanged = (hint: HintName, before: Container, after: Container) => void;

/** A write as its coordinator has stored it. */
export interface MissedWrite {
  readonly filled: Container;
  /** Of a CRDT operation. */
  readonly delta: Container | undefined;
  readonly sentDots: readonly Dot[];
}

export interface HintStoreHooks {
  readonly changed?: HintChanged;
  readonly hasStrays?: (partition: Partition, dots: DotSet) => boolean;
}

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
const NEARLY_FULL_SHARE = 0.01;

/**
 * Hinted handoff (Dynamo 4.6): this node's hints, one for each unreachable owner and key, in the node's
 * own store. Memory holds an index, and a bounded cache of large hints.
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
  private readonly records: HintRecords;
  /** Hints with more dots than they need, by the names of their records. */
  private readonly dueForPruning = new Map<string, HintName>();
  private readonly removedByPartition = new Map<Partition, number>();
  private isClosed = false;
  private emptiedMs: number;
  readonly damaged: DamagedHints;
  bytes = 0;
  /** The number of hints that were rejected for lack of space, since the start. */
  rejected = 0;
  /** The number of hints that were delivered and removed, since the start. */
  removed = 0;
  /** How often a hint was extended by a delta, and how often one was pruned, since the start. */
  readonly counts = { appended: 0, pruned: 0 };

  /** Loads the hints of earlier processes. Errors: storage-failed, if the store cannot be read at all. */
  constructor(
    private readonly store: Store,
    private readonly clock: Clock,
    readonly bytesMax: number,
    logger: Logger,
    private readonly hooks: HintStoreHooks = {},
    private readonly objectBytes = Number.POSITIVE_INFINITY,
  ) {
    this.records = new HintRecords(store);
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
    const name = hintKey(target, key);
    let change: PreparedChange | undefined;
    if (before?.kind === header.kind) {
      const delta = deltaOf(before, writes, merged);
      if (delta === undefined) return before.sequence;
      const bytes = before.bytes - bytesOf(key, 0);
      const { dots, container } = before;
      change = this.records.prepareAppend(name, { ...header, writes: { dots, container }, bytes }, delta);
    }
    if (change !== undefined) this.counts.appended++;
    change ??= this.records.prepareRewrite(name, { ...header, writes: merged });
    if (!this.hasSpace(bytesOf(key, change.bytes) - (before?.bytes ?? 0), kind)) {
      this.rejected++;
      return undefined;
    }
    const sequence = this.write(target, key, header, change, extraChanges);
    if (isScattered(merged.dots, merged.container)) this.dueForPruning.set(name, { target, partition, key });
    this.hooks.changed?.({ target, partition, key }, before?.container ?? EMPTY_CONTAINER, merged.container);
    return sequence;
  }

  /** Whether the delta of a CRDT operation, with these dots, can be added in place of the whole value. */
  acceptsDelta(target: MemberNumber, key: ObjectKey, delta: Container, dots: readonly Dot[]): boolean {
    const context = this.extensibleContext(target, key);
    return context !== undefined && canMergeDelta(delta, dots, context);
  }

  /**
   * The hint's context, if deltas may extend it. Each leaves gaps there, which only a whole value closes. So that is
   * needed again after about as many deltas as the value has entries. It is also needed once the hint outgrows its key,
   * since no delta removes the receipts that owners have evicted.
   */
  extensibleContext(target: MemberNumber, key: ObjectKey): DotSet | undefined {
    const container = this.hint(target, key)?.container;
    if (container === undefined || statsOf(container.siblings).bytes > this.objectBytes) return undefined;
    return isScattered(container.context, container) ? undefined : container.context;
  }

  /** Whether it is not worth asking for the whole value of a hint. */
  get isNearlyFull(): boolean {
    return !this.hasSpace(NEARLY_FULL_SHARE * this.bytesMax, 'required');
  }

  /** The hints that {@link HintStore.prune} may shorten, within both limits. The next write makes each due again. */
  takeDueForPruning(countMax: number, bytesMax: number): readonly HintName[] {
    const due: HintName[] = [];
    let bytes = 0;
    for (const [name, hint] of this.dueForPruning) {
      if (due.length === countMax || bytes >= bytesMax) break;
      this.dueForPruning.delete(name);
      due.push(hint);
      bytes += this.sizeOf(hint.target, hint.key);
    }
    return due;
  }

  /** Omits the dots that owners have on disk, as their `clocks` show, if that is worth rewriting the hint. */
  prune({ target, key }: HintName, clocks: readonly DotSet[]): void {
    const hint = this.isClosed ? undefined : this.hint(target, key);
    if (hint === undefined) return;
    const shorter = pruned(hint, clocks);
    const spareRuns = ({ dots, container }: HintedWrites): number => runCount(dots) - container.siblings.length;
    if (spareRuns(shorter) >= spareRuns(hint) / 2) return;
    this.rewrite(hint, shorter);
    this.counts.pruned++;
  }

  /**
   * Replaces the siblings of a hint after some have expired. Its dots and context stay, so the owner learns what is
   * gone. The hint must have been read in this tick, or a change since then would be overwritten.
   */
  reduce(hint: StoredHint, siblings: readonly Sibling[]): void {
    if (!this.isClosed) this.rewrite(hint, { dots: hint.dots, container: { ...hint.container, siblings } });
  }

  /** Stores an optional hint, unless the node is short of any resource. */
  addOptional(target: MemberNumber, address: KeyAddress, { filled, delta, sentDots }: MissedWrite): void {
    try {
      const container = delta && this.acceptsDelta(target, address.key, delta, sentDots) ? delta : filled;
      // A large value is not merged and encoded only to be rejected.
      const fits = this.hasSpace(statsOf(container.siblings).bytes, 'optional');
      if (!fits || this.store.isBehind || !this.store.hasSpaceFor(0)) this.rejected++;
      else this.add(target, address, hintedWrites(container, dotSetOf(sentDots)), 'optional');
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
    const { dots, container } = hints.map((hint): HintedWrites => hint).reduce(mergeHinted);
    return { dots, container, sequence: Math.max(...hints.map(({ sequence }) => sequence)) };
  }

  hintsOf(key: ObjectKey, except?: MemberNumber): readonly StoredHint[] {
    const targets = [...this.targets.keys()].filter((target) => target !== except);
    return targets.flatMap((target) => this.hint(target, key) ?? []);
  }

  /** Undefined if there is none, or if it is unreadable and now set aside. */
  hint(target: MemberNumber, key: ObjectKey): StoredHint | undefined {
    const entry = this.targets.get(target)?.entries.get(key);
    if (entry === undefined) return undefined;
    const record = this.records.read(hintKey(target, key));
    if (!(record instanceof StoreError)) return { target, key, ...entry, ...record.writes };
    this.damaged.note(target, key, entry.sequence, record);
    this.drop(target, key, entry);
    return undefined;
  }

  /** Retries hints that were set aside, because the disk may have failed only temporarily. Call it periodically. */
  recheck(): void {
    for (const { target, key, sequence } of this.damaged.due()) {
      const record = this.records.read(hintKey(target, key));
      if (record instanceof StoreError) continue;
      this.damaged.markRepaired(target, key);
      const { writes, bytes, ...header } = record;
      this.index(target, key, { ...header, bytes: bytesOf(key, bytes), sequence });
    }
  }

  /** The hint as one record, for a backup. Errors: storage-failed. */
  wholeRecord(target: MemberNumber, key: ObjectKey): Uint8Array | undefined {
    return this.records.whole(hintKey(target, key));
  }

  /** Removes the unreadable hints of a deleted bucket, whose keys begin with this prefix. */
  discardDamaged(prefix: ObjectKey): void {
    for (const { target, key } of this.damaged.takeAll(prefix)) this.records.remove(hintKey(target, key));
  }

  /** In bytes; 0 if there is no such hint. */
  sizeOf(target: MemberNumber, key: ObjectKey): number {
    return this.targets.get(target)?.entries.get(key)?.bytes ?? 0;
  }

  /** All hints that are not set aside. Hints may come and go during the iteration. */
  *names(): Iterable<HintName> {
    for (const [target, { entries }] of this.targets)
      for (const [key, { partition }] of entries) yield { target, partition, key };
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
    this.records.remove(hintKey(target, key));
    this.drop(target, key, entry);
    this.hooks.changed?.({ target, partition, key }, container, EMPTY_CONTAINER);
    this.removed++;
    this.removedByPartition.set(partition, this.removedIn(partition) + 1);
    return true;
  }

  /** The number of the partition's hints that were delivered and removed, since the start. */
  removedIn(partition: Partition): number {
    return this.removedByPartition.get(partition) ?? 0;
  }

  /** Call it before the store is closed: from then on nothing is stored or removed. */
  close(): void {
    this.isClosed = true;
  }

  private checkNotStray({ dots, partition }: StoredHint): void {
    if (this.hooks.hasStrays?.(partition, dots))
      throw new StoreError('storage-failed', 'a hint has a write that may have been retired as lost');
  }

  private load(): void {
    const found: { readonly target: MemberNumber; readonly key: ObjectKey; readonly entry: HintEntry }[] = [];
    this.records.load((name, header) => {
      const { target, key } = parseHintKey(name);
      if (header instanceof StoreError) this.damaged.note(target, key, 0, header);
      else found.push({ target, key, entry: { ...header, bytes: bytesOf(key, header.bytes), sequence: 0 } });
    });
    found.sort((a, b) => a.entry.createdMs - b.entry.createdMs);
    for (const { target, key, entry } of found) this.index(target, key, entry);
  }

  private rewrite({ target, key, partition, createdMs, kind }: StoredHint, writes: HintedWrites): void {
    const header = { partition, createdMs, kind };
    this.write(target, key, header, this.records.prepareRewrite(hintKey(target, key), { ...header, writes }));
  }

  private write(
    target: MemberNumber,
    key: ObjectKey,
    header: HintHeader,
    change: PreparedChange,
    extraChanges?: readonly MetaChange[],
  ): Sequence {
    const sequence = change.apply(extraChanges);
    this.index(target, key, { ...header, bytes: bytesOf(key, change.bytes), sequence });
    return sequence;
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
    this.dueForPruning.delete(hintKey(target, key));
    hints.bytes -= entry.bytes;
    this.bytes -= entry.bytes;
    if (hints.entries.size === 0) this.targets.delete(target);
    this.emptiedMs = this.clock.monotonicMs();
  }
}

const bytesOf = (key: ObjectKey, recordBytes: number): number => ENTRY_BYTES + 2 * key.length + recordBytes;
