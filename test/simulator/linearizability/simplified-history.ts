import { type Held, type RegisterInput, type RegisterOperation, valueSeenBy } from './linearizable-register.ts';

/**
 * A history of one key with the same verdict, for which the search has far fewer orders to try.
 *
 * 1. Values that no answer and no condition names become one value, or another one if they expire. Their writes are then
 *    interchangeable.
 * 2. The only write of a value knows how many answers have seen it. So the search never replaces that value too early,
 *    which it would notice only after trying every order of the operations in between.
 */
export function simplified(history: readonly RegisterOperation[]): readonly RegisterOperation[] {
  const seen = history.map(({ input, returned }) => valueSeenBy(input, returned?.output));
  const written = history.flatMap(({ input }) => ('to' in input ? input.to : []));
  const named = new Set([...seen, ...history.map(({ input }) => expectedBy(input))]);
  const expiring = new Set(history.flatMap(({ input }) => (input.kind === 'expire' ? input.value : [])));
  const nameOf = (value: string): string =>
    named.has(value) ? value : expiring.has(value) ? 'some expiring value' : 'some value';
  const simplify = (input: RegisterInput): RegisterInput => {
    if (input.kind === 'expire') return { ...input, value: nameOf(input.value) };
    if (input.kind === 'read' || input.to === null) return input;
    const timesIn = (values: readonly unknown[]): number => values.filter((value) => value === input.to).length;
    return { ...input, to: nameOf(input.to), readers: timesIn(written) === 1 ? timesIn(seen) : 0 };
  };
  return history.map((operation) => ({ ...operation, input: simplify(operation.input) }));
}

const expectedBy = (input: RegisterInput): Held | undefined =>
  input.kind === 'write' && typeof input.when === 'object' ? input.when.is : undefined;
