import { configDefaults, defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { ClosingLine } from './test/support/closing-line.ts';
import { Progress } from './test/support/progress.ts';
import type { Run } from './test/support/times.ts';
import { VECTORS_TAG } from './test/support/vectors.ts';

/** Tests that drive real processes. */
const REAL_PROCESSES = 'test/cluster/**/*.test.ts';
const EVERY_TEST = '{src,test,bench}/**/*.test.ts';
/** Besides those of real processes, the tests that `npm test` leaves to `npm run test:rest`. */
const SLOW = ['{bench,test/integration}/**/*.test.ts', '{src,test}/**/*.slow.test.ts'];
/** Tests that only `npm run test:long` runs: minutes of many processes, which a busy machine makes fail. */
const LONG = '**/*.long.test.ts';

/**
 * Starts with the simulations, then real clusters, then the other long files at the top of `test/`. A long file that began
 * last would leave the other cores without work, and a clean machine has no record of times.
 */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId }: TestSpecification): number =>
      [/\/test\/simulation\./, /\/test\/cluster\//, /\/test\/[^/]+$/, /./].findIndex((pattern) =>
        pattern.test(moduleId),
      );
    return (await super.sort(files)).sort((a, b) => place(a) - place(b));
  }
}

/** The mode `all` is the default mode plus the mode `rest`. */
export default defineConfig(({ mode }) => {
  const isQuick = !['all', 'rest', 'long'].includes(mode);
  const run: Run = mode === 'long' ? 'long' : 'all';
  const exclude = [
    ...configDefaults.exclude,
    ...(isQuick ? [REAL_PROCESSES, ...SLOW] : []),
    ...(run === 'long' ? [] : [LONG]),
  ];
  const { CI, TEST_TALLY_FILE: tallyFile } = process.env;
  return {
    test: {
      include: mode === 'rest' ? [REAL_PROCESSES, ...SLOW] : [EVERY_TEST],
      exclude,
      // Node.js loads the modules itself. Vite's runner turns each use of an import into the call of a getter.
      experimental: { viteModuleRunner: false, nodeLoader: false },
      setupFiles: ['test/support/worker-setup.mjs', 'test/support/same-draw.ts', 'test/support/equality.ts'],
      execArgv: ['--max-semi-space-size=64'],
      // With extra certificates, Node.js parses all of its own at each start, which takes a tenth of a second.
      env: { NODE_EXTRA_CA_CERTS: '', REGISTRY_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? '' },
      // Only to end a test that hangs. Some of real processes take a minute, and several on a busy machine.
      testTimeout: isQuick ? 120_000 : 400_000,
      hookTimeout: 120_000,
      expect: { poll: { timeout: 60_000 } },
      // One process for each worker. With one for each file, a third of the time would go into starting them.
      isolate: false,
      tags: [{ name: VECTORS_TAG }],
      provide: { run },
      // Each worker compiles all code again. But tests of clusters and of the benchmark wait for much of their time, so
      // they get one worker more than CI has cores.
      maxWorkers: isQuick ? 2 : 3,
      sequence: { sequencer: LongestFirst, setupFiles: 'list' },
      reporters: [
        ...(isQuick ? ['minimal', new Progress()] : ['default']),
        new ClosingLine({ isQuick, forbidsSkips: CI === 'true', tallyFile }),
      ],
    },
  };
});
