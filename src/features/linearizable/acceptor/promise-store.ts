import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampMs } from '../../../core/causality/timestamp.ts';
import { decodedObjectKey, type ObjectKey, type Partition, partition as partitionOf } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import type { HybridClock } from '../../../replication/replica/hybrid-clock.ts';
import { floorAfterDrop } from '../paxos/acceptor.ts';
import {
  type Ballot,
  ballotAt,
  compareBallots,
  maxBallot,
  NO_BALLOT,
  readBallot,
  writeBallot,
} from '../paxos/ballot.ts';

/** `promise/PARTITION/OBJECT-KEY`: the promised ballot, until a version of this or a higher one is accepted. */
const PROMISE = 'promise/';
/** `ballots/PARTITION`: two timestamps, see {@link BallotFloor}. */
const FLOORS = 'ballots/';
/** Exists while promises may have been given that have no record. */
const DIRTY_MARKER = 'promised';

/** Stands for promises and versions that this node has forgotten. */
interface BallotFloor {
  /** No ballot up to this timestamp is promised or accepted. */
  readonly floor: Timestamp;
  /** Promises up to this timestamp may have been lost with the data. */
  readonly inDoubtUntil: Timestamp;
}

const NO_FLOOR: BallotFloor = { floor: NO_TIMESTAMP, inDoubtUntil: NO_TIMESTAMP };

interface OpenPromise {
  readonly ballot: Ballot;
  readonly isPersisted: boolean;
}

/**
 * The Paxos promises that this node has given for keys in linearizable buckets. They do not expire: a write whose
 * ballot was promised may be in flight for as long as a message can take.
 *
 * They are kept in memory, so that a promise needs no flush. None exceeds the HLC's reservation, which is on disk.
 * After a crash or a loss of data, a partition is *in doubt*: it acts as if it had promised that bound (rules
 * keep-promises and acceptor-recovery).
 */
export class PromiseStore {
  private readonly open = new Map<string, OpenPromise>();
  private readonly floors = new Map<Partition, BallotFloor>();
  /** Promises up to here may be lost, by a crash or damage. {@link PromiseStore.onRestart} moves it to the floors. */
  private lostUntil = NO_TIMESTAMP;
  /** The sequence of {@link DIRTY_MARKER}; 0 once it is on disk. Undefined if this process has not written it. */
  private dirtyMarker: Sequence | undefined;

  /** `hlc` must not have advanced since it was loaded. */
  constructor(
    private readonly store: Pick<Store, 'visitMeta' | 'applyMeta' | 'meta' | 'durable'>,
    private readonly hlc: HybridClock,
  ) {
    if (store.meta(DIRTY_MARKER) !== undefined) this.lostUntil = hlc.last;
    store.visitMeta(PROMISE, (record, value) => {
      if (value === undefined) this.lostUntil = hlc.last;
      else this.open.set(record, { ballot: readBallot(new ByteReader(value)), isPersisted: true });
    });
    store.visitMeta(FLOORS, (record, value) => {
      if (value === undefined) {
        this.lostUntil = hlc.last;
        return;
      }
      const source = new ByteReader(value);
      const floors = { floor: source.varint() as Timestamp, inDoubtUntil: source.varint() as Timestamp };
      this.floors.set(partitionOf(Number(record.slice(FLOORS.length))), floors);
    });
  }

  get size(): number {
    return this.open.size;
  }

  of(partition: Partition, key: ObjectKey): Ballot {
    const inDoubtUntil = Math.max(this.floorRecordOf(partition).inDoubtUntil, this.lostUntil) as Timestamp;
    // Usually there is none: the accept that follows a promise removes it.
    const promised = (this.open.size === 0 ? undefined : this.open.get(recordOf(partition, key)))?.ballot ?? NO_BALLOT;
    return inDoubtUntil === NO_TIMESTAMP ? promised : maxBallot(promised, ballotAt(inDoubtUntil));
  }

  floorOf(partition: Partition): Timestamp {
    return Math.max(this.floorRecordOf(partition).floor, this.lostUntil) as Timestamp;
  }

  /** The returned sequence must be durable before the promise is sent. */
  add(partition: Partition, key: ObjectKey, ballot: Ballot): Sequence {
    invariant(ballot.timestamp <= this.hlc.last, 'a promise is no later than the clock of its node');
    const record = recordOf(partition, key);
    // If an earlier promise is on disk, its record stays until this promise ends.
    this.open.set(record, { ballot, isPersisted: this.open.get(record)?.isPersisted === true });
    return this.hlc.reserve(this.markDirty());
  }

  private markDirty(): Sequence {
    if (this.dirtyMarker !== undefined) return this.dirtyMarker;
    this.dirtyMarker = this.store.applyMeta([{ key: DIRTY_MARKER, value: new Uint8Array(0) }]);
    // Disk errors are reported when the sequence is awaited.
    this.store.durable(this.dirtyMarker, 'flush').then(
      () => {
        this.dirtyMarker = 0;
      },
      () => {},
    );
    return this.dirtyMarker;
  }

  /** Call it as soon as the owned partitions are known. Promises for other partitions no longer count. */
  onRestart(owned: readonly Partition[]): void {
    if (this.lostUntil === NO_TIMESTAMP) return;
    for (const partition of owned) {
      const { floor, inDoubtUntil } = this.floorRecordOf(partition);
      const atLeast = (timestamp: Timestamp): Timestamp => Math.max(timestamp, this.lostUntil) as Timestamp;
      this.persist(partition, { floor: atLeast(floor), inDoubtUntil: atLeast(inDoubtUntil) });
    }
    this.lostUntil = NO_TIMESTAMP;
  }

  /** Stores all promises before the node stops, so that none is in doubt after the start. No promise may follow. */
  persistAll(): void {
    if (this.lostUntil !== NO_TIMESTAMP || this.store.meta(DIRTY_MARKER) === undefined) return;
    const changes = Array.from(this.open, ([record, { ballot }]) => recordFor(record, ballot));
    this.store.applyMeta([...changes, { key: DIRTY_MARKER, value: undefined }]);
  }

  /** Ends the promise once this node has a version of this ballot. */
  onAccepted(partition: Partition, key: ObjectKey, ballot: Ballot): void {
    if (this.open.size === 0) return;
    const record = recordOf(partition, key);
    const promised = this.open.get(record);
    if (promised !== undefined && compareBallots(promised.ballot, ballot) <= 0) this.remove(record);
  }

  /**
   * Call it before a tombstone is purged. A round that has the key's promise may have heard of an older version before
   * the tombstone reached every owner, and would restore it if the later replies show nothing. So it is preempted, and
   * prepares again (rule floor-before-forgetting).
   */
  beforePurge(partition: Partition, key: ObjectKey, tombstone: Sibling): void {
    const floor = floorAfterDrop(tombstone);
    if (floor === NO_TIMESTAMP) return;
    this.raiseFloor(partition, floor);
    const record = recordOf(partition, key);
    const open = this.open.get(record);
    if (open !== undefined) this.open.set(record, { ...open, ballot: ballotAt(this.hlc.next(open.ballot.timestamp)) });
  }

  /** At most `limit` promises whose ballot is earlier than that time. The next call begins with others. */
  olderThan(wallMs: number, limit: number): readonly { readonly partition: Partition; readonly key: ObjectKey }[] {
    const found: (readonly [record: string, given: OpenPromise])[] = [];
    for (const [record, open] of this.open) {
      if (found.length === limit) break;
      if (timestampMs(open.ballot.timestamp) < wallMs) found.push([record, open]);
    }
    for (const [record, open] of found) {
      this.open.delete(record);
      this.open.set(record, open);
    }
    return found.map(([record]) => parse(record));
  }

  /** Drops a promise that is fulfilled, or of a key of which this node is no longer an acceptor. */
  discard(partition: Partition, key: ObjectKey): void {
    this.remove(recordOf(partition, key));
  }

  /** Drops the promises for all keys of a deleted bucket, which begin with this prefix. */
  discardAll(prefix: ObjectKey): void {
    for (const record of this.open.keys()) if (parse(record).key.startsWith(prefix)) this.remove(record);
  }

  private remove(record: string): void {
    const open = this.open.get(record);
    this.open.delete(record);
    if (open?.isPersisted === true) this.store.applyMeta([{ key: record, value: undefined }]);
  }

  /** Call it before a version is dropped without a successor, or a late message could bring back an earlier one. */
  raiseFloor(partition: Partition, timestamp: Timestamp): void {
    const { floor, inDoubtUntil } = this.floorRecordOf(partition);
    if (timestamp > floor) this.persist(partition, { floor: timestamp, inDoubtUntil });
  }

  /** Call it when the partition has lost its data and fetched it again, before it is served. */
  onDataLoss(partition: Partition, floor: Timestamp): void {
    this.persist(partition, { floor, inDoubtUntil: floor });
  }

  /** Each with the timestamp up to which promises may have been forgotten. */
  partitionsInDoubt(): readonly (readonly [partition: Partition, doubt: Timestamp])[] {
    return [...this.floors].flatMap(([partition, { inDoubtUntil }]) =>
      inDoubtUntil === NO_TIMESTAMP ? [] : [[partition, inDoubtUntil]],
    );
  }

  /** Call it once no ballot up to `inDoubtUntil` can have an effect. */
  resolveDoubt(partition: Partition, inDoubtUntil: Timestamp): void {
    const floors = this.floorRecordOf(partition);
    if (floors.inDoubtUntil === inDoubtUntil) this.persist(partition, { ...floors, inDoubtUntil: NO_TIMESTAMP });
  }

  private floorRecordOf(partition: Partition): BallotFloor {
    return this.floors.get(partition) ?? NO_FLOOR;
  }

  private persist(partition: Partition, floors: BallotFloor): void {
    this.floors.set(partition, floors);
    const value = out.reset().varint(floors.floor).varint(floors.inDoubtUntil).copy();
    this.store.applyMeta([{ key: FLOORS + partition, value }]);
  }
}

const out = new ByteWriter();

function parse(record: string): { readonly partition: Partition; readonly key: ObjectKey } {
  const end = record.indexOf('/', PROMISE.length);
  return {
    partition: partitionOf(Number(record.slice(PROMISE.length, end))),
    key: decodedObjectKey(record.slice(end + 1)),
  };
}

function recordFor(key: string, ballot: Ballot): MetaChange {
  writeBallot(out.reset(), ballot);
  return { key, value: out.copy() };
}

const recordOf = (partition: Partition, key: ObjectKey): string => `${PROMISE}${partition}/${key}`;
