import { inject } from 'vitest';

declare module 'vitest' {
  export interface ProvidedContext {
    /**
     * `quick`: `npm test`, which goes with every change. `all`: `npm run test:all`. `long`: `npm run test:long`, before
     * a release.
     */
    readonly run: Run;
  }
}

export type Run = 'quick' | 'all' | 'long';

/** Equal code gets equal answers, unless the run looks for new cases. */
export const looksForNewCases = (): boolean => inject('run') === 'long';

/**
 * How many cases a property test draws. Those of shorter runs are the first of the longer ones, and prove nearly as
 * much.
 */
export function runs(long: number): number {
  return times({ quick: Math.ceil(long / 12), all: Math.ceil(long / 3), long });
}

/** How often a test does what only many tries prove. */
export function times(counts: Readonly<Record<Run, number>>): number {
  return counts[inject('run')];
}
