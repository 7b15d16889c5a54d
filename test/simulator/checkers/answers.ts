import { formatDot } from '../../../src/core/causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS, hasDot, isSubset, union } from '../../../src/core/causality/dot-set.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { type CountLevel, isByZone, resolveLevel } from '../../../src/core/quorum/quorum-spec.ts';
import type { GetResult, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { type Answer, type Asked, type Request, shownBy, type WriteEvent } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { storedDots } from './stored-data.ts';

type Read = Extract<Answer, { kind: 'read' }>;

interface AnsweredRead {
  readonly request: Request;
  readonly answer: Read;
}

/**
 * Rule monotonic-reads: strict quorum reads are monotonic. A read of `r2` owners that begins after a read of `r1`
 * owners was answered, with `r1 + r2 > n`, 1. shows or covers every value that the first one showed, whether or not the
 * write of it was ever acknowledged; 2. shows no value that the first one's context covered and that it did not show,
 * unless an owner's process has
 *    started since the value was removed, or may have had to forget: owners know their late deletions from memory.
 * Of a read that was met with fallbacks, `r1` is its `pr`. If one of several owners was enough while the partition
 * changes its owners, `r1` is 0: such a read tells the other side nothing.
 */
export function checkMonotonicReads(simulation: Simulation): void {
  for (const key of simulation.history.keys()) checkKey(simulation, key);
}

/** By number of owners: what reads of at least so many have shown, and what they have said is gone. */
interface Earlier {
  readonly shown: DotSet[];
  readonly gone: DotSet[];
}

function checkKey(simulation: Simulation, key: ObjectKey): void {
  const reads = simulation.history
    .requestsOf(key)
    .flatMap((request) => (request.answer?.kind === 'read' ? [{ request, answer: request.answer }] : []));
  const answered = reads.toSorted((a, b) => (a.request.completedMs ?? 0) - (b.request.completedMs ?? 0));
  const none = (): DotSet[] => Array.from({ length: simulation.machines.length + 1 }, () => EMPTY_DOTS);
  const known: Earlier = { shown: none(), gone: none() };
  let next = 0;
  for (const read of reads.toSorted((a, b) => a.request.invokedMs - b.request.invokedMs)) {
    for (let earlier = answered[next]; isBefore(earlier, read); earlier = answered[++next]) {
      if (earlier !== undefined) learn(simulation, known, earlier);
    }
    if (read.answer.owners === 0) continue;
    const level = read.answer.n - read.answer.owners + 1;
    simulation.tally.judged('monotonic reads');
    checkShown(simulation, read, known.shown[level] ?? EMPTY_DOTS);
    checkGone(simulation, read, known.gone[level] ?? EMPTY_DOTS);
  }
}

function isBefore(earlier: AnsweredRead | undefined, { request }: AnsweredRead): boolean {
  return earlier?.request.completedMs !== undefined && earlier.request.completedMs < request.invokedMs;
}

function learn(simulation: Simulation, { shown, gone }: Earlier, read: AnsweredRead): void {
  const { request, answer } = read;
  const { siblings } = answer;
  const dots = dotSetOf(siblings.map(({ dot }) => dot));
  const covered = simulation.history
    .eventsOf(request.key)
    .filter((event) => hasDot(answer.context, event.dot) && !hasDot(dots, event.dot));
  const promised = promisedBy(simulation, read);
  for (let owners = 1; owners <= promised; owners++) {
    shown[owners] = union(shown[owners] ?? EMPTY_DOTS, dots);
    gone[owners] = union(gone[owners] ?? EMPTY_DOTS, dotSetOf(covered.map(({ dot }) => dot)));
  }
}

/** How many owners have what the read showed. */
function promisedBy(simulation: Simulation, { request, answer }: AnsweredRead): number {
  const { required, owners, n, epoch } = answer;
  const promised = owners >= required ? required : levelOf(request.operation.owners, n);
  if (promised > 1 || n === 1) return promised;
  const partition = simulation.history.eventsOf(request.key)[0]?.partition;
  const isChanging = simulation.stateAt(epoch)?.ownership[partition ?? -1]?.change !== undefined;
  return isChanging ? 0 : promised;
}

const levelOf = (level: CountLevel, n: number): number => (level === 0 ? 0 : (resolveLevel(level, n) ?? 0));

function checkShown(simulation: Simulation, { request, answer }: AnsweredRead, due: DotSet): void {
  if (isSubset(due, answer.context)) return;
  const { operation, key, node } = request;
  for (const event of simulation.history.eventsOf(key)) {
    if (!hasDot(due, event.dot) || hasDot(answer.context, event.dot)) continue;
    simulation.violatedUnless(
      simulation.history.wasOwnerless(event) ? 'all owners with the write lost their folders' : undefined,
      'monotonic reads',
      `${key}: #${operation.id} (get at ${node}) misses #${event.operation} (${event.name}), which an earlier read showed`,
    );
  }
}

/** `checkReads` allows no such excuse once a quorum has acknowledged the delete. */
function checkGone(simulation: Simulation, { request, answer }: AnsweredRead, gone: DotSet): void {
  const { operation, key, node } = request;
  for (const { dot, value } of answer.siblings) {
    if (!hasDot(gone, dot)) continue;
    simulation.violatedUnless(
      mayHaveForgottenDelete(simulation, request, formatDot(dot)) ? 'no majority had the delete' : undefined,
      'monotonic reads',
      `${key}: #${operation.id} (get at ${node}) shows #${value} (${formatDot(dot)}), of which an earlier read said that it is gone`,
    );
  }
}

/** Whether a process has started, or a short dot log may have overflowed, between a value's removal and the read. */
function mayHaveForgottenDelete({ history, machines, plan }: Simulation, read: Request, name: string): boolean {
  const removedMs = history.coverableSince(read.key).get(name) ?? 0;
  const isBetween = (ms: number): boolean => ms >= removedMs && ms <= (read.completedMs ?? 0);
  return plan.shape.dotLogMax !== undefined || machines.some(({ startedMs }) => startedMs.some(isBetween));
}

/**
 * Visible means durable (rule reply-after-flush): what a read has shown, acknowledged to its writer or not, is on some
 * owner's disk, or kept for one, for good, until a write covers it. A crash must not take back what somebody has seen.
 */
export function checkShownValues(simulation: Simulation): void {
  const { history } = simulation;
  for (const key of history.keys()) {
    const coverable = history.coverableSince(key);
    const present = storedDots(simulation, key);
    const isThere = (name: string): boolean => present.has(name) || coverable.has(name);
    for (const { answer, operation } of history.requestsOf(key)) {
      simulation.tally.judged('shown values', shownBy(answer).length);
      const gone = shownBy(answer).find(({ dot }) => !isThere(formatDot(dot)));
      if (gone === undefined) continue;
      const what = `${key}: #${operation.id} was shown ${gone.value} (${formatDot(gone.dot)}), which is gone, and no write covers it`;
      simulation.violated('shown values', what);
    }
  }
}

/** What `explain=true` tells of a request fits its answer. */
export function checkExplanations(simulation: Simulation): void {
  for (const { request, result } of simulation.clients.explained) {
    simulation.tally.judged('explanations');
    if ('durable' in result) checkWriteExplanation(simulation, request, result);
    else checkReadExplanation(simulation, request, result);
  }
}

/** It shows what was merged, and that as many owners as must answer held what is shown (rule monotonic-reads). */
function checkReadExplanation(simulation: Simulation, request: Request, result: GetResult): void {
  const { explanation, siblings, quorum } = result;
  if (explanation === undefined) return;
  const merged = (explanation.merged ?? []).join(' ');
  const shown = siblings.map(({ dot }) => formatDot(dot)).join(' ');
  const answered = explanation.replicas.filter(
    ({ answeredMs, askedAs }) => answeredMs !== undefined && askedAs !== 'fallback',
  );
  const standIns = explanation.replicas.filter(
    ({ answeredMs, askedAs }) => answeredMs !== undefined && askedAs === 'fallback',
  );
  // A fetch that ends after the result was fixed can show later siblings than the reply that has counted.
  const fixedMs = explanation.writtenBack[0]?.askedMs ?? Number.POSITIVE_INFINITY;
  const holders = new Set([
    ...answered
      .filter(({ siblings, fetchedMs = 0 }) => siblings?.join(' ') === merged || fetchedMs > fixedMs)
      .map(({ node }) => node),
    ...explanation.writtenBack.filter(({ durableMs }) => durableMs !== undefined).map(({ node }) => node),
  ]);
  const isHidden = hiddenIn(simulation, request, siblings);
  const visible = (explanation.merged ?? []).filter((name) => !isHidden(name)).join(' ');
  if (request.operation.variant !== 'sibling' && visible !== shown)
    report(simulation, request, `${merged}, shows ${shown}`);
  if (answered.length < quorum.owners) report(simulation, request, `${answered.length} answers, had ${quorum.owners}`);
  if (standIns.length < quorum.fallbacks)
    report(simulation, request, `${standIns.length} fallbacks, had ${quorum.fallbacks}`);
  // With zones, the owners that have replied may be in other zones than the one whose quorum has needed a fallback.
  const mayNeedFallback = quorum.fallbacks > 0 && isByZone(request.operation.level);
  if (quorum.owners >= quorum.required && !mayNeedFallback && holders.size < quorum.required)
    report(simulation, request, `${holders.size} owners that hold what is shown, of ${quorum.required}`);
}

/** Replicas also hold tombstones, and values that lose to another one. */
function hiddenIn({ history }: Simulation, { key }: Request, shown: GetResult['siblings']): (name: string) => boolean {
  const isValue = (name: string): boolean => history.eventsOf(key).some((one) => one.name === name && one.version);
  return (name) =>
    !shown.some(({ dot }) => formatDot(dot) === name) && (!isValue(name) || history.coverableSince(key).has(name));
}

/** Who is said to have a write by the explanation is who is said to have it by the answer. */
function checkWriteExplanation(simulation: Simulation, request: Request, result: WriteResult): void {
  const { explanation, quorum } = result;
  // A coordinator with another view of the cluster counts other nodes as owners.
  if (explanation === undefined || explanation.epoch !== quorum.epoch) return;
  const durable = explanation.replicas.filter(({ durableMs }) => durableMs !== undefined);
  const owners = durable.filter(({ fallback }) => fallback !== true).length;
  const standIns = durable.length - owners;
  if (owners < quorum.owners) report(simulation, request, `${owners} of ${quorum.owners} owners`);
  if (standIns < quorum.fallbacks) report(simulation, request, `${standIns} of ${quorum.fallbacks} fallbacks`);
}

function report(simulation: Simulation, { operation, key, node }: Request, what: string): void {
  simulation.violated('explanations', `${key}: #${operation.id} (${operation.kind} at ${node}) explains ${what}`);
}

type Granted = Extract<Answer, { kind: 'read' | 'written' }>;

/**
 * Rules fallback-is-no-owner, exact-quorums: an answer proves what was asked for, and nothing is lowered silently: the
 * quorum is the one of the request against N, so many owners and fallbacks answered (a strict request: owners alone),
 * and those that a write names are distinct, the owners among them owners of the key.
 */
export function checkQuorums(simulation: Simulation): void {
  for (const request of simulation.history.requests) {
    const { answer } = request;
    if (answer?.kind !== 'read' && answer?.kind !== 'written') continue;
    simulation.tally.judged('quorums');
    for (const what of shortcomings(simulation, request, answer)) {
      simulation.violated('quorums', `${request.key}: #${request.operation.id} at ${request.node} ${what}`);
    }
  }
}

function shortcomings(simulation: Simulation, { operation, key }: Request, answer: Granted): readonly string[] {
  const { n } = answer;
  const { level } = operation;
  // By zones: what that comes to depends on who the owners are.
  const asked = isByZone(level) ? answer.required : (resolveLevel(level, n) ?? n);
  const ownersAsked = operation.owners === 0 ? 0 : (resolveLevel(operation.owners, n) ?? n);
  const found: string[] = [];
  const most = simulation.stateAt(answer.epoch)?.n ?? n;
  if (typeof level === 'number' && (level < 1 || level > most))
    found.push(`asked for ${level} replicas of ${most} and was not refused`);
  if (answer.required !== asked) found.push(`asked for ${asked} and was answered under a quorum of ${answer.required}`);
  const { owners: byOwners, fallbacks } = answer;
  if (byOwners + fallbacks < answer.required)
    found.push(`needs ${answer.required} and was answered by ${byOwners} owners and ${fallbacks} fallbacks`);
  if (operation.sloppy === false && fallbacks > 0)
    found.push(`asked for owners only and counts ${fallbacks} fallbacks`);
  if (answer.owners < ownersAsked) found.push(`needs ${ownersAsked} owners and was answered by ${answer.owners}`);
  if (answer.kind === 'read') return found;
  if (new Set(answer.by).size < byOwners + fallbacks)
    found.push(`counts ${byOwners + fallbacks} nodes and names ${answer.by.join(', ')}`);
  const partition = simulation.history.eventsOf(key)[0]?.partition;
  const state = simulation.stateAt(answer.epoch);
  if (state === undefined) return found;
  const { owners = [], change } = state.ownership[partition ?? -1] ?? {};
  const count = (side: readonly number[]): number =>
    state.members.filter(({ id, number }) => side.includes(number) && answer.by.includes(id)).length;
  if (count(owners) < answer.owners) found.push(`claims ${answer.owners} owners and names ${answer.by.join(', ')}`);
  if (
    change !== undefined &&
    operation.sloppy === false &&
    !isByZone(level) &&
    count(change.others) < (resolveLevel(level, change.others.length) ?? change.others.length)
  )
    found.push(`names ${answer.by.join(', ')}, too few of those on the other side of the change`);
  return found;
}

/**
 * Clocks that go wrong by 5 % each way measure a deadline, what is left of it at the next node, and how long a process
 * stood still.
 */
const CLOCK_SLACK = 0.2;
/** A standstill shorter than this is none, since a busy process looks the same. */
const PAUSE_MS = 500;

/**
 * Rule no-late-writes: no write is begun after its request's deadline, however long the request was under way or waited
 * at a node that stood still. Its client has long repeated it elsewhere, and others have written since.
 */
export function checkDeadlines(simulation: Simulation): void {
  const { history, dataTypes } = simulation;
  for (const event of history.events.values()) {
    // An owner deletes losers whenever it meets them.
    if (event.write === undefined) continue;
    const asked = history
      .requestsOf(event.key)
      .filter(({ operation: { kind, id }, sent }) =>
        event.operation === undefined
          ? kind === 'delete' || (kind === 'put' && sent === undefined)
          : id === event.operation,
      )
      .map(({ invokedMs, operation }) => ({ atMs: invokedMs, timeoutMs: operation.timeoutMs }));
    judge(simulation, event, asked);
  }
  for (const event of dataTypes.events) {
    if (event.request !== undefined) judge(simulation, event, dataTypes.askedFor(event.request));
  }
}

/**
 * A write without a value, such as a delete, does not name its request, and a repeated request has several times: one
 * that fits is enough.
 */
function judge(simulation: Simulation, event: WriteEvent, asked: readonly Asked[]): void {
  simulation.tally.judged('deadlines');
  const lateMs = asked
    .filter(({ atMs }) => atMs <= event.atMs)
    .map(({ atMs, timeoutMs }) => event.atMs - atMs - (timeoutMs + PAUSE_MS) * (1 + CLOCK_SLACK));
  if (lateMs.some((ms) => ms <= 0)) return;
  const late = Math.round(Math.min(...lateMs));
  simulation.violated(
    'deadlines',
    `${event.key}: ${event.name} was begun ${late} ms later than any standstill explains after its request's deadline`,
  );
}
