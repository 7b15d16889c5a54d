import { versionBytes } from '../../../core/causality/container.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, timestampAt, timestampMs } from '../../../core/causality/timestamp.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { pageKeyOf, pageNameIn } from '../../../core/pages/page-keys.ts';
import { acceptedIn } from '../../../core/reduction/linearizable.ts';
import { pagedHeadIn } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { StoredObject } from '../../../platform/contracts/ports.ts';
import { BackgroundJob, DONE, idle, type Progress } from '../../../platform/scheduling/background-job.ts';
import type { Pacer } from '../../../platform/scheduling/pacer.ts';
import { requireView } from '../../../replication/coordinator/coordinator-deps.ts';
import { decodeStored, rethrowIfBug } from '../../../replication/replica/partition/record-errors.ts';
import { type Ballot, ballotOf, compareBallots, maxBallot, NO_BALLOT } from '../../linearizable/paxos/ballot.ts';
import { enqueueRequest, type ProposerDeps } from '../../linearizable/requests/proposers.ts';
import { replicatePages } from './change-pages.ts';
import { lacksSpace } from './owner-states.ts';
import type { PageDeps } from './page-deps.ts';
import type { Hold } from './page-holds.ts';
import { PageReader } from './page-reader.ts';
import { pageIn } from './page-store.ts';
import { SweepBacklog, type SweepCandidate, totalsIn } from './sweep-backlog.ts';

const TICK_MS = 1000;
/** A sweep reads all pages of its key. So it waits until this share may be garbage, unless the disk is full. */
const GARBAGE_SHARE = 1 / 4;
/** How long a read may use a version that was replaced, unless it holds the pages. */
const GRACE_MS = 5000;
/** Replaces tick and grace period on a full disk, where removals are rejected until a sweep frees the reserve. */
const FULL_DISK_MS = 250;
/** A key's usual proposer sweeps it. The others step in after this time, or after the grace period on a full disk. */
const TAKEOVER_MS = 30_000;
const ROUND_MS = 2000;
const DELETE_MS = 5000;
const SCAN_PAGES = 64;
const SCAN_BYTES = 256 * 1024;
const DELETED_AT_ONCE = 128;
/** Limits the names that wait for their deletion, and the keys that wait for a sweep. */
const GARBAGE_PAGES_MAX = 200_000;
const SCHEDULED_MAX = 50_000;

interface Scheduled {
  readonly candidate: SweepCandidate;
  readonly dueMs: number;
  readonly undecided?: Undecided;
  /** With `undecided`: the time of new ballots minus the monotonic clock, when the wait began. */
  readonly ballotLeadMs?: number;
  /** Sweep regardless of the estimate: the last sweep has reset that, but has left garbage behind. */
  readonly isForced?: true;
}

/** The pages that a sweep did not reach, but that a proposal may still refer to. */
interface Undecided {
  readonly bytes: number;
  /** The highest of their births. */
  readonly latest: Ballot;
}

/**
 * Whether no future version can be the first to refer to a page with this birth. An equal ballot is not enough: a read
 * between two writes of one round returns a version with the round's ballot, which lacks the pages of the second write.
 */
const isDecided = (birth: Ballot, chosen: Ballot): boolean => compareBallots(birth, chosen) < 0;

/** Pages that will be deleted after the grace period. */
interface Garbage {
  readonly candidate: SweepCandidate;
  readonly names: readonly string[];
  /** When the version was read that does not reach them. */
  readonly readMs: number;
}

/** A key whose last sweep has kept pages for readers. It is swept again when one of their holds ends. */
interface HeldKey {
  readonly candidate: SweepCandidate;
  readonly holds: readonly Hold[];
}

/**
 * Deletes the pages that no version can reach any more, by mark and sweep (rule sweep-older-pages).
 *
 * All later versions derive from a chosen one, and add only pages that are born with their own ballots. So a page is
 * garbage if a chosen version does not reach it, although it has a higher ballot than the page. The same rule serves
 * replaced pages, deleted keys, and proposals that were never chosen. Readers' holds only ever keep further pages.
 */
export class PageSweeper extends BackgroundJob {
  /** Must be told of all changes to this node's replicas. */
  readonly backlog = new SweepBacklog(() => this.wake(this.tickMs));
  private readonly scheduled = new Map<string, Scheduled>();
  private readonly garbage = new Map<string, Garbage>();
  private readonly heldKeys = new Map<string, HeldKey>();
  private garbagePages = 0;

  constructor(private readonly deps: ProposerDeps & PageDeps & { readonly pacer: Pacer }) {
    super(deps.clock, () => this.step(), { writesTo: deps.store });
  }

  private get tickMs(): number {
    return this.isFull ? FULL_DISK_MS : TICK_MS;
  }

  private async step(): Promise<Progress> {
    if (this.isFull) this.backlog.resumeDeferred();
    this.scheduleGrown();
    this.scheduleReleased();
    for (const garbage of [...this.garbage.values()]) await this.attempt(garbage.candidate, () => this.delete(garbage));
    for (const scheduled of [...this.scheduled.values()]) {
      const { candidate, dueMs } = scheduled;
      // A sweep may propose the head again.
      if (this.deps.store.hasBacklog) break;
      if (dueMs > this.nowMs || this.garbage.has(candidate.key) || this.garbagePages > GARBAGE_PAGES_MAX) continue;
      this.scheduled.delete(candidate.key);
      await this.attempt(candidate, () => this.sweep(scheduled));
    }
    this.advanceBallotClock();
    this.scheduleGrown();
    const hasWork = this.scheduled.size + this.garbage.size + this.heldKeys.size > 0 || this.backlog.hasDeferred;
    return hasWork ? idle(this.tickMs) : DONE;
  }

  private scheduleGrown(): void {
    const { self, proposers, currentView } = this.deps;
    const view = currentView();
    const takeoverMs = this.isFull ? GRACE_MS : TAKEOVER_MS;
    for (const candidate of this.backlog.takeGrown()) {
      const isProposer = view !== undefined && proposers.inOrder(view, candidate.partition)[0] === self;
      const dueMs = this.nowMs + (isProposer ? 0 : takeoverMs);
      const known = this.scheduled.get(candidate.key);
      if (known !== undefined || this.scheduled.size < SCHEDULED_MAX)
        this.scheduled.set(candidate.key, { ...known, candidate, dueMs: Math.min(dueMs, known?.dueMs ?? dueMs) });
    }
  }

  private scheduleReleased(): void {
    for (const { candidate, holds } of this.heldKeys.values()) {
      const current = new Set(this.holdsOf(candidate));
      if (holds.every((hold) => current.has(hold))) continue;
      this.heldKeys.delete(candidate.key);
      this.scheduled.set(candidate.key, { candidate, dueMs: this.nowMs, isForced: true });
    }
  }

  /** Holds are ignored on full disks: a slow reader must not keep other clients from freeing space. */
  private holdsOf({ partition, key }: SweepCandidate): readonly Hold[] {
    return lacksSpace(this.deps, partition, 'growing') ? [] : this.deps.pageHolds.of(key);
  }

  /** After an error, the key is swept again later. */
  private async attempt(candidate: SweepCandidate, work: () => Promise<void>): Promise<void> {
    if (this.isStopped) return;
    try {
      await work();
    } catch (error) {
      rethrowIfBug(error);
      this.scheduled.set(candidate.key, { candidate, dueMs: this.nowMs + GRACE_MS, isForced: true });
    }
  }

  private async sweep({ candidate, undecided, isForced }: Scheduled): Promise<void> {
    const { self, replicas } = this.deps;
    const { partition, key } = candidate;
    if (!requireView(this.deps).owns(self, partition)) return this.backlog.forget(candidate);
    const accepted = acceptedIn(replicas.of(partition).container(key).siblings);
    const isOpen = undecided !== undefined && !isDecided(undecided.latest, ballotOf(accepted));
    // On an idle key, only a new ballot can rule out the proposal that such pages were written for.
    const needsBallot = isOpen && this.msUntil(undecided.latest) === 0;
    const keptBytes = Math.max(totalsIn(accepted)?.bytes ?? 0, undecided?.bytes ?? 0);
    if (isForced || needsBallot || candidate.garbageBytes > (this.isFull ? 0 : GARBAGE_SHARE * keptBytes))
      await this.markAndSweep(candidate, needsBallot);
    else if (isOpen) this.sweepAgain(candidate, undecided);
    else if (undecided !== undefined) this.backlog.add(partition, key, undecided.bytes);
    else this.backlog.defer(candidate);
  }

  private async markAndSweep(candidate: SweepCandidate, needsBallot: boolean): Promise<void> {
    const { partition, key } = candidate;
    this.backlog.forget(candidate);
    if (this.pagesAfter(candidate, pageKeyOf(key, ''), 1).length === 0) return;
    const chosen = await this.readChosen(candidate, needsBallot);
    const readMs = this.nowMs;
    const reached = new Set<string>();
    await this.mark(candidate, chosen && pagedHeadIn(chosen.version), reached);
    await this.markHeld(candidate, reached);
    const { names, bytes, undecided } = await this.unreached(candidate, reached, ballotOf(chosen));
    if (names.length > 0) {
      this.garbage.set(key, { candidate, names, readMs });
      this.garbagePages += names.length;
      // Their deletion will subtract these bytes from the estimate, which would otherwise hide newer garbage.
      this.backlog.add(partition, key, bytes);
    }
    if (names.length >= GARBAGE_PAGES_MAX) this.scheduled.set(key, { candidate, dueMs: readMs, isForced: true });
    else if (undecided.bytes > 0) this.sweepAgain(candidate, undecided);
  }

  private sweepAgain(candidate: SweepCandidate, undecided: Undecided): void {
    const dueMs = this.nowMs + GRACE_MS + this.msUntil(undecided.latest);
    this.scheduled.set(candidate.key, { candidate, dueMs, undecided, ballotLeadMs: this.ballotMs - this.nowMs });
  }

  /**
   * After the time was set back, ballots stand still until it has caught up, and would not pass the births of staged
   * pages. So the hybrid clock is moved on, by no more than the time waited: puts in progress keep their leases, however
   * many nodes do this.
   */
  private advanceBallotClock(): void {
    const { hlc } = this.deps;
    if (!hlc.isAhead || this.isStopped) return;
    let targetMs = 0;
    for (const { undecided, ballotLeadMs } of this.scheduled.values())
      if (undecided !== undefined && ballotLeadMs !== undefined)
        targetMs = Math.max(targetMs, Math.min(timestampMs(undecided.latest.timestamp) + 1, this.nowMs + ballotLeadMs));
    hlc.advanceWithMajority(timestampAt(targetMs));
  }

  private msUntil({ timestamp }: Ballot): number {
    return Math.max(0, timestampMs(timestamp) + 1 - this.ballotMs);
  }

  private readChosen({ partition, key }: SweepCandidate, needsBallot: boolean): Promise<Sibling | undefined> {
    const read = { write: undefined, level: 'quorum', sent: NO_TIMESTAMP, origin: undefined, isHedge: false } as const;
    return new Promise((resolve, reject) =>
      enqueueRequest(
        this.deps,
        { partition, key, ...read, needsBallot, passesLocks: true, timeoutMs: ROUND_MS },
        {
          done: (reply) => ('verdict' in reply ? resolve(reply.current) : reject(NO_VERDICT)),
          failed: reject,
        },
      ),
    );
  }

  /** Adds the pages that the head reaches. Versions share most subtrees, which are walked only once. */
  private async mark(
    { partition, key }: SweepCandidate,
    head: Uint8Array | undefined,
    reached: Set<string>,
  ): Promise<void> {
    if (head === undefined) return;
    // A walk that fails adds nothing, or later ones would skip branches whose children it has not visited.
    const found: string[] = [];
    const branches = new PageReader(this.deps, partition, key).walk(head, ({ name, isLeaf }) => {
      if (reached.has(name)) return false;
      found.push(name);
      return !isLeaf;
    });
    for await (const _ of branches) this.requireRunning();
    for (const name of found) reached.add(name);
  }

  /** A version that has lost pages already must not stop the sweep: its reader is going to fail anyway. */
  private async markHeld(candidate: SweepCandidate, reached: Set<string>): Promise<void> {
    const holds = this.holdsOf(candidate);
    if (holds.length === 0) return;
    const earlier = this.heldKeys.get(candidate.key)?.holds ?? [];
    this.heldKeys.set(candidate.key, { candidate, holds: [...new Set([...earlier, ...holds])] });
    for (const { head } of holds) await this.mark(candidate, head, reached).catch(rethrowIfBug);
  }

  /** Scans the key's pages, and divides those that are not reached into garbage and undecided ones. */
  private async unreached(candidate: SweepCandidate, reached: ReadonlySet<string>, chosen: Ballot) {
    const { partition, key } = candidate;
    const names: string[] = [];
    let bytes = 0;
    let undecided: Undecided = { bytes: 0, latest: NO_BALLOT };
    const job = this.deps.pacer.job({ pauseMs: 1 });
    for (let after = pageKeyOf(key, ''); names.length < GARBAGE_PAGES_MAX; ) {
      this.requireRunning();
      const found = this.pagesAfter(candidate, after, SCAN_PAGES);
      for (const { key: pageKey, object } of found) {
        const name = pageNameIn(pageKey);
        // A key may contain NUL, so the pages of a longer key can have the same prefix.
        if (reached.has(name) || pageKey !== pageKeyOf(key, name) || object === undefined) continue;
        const stored = decodeStored(partition, object);
        const [birth, size] = [pageIn(stored)?.birth, versionBytes(stored.siblings)];
        if (birth === undefined) continue;
        if (isDecided(birth, chosen)) {
          names.push(name);
          bytes += size;
        } else undecided = { bytes: undecided.bytes + size, latest: maxBallot(undecided.latest, birth) };
      }
      const last = found.at(-1);
      if (last === undefined) break;
      after = last.key;
      await job.rest();
    }
    return { names, bytes, undecided };
  }

  private pagesAfter({ partition, key }: SweepCandidate, after: ObjectKey, limit: number): readonly StoredObject[] {
    const prefix = pageKeyOf(key, '');
    return this.deps.store.scan(partition, after, limit, SCAN_BYTES).filter((one) => one.key.startsWith(prefix));
  }

  private async delete({ candidate, names: garbage, readMs }: Garbage): Promise<void> {
    const { pageStore, acceptorCalls, store, pacer } = this.deps;
    const { partition, key } = candidate;
    const dueMs = readMs + (lacksSpace(this.deps, partition, 'growing') ? FULL_DISK_MS : GRACE_MS);
    if (dueMs > this.nowMs) return;
    this.garbage.delete(key);
    this.garbagePages -= garbage.length;
    // A reader's first notice may have come during the grace period.
    const held = new Set<string>();
    await this.markHeld(candidate, held);
    const names = garbage.filter((name) => !held.has(name));
    while (names.length > 0) {
      await pacer.job().awaitStore(store, () => this.isStopped);
      this.requireRunning();
      const view = requireView(this.deps);
      const { electorate } = acceptorCalls.votersOf({ partition, key, level: 'quorum' }, 'accept');
      const changes = pageStore.delete({ epoch: view.epoch, partition, key }, names.splice(-DELETED_AT_ONCE));
      await replicatePages(this.deps, changes, electorate, DELETE_MS);
    }
  }

  private requireRunning(): void {
    if (this.isStopped) throw new StoreError('not-ready', 'the node is stopping');
  }

  private get isFull(): boolean {
    return !this.deps.store.hasSpaceFor(1);
  }

  /** The time that a new ballot would have. */
  private get ballotMs(): number {
    const { hlc, peerClocks } = this.deps;
    return hlc.isAhead ? timestampMs(hlc.last) : peerClocks.nowMs();
  }

  private get nowMs(): number {
    return this.deps.clock.monotonicMs();
  }
}

const NO_VERDICT = new StoreError('not-ready', 'the read has no result');
