import type { Model } from './model.ts';

export type CounterInput =
  | { readonly kind: 'read' }
  | { readonly kind: 'increment'; readonly by: number; readonly min: number; readonly max: number };

/** A number is the value that a read has found, or at which an increment was refused. */
export type CounterOutput = number | { readonly sum: number };

/** A counter of a linearizable bucket, as its clients see it. */
export const boundedCounter: Model<number, CounterInput, CounterOutput> = {
  initial: 0,
  step(count, input, output) {
    const sum = input.kind === 'read' ? count : count + input.by;
    const isApplied = input.kind === 'increment' && sum >= input.min && sum <= input.max;
    if (typeof output === 'object') return isApplied && output.sum === sum ? sum : undefined;
    if (output !== undefined && (isApplied || output !== count)) return undefined;
    return isApplied ? sum : count;
  },
  onlyReads: ({ returned }) => typeof returned?.output === 'number',
  describe: (input, output) =>
    `${input.kind === 'read' ? 'read' : `add ${input.by} within ${input.min}..${input.max}`} -> ${textOf(output)}`,
};

const textOf = (output: CounterOutput | undefined): string =>
  typeof output === 'object' ? `sum ${output.sum}` : String(output ?? 'unknown');
