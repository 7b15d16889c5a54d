import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { ClosingLine } from './test/support/closing-line.ts';
import { Progress } from './test/support/progress.ts';
import { VECTORS_TAG } from './test/support/vectors.ts';
import { filesOf, SUITES, type Suite } from './test/tiers/suites.ts';

const ALL = ['quick', 'ci', 'gate'] as const;
/** The tiers of each `--mode`. Without one, Vitest runs the quick tests. */
const MODES: Readonly<Record<string, readonly Suite['tier'][]>> = {
  ci: ['ci'],
  rest: ['ci', 'gate'],
  all: ALL,
  long: ALL,
  limits: ALL,
};

/** Node.js loads the modules itself. Vite's runner turns each use of an import into the call of a getter. */
const experimental = { viteModuleRunner: false, nodeLoader: false };

function projectOf(suite: Suite, mode: string): TestProjectInlineConfiguration {
  return {
    test: {
      name: suite.name,
      include: filesOf(suite),
      // Suites run one after another: failure detection and load shedding use real time, so starved nodes fail tests.
      sequence: { groupOrder: 1 + SUITES.indexOf(suite), setupFiles: 'list' },
      maxWorkers: suite.isSerial ? 1 : 2,
      experimental,
      setupFiles: [
        ...['test/support/worker-setup.mjs', 'test/support/same-draw.ts', 'test/support/equality.ts'],
        ...(suite.isSerial ? ['test/cluster/support/logs-on-failure.ts'] : []),
      ],
      execArgv: ['--max-semi-space-size=64'],
      // With extra certificates, Node.js parses all of its own at each start, which takes a tenth of a second.
      env: { NODE_EXTRA_CA_CERTS: '', REGISTRY_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? '' },
      // Only to end a test that hangs. Some of real processes take a minute, and several on a busy machine.
      testTimeout: mode in MODES ? 400_000 : 120_000,
      hookTimeout: 120_000,
      expect: { poll: { timeout: 60_000 } },
      // One process for each worker. With one for each file, a third of the time would go into starting them.
      isolate: false,
      tags: [{ name: VECTORS_TAG }],
      provide: { run: mode === 'long' ? 'long' : 'all', isBenchmark: mode === 'limits' },
    },
  };
}

export default defineConfig(({ mode }) => {
  const tiers = MODES[mode] ?? ['quick'];
  const isCi = process.env.CI === 'true';
  const isQuick = !(mode in MODES);
  return {
    test: {
      projects: SUITES.filter(({ tier }) => tiers.includes(tier)).map((suite) => projectOf(suite, mode)),
      experimental,
      sequence: { setupFiles: 'list' },
      reporters: [
        ...(isQuick ? ['minimal', new Progress()] : ['default']),
        new ClosingLine({ isQuick: isQuick && !isCi, forbidsSkips: isCi, tallyFile: process.env.TEST_TALLY_FILE }),
      ],
    },
  };
});
