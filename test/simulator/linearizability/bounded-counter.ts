import type { Model } from './model.ts';

export type CounterInput =
  | { readonly kind: 'read' }
  | { readonly kind: 'increment'; readonly by: number; readonly min: number; readonly max: number };

/** The value that a read has found, or at which an increment was refused. */
export type CounterOutput = number | 'applied';

/** A counter of a linearizable bucket, as its clients see it. */
export const boundedCounter: Model<number, CounterInput, CounterOutput> = {
  initial: 0,
  step(count, input, output) {
    const sum = input.kind === 'read' ? count : count + input.by;
    const isApplied = input.kind === 'increment' && sum >= input.min && sum <= input.max;
    if (output !== undefined && output !== (isApplied ? 'applied' : count)) return undefined;
    return isApplied ? sum : count;
  },
  onlyReads: ({ returned }) => typeof returned?.output === 'number',
  describe: (input, output) =>
    `${input.kind === 'read' ? 'read' : `add ${input.by} within ${input.min}..${input.max}`} -> ${output ?? 'unknown'}`,
};
