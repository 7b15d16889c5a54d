import type { Step } from '../../../src/core/crdt/operation.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import type { Excuse } from '../excuses.ts';
import type { Simulation } from '../simulation.ts';
import { NEVER } from '../workloads/race.ts';
import { type Call, type Copy, describeCall, type KeyHistory, type Read, ttlMsOf } from '../workloads/retries/calls.ts';
import { digitOf, digitsOf } from '../workloads/typed-operations.ts';
import { CallOrder, setsExpiry } from './call-order.ts';
import { checkQuietDeletes } from './quiet-deletes.ts';

/** As docs/reference/retries.md states it. */
const RECENT_MS = 2000;

/** An addition, assignment or increment. */
interface Update {
  readonly call: Call;
  readonly step: Exclude<Step, { kind: 'remove' }>;
}

/**
 * The promises about counters, sets and maps whose clients abandon attempts. They hold for every read of a majority,
 * and for the converged replicas. The first three have no excuse.
 *
 * - `lost update`: An acknowledged update is there, unless a removal or delete may have seen it, or it may have
 *   expired. An assignment may also give way to one that does not precede it.
 * - `early expiry`: A value expires no sooner than some call says whose expiry no acknowledged call has replaced or
 *   deleted.
 * - `exact value`: Each increment counts once at most, and nothing is shown that nobody has sent.
 * - `late expiry`: A value expires no later than some such call says, unless it may have begun after them.
 * - `removed update`: An update is gone if an acknowledged removal or delete must have seen it.
 */
export function checkRetries(simulation: Simulation): void {
  for (const [key, history] of simulation.retrying.histories) new RetryChecker(simulation, key, history).check();
}

class RetryChecker {
  private readonly order: CallOrder;
  private readonly calls: readonly Call[];
  private readonly updates: readonly Update[];

  constructor(
    private readonly simulation: Simulation,
    private readonly key: ObjectKey,
    private readonly history: KeyHistory,
  ) {
    this.order = new CallOrder(simulation.plan);
    this.calls = history.calls;
    this.updates = history.calls.flatMap((call) =>
      call.operation.steps.flatMap((step) => (step.kind === 'remove' ? [] : { call, step })),
    );
  }

  check(): void {
    checkQuietDeletes(this.simulation, this.order, this.key, this.history);
    for (const read of this.history.reads) {
      const possible = this.updates.filter(({ call }) => this.order.mayShow(call, read));
      const shown = possible.filter(({ step }) => shows(read, step));
      this.checkExact(read, shown);
      const needed = this.updates.filter((update) => this.mustStay(update, read));
      this.checkLost(read, needed, shown);
      if (needed.length > 0 && read.fields.size > 0) this.checkExpiry(read, needed);
      this.checkRemoved(read, shown);
    }
  }

  private checkExact(read: Read, shown: readonly Update[]): void {
    this.simulation.tally.judged('exact value');
    for (const [field, content] of read.fields) {
      const steps = shown.map(({ step }) => step).filter((step) => step.field === field);
      const sum = steps.reduce((total, step) => total + (step.kind === 'increment' ? step.by : 0), 0);
      const hasMember = (member: string): boolean =>
        steps.some((step) => step.kind === 'add' && step.member === member);
      const isSent = Array.isArray(content) ? content.every(hasMember) : steps.length > 0;
      const what = `${read.name} shows ${field} ${content}`;
      if (typeof content === 'number' ? content !== sum : !isSent)
        this.report('exact value', `${what}, which the calls do not come to`);
      else if (content === 0) this.report('removed update', what);
    }
  }

  private checkLost(read: Read, needed: readonly Update[], shown: readonly Update[]): void {
    this.simulation.tally.judged('lost update', needed.length);
    const lost = needed.find(({ call, step }) => {
      if (shows(read, step)) return false;
      const winner = shown.find((other) => other.step.kind === 'assign' && other.step.field === step.field);
      return winner === undefined || this.precedes(winner.call, call);
    });
    if (lost === undefined) return;
    const { field, kind } = lost.step;
    const instead = kind === 'add' ? '' : `, and shows ${read.fields.get(field)}`;
    this.report('lost update', `${read.name} misses ${describeCall(lost.call)}${instead}`);
  }

  private checkExpiry(read: Read, needed: readonly Update[]): void {
    const { order } = this;
    this.simulation.tally.judged('early expiry');
    const setters = this.calls.filter((call) => setsExpiry(call) && order.mayShow(call, read));
    const binding = setters.filter((call) => order.isDue(call, read) && !this.mayBeDeleted(call, read));
    const isDeleted = (call: Call): boolean => needed.some((update) => this.isDeletedBefore(call, update.call, read));
    const latest = setters.filter((call) => !binding.some((later) => this.precedes(call, later)) && !isDeleted(call));
    const mayHaveNone = binding.every((call) => this.mayHaveEnded(call, read));
    if (read.expiresMs === NEVER && mayHaveNone) return;
    const what = `${read.name} expires at ${read.expiresMs}, after ${latest.map(describeCall).join(' and ')}`;
    if (latest.every((call) => read.expiresMs < this.earliestEndMs(call))) return this.report('early expiry', what);
    if (latest.some((call) => read.expiresMs <= this.latestEndMs(call))) return;
    this.report('late expiry', what);
  }

  private mayBeDeleted(call: Call, read: Read): boolean {
    const { order } = this;
    const deletes = this.calls.filter((other) => other.operation.kind === 'delete' && order.mayShow(other, read));
    return deletes.some((other) => order.mayFollow(other, call));
  }

  /** Whether a delete has ended the expiry of `setter` before `call` began, whether or not it has seen that. */
  private isDeletedBefore(setter: Call, call: Call, read: Read): boolean {
    const { order } = this;
    const follows = (one: Call): boolean =>
      one.seen === undefined ? this.precedes(setter, one) : order.precedesByClocks(setter, one);
    const isBetween = (one: Call): boolean =>
      order.isDue(one, read) && follows(one) && one.acknowledgedMs < call.beganMs;
    return !setsExpiry(call) && this.calls.some((one) => one.operation.kind === 'delete' && isBetween(one));
  }

  /** Whether the value that the call has changed may have expired before the read. */
  private mayHaveEnded(call: Call, read: Read): boolean {
    const { order } = this;
    const setters = this.calls.filter((other) => setsExpiry(other) && order.mayShow(other, read));
    const isEarlier = (other: Call): boolean =>
      setsExpiry(call) ? this.precedes(other, call) : this.latestEndMs(other) + order.skewMs < call.beganMs;
    const applies = (other: Call): boolean => !isEarlier(other) && !this.isDeletedBefore(other, call, read);
    return setters.some((other) => applies(other) && this.mayHaveExpired(other, read));
  }

  private checkRemoved(read: Read, shown: readonly Update[]): void {
    const { order } = this;
    const removalOf = ({ call, step }: Update): Call | undefined =>
      this.calls.find((other) => removes(other, step) && order.isDue(other, read) && order.mustSee(other, call));
    this.simulation.tally.judged('removed update', shown.length);
    for (const update of shown) {
      const { call, step } = update;
      const removal = removalOf(update);
      if (removal === undefined) continue;
      // A member is shown for any of its additions.
      const equals = shown.filter((other) => JSON.stringify(other.step) === JSON.stringify(step));
      if (equals[0] !== update || !equals.every(removalOf)) continue;
      const what = `${read.name} shows ${describeCall(call)}, which ${describeCall(removal)} has removed`;
      const excuse = equals.map((one) => this.whyBack(one, read)).find(Boolean);
      this.report('removed update', what, excuse);
    }
  }

  private mustStay({ call, step }: Update, read: Read): boolean {
    const { order } = this;
    if (!order.isDue(call, read)) return false;
    const others = this.calls.filter((other) => order.mayShow(other, read));
    if (others.some((other) => other !== call && removes(other, step) && order.maySee(other, call))) return false;
    return !this.mayHaveEnded(call, read);
  }

  /** Whether the `ttl` of the call may have run out before the read, unless that must see a later call which came in time. */
  private mayHaveExpired(call: Call, read: Read): boolean {
    const { order } = this;
    const endMs = this.earliestEndMs(call) - order.skewMs;
    const isInTime = (later: Call): boolean => order.isDue(later, { ...read, beganMs: Math.min(read.beganMs, endMs) });
    const isLifted = this.calls.some((later) => setsExpiry(later) && this.precedes(call, later) && isInTime(later));
    return endMs <= read.endedMs && !isLifted;
  }

  private precedes(first: Call, second: Call): boolean {
    if (first === second) return false;
    return this.order.precedesByClocks(first, second) || this.order.precedesByRead(first, second);
  }

  /** No clock is behind that of the world. */
  private earliestEndMs({ beganMs, operation }: Call): number {
    return beganMs + (ttlMsOf(operation) ?? NEVER) - 2;
  }

  private latestEndMs(call: Call): number {
    return this.order.untilMs(call) + (ttlMsOf(call.operation) ?? NEVER) + this.order.skewMs;
  }

  /** Why a second copy of a member or register may be shown after a removal has taken the first. */
  private whyBack({ call, step }: Update, { dots }: Read): Excuse | undefined {
    const { copies } = call;
    if (step.kind === 'increment' || copies.length < 2) return undefined;
    const survivors = copies.filter(({ added }) => added.some((dot) => dots.includes(dot)));
    const differs = ({ replaced }: Copy): boolean =>
      replaced.length > 0 && copies.some((other) => other.replaced.join() !== replaced.join());
    const gone = copies.filter((copy) => !survivors.includes(copy));
    const isLater = (copy: Copy): boolean => gone.every(({ timestampMs }) => timestampMs <= copy.timestampMs);
    if (survivors.filter(differs).some(isLater)) return 'the later attempt replaced other entries';
    if (survivors.some(differs) && this.mayReplaceUnread(call))
      return 'the attempt replaced a recent write without a read';
    if (survivors.some(({ sinceMs }) => copies.some(({ timestampMs }) => sinceMs > timestampMs)))
      return 'the late attempt began a new value';
    if (copies.some(({ awaitsRemoved }) => awaitsRemoved)) return 'the operation removed what its owner lacked';
    const isUnchecked = (other: Call): boolean =>
      other.copies.length > 0 && !this.order.needsMajority(other) && !onlyIncrements(other);
    return this.calls.some(isUnchecked) ? 'an attempt had no majority' : undefined;
  }

  /** Whether the call may have replaced a recent member or register whose write has not recorded a read of a majority. */
  private mayReplaceUnread(call: Call): boolean {
    const { order } = this;
    const fields = new Set(call.operation.steps.map(({ field }) => field));
    const isUnread = (other: Call): boolean =>
      other.operation.headers === 'none' || other.copies.some((copy) => copy.awaitsRemoved);
    const isRecent = (other: Call): boolean =>
      other.beganMs <= (call.copies.at(-1)?.atMs ?? 0) &&
      order.untilMs(other) + RECENT_MS + order.skewMs > call.beganMs;
    return this.updates.some(
      ({ call: other, step }) =>
        step.kind !== 'increment' && fields.has(step.field) && isUnread(other) && isRecent(other),
    );
  }

  private report(checker: string, what: string, excuse?: Excuse): void {
    this.simulation.violatedUnless(excuse, checker, `${this.key}: ${what}`);
  }
}

const onlyIncrements = ({ operation: { kind, steps } }: Call): boolean =>
  kind === 'change' && steps.every((step) => step.kind === 'increment');

function shows({ fields }: Read, step: Update['step']): boolean {
  const content = fields.get(step.field);
  if (step.kind === 'add') return Array.isArray(content) && content.includes(step.member);
  if (step.kind === 'assign') return JSON.stringify(content) === step.json;
  return typeof content === 'number' && (digitsOf(content)?.[digitOf(step.by)] ?? 0) > 0;
}

function removes({ operation: { kind, steps } }: Call, update: Update['step']): boolean {
  const member = update.kind === 'add' ? update.member : undefined;
  const takes = (step: Step): boolean =>
    step.kind === 'remove' && step.field === update.field && (step.member === undefined || step.member === member);
  return kind === 'delete' || steps.some(takes);
}
