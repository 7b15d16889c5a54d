import { decodeContainer, dotsOf, EMPTY_CONTAINER, merge } from '../../../src/core/causality/container.ts';
import type { Actor, Dot } from '../../../src/core/causality/dot.ts';
import { formatDot, sameDot } from '../../../src/core/causality/dot.ts';
import type { DotSet } from '../../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import type { ObjectKey, Partition } from '../../../src/core/ids.ts';
import { StoreError, tryStore } from '../../../src/platform/contracts/errors.ts';
import type {
  Durability,
  MetaPage,
  OutlineScan,
  Sequence,
  Store,
  StoredObject,
  StoreStats,
} from '../../../src/platform/contracts/ports.ts';
import type { MetaChange } from '../../../src/platform/contracts/store-change.ts';
import { COUNTERS, decodeCounter } from '../../../src/replication/replica/hints/fallback.ts';
import { DELTAS, decodeHint } from '../../../src/replication/replica/hints/hint-format.ts';
import type { ClientWrite } from '../../../src/replication/replica/writes/client-write.ts';
import type { SimulatedDisk } from './simulated-disk.ts';
import { keyOfHintRecord, storedHints } from './stored-hints.ts';

/** A write event as it came into being, at the owner that coordinated it. */
export interface Minted {
  readonly dot: Dot;
  readonly partition: Partition;
  readonly key: ObjectKey;
  /** The write as its coordinator got it. Undefined if an owner deletes losers, or a version is proposed. */
  readonly write: ClientWrite | undefined;
  /** Undefined for a delete without a tombstone, and for a put that loses in the step that stores it. */
  readonly version: Uint8Array | undefined;
  /** The siblings that it replaced there. */
  readonly replaced: readonly Dot[];
  /** Not by an owner. */
  readonly asFallback: boolean;
}

/** The value of a put, as text. */
export const putIn = ({ write }: Minted): string | undefined =>
  write?.change.kind === 'put' ? Buffer.from(write.change.value).toString() : undefined;

/**
 * What the write has changed there. One on a data type may add several siblings, with dots that follow the write's own.
 */
export interface MintedChange {
  readonly before: readonly Sibling[];
  readonly added: readonly Sibling[];
}

export type WriteOf = (dot: Dot, asFallback: boolean) => ClientWrite | undefined;

export interface StoreObserver {
  minted(event: Minted, change: MintedChange): void;
  /** The key is about to change, by a write or by a merge. */
  stored(key: ObjectKey): void;
  /** A write was minted over a record that cannot be read. */
  unreadable(error: unknown): void;
}

/** A node's store, watched: tells of every dot that the node mints. */
export class ObservedStore implements Store {
  /** What this process has written, by partition and dot. It comes back to it when the partition does. */
  private readonly own = new Map<string, { readonly key: ObjectKey; readonly version: Uint8Array | undefined }>();

  constructor(
    readonly inner: Store,
    private readonly observer: StoreObserver,
    private readonly actor: () => Actor | undefined,
    private readonly writeOf: WriteOf,
    private readonly isKnownAsDamaged: (partition: Partition, key: ObjectKey) => boolean,
    private readonly disk: Pick<SimulatedDisk, 'withoutReadErrors'>,
  ) {}

  preload(...keys: Parameters<Store['preload']>): void {
    this.inner.preload(...keys);
  }

  get isCold(): boolean {
    return this.inner.isCold;
  }

  readAhead(...scan: Parameters<Store['readAhead']>): Promise<void> | undefined {
    return this.inner.readAhead(...scan);
  }

  prefetch(partition: Partition, key: ObjectKey, bodyBytes?: number): Promise<void> | undefined {
    return this.inner.prefetch(partition, key, bodyBytes);
  }

  get isBehind(): boolean {
    return this.inner.isBehind;
  }

  get hasBacklog(): boolean {
    return this.inner.hasBacklog;
  }

  get writeRate(): number {
    return this.inner.writeRate;
  }

  get slowWritesMs(): number {
    return this.inner.slowWritesMs;
  }

  hasSpaceFor(...change: Parameters<Store['hasSpaceFor']>): boolean {
    return this.inner.hasSpaceFor(...change);
  }

  takeLogged(): ReturnType<Store['takeLogged']> {
    return this.inner.takeLogged();
  }

  get stalled(): boolean {
    return this.inner.stalled;
  }

  read(partition: Partition, key: ObjectKey): Uint8Array | undefined {
    return this.inner.read(partition, key);
  }

  unflushed(partition: Partition, key: ObjectKey): Sequence {
    return this.inner.unflushed(partition, key);
  }

  causalClock(partition: Partition): DotSet {
    return this.inner.causalClock(partition);
  }

  apply(partition: Partition, key: ObjectKey, object: Uint8Array | undefined, dots: readonly Dot[]): Sequence {
    this.observer.stored(key);
    const own = dots.filter((dot) => dot.actor === this.actor() && !this.isBack(partition, key, dot, object));
    if (own.length === 0) return this.inner.apply(partition, key, object, dots);
    const before = this.storedSiblings(partition, key);
    const sequence = this.inner.apply(partition, key, object, dots);
    this.tell(own, partition, key, before, siblingsOf(object), false);
    return sequence;
  }

  /** Overwritten, or as it was written. Another key or version under the same dot is another write. */
  private isBack(partition: Partition, key: ObjectKey, dot: Dot, object: Uint8Array | undefined): boolean {
    const before = this.own.get(`${partition}/${formatDot(dot)}`);
    if (before?.key !== key) return false;
    const version = siblingsOf(object).find((sibling) => sameDot(sibling.dot, dot))?.version;
    return version === undefined || (before.version !== undefined && Buffer.compare(version, before.version) === 0);
  }

  /** The repair of a damaged record can include a write of the node, which must not fail because of this read. */
  private storedSiblings(partition: Partition, key: ObjectKey): readonly Sibling[] {
    const read = () => this.readable(() => siblingsOf(this.inner.read(partition, key)));
    return this.isKnownAsDamaged(partition, key) ? (this.disk.withoutReadErrors(() => tryStore(read)) ?? []) : read();
  }

  /** What is watched must not end because of what is on its disk: that is for the node itself to find. */
  private readable(read: () => readonly Sibling[]): readonly Sibling[] {
    try {
      return read();
    } catch (error) {
      // The disk fails when the plan says so.
      if (error instanceof StoreError) throw error;
      this.observer.unreadable(error);
      return [];
    }
  }

  /** Of one write, which may have several dots. */
  private tell(
    own: readonly Dot[],
    partition: Partition,
    key: ObjectKey,
    before: readonly Sibling[],
    after: readonly Sibling[],
    asFallback: boolean,
  ): void {
    const [dot] = own;
    if (dot === undefined) return;
    const added = after
      .filter((sibling) => own.some((one) => sameDot(one, sibling.dot)))
      // The record's memory is used again.
      .map(({ dot, version }) => ({ dot, version: Uint8Array.from(version) }));
    const versionOf = (one: Dot) => added.find((sibling) => sameDot(sibling.dot, one))?.version;
    for (const one of own) this.own.set(`${partition}/${formatDot(one)}`, { key, version: versionOf(one) });
    this.observer.minted(
      {
        ...{ dot, partition, key, asFallback, version: versionOf(dot), write: this.writeOf(dot, asFallback) },
        replaced: before.map((sibling) => sibling.dot).filter((one) => !after.some((other) => sameDot(other.dot, one))),
      },
      { before, added },
    );
  }

  applyClock(partition: Partition, dots: DotSet): Sequence {
    return this.inner.applyClock(partition, dots);
  }

  replaceClock(partition: Partition, causalClock: DotSet): Sequence {
    return this.inner.replaceClock(partition, causalClock);
  }

  get lostKeys(): Store['lostKeys'] {
    return this.inner.lostKeys;
  }

  get vanished(): readonly Partition[] {
    return this.inner.vanished;
  }

  scan(partition: Partition, after: ObjectKey | undefined, limit: number, bytesMax?: number): readonly StoredObject[] {
    return this.inner.scan(partition, after, limit, bytesMax);
  }

  scanOutlines(partition: Partition, after: ObjectKey | undefined, scan: OutlineScan): readonly StoredObject[] {
    return this.inner.scanOutlines(partition, after, scan);
  }

  revision(partition: Partition, key: ObjectKey): Sequence | undefined {
    return this.inner.revision(partition, key);
  }

  readOutline(partition: Partition, key: ObjectKey): StoredObject | undefined {
    return this.inner.readOutline(partition, key);
  }

  get counts(): Store['counts'] {
    return this.inner.counts;
  }

  recount(partition: Partition): ReturnType<Store['recount']> {
    return this.inner.recount(partition);
  }

  needsRecount(partition: Partition): boolean {
    return this.inner.needsRecount(partition);
  }

  watch(partition: Partition, changed: (key: ObjectKey) => void): () => void {
    return this.inner.watch(partition, changed);
  }

  tap(changed: Parameters<Store['tap']>[0]): () => void {
    return this.inner.tap(changed);
  }

  get flushedSequence(): Sequence {
    return this.inner.flushedSequence;
  }

  get lastSequence(): Sequence {
    return this.inner.lastSequence;
  }

  meta(key: string): Uint8Array | undefined {
    return this.inner.meta(key);
  }

  metaWithPrefix(prefix: string): readonly { readonly key: string; readonly value: Uint8Array }[] {
    return this.inner.metaWithPrefix(prefix);
  }

  visitMeta(prefix: string, visit: (key: string, value: Uint8Array | undefined) => void): void {
    this.inner.visitMeta(prefix, visit);
  }

  metaAfter(prefix: string, after: string, limit: number): MetaPage {
    return this.inner.metaAfter(prefix, after, limit);
  }

  applyMeta(changes: readonly MetaChange[]): Sequence {
    const minted = this.mintedBy(changes);
    const before = minted === undefined ? [] : this.readable(() => this.keptOf(minted.key));
    const sequence = this.inner.applyMeta(changes);
    if (minted !== undefined) {
      const { last, partition, key, after } = minted;
      this.tell(ownDots(last, before, after), partition, key, before, after, true);
    }
    return sequence;
  }

  /** A fallback keeps the counter beside the hint that it mints a dot for, and changes it for nothing else. */
  private mintedBy(changes: readonly MetaChange[]) {
    const [hint] = changes;
    const counter = changes.find(({ key }) => key.startsWith(COUNTERS));
    if (hint?.value === undefined || counter?.value === undefined) return undefined;
    const { partition, writes } = decodeHint(hint.value);
    const key = keyOfHintRecord(hint.key);
    const earlier = hint.key.startsWith(DELTAS) ? this.readable(() => this.keptOf(key)) : [];
    const after = merge({ siblings: earlier, context: dotsOf({ siblings: earlier }) }, writes.container).siblings;
    return { last: decodeCounter(counter.value), partition, key, after };
  }

  /** What the node's hints hold of a key, for whomever. */
  private keptOf(key: ObjectKey): readonly Sibling[] {
    return storedHints(this.inner, key).container.siblings;
  }

  durable(sequence: Sequence, level: Durability): Promise<void> {
    return this.inner.durable(sequence, level);
  }

  partitionBytes(): ReadonlyMap<Partition, number> {
    return this.inner.partitionBytes();
  }

  stats(): StoreStats {
    return this.inner.stats();
  }

  close(): Promise<void> {
    return this.inner.close();
  }
}

/** Of a write by a fallback, of which only the last one is stored apart. */
function ownDots(last: Dot, before: readonly Sibling[], after: readonly Sibling[]): readonly Dot[] {
  const added = after.filter(
    ({ dot }) => dot.actor === last.actor && !before.some((sibling) => sameDot(sibling.dot, dot)),
  );
  return added.length === 0 ? [last] : added.map(({ dot }) => dot);
}

export function siblingsOf(object: Uint8Array | undefined): readonly Sibling[] {
  return (object === undefined ? EMPTY_CONTAINER : decodeContainer(object)).siblings;
}
