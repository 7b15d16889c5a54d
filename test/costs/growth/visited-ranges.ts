/** Counts the visited ranges of all clocks and contexts. Node.js must load it before the product, with `--import`. */
import { register } from 'node:module';

register('./range-hooks.js', import.meta.url);

let visited = 0;

export const visitedRanges = (): number => visited;

/** @public Called by the code that `range-hooks.ts` inserts. */
export function visit(ranges: number): void {
  visited += ranges;
}
