import { type Dot, formatDot, sameDot } from '../../../src/core/causality/dot.ts';
import { hasDot } from '../../../src/core/causality/dot-set.ts';
import type { Siblings } from '../../../src/core/causality/sibling-list.ts';
import { reduce } from '../../../src/core/reduction/reduction.ts';
import { LWW_FOREVER } from '../../../src/core/versions/kind.ts';
import { ALL_ZONES, decodeVersion } from '../../../src/core/versions/version.ts';
import type { Excuse } from '../excuses.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import { NEVER, type Race, type RacingRead, type RacingWrite } from '../workloads/race.ts';
import { describeWrite, isInFlight } from '../workloads/racing-clients.ts';
import type { Machine } from '../world/machine.ts';
import { wallMsOf } from '../world/world.ts';
import { whyNoOrder } from './one-order.ts';
import { ownedContainers } from './stored-data.ts';

/** Timestamps count whole milliseconds. */
const RESOLUTION_MS = 2;

/**
 * The promises about racing writes, judged only by what clients did and saw, and by when a majority of the owners had a
 * write: it is *complete* from then on. They hold for every read of a majority, and for what the owners store in the end.
 *
 * - `differ`: Owners that have exchanged everything store the same values.
 * - `lost`: An acknowledged put is there, unless a write had it in its context, or a blind or LWW write was not
 *   complete when the put began.
 * - `empty`: The key has a value if an acknowledged put began after every delete, and every put that expires, was
 *   complete.
 * - `back`: A value is gone if a write had it in its context, or if a blind write with a majority to read began after a
 *   majority had acknowledged it.
 * - `twice`: No read shows a write twice, and a put that may leave siblings is stored at most once for each attempt.
 * - `racing puts`: No read shows two blind puts that each had a majority to read, unless one was stored again.
 * - `one order`: If all writes to a key are blind and need majorities, it is a register: they and the reads of a majority
 *   have one order that agrees with real time. A write with several attempts takes one place in it.
 * - `flips`: A put without an `Idempotency-Key` that was shown, and then not shown, is never shown again.
 */
export function checkRaces(simulation: Simulation): void {
  for (const race of simulation.racing.races.values()) new RaceChecker(simulation, race).check();
}

class RaceChecker {
  constructor(
    private readonly simulation: Simulation,
    private readonly race: Race,
  ) {}

  check(): void {
    const reads = [...this.race.reads, this.finalState()];
    for (const read of reads) this.checkSiblings(read);
    const ofMajority = reads.filter(({ isOfMajority }) => isOfMajority);
    for (const read of ofMajority) {
      this.checkLost(read);
      this.checkEmpty(read);
      this.checkBack(read);
    }
    for (const write of this.race.writes) {
      this.checkOutcome(write);
      if (!isKeyed(write) && isLastingPut(write)) this.checkFlips(write, ofMajority);
    }
    this.checkOrder(ofMajority);
  }

  /** `racing puts` judges the reads that show siblings. */
  private checkOrder(reads: readonly RacingRead[]): void {
    const writes = this.race.writes.filter(mayBeApplied);
    const isChecked = (write: RacingWrite): boolean =>
      write.token === undefined && this.needsMajority(write) && this.readsMajority(write);
    const mayExpire = ({ operation }: RacingWrite): boolean =>
      operation.kind === 'put' && operation.ttlMs !== undefined;
    if (this.race.isLww || !writes.every(isChecked) || writes.some(mayExpire)) return;
    if (reads.some(({ shown }) => shown.length > 1)) return;
    this.simulation.tally.judged('one order', writes.length + reads.length);
    const why = whyNoOrder(writes, reads);
    if (why === undefined) return;
    this.report('one order', why, writes.some(mayHaveRaced) ? 'a retry raced' : undefined);
  }

  /** What the owners store, as a read after all others. Each drops expired values in its own time. */
  private finalState(): RacingRead {
    const stored = ownedContainers(this.simulation, this.race.key).map(({ machine, stored: { siblings } }) =>
      this.decided(machine, siblings).flatMap(({ dot, version }) => {
        const { value, isTombstone, expiresMs } = decodeVersion(version);
        return isTombstone || expiresMs !== undefined ? [] : [{ dot, id: Number(Buffer.from(value).toString()) }];
      }),
    );
    const texts = stored.map((values) => values.map(({ dot, id }) => `#${id} as ${formatDot(dot)}`).join(', '));
    this.simulation.tally.judged('differ');
    if (new Set(texts).size > 1) this.report('differ', `the owners store [${texts.join('], [')}]`);
    const shown = (stored[0] ?? []).flatMap(({ id }) =>
      this.race.writes.filter(({ operation }) => operation.id === id),
    );
    return { name: 'the final state', beganMs: NEVER, endedMs: NEVER, shown, isOfMajority: true };
  }

  /** Until an owner knows that the bucket was still set to LWW, it only hides the losers, and drops them later. */
  private decided({ node }: Machine, siblings: Siblings): Siblings {
    const isWaiting = this.race.isLww && (node?.replicas.of(this.race.partition).undecidedCount ?? 0) > 0;
    return isWaiting ? reduce(siblings, LWW_FOREVER) : siblings;
  }

  private checkSiblings({ name, shown }: RacingRead): void {
    const what = `${name} shows ${shown.map(describeWrite).join(' and ')}`;
    if (new Set(shown).size < shown.length) return this.report('twice', what);
    this.simulation.tally.judged('racing puts');
    const rivals = shown.filter((put) => this.race.isLww || put.token === undefined);
    if (rivals.length < 2) return;
    const excuses = this.race.isLww ? [] : rivals.flatMap((put) => this.whySibling(put) ?? []);
    this.report('racing puts', what, rivals.length - excuses.length > 1 ? undefined : excuses[0]);
  }

  private checkLost(read: RacingRead): void {
    for (const put of this.dueIn(read).filter(isLastingPut)) {
      this.simulation.tally.judged('lost');
      if (read.shown.includes(put)) continue;
      const others = this.appliedBy(read).filter((other) => other !== put);
      const blind = others.filter(({ token }) => this.race.isLww || token === undefined);
      if (others.some((other) => hasSeen(other, put)) || !blind.every((other) => precedes(other, put))) continue;
      const what = `${read.name} misses ${describeWrite(put)}, which no write may have replaced`;
      this.report('lost', what, this.whyBeaten(put, blind));
    }
  }

  private checkEmpty(read: RacingRead): void {
    if (read.shown.length > 0) return;
    this.simulation.tally.judged('empty');
    const removals = this.appliedBy(read).filter((write) => !isLastingPut(write));
    for (const put of this.dueIn(read).filter(isLastingPut)) {
      if (!removals.every((removal) => precedes(removal, put) && !hasSeen(removal, put))) continue;
      const what = `${read.name} has no value, although ${describeWrite(put)} began after all deletes`;
      this.report('empty', what, this.whyBeaten(put, removals));
    }
  }

  private checkBack(read: RacingRead): void {
    for (const put of read.shown) {
      this.simulation.tally.judged('back');
      for (const later of this.dueIn(read).filter((write) => replaces(write, put))) {
        const what = `${read.name} shows ${describeWrite(put)}, which ${describeWrite(later)} has replaced`;
        this.report('back', what, this.whyNew(put) ?? this.whyKept(put, later));
      }
    }
  }

  private checkFlips(put: RacingWrite, reads: readonly RacingRead[]): void {
    const firstEnd = (afterMs: number, isShown: boolean): number =>
      Math.min(
        ...reads
          .filter(({ beganMs, shown }) => beganMs > afterMs && shown.includes(put) === isShown)
          .map(({ endedMs }) => endedMs),
      );
    const goneMs = firstEnd(firstEnd(0, true), false);
    if (goneMs !== NEVER) this.simulation.tally.judged('flips');
    const again = reads.find(({ beganMs, shown }) => beganMs > goneMs && shown.includes(put));
    if (again === undefined) return;
    const what = `${again.name} shows ${describeWrite(put)} again, which was gone at ${goneMs.toFixed(2)}`;
    this.report('flips', what);
  }

  private checkOutcome(write: RacingWrite): void {
    if (write.attempts.some(isInFlight)) this.report('liveness', `${describeWrite(write)} was never answered`);
    if (!mayBeApplied(write) && write.copies.length > 0)
      this.report('refusals', `${describeWrite(write)} was said not to be applied, but was stored`);
    if (!this.race.isLww && write.operation.kind === 'put' && write.copies.length > write.attempts.length)
      this.report('twice', `${describeWrite(write)} was stored as ${write.copies.map(formatDot).join(' and ')}`);
  }

  /** The writes that may have had an effect when the read ended. */
  private appliedBy({ endedMs }: RacingRead): readonly RacingWrite[] {
    return this.race.writes.filter((write) => write.beganMs < endedMs && mayBeApplied(write));
  }

  /** The writes that the read must reflect. */
  private dueIn({ beganMs }: RacingRead): readonly RacingWrite[] {
    return this.race.writes.filter(
      (write) => (beganMs === NEVER ? write.acknowledgedMs : write.majorityAcknowledgedMs) < beganMs,
    );
  }

  /** Why a blind put may stay beside another one. */
  private whySibling(put: RacingWrite): Excuse | undefined {
    return this.whyUnchecked(put) ?? (mayHaveRaced(put) ? 'a retry raced' : undefined);
  }

  /** Why a put may outlive a write that should have replaced it. */
  private whyKept(put: RacingWrite, write: RacingWrite): Excuse | undefined {
    const { isLww } = this.race;
    if (write.token !== undefined) {
      // A retry that has missed the first attempt gets a new timestamp, which may be later than that of the write.
      const isRankedAnew = isStoredAgain(put) && (put.token === undefined || isLww);
      return isRankedAnew && !write.token.isOfMajority ? 'no majority had the first attempt' : undefined;
    }
    if (isLww && write.beganMs <= put.majorityAcknowledgedMs + this.skewMs) return 'clocks differed';
    // With more than three owners, the write may miss every node that knows the timestamp of the other copy.
    const isMissed = mayHaveRaced(put) && this.simulation.plan.shape.n > 3;
    return this.whyUnchecked(write) ?? (isMissed ? 'a retry raced' : undefined);
  }

  /** Why one of the writes that preceded a put may have removed it. */
  private whyBeaten({ beganMs }: RacingWrite, earlier: readonly RacingWrite[]): Excuse | undefined {
    const skewMs = this.race.isLww ? this.skewMs : 0;
    const why = (write: RacingWrite): Excuse | undefined => {
      if (beganMs <= write.completeMs && !this.tellsTimestamp(write))
        return write.attempts.length > 1 ? 'no majority had the first attempt' : 'no majority had the put';
      if (this.race.isLww && beganMs <= write.completeMs + skewMs) return 'clocks differed';
      return beganMs <= endOf(write) + skewMs ? this.whyNew(write) : undefined;
    };
    return earlier.map(why).find(Boolean);
  }

  /** An owner among three has told a majority the timestamp of its put by reading, whoever stores the put. */
  private tellsTimestamp(write: RacingWrite): boolean {
    const { shape } = this.simulation.plan;
    const { kind, readsOne } = write.operation;
    if (readsOne || shape.n !== 3 || this.race.isLww || kind !== 'put' || this.isLocal(write) || isKeyed(write))
      return false;
    return isLastingPut(write) && write.attempts.every(({ isAtOwner }) => isAtOwner) && this.outagesBefore(write) === 0;
  }

  /** A retry that needs no majority may find no receipt. Only a put that adds a sibling is harmless then. */
  private whyNew(write: RacingWrite): Excuse | undefined {
    if (write.attempts.length < 2 || (write.token !== undefined && !this.race.isLww)) return undefined;
    if (this.isLocal(write)) return 'the retry read only its zone';
    const isDestructive = write.operation.kind === 'delete' || this.race.isLww;
    return isDestructive && !this.readsMajority(write) ? 'the retry read no majority' : undefined;
  }

  private whyUnchecked(write: RacingWrite): Excuse | undefined {
    if (write.copies.length > 0 && write.copies.every((dot) => this.isChecked(dot))) return undefined;
    if (this.asksForMinority(write)) return 'the write read no majority';
    if (this.isLocal(write)) return 'the write read only its zone';
    return this.readsMajority(write) ? undefined : 'the write read no majority';
  }

  /** Whether the coordinator of that copy says that it has read a majority. Its word can only remove an excuse. */
  private isChecked(copy: Dot): boolean {
    return this.simulation.racing.events.some(
      ({ key, dot, write }) => key === this.race.key && sameDot(dot, copy) && write?.majorityZone === ALL_ZONES,
    );
  }

  private needsMajority({ operation: { level, sloppy } }: RacingWrite): boolean {
    const { nodes, n } = this.simulation.plan.shape;
    return level === 'quorum' && (!sloppy || nodes === n);
  }

  private isLocal({ operation }: RacingWrite): boolean {
    return operation.level === 'local_quorum' && this.simulation.plan.shape.zones > 1;
  }

  /** How many had begun when its last attempt ended. */
  private outagesBefore(write: RacingWrite): number {
    const { faults, world, sinceReadyMs } = this.simulation;
    const endMs = endOf(write) - (world.nowMs - sinceReadyMs);
    return faults.struck.filter((fault) => isOutage(fault) && fault.atMs <= endMs).length;
  }

  /** With `n=1`, `r=1` is a majority. */
  private asksForMinority(write: RacingWrite): boolean {
    return write.operation.readsOne === true && !isKeyed(write) && this.simulation.plan.shape.n > 1;
  }

  /** Whether no attempt can have been stored without reading a majority of all owners. */
  private readsMajority(write: RacingWrite): boolean {
    const { kind, level, sloppy } = write.operation;
    const { nodes, n } = this.simulation.plan.shape;
    if ((level === 'one' && !isKeyed(write)) || this.asksForMinority(write)) return false;
    const outages = this.outagesBefore(write);
    if (level === 'one' || (sloppy && nodes !== n)) return outages === 0;
    // An owner with a partial summary counts for `w`, but not for the majority, which others may then be too few for.
    const acceptsPartial = !isKeyed(write) || (kind === 'put' && !this.race.isLww);
    return !(write.metPartialOwner && acceptsPartial && (n < 3 || outages > 1));
  }

  /** The most that two clocks have differed. Under LWW, they decide between writes that are closer than that. */
  private get skewMs(): number {
    const { world, plan } = this.simulation;
    const spread = (values: readonly number[]): number => Math.max(...values) - Math.min(...values);
    const { clocks } = plan.shape;
    const atEnd = spread(clocks.map((clock) => wallMsOf(world, clock)));
    return RESOLUTION_MS + Math.max(spread(clocks.map(({ offsetMs }) => offsetMs)), atEnd);
  }

  private report(checker: string, what: string, excuse?: Excuse): void {
    this.simulation.violatedUnless(excuse, checker, `${this.race.key}: ${what}`);
  }
}

/** Whether a node may take a majority of the owners for unreachable after the fault. */
const isOutage = (fault: Fault): boolean =>
  fault.kind === 'weather' ? fault.weather.loss > 0 : !['lag', 'disk', 'pause'].includes(fault.kind);

const isKeyed = ({ operation }: RacingWrite): boolean => operation.retries !== undefined;
const isLastingPut = ({ operation }: RacingWrite): boolean => operation.kind === 'put' && operation.ttlMs === undefined;
const mayBeApplied = ({ attempts }: RacingWrite): boolean => attempts.some(({ isNotApplied }) => !isNotApplied);
const isStoredAgain = ({ attempts, copies }: RacingWrite): boolean => attempts.length > 1 && copies.length > 1;
/** A client that sends ages retries only an attempt that it has abandoned, and its retry's receipt removes that one. */
const mayHaveRaced = (put: RacingWrite): boolean => isStoredAgain(put) && !put.operation.sendsAges;
const endOf = ({ attempts }: RacingWrite): number => Math.max(...attempts.map(({ endedMs }) => endedMs));

const precedes = (write: RacingWrite, put: RacingWrite): boolean =>
  Math.min(write.completeMs, write.acknowledgedMs) < put.beganMs;

const replaces = ({ token, beganMs }: RacingWrite, put: RacingWrite): boolean =>
  token === undefined ? put.majorityAcknowledgedMs < beganMs : token.shown.includes(put);

const hasSeen = ({ token }: RacingWrite, put: RacingWrite): boolean =>
  token !== undefined && (token.shown.includes(put) || put.copies.some((dot) => hasDot(token.context, dot)));
