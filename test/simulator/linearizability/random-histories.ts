import fc from 'fast-check';
import type { CasInput, CasOutput, Defined, Model, Operation } from './model.ts';

export type CasOperation = Operation<CasInput<number>, CasOutput<number>>;

/** No generated input holds it. */
export const NEVER_WRITTEN = 99;

const value = fc.nat(3);
const input: fc.Arbitrary<CasInput<number>> = fc.oneof(
  { weight: 3, arbitrary: fc.constant({ kind: 'read' as const }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('write' as const), value }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('cas' as const), from: value, to: value }) },
);

/**
 * What clients of a true register may see: each operation takes effect at a moment of its own, is called some time
 * before and answered some time after, so that up to a dozen overlap. Some never hear of theirs; some of those took no
 * effect.
 */
export function executions(operationsMax: number): fc.Arbitrary<readonly CasOperation[]> {
  const fate = fc.constantFrom('answered', 'answered', 'answered', 'answered', 'unheard', 'lost');
  const draft = fc.record({ input, fate, before: fc.nat(60), after: fc.nat(60) });
  return fc.array(draft, { minLength: 1, maxLength: operationsMax, size: 'max' }).map((drafts) => {
    let held = 0;
    return drafts.map(({ input, fate, before, after }, process): CasOperation => {
      const at = process * 10;
      const call = { process, input, calledAt: at - before };
      if (fate === 'lost') return { ...call, returned: undefined };
      const output = outputOf(input, held);
      held = heldAfter(input, held);
      return { ...call, returned: fate === 'unheard' ? undefined : { at: at + after, output } };
    });
  });
}

/** What was asked and answered, whether or not it makes sense. */
export type Exchange<I, O> = readonly [input: I, output: O];

export const casExchange: fc.Arbitrary<Exchange<CasInput<number>, CasOutput<number>>> = fc
  .tuple(input, value)
  .map(([input, held]) => [input, outputOf(input, held)]);

/** Histories of any exchanges at any times: many of them wrong. A quarter of the operations has no answer. */
export function arbitraryHistories<I, O extends Defined>(
  exchange: fc.Arbitrary<Exchange<I, O>>,
  operationsMax: number,
): fc.Arbitrary<readonly Operation<I, O>[]> {
  const draft = fc.record({ exchange, calledAt: fc.nat(8), permanent: fc.nat(6), luck: fc.nat(3) });
  return fc.array(draft, { minLength: 1, maxLength: operationsMax, size: 'max' }).map((drafts) =>
    drafts.map(({ exchange: [input, output], calledAt, permanent: lasting, luck }, process) => {
      return { process, input, calledAt, returned: luck === 0 ? undefined : { at: calledAt + lasting, output } };
    }),
  );
}

function outputOf(input: CasInput<number>, held: number): CasOutput<number> {
  if (input.kind === 'read') return { kind: 'value', value: held };
  return input.kind === 'write' ? { kind: 'written' } : { kind: 'compared', isEqual: input.from === held };
}

function heldAfter(input: CasInput<number>, held: number): number {
  if (input.kind === 'write') return input.value;
  return input.kind === 'cas' && input.from === held ? input.to : held;
}

/**
 * The definition, word for word: is there a selection of the operations, all answered ones among them, and an order of
 * it that is legal and keeps to real time? For a handful of operations; the parts of the model are not used.
 */
export function hasOrder<S extends Defined, I, O extends Defined>(
  model: Model<S, I, O>,
  history: readonly Operation<I, O>[],
): boolean {
  return selections(history).some((chosen) =>
    permutations(chosen).some((order) => keepsRealTime(order) && finalState(model, order) !== undefined),
  );
}

/** Nothing stands before what had returned before it was called. */
export function keepsRealTime<I, O extends Defined>(order: readonly Operation<I, O>[]): boolean {
  return order.every((operation, at) =>
    order.slice(at + 1).every(({ returned }) => returned === undefined || returned.at >= operation.calledAt),
  );
}

/** The state after the operations in this order; undefined when an answer is impossible. */
export function finalState<S extends Defined, I, O extends Defined>(
  model: Model<S, I, O>,
  order: readonly Operation<I, O>[],
): S | undefined {
  let state: S | undefined = model.initial;
  for (const { input, returned } of order) {
    if (state === undefined) return undefined;
    state = model.step(state, input, returned?.output);
  }
  return state;
}

function selections<I, O extends Defined>(history: readonly Operation<I, O>[]): readonly Operation<I, O>[][] {
  let all: Operation<I, O>[][] = [[]];
  for (const operation of history) {
    const withIt = all.map((chosen) => [...chosen, operation]);
    all = operation.returned === undefined ? [...all, ...withIt] : withIt;
  }
  return all;
}

function permutations<T>(items: readonly T[]): readonly T[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((item, at) => permutations(items.toSpliced(at, 1)).map((rest) => [item, ...rest]));
}
