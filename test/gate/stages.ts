/** The stages of the release gate. A stage consists of steps, and an interruption loses only the step that runs. */
import { filesOf, SUITES, type Suite } from '../tiers/suites.ts';
import type { Counts } from './counts.ts';

export interface Stage {
  readonly name: string;
  /** Groups of `.ci/install`. */
  readonly needs: readonly string[];
  readonly steps: readonly Step[];
}

export interface Step {
  /** Arguments of `node`, which may include {@link SEED}. */
  readonly args: readonly string[];
  /** Prefixes of the paths of its tests. The files that these name count too, and so does the product. */
  readonly tests: readonly string[];
  /** Whether it also depends on the product's types, which compiled code lacks. */
  readonly checksTypes?: boolean;
  /** What it covers, unless it counts that itself. */
  readonly counts?: Counts;
}

/** Stands for a number that is derived from the step's inputs: new for new code, and the same for the same code. */
export const SEED = '{seed}';

const ONE_CLIENT_SEEDS = 200;
const MUTATIONS = 20;

function program(source: string, options: string): Step {
  return { args: [`dist/${source.replace(/ts$/, 'js')}`, ...options.split(' '), '--seed', SEED], tests: [source] };
}

const simulate = (options: string) => program('test/simulator/main.ts', `${options} --repeat 25`);
const faults = (options: string) => program('test/cluster/faults/fault-run.ts', options);

function stageOf(suite: Suite): Stage {
  const { name, isSerial, needs = [], reads = [], checksTypes = false } = suite;
  const groups = isSerial ? filesOf(suite).map((file) => [file]) : [filesOf(suite)];
  const steps = groups.map((files) => ({
    args: ['node_modules/vitest/vitest.mjs', 'run', '--mode=all', `--project=${name}`, ...files],
    tests: [...files, ...reads, 'vitest.config.ts'],
    checksTypes,
  }));
  return { name, needs, steps };
}

export const STAGES: readonly Stage[] = [
  ...SUITES.filter(({ tier }) => tier === 'gate').map(stageOf),
  {
    name: 'new-seeds',
    needs: [],
    steps: [
      '--runs 140',
      '--runs 270 --dense',
      '--runs 100 --transactions',
      '--runs 30 --bad-node',
      '--runs 10 --collections',
      '--runs 10 --with chains',
      '--runs 10 --with redis',
      '--runs 10 --with backups',
      '--runs 10 --with partition-keys',
      '--runs 10 --with touches,bucket-settings,bucket-deletions,cluster-settings',
    ].map(simulate),
  },
  {
    name: 'one-client',
    needs: [],
    steps: [
      { ...program('test/one-client/main.ts', `--runs ${ONE_CLIENT_SEEDS}`), counts: { seeds: ONE_CLIENT_SEEDS } },
    ],
  },
  {
    name: 'mutations',
    needs: [],
    steps: [
      { ...program('test/simulator/mutations/main.ts', `--sample ${MUTATIONS}`), counts: { mutations: MUTATIONS } },
    ],
  },
  { name: 'faults', needs: [], steps: [faults('--minutes 5')] },
  {
    name: 'power-cuts',
    needs: ['disks'],
    // A round has at least 4 cuts of a single node, and 8 of a cluster. So these are 12, 12 and 8.
    steps: ['--file-system xfs', '--file-system ext4', '--nodes 5'].map((options) =>
      faults(`--power-cuts --minutes 0 ${options}`),
    ),
  },
  { name: 'bank', needs: ['disks'], steps: [faults('--bank --minutes 30')] },
  { name: 'upgrade-under-load', needs: ['history'], steps: [faults('--upgrade --minutes 0')] },
];
