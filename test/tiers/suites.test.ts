import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { filesOf, SUITES, suiteOf, TEST_FILES } from './suites.ts';

it('every test belongs to a tier', () => {
  expect(TEST_FILES).toContain('test/tiers/suites.test.ts');
  const orphans = TEST_FILES.filter((file) => suiteOf(file) === undefined);
  expect(orphans, 'add these to a suite in test/tiers/suites.ts').toEqual([]);
});

it('every path of a suite has a test, so that no renamed file changes its tier unnoticed', () => {
  const paths = SUITES.flatMap((suite) => suite.paths);
  expect(paths.filter((path) => !TEST_FILES.some((file) => file.startsWith(path)))).toEqual([]);
  expect(new Set(paths).size).toBe(paths.length);
});

it('no real cluster runs beside another test', () => {
  const startsCluster = /from '.*\/((real|local|shared|start)-cluster|real-machines)\.ts'/;
  const parallel = SUITES.filter(({ isSerial }) => !isSerial).flatMap(filesOf);
  expect(parallel.filter((file) => startsCluster.test(readFileSync(file, 'utf8')))).toEqual([]);
});

it.each([
  ['src/a.test.ts', 'unit'],
  ['src/a.slow.test.ts', 'integration'],
  ['test/cluster/http/a.test.ts', 'http'],
  ['test/cluster/http/openapi.test.ts', 'contracts'],
  ['test/cluster/new/a.test.ts', undefined],
])('%s belongs to %s', (file, suite) => {
  expect(suiteOf(file)).toBe(suite);
});
