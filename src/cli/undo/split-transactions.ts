import { decodeContainer } from '../../core/causality/container.ts';
import { keyOf, type ObjectKey, objectKey } from '../../core/ids.ts';
import { isInRange, type KeyRange } from '../../core/key-range.ts';
import { acceptedIn } from '../../core/reduction/linearizable.ts';
import { isRecordKey } from '../../core/ring/record-keys.ts';
import { lockOf } from '../../core/versions/lock.ts';
import type { BackedUpKeys } from '../../features/backups/backed-up-keys.ts';
import type { Change } from '../../features/backups/changes/change-format.ts';
import { FRESH_MS, type Moments } from '../../features/backups/folders/moments.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import type { ChangedKey } from './changed-keys.ts';
import { FolderTail } from './folder-tail.ts';
import type { Reason, Verdict } from './key-undo.ts';

interface KeysAt {
  readonly atMs: number;
  readonly keys: BackedUpKeys;
}

export interface UndoneSpan {
  readonly since: KeysAt;
  readonly until: KeysAt;
  /** Whether the cluster could have transactions by the end. */
  readonly hasTransactions: boolean;
}

/** A key that does not go back, although transactions link it to `other`, which does. */
export interface SplitKey {
  readonly key: ObjectKey;
  /** `unselected`: it is in another bucket, or has another prefix. */
  readonly reason: Reason | 'failed' | 'unselected';
  readonly other: ObjectKey;
  /** False if the other keys were back already. */
  readonly isNew: boolean;
}

interface RecordedCommit {
  readonly record: string;
  readonly ms: number;
  readonly keys: readonly ObjectKey[];
}

/** For a key, another one of its group. The group's leader has none. */
type Leaders = Map<ObjectKey, ObjectKey>;

const RANKS = { staying: 0, unchanged: 1, back: 2, written: 3 };

/** A moment ends at a timestamp, which is less than this from its time. A record's tombstone stays for longer. */
const MARGIN_MS = FRESH_MS;

/**
 * Finds the transactions of which an undo puts back only some keys. The nodes' changes have each commit, as a version
 * of its record that lists the written keys. Commits are read again for each question, so only keys take memory.
 * Errors of all methods: FatalError, if a file is damaged.
 */
export class SplitTransactions {
  /** The selected keys that transactions have written. Undefined: the key has not changed, or has no plan yet. */
  private readonly verdicts = new Map<ObjectKey, Verdict | 'failed' | undefined>();
  /** Whether commits may be missing from the folder. */
  private readonly hasGap: boolean;
  /** Whether a key is to be written that one of those may have written. */
  writesAcrossGap = false;

  constructor(
    private readonly moments: Moments,
    private readonly checksum32: Checksum32,
    private readonly span: UndoneSpan,
    private readonly ranges: readonly KeyRange[],
  ) {
    const { since, until, hasTransactions } = span;
    this.hasGap =
      hasTransactions && !moments.spans.some(({ fromMs, toMs }) => fromMs <= since.atMs && until.atMs <= toMs);
  }

  /** Call it first. */
  async read(): Promise<void> {
    if (!this.span.hasTransactions) return;
    await this.forEachCommit(({ keys }) => {
      for (const key of keys) if (this.isSelected(key)) this.verdicts.set(key, undefined);
    });
  }

  get mayBeAny(): boolean {
    return this.hasGap || this.verdicts.size > 0;
  }

  /** Whether the key's verdict matters. */
  concerns({ key, before, after }: ChangedKey): boolean {
    return this.verdicts.has(key) || (this.hasGap && (before ?? after)?.siblings[0]?.fencingToken !== undefined);
  }

  /** Replaces the key's earlier verdict. */
  note(changed: ChangedKey, verdict: Verdict | 'failed' | undefined): void {
    if (this.verdicts.has(changed.key)) this.verdicts.set(changed.key, verdict);
    if (this.hasGap && isWritten(verdict) && this.concerns(changed)) this.writesAcrossGap = true;
  }

  /** By the verdicts so far. Each key comes once. */
  async find(): Promise<readonly SplitKey[]> {
    const { verdicts } = this;
    const found = new Map<ObjectKey, SplitKey>();
    if (verdicts.size === 0) return [];
    const leaders = await this.linkUnchanged();
    await this.forEachCommit((commit) => {
      const other = this.furthestBack([...commit.keys, ...commit.keys.map((key) => leaderOf(key, leaders))]);
      if (other === undefined || this.rankOf(other) < RANKS.back) return;
      const isNew = this.rankOf(other) === RANKS.written;
      const left = commit.keys.flatMap((key) => {
        const [reason, known] = [this.reasonToStay(key), found.get(key)];
        return reason === undefined || (known !== undefined && (known.isNew || !isNew))
          ? []
          : { key, reason, other, isNew };
      });
      if (left.length > 0 && this.isInSpan(commit)) for (const one of left) found.set(one.key, one);
    });
    return [...found.values()];
  }

  /**
   * A key that ends as it began needs no write, but undoes all of its transactions or none: if A has paid 5 to B, and B
   * has paid 5 to C, then C must go back with A. So this joins the keys around each such key into a group (union-find).
   */
  private async linkUnchanged(): Promise<Leaders> {
    const leaders: Leaders = new Map();
    if (![...this.verdicts.values()].includes(undefined)) return leaders;
    await this.forEachCommit((commit) => {
      const keys = commit.keys.filter((key) => this.reasonToStay(key) === undefined);
      if (!keys.some((key) => this.rankOf(key) === RANKS.unchanged) || !this.isInSpan(commit)) return;
      const former = keys.map((key) => leaderOf(key, leaders));
      const leader = this.furthestBack(former);
      for (const key of [...keys, ...former]) if (leader !== undefined && key !== leader) leaders.set(key, leader);
    });
    return leaders;
  }

  /** The first of the keys with the highest rank. */
  private furthestBack(keys: readonly ObjectKey[]): ObjectKey | undefined {
    return keys.toSorted((a, b) => this.rankOf(b) - this.rankOf(a))[0];
  }

  private rankOf(key: ObjectKey): number {
    if (this.reasonToStay(key) !== undefined) return RANKS.staying;
    const verdict = this.verdicts.get(key);
    return verdict === undefined ? RANKS.unchanged : isWritten(verdict) ? RANKS.written : RANKS.back;
  }

  private reasonToStay(key: ObjectKey): SplitKey['reason'] | undefined {
    if (!this.isSelected(key)) return 'unselected';
    const verdict = this.verdicts.get(key);
    return verdict === 'put' || verdict === 'delete' || verdict === 'back' ? undefined : verdict;
  }

  /** By its record, as the moments judge its locked keys. */
  private isInSpan({ record, ms }: RecordedCommit): boolean {
    const { since, until } = this.span;
    if (ms < since.atMs + MARGIN_MS && since.keys.recordOf(record) !== undefined) return false;
    return ms < until.atMs - MARGIN_MS || until.keys.recordOf(record) !== undefined;
  }

  /** Gives each commit once for each owner of its record, and also those near the span. */
  private forEachCommit(take: (commit: RecordedCommit) => void): Promise<void> {
    const [fromMs, toMs] = [this.span.since.atMs - MARGIN_MS, this.span.until.atMs + MARGIN_MS];
    const tail = new FolderTail(fromMs, this.checksum32, (entry) => entry.toMs >= fromMs && entry.startMs <= toMs);
    return tail.read(this.moments.chains, [
      ({ startMs }, changes) => {
        for (const { ms, change } of changes) {
          const commit = startMs + ms >= fromMs ? commitIn(change, startMs + ms) : undefined;
          if (commit !== undefined) take(commit);
        }
      },
    ]);
  }

  private isSelected(key: ObjectKey): boolean {
    return this.ranges.some((range) => isInRange(range, key));
  }
}

const isWritten = (verdict: Verdict | 'failed' | undefined): boolean => verdict === 'put' || verdict === 'delete';

function leaderOf(key: ObjectKey, leaders: Leaders): ObjectKey {
  let leader = key;
  for (let next = leaders.get(key); next !== undefined; next = leaders.get(next)) leader = next;
  if (leader !== key) leaders.set(key, leader);
  return leader;
}

/** Undefined unless the change stores the commit of several writes. */
function commitIn(change: Change, ms: number): RecordedCommit | undefined {
  if (change.kind !== 'object' || change.object === undefined || !isRecordKey(change.key)) return undefined;
  const members = lockOf(acceptedIn(decodeContainer(change.object).siblings))?.commit?.members ?? [];
  if (members.length < 2) return undefined;
  return { record: keyOf(change.key), ms, keys: members.map(({ bucket, key }) => objectKey(bucket, key)) };
}
