import { decodeContainer, EMPTY_CONTAINER } from '../../../src/core/causality/container.ts';
import { type Dot, formatDot, sameDot } from '../../../src/core/causality/dot.ts';
import { type DotSet, hasDot } from '../../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../../src/core/causality/timestamp.ts';
import { duplicateIncrements } from '../../../src/core/crdt/duplicate-increments.ts';
import { type DecodedEntry, decodeEntries, removalsFrom } from '../../../src/core/crdt/entries.ts';
import { mergedValues } from '../../../src/core/crdt/merged-value.ts';
import type { Step } from '../../../src/core/crdt/operation.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { permanent, visible } from '../../../src/core/reduction/reduction.ts';
import { isRemoval } from '../../../src/core/versions/encoded-version.ts';
import type { Simulation } from '../simulation.ts';
import {
  type DataTypes,
  digitsShown,
  type Fields,
  fieldsOf,
  isBrief,
  type TypedEvent,
} from '../workloads/data-types.ts';
import { digitsOf } from '../workloads/typed-operations.ts';
import type { Machine } from '../world/machine.ts';
import { whyStillStored } from './wrong-clocks.ts';

const CHECKER = 'data types';
const TAKING_STEPS: readonly Step['kind'][] = ['remove', 'add', 'assign'];

interface Copy {
  readonly machine: Machine;
  readonly siblings: readonly Sibling[];
  readonly causalClock: DotSet;
}

/**
 * Counters, sets and maps, once all owners have exchanged everything: they show what the writes come to that have taken
 * effect.
 *
 * 1. What was acknowledged or shown has taken effect.
 * 2. A member, register or increment is there unless a write that had seen it, or its copy from another attempt, has
 *    removed or replaced it.
 * 3. A counter is the sum of these increments, each counted once.
 * 4. All owners have the same, and show it to readers.
 * 5. Nothing is left of a value that has expired.
 */
export function checkDataTypes(simulation: Simulation): void {
  const { dataTypes } = simulation;
  for (const key of new Set(dataTypes.events.map((event) => event.key))) checkKey(simulation, key);
}

/**
 * No owner waits any more for what a removal had seen, or has anything that has expired. A removal stays with a sum
 * that has grown since.
 */
export function arePartsForgotten(simulation: Simulation): boolean {
  const events = new Map(simulation.dataTypes.events.map((event) => [event.key, event]));
  return [...events.values()].every((event) => copiesOf(simulation, event).every((copy) => isClean(event.key, copy)));
}

function isClean(key: ObjectKey, { siblings }: Copy): boolean {
  const { entries } = decodeEntries(siblings);
  const needed = removalsFrom(entries, entries).map(({ sibling }) => sibling);
  return isBrief(key) ? entries.length === 0 : siblings.every((one) => !isRemoval(one.version) || needed.includes(one));
}

function checkKey(simulation: Simulation, key: ObjectKey): void {
  const { dataTypes, retirements } = simulation;
  const report = (what: string): void => simulation.violated(CHECKER, `${key}: ${what}`);
  const all = dataTypes.events.filter((event) => event.key === key);
  const [any] = all;
  if (any === undefined) return;
  const copies = copiesOf(simulation, any);
  for (const { machine, siblings } of copies.filter((copy) => !isClean(key, copy))) {
    const what = `${key}: ${machine.id} still stores a removal, or an expired value`;
    simulation.violatedUnless(whyStillStored(simulation, machine, siblings), CHECKER, what);
  }
  // The whole value has expired, so its writes come to nothing.
  if (isBrief(key)) return simulation.tally.judged(CHECKER, copies.length);
  const texts = copies.map(({ siblings }) => textOf(siblings));
  if (new Set(texts).size > 1) report(`owners have [${texts.join('], [')}]`);
  // After a power cut at its coordinator, clocks may have only those dots of a write that later ones had not replaced.
  const isInClock = (dot: Dot): boolean => copies.some(({ causalClock }) => hasDot(causalClock, dot));
  const lost = all.filter(({ partition, dots }) => dots.every((dot) => retirements.isLost({ partition, dot })));
  const events = all.filter((event) => !lost.includes(event) && event.dots.some(isInClock));
  for (const id of dataTypes.known) {
    const isLost = all.some(({ request }) => request === id) && !events.some(({ request }) => request === id);
    if (isLost) report(`#${id} was acknowledged or shown, and is lost`);
  }
  if (lost.length > 0) simulation.tally.excused(CHECKER, 'the write was not acknowledged', lost.length);
  simulation.tally.judged(CHECKER, events.length);
  const expected = new Expected(dataTypes, key, events, lost);
  for (const { machine, siblings } of copies) {
    if (duplicateIncrements(decodeEntries(siblings)).length > 0) simulation.tally.note('an increment was in two sums');
    const [value] = mergedValues(visible(siblings, NO_TIMESTAMP, 0));
    const difference = expected.differenceTo(value === undefined ? new Map() : fieldsOf(value.type, value.json));
    if (difference !== undefined) report(`${machine.id} has ${difference}`);
  }
  for (const { at, fields } of dataTypes.lastShown.filter((one) => one.key === key)) {
    const difference = expected.differenceTo(fields);
    if (difference !== undefined) report(`${at} shows ${difference}`);
  }
}

/**
 * What the writes that have taken effect come to. One that a power cut has taken (`lost`) may have had its effect all the
 * same, through a later one that had seen it. So what it has added or removed may be there or not.
 */
export class Expected {
  /** Members and registers. */
  private readonly parts: readonly DecodedEntry[];
  /** Those of them that no lost write has added or removed, and that cannot be hidden. */
  private readonly certain: readonly DecodedEntry[];

  constructor(
    private readonly dataTypes: Pick<DataTypes, 'operations' | 'sent' | 'known' | 'requestOf' | 'precedes'>,
    private readonly key: ObjectKey,
    private readonly events: readonly TypedEvent[],
    private readonly lost: readonly TypedEvent[],
  ) {
    const all = [...events, ...lost]
      .flatMap(({ added }) => added)
      .filter(({ entry: part }) => ['member', 'register'].includes(part.kind));
    this.parts = all.filter((one) => !events.some((event) => this.removes(event, one)));
    const sure = this.parts.filter(
      (one) => !lost.some((event) => event.added.includes(one) || this.removes(event, one)),
    );
    const gone = all.filter((one) => !sure.includes(one));
    this.certain = sure.filter((one) => !this.mayBeHidden(one, gone, sure));
  }

  /**
   * The attempts of one request live and die together. So a part may be hidden if the like part of another attempt is
   * gone: through a removal, or because a later part has replaced it, which is then shown in the place of both.
   */
  private mayBeHidden(one: DecodedEntry, gone: readonly DecodedEntry[], sure: readonly DecodedEntry[]): boolean {
    const hasGoneTwin = (part: DecodedEntry): boolean => gone.some((other) => this.areTwins(part, other));
    if (!hasGoneTwin(one)) return false;
    const isReplaced = sure.some((other) => isLike(one, other) && !hasGoneTwin(other));
    return isReplaced || this.dependsOnRemoval(one, [...gone, ...sure]);
  }

  /**
   * Whether a client has removed a twin of the part, or a part that has replaced such a twin, and so on. A removal that
   * has seen none of them, such as an earlier one, hides nothing.
   */
  private dependsOnRemoval(one: DecodedEntry, all: readonly DecodedEntry[]): boolean {
    const events = [...this.events, ...this.lost];
    const reached = new Set([one]);
    for (const part of reached) {
      if (events.some((event) => this.removes(event, part, ['remove']))) return true;
      const successors = events.filter((event) => this.removes(event, part)).flatMap(({ added }) => added);
      for (const other of all)
        if (this.areTwins(part, other) || (isLike(part, other) && successors.includes(other))) reached.add(other);
    }
    return false;
  }

  private areTwins(one: DecodedEntry, other: DecodedEntry): boolean {
    return isLike(one, other) && this.requestOf(one) === this.requestOf(other);
  }

  private requestOf(part: DecodedEntry): number | undefined {
    return [...this.events, ...this.lost].find(({ added }) => added.includes(part))?.request;
  }

  /** For a person. Undefined: there is none. */
  differenceTo(fields: Fields): string | undefined {
    const names = new Set([...fields.keys(), ...this.parts.map(({ entry: part }) => part.field), ...this.counters]);
    for (const name of names) {
      const difference = this.differenceIn(name, fields.get(name));
      if (difference !== undefined) return `${name} ${difference}`;
    }
    return undefined;
  }

  private differenceIn(field: string, content: unknown): string | undefined {
    const parts = this.parts.filter(({ entry: part }) => part.field === field);
    const [first] = parts;
    if (typeof content === 'number' || this.counters.has(field)) return this.differenceOfSums(field, content);
    const isRegister = first?.entry.kind === 'register';
    const certain = parts.filter((one) => this.certain.includes(one));
    const last = Math.max(0, ...certain.map(({ timestamp }) => timestamp));
    const values = parts.flatMap(({ entry, timestamp }) =>
      entry.kind === 'register' && timestamp >= last ? entry.json : [],
    );
    const isShown = (member: string): boolean => Array.isArray(content) && content.includes(member);
    const members = new Set([...membersOf(certain), ...membersOf(parts).filter(isShown)]);
    const due = isRegister && certain.length > 0 ? values : [...values, JSON.stringify([...members].sort())];
    const found = JSON.stringify(content ?? []);
    return due.includes(found) ? undefined : `${found} instead of ${due}`;
  }

  private get counters(): ReadonlySet<string> {
    const sums = this.events.flatMap(({ added }) => added).filter(({ entry: part }) => part.kind === 'sum');
    return new Set(sums.map(({ entry: part }) => part.field));
  }

  private differenceOfSums(field: string, content: unknown): string | undefined {
    const { dataTypes } = this;
    const found = digitsOf(typeof content === 'number' ? content : 0);
    if (found === undefined) return `${content}, which no increments come to`;
    const counted = new Set(this.events.flatMap((event) => event.counted));
    const removed = new Set(this.events.flatMap((event) => this.removedFrom(field, event)));
    const doubtful = new Set(this.lost.flatMap((event) => this.removedFrom(field, event)));
    for (const [digit, times] of found.entries()) {
      const request = dataTypes.requestOf(this.key, field, digit);
      if (request === undefined) continue;
      const due = Number((counted.has(request) || dataTypes.known.has(request)) && !removed.has(digit));
      const mayCount = !removed.has(digit) && this.lost.some((event) => event.counted.includes(request));
      if ((times === 0 && doubtful.has(digit)) || (times === 1 && mayCount)) continue;
      if (times !== due) return `${content}, with #${request} ${times} times instead of ${due}`;
    }
    return undefined;
  }

  /**
   * Which increments of the counter the event has taken away: those that its client had seen, or that it has read as a
   * blind write. Of a delete beside the previous release, those that were shown before it and not after it: its second
   * write may cover one of several sums that have the same increment, which then has gone from all.
   */
  private removedFrom(field: string, event: TypedEvent): readonly number[] {
    const { dataTypes } = this;
    const { request, shown, left, isDelete } = event;
    const read = readBy(event);
    if (request === undefined) {
      if (read !== undefined) return isDelete ? this.digitsIn(read, field) : [];
      const others = digitsShown(left.get(field));
      return isDelete ? digitsShown(shown.get(field)).filter((digit) => !others.includes(digit)) : [];
    }
    const { steps = [] } = dataTypes.operations.find(({ id }) => id === request) ?? {};
    const isRemoved = steps.some((step) => step.kind === 'remove' && step.field === field && step.member === undefined);
    if (!isRemoved) return [];
    return read ? this.digitsIn(read, field) : digitsShown((dataTypes.sent.get(request)?.fields ?? shown).get(field));
  }

  /** The increments in the sums that the context covers, and in those that they have taken over. */
  private digitsIn(context: DotSet, field: string): readonly number[] {
    return [...this.events, ...this.lost]
      .flatMap(({ added }) => added)
      .filter(({ entry, sibling }) => entry.field === field && hasDot(context, sibling.dot))
      .flatMap(({ entry }) => (entry.kind === 'sum' ? [entry.sum, ...entry.others.map(({ total }) => total)] : []))
      .flatMap(digitsShown);
  }

  /** Whether the event takes the part away: as a delete, or by a step of one of these kinds. */
  private removes(event: TypedEvent, one: DecodedEntry, kinds = TAKING_STEPS): boolean {
    const { dataTypes } = this;
    const { request, before } = event;
    const isHeld = before.some(({ sibling }) => formatDot(sibling.dot) === formatDot(one.sibling.dot));
    const read = readBy(event);
    const isRead = read && hasDot(read, one.sibling.dot);
    if (event.isDelete) return isRead ?? event.replaced.some((dot) => sameDot(dot, one.sibling.dot));
    if (request === undefined) return false;
    const seen = dataTypes.sent.get(request)?.dots;
    const isSeen = isRead ?? seen?.has(formatDot(one.sibling.dot)) ?? isHeld;
    const { steps = [] } = dataTypes.operations.find(({ id }) => id === request) ?? {};
    // Of two concurrent writes, the later timestamp wins, in whichever order an owner stores them (rule final-timestamps).
    const isWinner = (): boolean =>
      event.added.some((own) => isLike(own, one) && own.timestamp < one.timestamp) &&
      !dataTypes.precedes(this.requestOf(one), request);
    const taking = steps.filter((step) => kinds.includes(step.kind) && takesAway(step, one));
    return taking.some((step) => (step.kind === 'remove' ? isSeen : isHeld && !isWinner()));
  }
}

const membersOf = (entries: readonly DecodedEntry[]): readonly string[] =>
  entries.flatMap(({ entry }) => (entry.kind === 'member' ? entry.member : []));

/** Whether the two are the same member, or registers of the same field. */
function isLike({ entry: one }: DecodedEntry, { entry: other }: DecodedEntry): boolean {
  if (one.field !== other.field) return false;
  return one.kind === 'member' ? other.kind === 'member' && one.member === other.member : one.kind === other.kind;
}

/** The context that a blind write has read. */
const readBy = ({ write }: TypedEvent): DotSet | undefined => (write?.isBlind ? write.context : undefined);

function takesAway(step: Step, { entry: part }: DecodedEntry): boolean {
  if (step.field !== part.field) return false;
  if (step.kind === 'assign') return part.kind === 'register';
  if (step.kind === 'increment' || part.kind === 'removal') return false;
  return step.member === undefined || (part.kind === 'member' && part.member === step.member);
}

function copiesOf(simulation: Simulation, { key, partition }: TypedEvent): readonly Copy[] {
  return simulation.machines.flatMap((machine) => {
    const { id, store } = machine;
    if (store === undefined || !simulation.owns(id, partition)) return [];
    const bytes = store.read(partition, key);
    const { siblings } = bytes === undefined ? EMPTY_CONTAINER : decodeContainer(bytes);
    return [{ machine, siblings, causalClock: store.causalClock(partition) }];
  });
}

function textOf(siblings: readonly Sibling[]): string {
  return permanent(siblings)
    .map(({ dot, version }) => `${formatDot(dot)}=${Buffer.from(version).toString('hex')}`)
    .join(', ');
}
