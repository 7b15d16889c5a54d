import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { configDefaults, defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { ClosingLine } from './test/support/closing-line.ts';
import type { Run } from './test/support/times.ts';
import { VECTORS_TAG } from './test/support/vectors.ts';

/** Files that `npm test` leaves to `npm run test:all`: they start real processes repeatedly, or take long. */
const ONLY_IN_ALL = [
  'bench/**',
  'test/cluster/**',
  'test/centres.test.ts',
  'test/support/closing-line.test.ts',
  'test/mutations.test.ts',
  'test/random-schedule.test.ts',
  'test/simulator/command.test.ts',
  'src/features/buckets/delete-bucket.test.ts',
  'src/admin/health/findings.test.ts',
  'src/admin/plans/local-changes.test.ts',
  'src/admin/quorum-predictions.test.ts',
  'src/features/backups/backup-folder.test.ts',
  'src/features/backups/moved-partitions.test.ts',
  'src/features/backups/restored-buckets.test.ts',
  'src/features/backups/restored-cluster.test.ts',
  'src/features/backups/split-partitions.test.ts',
  'src/cli/program.test.ts',
  'src/cli/start/start-command.test.ts',
  'src/client/many-keys/batch.test.ts',
  'src/client/requests/transport.test.ts',
  'src/client/requests/attempt.test.ts',
  'src/client/requests/round.test.ts',
  'src/features/feeds/change-feed.test.ts',
  'src/coordinator/long-outages.test.ts',
  'src/coordinator/write/missed-attempts.test.ts',
  'src/core/raft/raft-random.test.ts',
  'src/core/ring/planner.test.ts',
  'src/http/browser/browser.test.ts',
  'src/http/request/request-body.test.ts',
  'src/membership/raft-group/command-codec.test.ts',
  'src/membership/joining/lost-folder.test.ts',
  'src/redis/large-collections.test.ts',
  'src/recovery/damage-repair.test.ts',
  'src/recovery/surviving-folder.test.ts',
  'src/recovery/retirements.test.ts',
  'src/redis/blocking/coordinated-waits.test.ts',
  'src/repair/anti-entropy/partition-pull.test.ts',
  'src/replica/changing-owners.test.ts',
  'src/replica/owners.test.ts',
  'src/storage/crash.test.ts',
  'src/storage/full-disk.test.ts',
  'src/system/end-process.test.ts',
  'src/system/log-output.test.ts',
];

/** Files that only `npm run test:long` runs: minutes of many processes, which a busy machine makes fail. */
const ONLY_IN_LONG = ['test/cluster/whole-machines.test.ts'];

/** The tests that drive real processes. No other test is ever retried. */
const REAL_PROCESSES = [
  'test/cluster/**/*.test.ts',
  'test/first-minute.test.ts',
  'src/cli/program.test.ts',
  'src/cli/start/start-command.test.ts',
  'src/http/browser/browser.test.ts',
  'src/storage/folder-lock.test.ts',
  'src/system/end-process.test.ts',
  'src/system/log-output.test.ts',
  'src/system/pino-logger.test.ts',
  'src/system/process-activity.test.ts',
];

for (const path of [...ONLY_IN_ALL, ...ONLY_IN_LONG, ...REAL_PROCESSES]) {
  if (!path.includes('*') && !existsSync(new URL(path, import.meta.url)))
    throw new Error(`vitest.config.ts lists ${path}, which does not exist`);
}

/**
 * The longest files, longest first: one that began last would leave the other cores without work, and a clean machine
 * has no record of times.
 */
const LONGEST = [
  ...['simulation', 'mutations', 'centres'],
  // It builds the previous release. Other files that need it come much later, or each would build it too.
  'cluster/way-back',
  ...['cluster/documents', 'cluster/killed-commands', 'cluster/image', 'cluster/installed-package'],
  ...['cluster/nightly-backup', 'cluster/whole-machines', 'cluster/bench', 'cluster/', 'first-minute'],
].map((name) => `/test/${name}`);

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const found = LONGEST.findIndex((name) => moduleId.includes(name));
      return found === -1 ? LONGEST.length : found;
    };
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

/** The files of `npm test` that have no more cases in a longer run, since they do not ask which run it is. */
function completeInQuickRun(): readonly string[] {
  const urlOf = (path: string) => new URL(path, import.meta.url);
  return ['src', 'test']
    .flatMap((folder) => readdirSync(urlOf(folder), { recursive: true }).map((path) => `${folder}/${path}`))
    .filter((path) => path.endsWith('.test.ts') && !ONLY_IN_ALL.some((slow) => path.startsWith(slow.replace('**', ''))))
    .filter((path) => !/\/times\.ts'|inject\('run'\)/.test(readFileSync(urlOf(path), 'utf8')));
}

/** The mode `rest` is `all` without the files that `npm test` runs in the same way. */
const RUN_OF_MODE: Readonly<Record<string, Run>> = { all: 'all', rest: 'all', long: 'long' };

export default defineConfig(({ mode }) => {
  const run = RUN_OF_MODE[mode] ?? 'quick';
  const exclude = [
    ...configDefaults.exclude,
    ...(run === 'quick' ? ONLY_IN_ALL : []),
    ...(run === 'long' ? [] : ONLY_IN_LONG),
    ...(mode === 'rest' ? completeInQuickRun() : []),
  ];
  const common = {
    // Node.js loads the modules itself. Vite's runner turns each use of an import into the call of a getter.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    setupFiles: ['test/support/worker-setup.mjs', 'test/support/same-draw.ts'],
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
  const parts = { name: 'parts', include: ['{src,test,bench}/**/*.test.ts'], exclude: [...exclude, ...REAL_PROCESSES] };
  // On a busy machine a real node may miss a deadline that a test relies on. Each retry is named at the end.
  const processes = { name: 'processes', include: REAL_PROCESSES, exclude, retry: run === 'quick' ? 0 : 1 };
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
