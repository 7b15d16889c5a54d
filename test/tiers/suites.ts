/** Every test file belongs to one suite, and every suite to one tier. Each suite is a project of Vitest. */
import { readdirSync } from 'node:fs';

export interface Suite {
  readonly name: string;
  /** `quick` is `npm test`. `.ci/run` runs `quick` and `ci`. `npm run gate` has a stage for each suite of `gate`. */
  readonly tier: 'quick' | 'ci' | 'gate';
  /** Prefixes of paths. A file belongs to the suite with its longest prefix. */
  readonly paths: readonly string[];
  /** Its files start real clusters, and so run one at a time. */
  readonly isSerial?: boolean;
  /** For the gate: the groups of `.ci/install` that it needs. */
  readonly needs?: readonly string[];
  /** For the gate: prefixes of the paths that it depends on without naming them in code. */
  readonly reads?: readonly string[];
  /** For the gate: whether it compiles programs against the package's types. */
  readonly checksTypes?: boolean;
}

const inFolder = (folder: string, ...paths: string[]) => paths.map((path) => `test/${folder}/${path}`);

/** In the order in which they run. */
export const SUITES: readonly Suite[] = [
  {
    name: 'unit',
    tier: 'quick',
    paths: [
      ...['src/', 'test/costs/', 'test/gate/', 'test/one-client/', 'test/simulator/', 'test/support/', 'test/tiers/'],
      ...['test/deploy.', 'test/engines.', 'test/mutation-list.', 'test/reference-pages.', 'test/tidy.'],
      'test/simulator/runs/first-seeds.',
    ],
  },
  { name: 'readme', tier: 'quick', isSerial: true, paths: ['test/first-minute.'] },
  {
    name: 'integration',
    tier: 'ci',
    paths: ['test/integration/', 'bench/', ...inFolder('cluster/faults', 'check-', 'ledger.')],
  },
  { name: 'fixed-seeds', tier: 'ci', paths: ['test/simulator/runs/'] },
  {
    name: 'contracts',
    tier: 'ci',
    isSerial: true,
    paths: [
      ...inFolder('cluster/http', 'bad-requests.', 'closing.', 'exact-numbers.', 'openapi.', 'secrecy.'),
      ...inFolder('cluster/redis', 'redis-comparison.', 'redis-pubsub-comparison.'),
      ...inFolder('cluster/membership', 'joining.', 'life.'),
      ...inFolder('cluster/upgrades', 'released-backups.', 'released-data.', 'rolling-upgrade.'),
      ...inFolder('cluster', 'backups/backup.', 'bench/bench-quorums.', 'ui/page.'),
    ],
  },
  {
    name: 'simulations',
    tier: 'gate',
    paths: [
      ...inFolder('simulator/runs', 'data-centres.', 'false-alarms.', 'mutations.', 'one-client.', 'ordinary-seeds.'),
      'src/features/linearizable/paxos/paxos-random.',
      'src/storage/keys/flipped-keys.',
      'test/simulator/command.',
      'test/costs/outage-costs.',
    ],
    reads: ['test/simulator/plans/'],
  },
  { name: 'http', tier: 'gate', isSerial: true, paths: ['test/cluster/http/'], needs: ['nginx'] },
  {
    name: 'redis',
    tier: 'gate',
    isSerial: true,
    paths: ['test/cluster/redis/'],
    needs: ['redis', 'redis-clients'],
    reads: ['test/programs/', '.ci/redis-clients/'],
  },
  { name: 'membership', tier: 'gate', isSerial: true, paths: ['test/cluster/membership/'], needs: ['history'] },
  {
    name: 'failures',
    tier: 'gate',
    isSerial: true,
    paths: inFolder('cluster', 'failures/', 'faults/'),
    needs: ['disks'],
  },
  { name: 'process', tier: 'gate', isSerial: true, paths: ['test/cluster/process/'] },
  { name: 'backups', tier: 'gate', isSerial: true, paths: ['test/cluster/backups/'], needs: ['disks'] },
  {
    name: 'upgrades',
    tier: 'gate',
    isSerial: true,
    paths: ['test/cluster/upgrades/'],
    needs: ['history'],
    reads: ['test/fixtures/releases/'],
  },
  {
    name: 'bench',
    tier: 'gate',
    isSerial: true,
    paths: ['test/cluster/bench/'],
    needs: ['etcd', 'redis'],
    reads: ['bench/run.ts'],
  },
  {
    name: 'package',
    tier: 'gate',
    isSerial: true,
    paths: ['test/cluster/package/'],
    needs: ['containers', 'redis'],
    reads: ['deploy/'],
    checksTypes: true,
  },
  {
    name: 'manual',
    tier: 'gate',
    isSerial: true,
    paths: inFolder('cluster/package', 'documents.', 'tour.'),
    needs: ['languages', 'redis'],
    reads: ['docs/', 'deploy/'],
  },
  {
    name: 'ui',
    tier: 'gate',
    isSerial: true,
    paths: ['test/cluster/ui/'],
    needs: ['chromium', 'firefox'],
    reads: ['src/ui/'],
  },
];

/** The name of a file's suite. The suffix `.slow.test.ts` moves a unit test to the integration tests. */
export function suiteOf(file: string): string | undefined {
  const matches = SUITES.flatMap(({ name, paths }) =>
    paths.filter((path) => file.startsWith(path)).map(({ length }) => ({ name, length })),
  );
  const name = matches.sort((a, b) => b.length - a.length)[0]?.name;
  return name === 'unit' && file.endsWith('.slow.test.ts') ? 'integration' : name;
}

/** All test files of the clone that is the working directory. */
export const TEST_FILES: readonly string[] = ['src', 'bench', 'test']
  .flatMap((top) => readdirSync(top, { recursive: true }).map((name) => `${top}/${name}`.replaceAll('\\', '/')))
  .filter((path) => /\.test\.\w+$/.test(path))
  .sort();

export const filesOf = ({ name }: Suite): string[] => TEST_FILES.filter((file) => suiteOf(file) === name);
