import { ByteReader, ByteWriter, tryDecode } from '../../../core/bytes.ts';
import { type Actor, type Dot, readActor, writeActor } from '../../../core/causality/dot.ts';
import {
  addDot,
  contiguousUpTo,
  type DotSet,
  dotCount,
  EMPTY_DOTS,
  hasDot,
  subtract,
  withoutFloors,
} from '../../../core/causality/dot-set.ts';
import { decodedObjectKey, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import { ActorKeys } from './actor-keys.ts';
import { DotJournal, type JournalEntry, type JournaledWrite, NO_ENTRY } from './dot-journal.ts';

const SLOTS_MAX = 262_144;
/** A dot that is further ahead drops the others: that costs less than the empty slots in between. */
const GAP_MAX = 1024;
/**
 * A busy key may delete thousands of racing puts a second, too many to report with each read. So only those within this
 * many dots of an actor's latest are reported: a replica that gets the latest also gets the effect of the others.
 */
const DELETIONS_WINDOW = 64;
/** Above this many missing writes, their keys are not looked up: a full comparison may leave millions. */
const DOTS_LOOKED_UP_MAX = 8192;
/** The journal then holds about a twentieth as many writes as the logs, and they are filed in a few milliseconds. */
const JOURNAL_BYTES_PER_SLOT = 2;

/** The logs of all partitions of a node, which share one limit. */
export class DotLogs {
  private readonly logs = new Set<DotLog>();
  readonly journal: DotJournal;
  /** Slots in memory, including empty ones. Writes in the journal have none yet. */
  slots = 0;

  constructor(readonly slotsMax = SLOTS_MAX) {
    this.journal = new DotJournal(JOURNAL_BYTES_PER_SLOT * Math.min(slotsMax, SLOTS_MAX));
  }

  /** The slots of all writes. */
  get size(): number {
    this.emptyJournal();
    return this.slots;
  }

  emptyJournal(): void {
    if (this.journal.isEmpty) return;
    for (const log of this.logs) log.fileJournaled();
    this.journal.clear();
  }

  add(): DotLog {
    const log = new DotLog(this);
    this.logs.add(log);
    return log;
  }

  remove(log: DotLog): void {
    log.retire();
    this.logs.delete(log);
  }

  /** Until then, even writes that all owners have stay in the logs, for readers that ask what has changed. */
  get isHalfFull(): boolean {
    return this.size > this.slotsMax / 2;
  }

  keepWithinLimit(): void {
    if (this.slots > this.slotsMax) for (const log of this.logs) log.forgetHalf();
  }
}

/**
 * The keys of a partition's recent writes: the dot-key map of DottedDB. With it this owner can send another one the
 * writes that it lacks without scanning the partition, and can tell readers of deletes, which leave no sibling.
 *
 * It is in memory and may forget any write at any time. Then the partition is compared in full. It never names a wrong
 * key. A node that is stopped stores it for the next start ({@link storeDotLogs}).
 */
export class DotLog {
  private readonly filed = new Map<Actor, ActorKeys>();
  /** The latest of this log's writes that are only in the journal. */
  private journaled: JournalEntry = NO_ENTRY;
  private isRetired = false;
  /** For each key, the logged writes that left no sibling. */
  private deletions: Map<ObjectKey, DotSet> | undefined;

  constructor(private readonly all: DotLogs) {}

  get actors(): ReadonlyMap<Actor, ActorKeys> {
    this.fileJournaled();
    return this.filed;
  }

  add(dot: Dot, key: ObjectKey, isDeletion = false): void {
    if (this.isRetired) return;
    const { journal } = this.all;
    if (!journal.hasSpaceFor(key)) this.all.emptyJournal();
    this.journaled = journal.add(this.journaled, dot, key, isDeletion);
    const { actor, counter } = dot;
    if (!isDeletion || !this.actors.get(actor)?.bytesOf(counter)) return;
    this.deletions ??= new Map();
    const older = counter > DELETIONS_WINDOW ? [{ actor, runs: [1, counter - DELETIONS_WINDOW] }] : EMPTY_DOTS;
    this.deletions.set(key, addDot(subtract(this.deletionsOf(key), older), dot));
  }

  fileJournaled(): void {
    const { journaled } = this;
    if (journaled === NO_ENTRY) return;
    this.journaled = NO_ENTRY;
    this.all.journal.visit(journaled, (write) => this.file(write));
  }

  private file(write: JournaledWrite): void {
    const { actor, counter } = write;
    let known = this.filed.get(actor);
    if (known !== undefined && counter > known.first + known.length + GAP_MAX) {
      this.forget(actor, known, known.length);
      known = undefined;
    }
    if (known === undefined) {
      known = new ActorKeys(counter);
      this.filed.set(actor, known);
    }
    if (counter < known.first) return;
    this.all.slots -= known.length;
    known.set(write);
    this.all.slots += known.length;
    this.all.keepWithinLimit();
  }

  get isHalfFull(): boolean {
    return this.all.isHalfFull;
  }

  keyOf({ actor, counter }: Dot): ObjectKey | undefined {
    return this.actors.get(actor)?.keyOf(counter);
  }

  /** Those of these writes that may be to the key. Undefined if they are too many to tell. */
  writesTo(key: ObjectKey, writes: DotSet): readonly Dot[] | undefined {
    const named = withoutFloors(writes);
    return dotCount(named) > DOTS_LOOKED_UP_MAX ? undefined : this.dotsOf(key, named);
  }

  /** Those of the dots that are writes to this key, or whose key is forgotten. Hot path: others allocate nothing. */
  dotsOf(key: ObjectKey, among: DotSet): readonly Dot[] {
    const found: Dot[] = [];
    if (among.length === 0) return found;
    const text = Buffer.from(key);
    for (const { actor, runs } of among) {
      const known = this.actors.get(actor);
      for (let i = 0; i < runs.length; i += 2)
        for (let counter = runs[i] ?? 0; counter <= (runs[i + 1] ?? 0); counter++)
          if (!known?.hasOtherKey(counter, text)) found.push({ actor, counter });
    }
    return found;
  }

  /** The key's logged writes that left no sibling. A replica whose clock lacks one of them may still have the value. */
  deletionsOf(key: ObjectKey): DotSet {
    return this.deletions?.get(key) ?? EMPTY_DOTS;
  }

  /**
   * Forgets each actor's oldest writes, up to the first one that one of `clocks` lacks. The later half stays, for
   * readers of feeds that reconnect.
   */
  forgetKnown(clocks: readonly DotSet[]): void {
    for (const [actor, known] of this.actors) {
      let end = known.first + Math.floor(known.length / 2) - 1;
      for (const causalClock of clocks)
        end = Math.min(end, contiguousUpTo(causalClock, { actor, counter: known.first }));
      if (end >= known.first) this.forget(actor, known, end - known.first + 1);
    }
  }

  /** Forgets all writes, and takes no more: nothing would file them before the journal is reused. */
  retire(): void {
    for (const [actor, known] of this.actors) this.forget(actor, known, known.length);
    this.isRetired = true;
  }

  /** Writes that are only in the journal stay. */
  forgetHalf(): void {
    for (const [actor, known] of this.filed) this.forget(actor, known, Math.ceil(known.length / 2));
  }

  private forget(actor: Actor, known: ActorKeys, count: number): void {
    const forgotten: DotSet = [{ actor, runs: [known.first, known.first + count - 1] }];
    for (const key of this.deletions?.size ? known.deletedKeys(count) : []) {
      const before = this.deletions?.get(key);
      if (before === undefined) continue;
      const left = subtract(before, forgotten);
      if (left.length > 0) this.deletions?.set(key, left);
      else this.deletions?.delete(key);
    }
    known.forget(count);
    this.all.slots -= count;
    if (known.length === 0) this.filed.delete(actor);
  }
}

/**
 * The keys of the first `limit` dots, each with all of its dots, even those after the limit. Undefined if the key of a
 * dot is not known.
 *
 * Why all: an owner that merges a key with only some of its dots lacks the rest, and nothing would show that those
 * writes have been replaced. A late message with one would come back and stay.
 */
export function keysOfDots(
  log: DotLog,
  dots: Iterable<Dot>,
  limit: number,
): ReadonlyMap<ObjectKey, readonly Dot[]> | undefined {
  const keys = new Map<ObjectKey, Dot[]>();
  let count = 0;
  for (const dot of dots) {
    const key = log.keyOf(dot);
    if (key === undefined) return undefined;
    const named = keys.get(key);
    if (named !== undefined) named.push(dot);
    else if (count < limit) keys.set(key, [dot]);
    count++;
  }
  return keys;
}

/** The maximum size of the records of all partitions together. */
const RECORD_BYTES_MAX = 16 * 1024 * 1024;
const EMPTY_SLOT = 0;
const WRITE = 1;
const DELETION = 2;

const recordOf = (partition: Partition): string => `dot-log/${partition}`;

/**
 * Stores the dot logs, so that the next start knows the recent writes. Does nothing if the disk is full or failed.
 *
 * A record may be older than the replica: a dot names one write for ever, so what the record says stays true. After a
 * crash, the last writes come from the write-ahead log.
 */
export function storeDotLogs(
  store: Pick<Store, 'applyMeta' | 'hasSpaceFor'>,
  replicas: readonly { readonly partition: Partition; readonly dotLog: DotLog }[],
): void {
  const changes = replicas.map(({ partition, dotLog }): MetaChange => {
    const value = dotLog.actors.size === 0 ? undefined : encodeLog(dotLog, RECORD_BYTES_MAX / replicas.length);
    return { key: recordOf(partition), value };
  });
  const bytes = changes.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
  if (changes.length > 0 && store.hasSpaceFor(bytes)) tryStore(() => store.applyMeta(changes));
}

/** Adds the writes of the stored record to the log, if it is readable. */
export function restoreDotLog(store: Pick<Store, 'meta'>, partition: Partition, dotLog: DotLog): void {
  const record = tryStore(() => store.meta(recordOf(partition)));
  if (record !== undefined) tryDecode(() => readLog(new ByteReader(record), dotLog));
}

/** The latest writes that fit. For each actor `[actor][first counter][count]`, then per slot `[u8 kind][key]?`. */
function encodeLog(log: DotLog, bytesMax: number): Uint8Array {
  const out = new ByteWriter().varint(log.actors.size);
  for (const [actor, known] of log.actors) {
    const end = known.first + known.length;
    let bytes = 0;
    let from = end;
    while (from > known.first && bytes < bytesMax / log.actors.size) bytes += 3 + 2 * known.bytesOf(--from);
    writeActor(out, actor);
    out.varint(from).varint(end - from);
    for (let counter = from; counter < end; counter++) {
      const key = known.keyOf(counter);
      if (key === undefined) out.u8(EMPTY_SLOT);
      else out.u8(hasDot(log.deletionsOf(key), { actor, counter }) ? DELETION : WRITE).string(key);
    }
  }
  return out.copy();
}

function readLog(source: ByteReader, log: DotLog): void {
  for (let actors = source.varint(); actors > 0; actors--) {
    const actor = readActor(source);
    const first = source.varint();
    const end = first + source.varint();
    for (let counter = first; counter < end; counter++) {
      const kind = source.u8();
      if (kind !== EMPTY_SLOT) log.add({ actor, counter }, decodedObjectKey(source.string()), kind === DELETION);
    }
  }
}
