import sortedBtree from 'sorted-btree';
import { encodeContainer } from '../../core/causality/container.ts';
import type { Dot } from '../../core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, hasDot, union } from '../../core/causality/dot-set.ts';
import type { Sibling, Siblings } from '../../core/causality/sibling-list.ts';
import { lwwUntil } from '../../core/cluster/bucket-properties.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import {
  bucketOf,
  compareKeys,
  keyOf,
  type ObjectKey,
  objectKey,
  type Partition,
  partition as partitionAt,
} from '../../core/ids.ts';
import { type KeyRange, keyAfter } from '../../core/key-range.ts';
import { isPaged } from '../../core/pages/head.ts';
import { pageKeyOf } from '../../core/pages/page-keys.ts';
import { acceptedIn } from '../../core/reduction/linearizable.ts';
import { visible } from '../../core/reduction/reduction.ts';
import { partitionOfRecord, RECORDS_BUCKET } from '../../core/ring/record-keys.ts';
import { asIfApplied, hasLock, isCommitted, lockOf, withLock } from '../../core/versions/lock.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { SiblingView } from '../../replication/coordinator/api.ts';
import { viewsOf } from '../../replication/coordinator/visible-siblings.ts';
import { decodeHint, type HintRecord, hintKey, parseHintKey } from '../../replication/replica/hints/hint-format.ts';
import type { UnreadEntry } from '../../storage/state/pages/state-file-reader.ts';
import {
  ALL_CLOCKS,
  keyPartition,
  metaKeyText,
  metaStateKey,
  objectKeyText,
  objectStateKey,
  readClock,
} from '../../storage/state/state-format.ts';
import { pageIn } from '../collections/pages/page-store.ts';
import type { ShownPages } from '../collections/pages/whole-value.ts';
import { type BackupReader, readable } from './backup-reader.ts';
import { votesAmong } from './changes/votes.ts';
import { Contribution, type Copy, mergeCopies } from './merged-copies.ts';
import { type FoundBackup, latestOf } from './restored-cluster.ts';

export interface BackedUpKey {
  readonly partition: Partition;
  readonly key: ObjectKey;
  /** At least one. */
  readonly siblings: readonly SiblingView[];
  /** Set if the only sibling is the head of a paged value. */
  readonly pages: ShownPages | undefined;
}

/** One backup's replica of a partition. */
interface Replica {
  readonly source: BackupReader;
  readonly contribution: Contribution;
  readonly partition: Partition;
  readonly causalClock: DotSet;
}

/** Reads the objects of a replica, or a backup's hints for one member, in key order. */
interface Cursor {
  readonly source: BackupReader;
  /** Undefined for hints. */
  readonly replica: Replica | undefined;
  readonly entries: Iterator<UnreadEntry, undefined>;
}

interface Position {
  readonly cursor: Cursor;
  readonly entry: UnreadEntry;
}

/**
 * The keys of a cluster's backups, as clients would have read them at the time of the backups. Copies are merged as by
 * a restore, and with the hints, which a restored cluster would deliver.
 *
 * Only the pages of the files that hold the wanted range are read. In memory are a few of these pages for each replica,
 * and the values of one key. Errors of all methods: FatalError, if a backup is damaged.
 */
export class BackedUpKeys {
  /** The latest of the backups. */
  readonly state: ClusterState;
  private readonly takenMs: number;
  /** For each partition. */
  private readonly replicas: readonly Replica[][];
  private readonly votes: readonly number[];
  private readonly backups: readonly (Pick<Replica, 'source' | 'contribution'> & FoundBackup)[];

  /** Errors: FatalError (2), if the backups are not of one cluster. */
  constructor(backups: readonly (FoundBackup & { readonly source: BackupReader })[]) {
    const { state } = latestOf(backups).metadata;
    this.state = state;
    this.takenMs = takenMsOf(backups);
    this.votes = votesAmong(backups);
    this.backups = backups.map((one) => ({ ...one, contribution: new Contribution(state, one.metadata.copiedIn) }));
    this.replicas = state.ownership.map(() => []);
    for (const { source, contribution } of this.backups) {
      for (const entry of source.range(ALL_CLOCKS)) {
        const [partition, causalClock] = [
          keyPartition(entry.key),
          readable(source.name, () => readClock(source.checkedValue(entry))),
        ];
        this.replicas[partition]?.push({ source, contribution, partition, causalClock });
      }
    }
  }

  /** The keys of a range within one bucket, in byte order: a k-way merge of all replicas and hints. */
  *keysIn(range: KeyRange): Generator<BackedUpKey, void> {
    const next = new sortedBtree.default<ObjectKey, Position[]>(undefined, compareKeys);
    /** The replicas of a partition mostly have the same next key, which then takes only one search. */
    let latest: { readonly stored: Uint8Array; readonly positions: Position[] } | undefined;
    const advance = (cursor: Cursor): void => {
      const entry = cursor.entries.next().value;
      if (entry === undefined) return;
      if (latest === undefined || Buffer.compare(latest.stored, entry.key) !== 0) {
        const key = cursor.replica === undefined ? parseHintKey(metaKeyText(entry.key)).key : objectKeyText(entry.key);
        const positions: Position[] = [];
        const isNew = next.setIfNotPresent(key, positions);
        latest = { stored: entry.key, positions: isNew ? positions : (next.get(key) ?? positions) };
      }
      latest.positions.push({ cursor, entry });
    };
    const replicas = this.replicas.map((all) => withCopiesOf(range.from, all));
    const clocks = replicas.map((all) => all.map(({ causalClock }) => causalClock).reduce(union, EMPTY_DOTS));
    for (const replica of replicas.flat()) advance(objectsOf(replica, range));
    for (const cursor of this.hintsIn(range)) advance(cursor);
    for (let first = next.nextHigherPair(undefined); first !== undefined; first = next.nextHigherPair(undefined)) {
      const [key, positions] = first;
      next.delete(key);
      const { partition, copies } = copiesAt(positions, replicas);
      const merged = mergeCopies(this.state, key, copies, clocks[partition] ?? EMPTY_DOTS, this.votes[partition]);
      const found = this.shown(partition, key, this.settled(key, merged.siblings));
      if (found !== undefined) yield found;
      for (const { cursor } of positions) advance(cursor);
    }
  }

  /** The version of a transaction's record. Undefined before it is claimed, and once it is purged. */
  recordOf(name: string): Sibling | undefined {
    const key = objectKey(RECORDS_BUCKET, name);
    const partition = partitionOfRecord(key, this.replicas.length);
    const merged = mergeCopies(this.state, key, this.copiesOf(partition, key), EMPTY_DOTS, this.votes[partition]);
    return acceptedIn(merged.siblings);
  }

  /** Whether any owner had seen the write. */
  hasSeen(partition: Partition, dot: Dot): boolean {
    return this.replicas[partition]?.some(({ causalClock }) => hasDot(causalClock, dot)) === true;
  }

  /** Their writes are in the backups, even if no owner had seen them. */
  *hintsOf(range: KeyRange): Generator<HintRecord, void> {
    for (const { source, entries } of this.hintsIn(range))
      for (let next = entries.next(); !next.done; next = entries.next()) yield hintIn(source, next.value);
  }

  private *hintsIn({ from, to }: KeyRange): Generator<Cursor, void> {
    for (const { source, contribution, metadata } of this.backups) {
      for (const { number } of contribution.keepsHintsOf(from) ? metadata.state.members : []) {
        const entries = source.range([metaStateKey(hintKey(number, from)), metaStateKey(hintKey(number, to))]);
        yield { source, replica: undefined, entries };
      }
    }
  }

  /** A locked key gets what a restored cluster would make of it: its record decides (rule record-decides). */
  private settled(key: ObjectKey, siblings: Siblings): Siblings {
    const locked = siblings.find(hasLock);
    const lock = lockOf(locked);
    if (locked === undefined || lock === undefined) return siblings;
    const isApplied = isCommitted(lockOf(this.recordOf(lock.record)), { bucket: bucketOf(key), key: keyOf(key) }, lock);
    return [isApplied ? asIfApplied(locked) : withLock(locked, undefined)];
  }

  private copiesOf(partition: Partition, key: ObjectKey): readonly Copy[] {
    return withCopiesOf(key, this.replicas[partition] ?? []).map((replica) => {
      const [entry] = objectsOf(replica, { from: key, to: keyAfter(key) }).entries;
      return { value: entry && replica.source.checkedValue(entry), causalClock: replica.causalClock };
    });
  }

  private shown(partition: Partition, key: ObjectKey, stored: Siblings): BackedUpKey | undefined {
    const siblings = viewsOf(visible(stored, lwwUntil(this.state, key), this.takenMs));
    const [first] = siblings;
    return (
      first && {
        partition,
        key,
        siblings,
        pages: first.fencingToken !== undefined && isPaged(first) ? this.pagesOf(partition, key) : undefined,
      }
    );
  }

  /** Errors of `read`: FatalError, also if no backup has the page. */
  private pagesOf(partition: Partition, owner: ObjectKey): ShownPages {
    const read = (name: string): Uint8Array => {
      const key = pageKeyOf(owner, name);
      const page = pageIn(mergeCopies(this.state, key, this.copiesOf(partition, key), EMPTY_DOTS));
      if (page !== undefined) return page.bytes;
      throw new FatalError(`no backup has all of the collection ${JSON.stringify(keyOf(owner))}`, 9);
    };
    return { read, hold: () => () => {}, runPaced: async (computations) => computations.map((compute) => compute()) };
  }
}

/**
 * The lower median, by which the cluster chooses among its clocks too. The latest time could be that of one fast clock:
 * a node that has not heard from its peers yet knows only its own.
 */
function takenMsOf(backups: readonly FoundBackup[]): number {
  const times = backups.map(({ metadata }) => metadata.takenMs).sort((a, b) => a - b);
  return times[(times.length - 1) >> 1] ?? 0;
}

const withCopiesOf = (key: ObjectKey, replicas: readonly Replica[]): readonly Replica[] =>
  replicas.filter(({ contribution, partition, causalClock }) => contribution.hasCopyOf(partition, causalClock, key));

function objectsOf(replica: Replica, { from, to }: KeyRange) {
  const { source, partition } = replica;
  return { source, replica, entries: source.range([objectStateKey(partition, from), objectStateKey(partition, to)]) };
}

const hintIn = (source: BackupReader, entry: UnreadEntry): HintRecord =>
  readable(source.name, () => decodeHint(source.checkedValue(entry)));

/** Every replica of the key's partition has a copy: one without the key says by its clock what was deleted. */
function copiesAt(positions: readonly Position[], replicas: readonly (readonly Replica[])[]) {
  let partition = partitionAt(0);
  const copies: Copy[] = [];
  for (const { cursor, entry } of positions) {
    if (cursor.replica === undefined) {
      const hint = hintIn(cursor.source, entry);
      partition = hint.partition;
      copies.push({ value: Uint8Array.from(encodeContainer(hint.writes.container)), causalClock: EMPTY_DOTS });
    } else partition = cursor.replica.partition;
  }
  for (const replica of replicas[partition] ?? []) {
    const entry = positions.find(({ cursor }) => cursor.replica === replica)?.entry;
    copies.push({ value: entry && replica.source.checkedValue(entry), causalClock: replica.causalClock });
  }
  return { partition, copies };
}
