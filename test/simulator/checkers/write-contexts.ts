import { type DotSet, EMPTY_DOTS, hasDot } from '../../../src/core/causality/dot-set.ts';
import { type History, type Request, shownBy } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { mayHaveWritten, mayReplace } from './writes.ts';

/**
 * Rule short-contexts, by what clients saw. The context that a write returns
 *
 * 1. covers no put that its client has not seen, unless a delete or a put that it has seen may have replaced that one;
 * 2. covers the values that came with the context that was sent, unless another write may have replaced them first.
 */
export function checkWriteContexts(simulation: Simulation): void {
  const { history } = simulation;
  for (const key of history.keys()) {
    const requests = history.requestsOf(key);
    const writes = requests.filter(mayHaveWritten);
    const seenWith = new Map(requests.flatMap((request) => seenBy(history, request)));
    for (const write of writes) {
      const { answer, operation, sent, completedMs = 0 } = write;
      if (answer?.kind !== 'written') continue;
      simulation.tally.judged('write contexts');
      const report = (what: string): void =>
        simulation.violated('write contexts', `${key}: the context of #${operation.id} ${what}`);
      const others = writes.filter((one) => one !== write && one.invokedMs <= completedMs);
      for (const put of unseenIn(history, answer.context, write, others))
        report(`covers #${put.operation.id}, which its client has not seen`);
      for (const put of (sent && seenWith.get(sent)) ?? []) {
        if (covers(history, answer.context, put) || others.some((one) => replaces(history, one, put))) continue;
        report(`lacks #${put.operation.id}, which it has replaced`);
      }
    }
  }
}

/** A response's context, and the puts that it stands for. A request that passes it on has the same object as `sent`. */
function seenBy(history: History, request: Request): (readonly [DotSet, readonly Request[]])[] {
  const { answer, operation } = request;
  if (answer === undefined || !('context' in answer)) return [];
  if (answer.kind === 'written') return [[answer.context, operation.kind === 'put' ? [request] : []]];
  return [[answer.context, shownBy(answer).flatMap(({ value }) => history.requestOf(Number(value)) ?? [])]];
}

/** The puts that the context has gained, and to which no chain of replacements leads from the write or from a delete. */
function unseenIn(history: History, context: DotSet, write: Request, others: readonly Request[]): readonly Request[] {
  const isGained = (put: Request): boolean =>
    covers(history, context, put) && !covers(history, write.sent ?? EMPTY_DOTS, put);
  const leavesNoValue = ({ operation }: Request): boolean =>
    operation.kind === 'delete' || history.eventsOfOperation(operation.id).some((copy) => history.isLost(copy));
  const reached = [...others.filter(leavesNoValue), write];
  const left = new Set(others.filter((one) => !leavesNoValue(one)));
  const unseen = new Set([...left].filter(isGained));
  for (let by = reached.pop(); by !== undefined && unseen.size > 0; by = reached.pop()) {
    for (const put of left) {
      if (!replaces(history, by, put)) continue;
      reached.push(put);
      left.delete(put);
      unseen.delete(put);
    }
  }
  return [...unseen];
}

const covers = (history: History, context: DotSet, { operation }: Request): boolean =>
  history.eventsOfOperation(operation.id).some(({ dot }) => hasDot(context, dot));

const replaces = (history: History, by: Request, put: Request): boolean =>
  by !== put &&
  mayReplace(by, history.eventsOfOperation(by.operation.id), put, history.eventsOfOperation(put.operation.id));
