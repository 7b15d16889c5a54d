import { type Container, decodeContainer, versionOf } from '../../../../src/core/causality/container.ts';
import { compareDots, type Dot, formatDot, sameDot } from '../../../../src/core/causality/dot.ts';
import {
  type DotSet,
  EMPTY_DOTS,
  equalDotSets,
  hasDot,
  isSubset,
  union,
} from '../../../../src/core/causality/dot-set.ts';
import type { Sibling, Siblings } from '../../../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../../src/core/causality/timestamp.ts';
import { compareCopies } from '../../../../src/core/causality/touch.ts';
import { consistencyOf, lwwUntil } from '../../../../src/core/cluster/bucket-properties.ts';
import type { ClusterState } from '../../../../src/core/cluster/cluster-state.ts';
import { outlivesValue } from '../../../../src/core/crdt/entries.ts';
import { mergedValues } from '../../../../src/core/crdt/merged-value.ts';
import { bucketOf, type Epoch, type ObjectKey } from '../../../../src/core/ids.ts';
import { isPageKey, pageKeyOf } from '../../../../src/core/pages/page-keys.ts';
import { reduce, visible } from '../../../../src/core/reduction/reduction.ts';
import { isCrdtEntry, isLinearizable } from '../../../../src/core/versions/encoded-version.ts';
import { LWW_FOREVER } from '../../../../src/core/versions/kind.ts';
import { headOf, pagedHeadIn } from '../../../../src/core/versions/version.ts';
import { BackupReader } from '../../../../src/features/backups/backup-reader.ts';
import type { RestoredFolder } from '../../../../src/features/backups/merged-backups.ts';
import type { RestoredCluster } from '../../../../src/features/backups/restored-cluster.ts';
import { pageIn } from '../../../../src/features/collections/pages/page-store.ts';
import { referencesOfHead, referencesOfPage } from '../../../../src/features/collections/tree/page-format.ts';
import type { Checksum32 } from '../../../../src/storage/devices.ts';
import { parseStateKey } from '../../../../src/storage/state/state-format.ts';
import { ownedContainers } from '../../checkers/stored-data.ts';
import type { Excuse } from '../../excuses.ts';
import type { Simulation } from '../../simulation.ts';
import { fieldsOf, isTyped } from '../data-types.ts';
import { digitsOf } from '../typed-operations.ts';
import type { NodeBackup } from './take-backup.ts';
import { byKey, type JournalEntry } from './write-journal.ts';

interface Restore {
  readonly original: Simulation;
  readonly restored: Simulation;
  readonly cluster: RestoredCluster;
  readonly backups: readonly NodeBackup[];
  readonly writes: readonly JournalEntry[];
  /** Of the original cluster, when the last backup ended. */
  readonly lastState: ClusterState;
  /** Those that the restored nodes make of their own accord. */
  readonly laterWrites: readonly JournalEntry[];
}

/**
 * Judges the keys of a restored cluster by the journal of all writes, so it needs no knowledge of their workloads.
 *
 * 1. Its clocks have every write that a node had when its backup began. That includes the acknowledged ones: other
 *    checkers show that these are on the nodes' disks.
 * 2. The value of a write that it knows is there, unless it has expired, another such write has replaced it, or
 *    a client's delete of it, or the deletion of its bucket, began before the last backup ended.
 * 3. No value is there that a write in its clocks has replaced, or whose bucket was deleted.
 * 4. Collections have all their pages, and no increment counts twice.
 */
export class RestoredData {
  private readonly keys: readonly ObjectKey[];

  constructor(private readonly restore: Restore) {
    this.keys = [...byKey(restore.writes).keys()].filter((key) => !isPageKey(key));
  }

  /** A key on which the owners do not agree yet. */
  divergence(): string | undefined {
    for (const key of this.keys) {
      const [first, ...others] = ownedContainers(this.restore.restored, key);
      if (first === undefined) return `${key} has no owner`;
      const namesIn = ({ siblings }: Container) => String(this.shown(key, siblings).map(({ dot }) => formatDot(dot)));
      for (const { causalClock, stored, machine } of others)
        if (!equalDotSets(causalClock, first.causalClock) || namesIn(stored) !== namesIn(first.stored))
          return `${key} differs between ${first.machine.id} and ${machine.id}`;
    }
    return undefined;
  }

  check(): void {
    const { original, restored, backups, writes, laterWrites } = this.restore;
    const journal = byKey([...writes, ...laterWrites]);
    const held = byKey(backups.flatMap((backup) => backup.held.siblings));
    for (const key of this.keys) {
      const [owner] = ownedContainers(restored, key);
      if (owner === undefined) continue;
      const { causalClock, stored } = owner;
      const current = (journal.get(key) ?? []).filter((write) => !this.isOfEarlierBucket(write));
      const saved = this.savedDots(key);
      if (!isSubset(saved, causalClock)) this.report(key, 'its clock lacks writes that a node had before its backup');
      const known = union(causalClock, stored.context);
      this.checkKept(
        key,
        stored,
        current.filter((write) => isIn(known, write)),
        held.get(key) ?? [],
        current.filter(({ write }) => write?.change.kind === 'delete'),
      );
      this.checkGone(
        key,
        stored,
        current.filter((write) => isIn(causalClock, write)),
      );
      this.checkPages(key, stored);
      this.checkSums(key, stored);
      original.tally.judged('backups');
    }
  }

  private savedDots(key: ObjectKey): DotSet {
    const partition = this.restore.original.partitionOf(key);
    return this.restore.backups
      .flatMap(({ held }) => [held.clocks.get(partition) ?? EMPTY_DOTS, held.hinted.get(key) ?? EMPTY_DOTS])
      .reduce(union);
  }

  /**
   * `held`: the siblings at the beginning of the backups, with the expiry that touches had given them by then.
   * `deletes`: those of clients, known or not. During a full comparison, a replica has their effects before their dots.
   */
  private checkKept(
    key: ObjectKey,
    stored: Container,
    known: readonly JournalEntry[],
    held: Siblings,
    deletes: readonly JournalEntry[],
  ): void {
    const { original, lastState } = this.restore;
    const until = this.lwwUntil(key);
    const mayBeGone = (sibling: Sibling): boolean => {
      const leftOf = (both: Siblings) => (isCrdtEntry(sibling.version) ? reduce(both, until) : visible(both, until, 0));
      return known.some((write) => replaces(write, sibling, leftOf));
    };
    const left = known
      .filter((write) => !original.retirements.isLost(write))
      .flatMap(({ added }) => added)
      .filter((sibling) => !mayBeGone(sibling))
      .map((sibling) => held.filter(({ dot }) => sameDot(dot, sibling.dot)).reduce(laterCopy, sibling));
    const clocks = this.restore.backups.map(({ held }) => held.clocks.get(original.partitionOf(key)) ?? EMPTY_DOTS);
    const touches = known.filter(({ write }) => write?.change.kind === 'touch');
    const areTouchesHeld = touches.every((touch) => clocks.some((causalClock) => isIn(causalClock, touch)));
    const deleted = known.filter((write) => isDeletedIn(lastState, write)).flatMap(({ added }) => added);
    for (const { dot, version } of this.shown(key, left)) {
      const found = versionOf(stored, dot);
      // A purged hint removes a value without a write, even on a node that has not heard of its bucket's deletion.
      if (found === undefined && deleted.some((one) => sameDot(one.dot, dot))) continue;
      if (found === undefined && deletes.some((one) => covers(one, dot))) continue;
      // A touch may have shortened its life: one during the backups, or one after which a node has dropped it.
      const copies = held.filter((one) => sameDot(one.dot, dot)).length;
      const isHeld = copies > 0 && copies === clocks.filter((causalClock) => hasDot(causalClock, dot)).length;
      if (touches.length > 0 && !(areTouchesHeld && isHeld)) continue;
      const mayHaveExpired = !original.isTimeSteady && left.some((one) => headOf(one.version).expiresMs !== undefined);
      if (found === undefined || Buffer.compare(found, version) !== 0)
        this.report(
          key,
          `${formatDot(dot)} is ${found ? 'changed' : 'lost'}`,
          mayHaveExpired ? 'clocks differed' : undefined,
        );
    }
  }

  private checkGone(key: ObjectKey, stored: Container, inClock: readonly JournalEntry[]): void {
    const applied = inClock.filter((write) => !this.restore.original.retirements.isLost(write));
    for (const sibling of this.shown(key, stored.siblings)) {
      const name = formatDot(sibling.dot);
      // Ranks do not count: a put loses by its rank only if it meets the winner, which may have been replaced before.
      const own = inClock.find(({ added }) => added.some(({ dot }) => sameDot(dot, sibling.dot)));
      const later = applied
        .filter((write) => own === undefined || !covers(own, write.dot))
        .filter((write) => replaces(write, sibling, (both) => reduce(both, this.winsUntil(write, applied))));
      const certain = later.find((write) => !this.mayOnlyHide(write, sibling, applied));
      const winner = certain ?? later[0];
      const excuse = certain === undefined ? 'the winner was overwritten while its bucket left lww' : undefined;
      if (winner !== undefined)
        this.report(key, `${name} is back, although ${formatDot(winner.dot)} has replaced it`, excuse);
      if (own === undefined)
        this.report(key, `${name} was not written to the current bucket of that name`, this.warningOf(key));
    }
  }

  /**
   * A value may have expired, or have been replaced, before its bucket got LWW, or got it again. Then it has beaten
   * nothing, since until then "concurrent writes are kept" (docs/guarantees.md).
   */
  private winsUntil(write: JournalEntry, applied: readonly JournalEntry[]): Timestamp {
    const mayExpire = write.added.some(({ version }) => headOf(version).expiresMs !== undefined);
    const ends = [...(mayExpire ? [write] : []), ...successorsOf(write, applied)];
    const untils = ends.flatMap((one) => [this.lwwUntilAt(one), this.laterEndOfLww(one)]);
    return Math.min(this.lwwUntil(write.key), ...untils) as Timestamp;
  }

  /** When the bucket left LWW, if that was committed after the write's epoch. The time may be before the write. */
  private laterEndOfLww({ key, epoch }: JournalEntry): Timestamp {
    const { original, cluster } = this.restore;
    const [before, after] = [original.stateAt(epoch as Epoch), cluster.state].map(
      (state) => state?.buckets.get(bucketOf(key))?.lastWonUntil,
    );
    return after === undefined || after === before ? LWW_FOREVER : after;
  }

  /**
   * Whether the write has won only by LWW, and was replaced before its bucket had left LWW. Without a proof of the
   * bucket's properties, the owner had only hidden the loser.
   */
  private mayOnlyHide(write: JournalEntry, loser: Sibling, applied: readonly JournalEntry[]): boolean {
    if (this.lwwUntil(write.key) === LWW_FOREVER) return false;
    if (replaces(write, loser, (both) => reduce(both, NO_TIMESTAMP))) return false;
    return successorsOf(write, applied).some((one) => this.lwwUntilAt(one) === LWW_FOREVER);
  }

  private lwwUntilAt({ key, epoch }: JournalEntry): Timestamp {
    const state = this.restore.original.stateAt(epoch as Epoch);
    return state === undefined ? NO_TIMESTAMP : lwwUntil(state, key);
  }

  /** The warning covers only the keys that have a record or a hint in the backup that it names. */
  private warningOf(key: ObjectKey): Excuse | undefined {
    const { backups, cluster } = this.restore;
    const entries = backups
      .filter(({ identity }) => cluster.outdated.includes(identity.node))
      .flatMap(({ source }) => [...source.entries()].flat());
    const isThere = entries.some((entry) => Buffer.from(entry.key).toString().endsWith(key));
    return isThere ? 'the restore warned of deleted buckets' : undefined;
  }

  private checkPages(key: ObjectKey, { siblings }: Container): void {
    const heads = this.shown(key, siblings).flatMap(({ version }) => pagedHeadIn(version) ?? []);
    const waiting = heads.flatMap((head) => referencesOfHead(head));
    if (heads.length > 0) this.restore.original.tally.note('a large collection was restored');
    for (const { name } of waiting) {
      const copies = ownedContainers(this.restore.restored, pageKeyOf(key, name)).map(({ stored }) => pageIn(stored));
      const [page] = copies;
      if (page === undefined || copies.includes(undefined)) return this.report(key, `an owner lacks page ${name}`);
      waiting.push(...referencesOfPage({ name, bytes: page.bytes }));
    }
  }

  /** In the CRDT workload, each increment has a digit of its own in the sum. */
  private checkSums(key: ObjectKey, { siblings }: Container): void {
    for (const { type, json } of isTyped(key) ? mergedValues(visible(siblings, this.lwwUntil(key), this.nowMs)) : [])
      for (const sum of fieldsOf(type, json).values())
        if (typeof sum === 'number' && digitsOf(sum)?.every((times) => times <= 1) !== true)
          this.report(key, `an increment counts twice in ${sum}`);
  }

  /** A bucket becomes linearizable only while it is empty, which ends its earlier values like a deletion. */
  private isOfEarlierBucket(write: JournalEntry): boolean {
    const { state } = this.restore.cluster;
    const consistency = consistencyOf(state, bucketOf(write.key));
    if (consistency === 'linearizable' && write.added.some(({ version }) => !isLinearizable(version))) return true;
    return isDeletedIn(state, write);
  }

  /** The siblings that make up what a client sees now. */
  private shown(key: ObjectKey, siblings: Siblings): Siblings {
    const all = visible(ascending(siblings), this.lwwUntil(key), this.nowMs);
    return all.filter((one) => !isCrdtEntry(one.version) || !outlivesValue(one));
  }

  private lwwUntil(key: ObjectKey): Timestamp {
    return lwwUntil(this.restore.cluster.state, key);
  }

  private get nowMs(): number {
    return Math.max(...this.restore.restored.machines.flatMap(({ node }) => node?.membership.peerClocks.nowMs() ?? []));
  }

  private report(key: ObjectKey, what: string, excuse?: Excuse): void {
    if (excuse === undefined) this.restore.restored.violated('data', `${key}: ${what}`);
    else this.restore.original.violatedUnless(excuse, 'backups', `${key}: ${what}`);
  }
}

/** A restore must not make what no node would store: other siblings beside a linearizable version. */
export function checkFolders(restored: Simulation, folders: readonly RestoredFolder[], checksum32: Checksum32): void {
  for (const { identity, target } of folders)
    for (const { key, value } of [...BackupReader.ofTable(target, checksum32).entries()].flat()) {
      const parsed = parseStateKey(key);
      if (parsed.kind !== 'object') continue;
      const { siblings } = decodeContainer(value);
      if (siblings.length > 1 && siblings.some(({ version }) => isLinearizable(version)))
        restored.violated('data', `${parsed.key} has ${siblings.length} versions in the folder of ${identity.node}`);
    }
}

/** Whether the bucket that got the write is being deleted, or has been. */
function isDeletedIn(state: ClusterState, { key, epoch }: JournalEntry): boolean {
  const bucket = bucketOf(key);
  const ended = state.deletions?.ended ?? [];
  return consistencyOf(state, bucket) === 'deleting' || ended.some((one) => one.bucket === bucket && one.epoch > epoch);
}

const successorsOf = (write: JournalEntry, applied: readonly JournalEntry[]): readonly JournalEntry[] =>
  applied.filter(({ replaced }) => replaced.some((dot) => sameDot(dot, write.dot)));

/**
 * Whether the write has replaced that one, or its client had read it. Then timestamps decide nothing: a write with the
 * context of a read replaces what that read saw (docs/guarantees.md).
 */
function covers({ replaced, write }: JournalEntry, other: Dot): boolean {
  const context = write?.change.kind === 'put' || write?.change.kind === 'delete' ? write.context : undefined;
  return replaced.some((dot) => sameDot(dot, other)) || hasDot(context ?? EMPTY_DOTS, other);
}

/** Whether the write has seen the sibling, or has added one that beats it. `leftOf` decides between two. */
function replaces(entry: JournalEntry, sibling: Sibling, leftOf: (both: Siblings) => Siblings): boolean {
  if (covers(entry, sibling.dot)) return true;
  return entry.added.some(
    (other) => !sameDot(other.dot, sibling.dot) && !leftOf(ascending([sibling, other])).includes(sibling),
  );
}

const isIn = (dots: DotSet, { dot, added }: JournalEntry): boolean =>
  hasDot(dots, dot) || added.some((sibling) => hasDot(dots, sibling.dot));

const ascending = (siblings: Siblings): Siblings => siblings.toSorted((a, b) => compareDots(a.dot, b.dot));
const laterCopy = (a: Sibling, b: Sibling): Sibling => (compareCopies(b.version, a.version) > 0 ? b : a);
