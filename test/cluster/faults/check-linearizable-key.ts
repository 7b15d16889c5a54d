import {
  checkLinearizable,
  describeViolation,
  type Violation,
} from '../../simulator/linearizability/check-linearizable.ts';
import { linearizableRegister, type RegisterOperation } from '../../simulator/linearizability/linearizable-register.ts';
import type { Defined, Model, Operation } from '../../simulator/linearizability/model.ts';
import {
  type Attempt,
  type LinearizableHistory,
  type LinearizableWrite,
  mayBegin,
  type Shown,
} from './linearizable-history.ts';

/** By how much the nodes may be wrong about the end of a value: they estimate each other's clocks. */
const CLOCK_MS = 500;

/** What is wrong with the answers of one key, in a few lines. `isTooLong`: the search for an order was given up. */
export interface KeyVerdict {
  readonly violation: string | undefined;
  readonly isTooLong: boolean;
}

export function checkLinearizableKey(history: Pick<LinearizableHistory, 'writes' | 'reads'>): KeyVerdict {
  const names = new Names(history);
  if (names.contradiction !== undefined) return { violation: names.contradiction, isTooLong: false };
  const operations = [
    ...history.reads.flatMap((read) => shownTo(read, `${read.client} at ${read.node}`, { kind: 'read' }, names)),
    ...history.writes.flatMap((write) => writeOperations(write, names)),
  ];
  const verdict = checkLinearizable(linearizableRegister, operations);
  if (verdict.kind !== 'violation') return { violation: undefined, isTooLong: verdict.kind === 'unknown' };
  const shortest = shortestViolation(linearizableRegister, operations, verdict);
  const text = describeViolation(linearizableRegister, shortest).replace('not linearizable: ', '');
  return { violation: [text, ...originOf(shortest.blocked, history)].join('\n'), isTooLong: false };
}

/** What became of the write whose value could not be explained. */
function originOf({ returned }: RegisterOperation, { writes }: Pick<LinearizableHistory, 'writes'>): readonly string[] {
  const output = returned?.output;
  const write = output?.kind === 'written' ? undefined : writes.find(({ id }) => id === output?.value);
  if (write === undefined) return [];
  const attempts = write.attempts.map(
    ({ node, startMs, endMs, timeoutMs, outcome, answer = '' }) =>
      `  ${outcome} at ${node}, ${startMs} to ${endMs}, with a timeout of ${timeoutMs} ms ${answer}`,
  );
  return [`${write.id} was written by ${write.client}:`, ...attempts];
}

/** By what answers call the writes: `ETag` and `Quorate-Fence`. */
class Names {
  /** Two answers that name the same write differently, or two writes by the same name. */
  readonly contradiction: string | undefined;
  private readonly fences = new Map<string, number>();
  private readonly idOf = new Map<string, string>();
  private readonly etagOf = new Map<string, string>();

  constructor({ writes, reads }: Pick<LinearizableHistory, 'writes' | 'reads'>) {
    const shown = [...writes.flatMap(({ attempts }) => attempts), ...reads].flatMap((one) => one.shown ?? []);
    this.contradiction = shown.map((one) => this.add(one)).find((text) => text !== undefined);
  }

  fenceOf(id: string): number | undefined {
    return this.fences.get(id);
  }

  valueOf({ id, etag }: Shown): string | null | undefined {
    return id === undefined && etag !== undefined ? this.idOf.get(etag) : id;
  }

  private add({ id, etag, fence }: Shown): string | undefined {
    if (typeof id !== 'string' || etag === undefined || fence === undefined) return undefined;
    const [named = id, tagged = etag, fenced = fence] = [this.idOf.get(etag), this.etagOf.get(id), this.fences.get(id)];
    if (named !== id) return `${named} and ${id} have the same ETag ${etag}`;
    if (tagged !== etag || fenced !== fence)
      return `${id} has two names: ${tagged}, fence ${fenced}, and ${etag}, fence ${fence}`;
    this.idOf.set(etag, id);
    this.etagOf.set(id, etag);
    this.fences.set(id, fence);
    return undefined;
  }
}

/** An answer that has only the names of a value that nobody was shown tells too little to be checked. */
function shownTo(
  { startMs, endMs, shown }: Pick<Attempt, 'startMs' | 'endMs' | 'shown'>,
  process: string,
  input: RegisterOperation['input'],
  names: Names,
): readonly RegisterOperation[] {
  const value = shown === undefined ? null : names.valueOf(shown);
  if (value === undefined) return [];
  const kind = input.kind === 'read' ? 'value' : 'unmet';
  return [{ process, input, calledAt: startMs, returned: { at: endMs, output: { kind, value } } }];
}

/**
 * All attempts of a write are one operation, because the key remembers it. It was not carried out if all were refused,
 * or if the last one found that its condition did not hold: the answer to a repetition is that of the write.
 */
function writeOperations(write: LinearizableWrite, names: Names): readonly RegisterOperation[] {
  const { id, client, isDelete, condition, attempts, ttlMs } = write;
  const sent = attempts.filter(({ outcome }) => outcome !== 'refused');
  const [first, last] = [sent[0], sent.at(-1)];
  if (first === undefined || last === undefined) return [];
  const process = `${client} at ${sent.map(({ node }) => node).join(', ')}`;
  // What `If-Match: *` has found is not asked: it might be any write that nobody heard of, and there would be too many
  // orders to try.
  const required = condition === 'present' ? 'always' : condition;
  const input = { kind: 'write', to: isDelete ? null : id, when: required, fence: names.fenceOf(id) } as const;
  const unanswered = { process, input, calledAt: first.startMs, returned: undefined };
  // An earlier attempt may yet begin, and find what it needs.
  const mayFollow = mayBegin(write, last.endMs);
  if (last.outcome === 'unmet')
    return [
      ...shownTo(last, process, { kind: 'write', to: isDelete ? null : id, when: condition }, names),
      ...(mayFollow ? [unanswered] : []),
    ];
  const isDone = last.outcome === 'acknowledged';
  const done = { ...unanswered, returned: { at: last.endMs, output: { kind: 'written' } } } as const;
  const operations: RegisterOperation[] = [isDone ? done : unanswered];
  // A delete that found nothing is not remembered.
  if (isDone && isDelete && mayFollow) operations.push(unanswered);
  if (ttlMs !== undefined)
    operations.push(ending(process, id, first.startMs + ttlMs, isDone ? last.endMs + ttlMs : undefined));
  return operations;
}

/** `latestMs` is undefined if nobody knows when the value was written. */
function ending(process: string, of: string, earliestMs: number, latestMs: number | undefined): RegisterOperation {
  const returned =
    latestMs === undefined ? undefined : ({ at: latestMs + CLOCK_MS, output: { kind: 'written' } } as const);
  return { process, input: { kind: 'expire', value: of }, calledAt: earliestMs - CLOCK_MS, returned };
}

/** For each attempt to do with less. */
const STEPS_MAX = 50_000;

/**
 * The same violation with as few operations as it takes. An answer that plays no part is forgotten: then a read is left
 * out, and a write may have happened or not. What is left is still wrong whatever else was asked, so it explains the
 * violation. Those without an answer are of no help, and left out.
 */
function shortestViolation<S extends Defined, I, O extends Defined>(
  model: Model<S, I, O>,
  history: readonly Operation<I, O>[],
  violation: Violation<S, I, O>,
): Violation<S, I, O> {
  const { blocked } = violation;
  const endMs = blocked.returned?.at ?? Number.POSITIVE_INFINITY;
  const earlier = history.filter(({ calledAt }) => calledAt <= endMs).sort((a, b) => b.calledAt - a.calledAt);
  let shortest = violation;
  let left: readonly Operation<I, O>[] = earlier;
  const tryWith = (isKept: (operation: Operation<I, O>, place: number) => boolean): boolean => {
    const without = left.map((one, i) => (one === blocked || isKept(one, i) ? one : { ...one, returned: undefined }));
    const verdict = checkLinearizable(model, without, { stepsMax: STEPS_MAX });
    if (verdict.kind !== 'violation') return false;
    left = without;
    shortest = verdict;
    return true;
  };
  // The latest ones are mostly enough.
  let latest = 0;
  while (latest < earlier.length && !tryWith((_, place) => place < latest)) latest = 2 * latest + 1;
  for (const one of left) if (one.returned !== undefined) tryWith((other) => other !== one);
  return { ...shortest, unanswered: [] };
}
