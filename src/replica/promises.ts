import { ByteReader, ByteWriter } from '../core/bytes.ts';
import { NO_STAMP, type Stamp, stampMs } from '../core/causality/stamp.ts';
import { decodedObjectKey, type ObjectKey, type Partition, partition as partitionOf } from '../core/ids.ts';
import { invariant } from '../core/invariant.ts';
import {
  type Ballot,
  ballotAt,
  compareBallots,
  laterBallot,
  NO_BALLOT,
  readBallot,
  writeBallot,
} from '../core/paxos/ballot.ts';
import type { MetaChange, Sequence, Store } from '../ports.ts';
import type { Stamps } from './stamps.ts';

/** `promise/PARTITION/OBJECT-KEY`: the ballot that this node has promised, until it accepts a version of it or of a later one. */
const PROMISE = 'promise/';
/** `ballots/PARTITION`: two stamps, see {@link Forgotten}. */
const FORGOTTEN = 'ballots/';
/** Exists while promises may have been given that have no record. */
const UNRECORDED = 'promised';

/** Stands for promises and versions that this node has forgotten. */
interface Forgotten {
  /** No ballot up to this stamp gets a promise or a vote. */
  readonly floor: Stamp;
  /** Promises up to this stamp may have been lost with the data. */
  readonly doubt: Stamp;
}

const NOTHING: Forgotten = { floor: NO_STAMP, doubt: NO_STAMP };

interface Given {
  readonly ballot: Ballot;
  readonly isRecorded: boolean;
}

/**
 * The Paxos promises that this node has given for keys in linearizable buckets. They do not expire: a write whose ballot was promised may be in
 * flight for as long as a message can take.
 *
 * They are kept in memory, so that a promise needs no flush of its own. None has a later stamp than this node's reserved ones, which are on disk. After a
 * crash, all partitions are in doubt up to there, as one is that has lost its data (L7).
 */
export class Promises {
  private readonly given = new Map<string, Given>();
  private readonly forgotten = new Map<Partition, Forgotten>();
  /** Up to here promises may have been forgotten, in a crash or with a damaged record, until {@link Promises.restarted} knows of which partitions. */
  private lostUntil = NO_STAMP;
  /** Of the record {@link UNRECORDED}, until that is on disk. Undefined if this process has not needed it. */
  private unrecorded: Sequence | undefined;

  /** `stamps` must be as it was opened. */
  constructor(
    private readonly store: Pick<Store, 'visitMeta' | 'applyMeta' | 'meta' | 'durable'>,
    private readonly stamps: Stamps,
  ) {
    if (store.meta(UNRECORDED) !== undefined) this.lostUntil = stamps.last;
    store.visitMeta(PROMISE, (record, value) => {
      if (value === undefined) this.lostUntil = stamps.last;
      else this.given.set(record, { ballot: readBallot(new ByteReader(value)), isRecorded: true });
    });
    store.visitMeta(FORGOTTEN, (record, value) => {
      if (value === undefined) {
        this.lostUntil = stamps.last;
        return;
      }
      const source = new ByteReader(value);
      const forgotten = { floor: source.varint() as Stamp, doubt: source.varint() as Stamp };
      this.forgotten.set(partitionOf(Number(record.slice(FORGOTTEN.length))), forgotten);
    });
  }

  /** The number of remembered promises. */
  get size(): number {
    return this.given.size;
  }

  of(partition: Partition, key: ObjectKey): Ballot {
    const doubt = Math.max(this.forgottenIn(partition).doubt, this.lostUntil) as Stamp;
    // Nearly always there is none: a promise ends with the version that follows.
    const promised =
      (this.given.size === 0 ? undefined : this.given.get(recordOf(partition, key)))?.ballot ?? NO_BALLOT;
    return doubt === NO_STAMP ? promised : laterBallot(promised, ballotAt(doubt));
  }

  floorOf(partition: Partition): Stamp {
    return Math.max(this.forgottenIn(partition).floor, this.lostUntil) as Stamp;
  }

  /** The returned sequence must be durable before the promise is answered. */
  give(partition: Partition, key: ObjectKey, ballot: Ballot): Sequence {
    invariant(ballot.stamp <= this.stamps.last, 'a promise is no later than the clock of its node');
    const record = recordOf(partition, key);
    // A record of an earlier promise is left, and removed with this one.
    this.given.set(record, { ballot, isRecorded: this.given.get(record)?.isRecorded === true });
    return this.stamps.reserve(this.markUnrecorded());
  }

  private markUnrecorded(): Sequence {
    if (this.unrecorded !== undefined) return this.unrecorded;
    this.unrecorded = this.store.applyMeta([{ key: UNRECORDED, value: new Uint8Array(0) }]);
    // Disk errors are reported when the sequence is awaited.
    this.store.durable(this.unrecorded, 'flush').then(
      () => {
        this.unrecorded = 0;
      },
      () => {},
    );
    return this.unrecorded;
  }

  /** Call it with the partitions that this node owns, as soon as it knows them. For others, it has promised nothing that still counts. */
  restarted(owned: readonly Partition[]): void {
    if (this.lostUntil === NO_STAMP) return;
    for (const partition of owned) {
      const { floor, doubt } = this.forgottenIn(partition);
      const atLeast = (stamp: Stamp): Stamp => Math.max(stamp, this.lostUntil) as Stamp;
      this.keep(partition, { floor: atLeast(floor), doubt: atLeast(doubt) });
    }
    this.lostUntil = NO_STAMP;
  }

  /** Stores all promises before the node stops, so that none is in doubt after the start. No promise may follow. */
  keepAll(): void {
    if (this.lostUntil !== NO_STAMP || this.store.meta(UNRECORDED) === undefined) return;
    const changes = Array.from(this.given, ([record, { ballot }]) => recordFor(record, ballot));
    this.store.applyMeta([...changes, { key: UNRECORDED, value: undefined }]);
  }

  /** Ends the promise once this node has a version of this ballot. */
  accepted(partition: Partition, key: ObjectKey, ballot: Ballot): void {
    if (this.given.size === 0) return;
    const record = recordOf(partition, key);
    const promised = this.given.get(record);
    if (promised !== undefined && compareBallots(promised.ballot, ballot) <= 0) this.end(record);
  }

  /** At most `limit` promises whose ballot is earlier than that time. The next call begins with others. */
  before(wallMs: number, limit: number): readonly { readonly partition: Partition; readonly key: ObjectKey }[] {
    const found: (readonly [record: string, given: Given])[] = [];
    for (const [record, given] of this.given) {
      if (found.length === limit) break;
      if (stampMs(given.ballot.stamp) < wallMs) found.push([record, given]);
    }
    for (const [record, given] of found) {
      this.given.delete(record);
      this.given.set(record, given);
    }
    return found.map(([record]) => parse(record));
  }

  /** Drops a promise that is of no use any more, since this node has no vote on the key. */
  discard(partition: Partition, key: ObjectKey): void {
    this.end(recordOf(partition, key));
  }

  private end(record: string): void {
    const given = this.given.get(record);
    this.given.delete(record);
    if (given?.isRecorded === true) this.store.applyMeta([{ key: record, value: undefined }]);
  }

  /** Call it before a version is dropped without a successor: late messages may bring earlier ones. */
  raiseFloor(partition: Partition, stamp: Stamp): void {
    const { floor, doubt } = this.forgottenIn(partition);
    if (stamp > floor) this.keep(partition, { floor: stamp, doubt });
  }

  /** Call it when the partition has lost its data and fetched it again, before it is served. */
  lost(partition: Partition, floor: Stamp): void {
    this.keep(partition, { floor, doubt: floor });
  }

  /** The partitions that were lost and fetched again, with the stamp up to which promises may have been forgotten. */
  doubts(): readonly (readonly [partition: Partition, doubt: Stamp])[] {
    return [...this.forgotten].flatMap(([partition, { doubt }]) => (doubt === NO_STAMP ? [] : [[partition, doubt]]));
  }

  /** Call it once no ballot up to this doubt can have an effect. */
  endDoubt(partition: Partition, doubt: Stamp): void {
    const forgotten = this.forgottenIn(partition);
    if (forgotten.doubt === doubt) this.keep(partition, { ...forgotten, doubt: NO_STAMP });
  }

  private forgottenIn(partition: Partition): Forgotten {
    return this.forgotten.get(partition) ?? NOTHING;
  }

  private keep(partition: Partition, forgotten: Forgotten): void {
    this.forgotten.set(partition, forgotten);
    const value = out.reset().varint(forgotten.floor).varint(forgotten.doubt).copy();
    this.store.applyMeta([{ key: FORGOTTEN + partition, value }]);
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
