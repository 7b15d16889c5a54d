import { readdirSync, readFileSync } from 'node:fs';
import { configDefaults, defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { ClosingLine } from './test/support/closing-line.ts';
import type { Run } from './test/support/times.ts';
import { VECTORS_TAG } from './test/support/vectors.ts';

/** Tests that drive real processes. No other test is ever retried. */
const REAL_PROCESSES = 'test/cluster/**/*.test.ts';
/** Tests that `npm test` leaves to `npm run test:all`. */
const SLOW = [REAL_PROCESSES, 'bench/**', '**/*.slow.test.ts'];
/** Tests that only `npm run test:long` runs: minutes of many processes, which a busy machine makes fail. */
const LONG = '**/*.long.test.ts';

/**
 * Starts with the simulations at the top of `test/`, and then with real clusters. A long file that began last would
 * leave the other cores without work, and a clean machine has no record of times.
 */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId }: TestSpecification): number =>
      [/\/test\/[^/]+$/, /\/test\/cluster\//, /./].findIndex((pattern) => pattern.test(moduleId));
    return (await super.sort(files)).sort((a, b) => place(a) - place(b));
  }
}

/** The files of `npm test` that have no more cases in a longer run, since they do not ask which run it is. */
function completeInQuickRun(): readonly string[] {
  const urlOf = (path: string) => new URL(path, import.meta.url);
  return ['src', 'test']
    .flatMap((folder) => readdirSync(urlOf(folder), { recursive: true }).map((path) => `${folder}/${path}`))
    .filter((path) => /(?<!\.slow)\.test\.ts$/.test(path) && !path.startsWith('test/cluster/'))
    .filter((path) => !/\/times\.ts'|inject\('run'\)/.test(readFileSync(urlOf(path), 'utf8')));
}

/** The mode `rest` is `all` without the files that `npm test` runs in the same way. */
const RUN_OF_MODE: Readonly<Record<string, Run>> = { all: 'all', rest: 'all', long: 'long' };

export default defineConfig(({ mode }) => {
  const run = RUN_OF_MODE[mode] ?? 'quick';
  const exclude = [
    ...configDefaults.exclude,
    ...(run === 'quick' ? SLOW : []),
    ...(run === 'long' ? [] : [LONG]),
    ...(mode === 'rest' ? completeInQuickRun() : []),
  ];
  const common = {
    // Node.js loads the modules itself. Vite's runner turns each use of an import into the call of a getter.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    setupFiles: ['test/support/worker-setup.mjs', 'test/support/same-draw.ts', 'test/support/equality.ts'],
    execArgv: ['--max-semi-space-size=64'],
    // With extra certificates, Node.js parses all of its own at each start, which takes a tenth of a second.
    env: { NODE_EXTRA_CA_CERTS: '', REGISTRY_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? '' },
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 60_000 } },
    // One process for each worker. With one for each file, a third of the time would go into starting them.
    isolate: false,
    tags: [{ name: VECTORS_TAG }],
    provide: { run },
  };
  const parts = { name: 'parts', include: ['{src,test,bench}/**/*.test.ts'], exclude: [...exclude, REAL_PROCESSES] };
  // On a busy machine a real node may miss a deadline that a test relies on. Each retry is named at the end.
  const processes = { name: 'processes', include: [REAL_PROCESSES], exclude, retry: 1 };
  const { CI, TEST_TALLY_FILE: tallyFile } = process.env;
  return {
    test: {
      projects: [parts, processes].map((project) => ({ test: { ...common, ...project } })),
      // One more than CI has cores: tests of clusters and of the benchmark wait for much of their time.
      maxWorkers: 3,
      sequence: { sequencer: LongestFirst, setupFiles: 'list' },
      reporters: ['default', new ClosingLine({ isQuick: run === 'quick', forbidsSkips: CI === 'true', tallyFile })],
    },
  };
});
