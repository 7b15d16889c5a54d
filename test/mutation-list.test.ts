/**
 * The mutations fit the compiled product as it is now. `npm run check` looks too: any line that changes may have one.
 */
import { existsSync } from 'node:fs';
import { transformSync } from 'esbuild';
import { describe, expect, it } from 'vitest';
import { compiledText } from './simulator/mutations/mutant.ts';
import { isSimulated, mutated, type SimulatedMutation } from './simulator/mutations/mutation.ts';
import { MUTATIONS } from './simulator/mutations/mutations.ts';
import { RACE_SCENARIOS } from './simulator/scenarios/race-scenarios.ts';
import { RETRY_SCENARIOS } from './simulator/scenarios/retry-scenarios.ts';
import { scenarioNames } from './simulator/scenarios/scenarios.ts';
import { typescriptFiles } from './tidy/project-files.ts';

const mutation = (change: Partial<SimulatedMutation>): SimulatedMutation => ({
  ...{
    name: 'm',
    rule: 'sync-within-one-run',
    file: 'a.js',
    find: 'b',
    replace: 'c',
    checkers: ['clocks'],
    seedsMax: 1,
  },
  ...change,
});

const KEYWORDS = new Set(
  `break case catch class const continue default delete do else export false finally for function if import in
  instanceof new null return super switch this throw true try typeof var void while with`.split(/\s+/),
);

/** The words of `replace` that `code` uses as variables without declaring them. `define` applies only to those. */
function undeclaredIn(code: string, replace: string): string[] {
  const words = (replace.match(/[a-z_]\w*/gi) ?? []).filter((word) => !(word in globalThis) && !KEYWORDS.has(word));
  const define = Object.fromEntries(words.map((word) => [word, `UNDECLARED_${word}`]));
  return transformSync(code, { define }).code.match(/(?<=UNDECLARED_)\w+/g) ?? [];
}

describe('a mutation', () => {
  it('replaces its text', () => {
    expect(mutated('abd', mutation({}))).toBe('acd');
  });

  it('finds its text when variables have other names now', () => {
    const change = mutation({ find: 'if (a.size > max) drop(a);', replace: 'if (a.size > max + 1) drop(a, max);' });
    const text = 'const a = 1; if (b.size > most) drop(b); if (b.length > most) drop(b);';
    expect(mutated(text, change)).toBe(text.replace('most) drop(b);', 'most + 1) drop(b, most);'));
    expect(() => mutated('if (b.size > most) drop(c);', change)).toThrow('occurs 0 times');
    expect(() => mutated('if (b.size > c) drop(b); if (c.size > b) drop(c);', change)).toThrow('occurs 2 times');
  });

  it('fails when its text is not there, or not once', () => {
    expect(() => mutated('xyz', mutation({ find: 'b()' }))).toThrow('occurs 0 times');
    expect(() => mutated('abab', mutation({}))).toThrow('occurs 2 times');
  });

  it('fails when it changes nothing', () => {
    expect(() => mutated('abd', mutation({ replace: 'b' }))).toThrow('changes nothing');
  });
});

describe('the list of mutations', () => {
  it('has names of their own, and enough', () => {
    expect(new Set(MUTATIONS.map(({ name }) => name)).size).toBe(MUTATIONS.length);
    expect(MUTATIONS.length).toBeGreaterThan(40);
  });

  it.each(MUTATIONS)('fits the compiled product: $name', (one) => {
    // A ReferenceError would fail any test, whatever the mutation is meant to break.
    expect(undeclaredIn(mutated(compiledText(one), one), one.replace)).toEqual([]);
  });

  it('names tests that there are', () => {
    const tests = MUTATIONS.flatMap((one) => (isSimulated(one) ? [] : one.test));
    expect(tests.filter((path) => !existsSync(new URL(`../${path}`, import.meta.url)))).toEqual([]);
  });

  it('names checkers and scenarios that there are', () => {
    const simulator = typescriptFiles('test/simulator').filter(({ path }) => !path.includes('/mutations/'));
    const isThere = (checker: string) => simulator.some(({ text }) => text.includes(`'${checker}'`));
    const simulated = MUTATIONS.filter(isSimulated);
    expect(simulated.flatMap(({ checkers }) => checkers).filter((checker) => !isThere(checker))).toEqual([]);
    const scenarios = simulated.flatMap(({ scenario }) => scenario ?? []);
    // test/simulator/runs/special-seeds.test.ts runs every race and retry.
    expect(new Set([...scenarios, ...RACE_SCENARIOS.keys(), ...RETRY_SCENARIOS.keys()])).toEqual(
      new Set(scenarioNames()),
    );
  });
});
