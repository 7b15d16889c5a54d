import { decodeContainer, EMPTY_CONTAINER } from '../../../src/core/causality/container.ts';
import { formatDot } from '../../../src/core/causality/dot.ts';
import { dotSetOf, hasDot, isSubset, subtract, union } from '../../../src/core/causality/dot-set.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { isBelowMajority } from '../../../src/core/quorum/quorum-spec.ts';
import { ALL_ZONES, headOf } from '../../../src/core/versions/version.ts';
import type { Answer, Request, WriteEvent } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { storedDots } from './stored-data.ts';

/**
 * Rule no-lost-writes: an acknowledged write is, at every later time, present or covered by the context of another
 * write.
 *
 * Judged by the sets: every acknowledged dot is a sibling on some owner's disk or in a hint, or some write event
 * rightly covers it. An owner that knows nothing of it is not a loss while another one has it; that all of them have it
 * is convergence.
 */
export function checkAcknowledgedWrites(simulation: Simulation): void {
  const { history } = simulation;
  for (const key of history.keys()) {
    const coverable = history.coverableSince(key);
    const present = storedDots(simulation, key);
    for (const request of history.requestsOf(key)) {
      const { answer, operation } = request;
      if (answer?.kind !== 'written') continue;
      simulation.tally.judged('acknowledged writes');
      const written = operation.kind === 'put' ? history.eventsOfOperation(operation.id) : [];
      // `checkReplacements` judges a put that has lost in the step that stored it.
      for (const { name, version } of history.acknowledgedEvents(request)) {
        if (version === undefined || present.has(name) || coverable.has(name)) continue;
        simulation.violated(
          'acknowledged writes',
          `${key}: #${operation.id} (${name}) was acknowledged and is gone, and no write covers it`,
        );
      }
      if (operation.kind === 'put' && written.length === 0) {
        simulation.violated(
          'acknowledged writes',
          `${key}: #${operation.id} was acknowledged, but no owner ever wrote it`,
        );
      }
      const isCovered = written.some(({ dot }) => hasDot(answer.context, dot));
      if (operation.kind === 'put' && !isCovered) {
        simulation.violated(
          'acknowledged writes',
          `${key}: the context of #${operation.id}'s answer does not cover the write itself`,
        );
      }
    }
  }
}

/**
 * What an owner has acknowledged it has for good: at each owner that an answer names, clock and stored context together
 * still cover the write and all that it covered, and nothing of that is a sibling there. Invariants 1, 3 and 5, one
 * owner at a time: where a quorum still hides the damage, this does not.
 */
export function checkAcknowledgements(simulation: Simulation): void {
  const { history, machines } = simulation;
  for (const { answer, operation, key } of history.requests) {
    if (answer?.kind !== 'written') continue;
    const events = history.eventsOf(key);
    const partition = events[0]?.partition;
    if (partition === undefined) continue;
    const own = dotSetOf(simulation.history.eventsOfOperation(operation.id).map(({ dot }) => dot));
    for (const { id, store, isLost } of machines) {
      if (store === undefined || isLost || !answer.by.includes(id) || !simulation.owns(id, partition)) continue;
      simulation.tally.judged('acknowledgements');
      const bytes = store.read(partition, key);
      const stored = bytes === undefined ? EMPTY_CONTAINER : decodeContainer(bytes);
      if (!isSubset(answer.context, union(store.causalClock(partition), stored.context))) {
        simulation.violated(
          'acknowledgements',
          `${id} ${key}: acknowledged #${operation.id} and has no trace of it, or of what it covered`,
        );
      }
      const covered = subtract(answer.context, own);
      const back = stored.siblings.find(({ dot, version }) => hasDot(covered, dot) && !headOf(version).isTombstone);
      if (back !== undefined) {
        simulation.violated(
          'acknowledgements',
          `${id} ${key}: acknowledged #${operation.id} and still holds ${formatDot(back.dot)}, which it covered`,
        );
      }
    }
  }
}

/**
 * Rule no-lost-writes, by what clients asked for: an acknowledged put is there, or some request has replaced it that
 * might: a delete, or a put that is there or was replaced itself. A request may replace what its client had seen and,
 * without a context, what had begun before it ended. Two writes that erase each other are lost, though each is covered
 * by the other.
 */
export function checkReplacements(simulation: Simulation): void {
  const { history } = simulation;
  for (const key of history.keys()) {
    const present = storedDots(simulation, key);
    const writes = history.requestsOf(key).filter(mayHaveWritten);
    const copiesOf = ({ operation }: Request): readonly WriteEvent[] => history.eventsOfOperation(operation.id);
    const isThere = (put: Request): boolean =>
      copiesOf(put).some(({ name }) => present.has(name)) || copiesOf(put).every((copy) => history.isLost(copy));
    const standing = writes.filter((write) => write.operation.kind === 'delete' || isThere(write));
    let gone = writes.filter((write) => !standing.includes(write));
    simulation.tally.judged('replacements', gone.length);
    // Each excuses what it may have replaced, which then excuses others.
    for (let next = standing.pop(); next !== undefined && gone.length > 0; next = standing.pop()) {
      const by = next;
      const replaced = gone.filter((put) => mayReplace(by, copiesOf(by), put, copiesOf(put)));
      standing.push(...replaced);
      gone = gone.filter((put) => !replaced.includes(put));
    }
    for (const put of gone) {
      if (put.answer?.kind !== 'written') continue;
      const what = `#${put.operation.id} was acknowledged and is gone, and nobody who might has replaced it`;
      simulation.violated('replacements', `${key}: ${what}`);
    }
  }
}

export function mayHaveWritten({ operation, answer, isForged }: Request): boolean {
  if (operation.kind !== 'put' && operation.kind !== 'delete') return false;
  return !isForged && !(answer?.kind === 'refused' && answer.outcome === 'not_applied');
}

export function mayReplace(
  by: Request,
  byCopies: readonly WriteEvent[],
  put: Request,
  copies: readonly WriteEvent[],
): boolean {
  const hasSeen = ({ sent }: Request, events: readonly WriteEvent[]): boolean =>
    sent !== undefined && events.some(({ dot }) => hasDot(sent, dot));
  if (by.sent !== undefined) return hasSeen(by, copies);
  // Whoever had seen the other one wrote after it.
  if (hasSeen(put, byCopies)) return false;
  if (by.answer?.kind !== 'written' || !isBefore(by, put)) return true;
  // Until a majority has it, a checked put can outrank a later one that has not read it.
  const isChecked = (events: readonly WriteEvent[]): boolean => events.some(({ write }) => write?.majorityZone);
  const isLocal = put.operation.level === 'local_quorum';
  return isChecked(byCopies) && isChecked(copies) && (isLocal || by.answer.due <= by.answer.n / 2);
}

type Written = Extract<Answer, { kind: 'written' }>;
type Read = Extract<Answer, { kind: 'read' }>;

interface Acknowledged {
  readonly request: Request;
  readonly answer: Written;
  /** It cannot have been stored without reading a majority of the owners first. */
  readonly hasRead: boolean;
}

/**
 * Rule read-before-write: a blind write that needs a majority of the owners replaces what a majority had acknowledged
 * before it began, whatever the clocks say. Judged where owners alone make each two of the three quorums meet, in reads
 * during the run and in those of all owners at its end.
 */
export function checkBlindWrites(simulation: Simulation): void {
  for (const key of simulation.history.keys()) {
    const written = acknowledged(simulation, key);
    const blind = written.filter(({ request }) => request.sent === undefined && !request.isForged);
    for (const request of simulation.history.requestsOf(key)) {
      if (request.answer?.kind === 'read') checkRead(simulation, request, request.answer, written, blind);
    }
  }
}

function checkRead(
  simulation: Simulation,
  read: Request,
  answer: Read,
  written: readonly Acknowledged[],
  blind: readonly Acknowledged[],
): void {
  for (const { value } of answer.siblings) {
    const shown = written.find(({ request }) => String(request.operation.id) === value);
    if (shown === undefined) continue;
    simulation.tally.judged('blind writes');
    const replaced = blind.find((one) => isBefore(one.request, read) && meets(one, answer) && replaces(one, shown));
    if (replaced === undefined) continue;
    const { operation, node } = replaced.request;
    const what = `#${read.operation.id} at ${read.node} shows #${value}, acknowledged before the blind ${operation.kind}`;
    simulation.violated('blind writes', `${read.key}: ${what} #${operation.id} at ${node} began`);
  }
}

function replaces(blind: Acknowledged, shown: Acknowledged): boolean {
  if (!isBefore(shown.request, blind.request) || !meets(shown, blind.answer)) return false;
  return blind.hasRead && shown.answer.due > shown.answer.n / 2;
}

const isBefore = (one: Request, other: Request): boolean =>
  one.completedMs !== undefined && one.completedMs < other.invokedMs;

/**
 * Whether an owner that has acknowledged the write is among those that have answered the other request. One that has
 * lost its data does not count: it stores a blind write, and cannot tell what that has yet to replace.
 */
const meets = ({ answer: { due } }: Acknowledged, other: Written | Read): boolean =>
  due + (other.kind === 'read' ? other.owners : other.whole) > other.n;

function acknowledged({ history, machines }: Simulation, key: ObjectKey): readonly Acknowledged[] {
  return history.requestsOf(key).flatMap((request) => {
    const { answer, operation } = request;
    if (answer?.kind !== 'written') return [];
    const [event] = history.acknowledgedEvents(request);
    if (event !== undefined && (history.wasOwnerless(event) || history.isLost(event))) return [];
    if (event?.write?.majorityZone === ALL_ZONES) return [{ request, answer, hasRead: true }];
    const { level, readLevel = 'quorum', sloppy } = operation;
    const isStrict = level !== 'local_quorum' && (sloppy === false || machines.length === answer.n);
    // With a smaller `r`, a write promises to replace only what such a read would see (docs/reference/consistency.md).
    const hasRead = isStrict && !isBelowMajority(readLevel, answer.n) && answer.required > answer.n / 2;
    return [{ request, answer, hasRead }];
  });
}

/** A quorum that has become larger than N is refused first, and so is a request that has waited for too long. */
const BEFORE_WRITING: ReadonlySet<string> = new Set(['bad-context', 'bad-parameter', 'not-ready']);

/**
 * Rule honest-outcomes: `not_applied` is a proof. No write that was answered so was ever minted; and rule
 * signed-contexts: no token that this cluster did not give out for the key was ever accepted.
 */
export function checkRefusals(simulation: Simulation): void {
  const { history } = simulation;
  const minted = new Map<number, string>();
  for (const { operation, dot } of history.events.values())
    if (operation !== undefined) minted.set(operation, formatDot(dot));
  for (const { operation, answer, isForged, key } of history.requests) {
    const dot = minted.get(operation.id);
    if (isForged || (answer?.kind === 'refused' && answer.outcome === 'not_applied'))
      simulation.tally.judged('refusals');
    if (answer?.kind === 'refused' && answer.outcome === 'not_applied' && dot !== undefined) {
      simulation.violated('refusals', `${key}: #${operation.id} was said not to be applied, but was written as ${dot}`);
    }
    if (isForged && answer !== undefined && (answer.kind !== 'refused' || !BEFORE_WRITING.has(answer.code))) {
      simulation.violated(
        'refusals',
        `${key}: #${operation.id} was sent with a forged context and not refused for it: ${answer.kind}`,
      );
    }
    if (isForged && dot !== undefined) {
      simulation.violated('refusals', `${key}: #${operation.id} was sent with a forged context and written as ${dot}`);
    }
  }
}
