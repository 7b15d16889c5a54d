/** A test or a mutation guards each rule of `docs/inside/rules.md`, and names it in its title. */
import { expect, it } from 'vitest';
import { MUTATIONS } from './simulator/mutations/mutations.ts';
import { describedRules } from './tidy/document-rules.ts';
import { projectFile, typescriptFiles } from './tidy/project-files.ts';

const NAMED = /([a-z]+(?:-[a-z]+)+)[:,)]/g;
/** Promises to clients, which the simulator's checkers are about. */
const PROMISES = /^(?:no-lost-writes|unique-dots|clock-matches-data|replicas-converge|no-resurrection)$/;

const rules = describedRules(projectFile('docs/inside/rules.md')).filter((rule) => !PROMISES.test(rule));
const sentences = ['src', 'test']
  .flatMap(typescriptFiles)
  .filter(({ path }) => path.endsWith('.test.ts'))
  .flatMap(({ text }) => text.split('\n').filter((line) => /^\s*(?:it|describe)\b/.test(line)));
const named = new Set([
  ...MUTATIONS.map(({ rule }) => rule),
  ...sentences.flatMap((line) => Array.from(line.matchAll(NAMED), ([, rule]) => rule)),
]);

it.each(rules)('%s is guarded', (rule) => {
  expect(named).toContain(rule);
});
