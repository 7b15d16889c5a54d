/**
 * A module hook that makes the compiled `runs.ts` count the ranges that it visits, so the product needs no counter.
 * Each pass of a loop visits one range, a copy all of them, and a binary search one.
 */
import type { LoadHook } from 'node:module';

const COUNTER = new URL('visited-ranges.js', import.meta.url).href;
const REWRITES: readonly (readonly [RegExp, string])[] = [
  [/\bfor \([^;\n]*;[^;\n]*; |\bwhile \((?!low < high)/g, '$&visit(1), '],
  [/\bwhile \(low < high\)/g, 'visit(1); $&'],
  [/\b(\w+)\.(slice|toSpliced|with|concat)\(/g, '(visit($1.length / 2), $1).$2('],
];

export const load: LoadHook = async (url, context, nextLoad) => {
  const loaded = await nextLoad(url, context);
  if (!url.endsWith('/src/core/causality/runs.js')) return loaded;
  const source = REWRITES.reduce((text, [pattern, counting]) => {
    if (text.search(pattern) < 0) throw new Error(`${url} has nothing like ${pattern}: update range-hooks.ts`);
    return text.replace(pattern, counting);
  }, String(loaded.source));
  return { ...loaded, source: `import { visit } from '${COUNTER}'; ${source}` };
};
