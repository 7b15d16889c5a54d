import { inject } from 'vitest';

declare module 'vitest' {
  export interface ProvidedContext {
    /** `all`: `npm run test:all`, or a part of it such as `npm test`. `long`: `npm run test:long`. */
    readonly run: Run;
    /** Whether this is `npm run bench:limits`. */
    readonly isBenchmark: boolean;
  }
}

export type Run = 'all' | 'long';

/** Equal code gets equal answers, unless the run looks for new cases. */
export const looksForNewCases = (): boolean => inject('run') === 'long';

/**
 * How many cases a property test draws. Those of shorter runs are the first of the longer ones, and prove nearly as
 * much.
 */
export function runs(long: number): number {
  return times({ all: Math.ceil(long / 3), long });
}

/** How often a test does what only many tries prove. */
export function times(counts: Readonly<Record<Run, number>>): number {
  return counts[inject('run')];
}
