/** Keys that come and go for a long time, and whether anything grows with that. */
import type { Command } from 'commander';
import { DEFAULT_LOAD, partOf, positive, several, whole } from '../command/options.ts';
import { withRunner } from '../command/runner.ts';
import { ownTarget } from '../command/target.ts';
import { TIMEOUT_MS } from '../load/measure.ts';
import { checkMachine } from '../report/machine.ts';
import { machineText } from '../report/method.ts';
import { announce } from '../report/progress.ts';
import { formatTable } from '../report/table.ts';
import { count } from '../report/units.ts';
import { invalidity } from '../report/validity.ts';
import { BUCKET_KINDS, type BucketKind, ChurnedBucket, type ChurnLoad } from './churned-bucket.ts';
import { readingLines, verdictOn } from './figures.ts';
import { WRONG_READ } from './lives.ts';
import { COLLECTING_FLAGS, type Reading, readingOver } from './readings.ts';

interface ChurnOptions extends ChurnLoad {
  readonly minutes: number;
  readonly part?: readonly BucketKind[];
}

export function addChurn(bench: Command): void {
  bench
    .command('churn')
    .description('check for an hour that memory, disk use and latency stop growing')
    .option('--minutes <count>', 'of churn', positive, 60)
    .option(
      '--part <bucket>',
      `bucket to churn; again for more (default: all): ${BUCKET_KINDS.join(', ')}`,
      several(partOf(BUCKET_KINDS)),
    )
    .option('--keys <count>', 'alive in each bucket', whole(1, 1_000_000), 1000)
    .option('--value <bytes>', 'size of a value', whole(1, 1_048_576), 100)
    .option('--connections <count>', 'to each bucket', whole(1, 1024), 8)
    .option('--rate <perSecond>', 'operations in each bucket (default: as many as possible)', positive)
    .action(async (options: ChurnOptions) => {
      if (!(await churn(options))) process.exitCode = 1;
    });
}

/** Of the whole time, unless that would be longer than a minute, or too short to read anything. */
const INTERVALS = 60;
const INTERVAL_S_MAX = 60;
const INTERVAL_S_MIN = 1;

/** Resolves to whether the run has passed. */
async function churn(options: ChurnOptions): Promise<boolean> {
  const { minutes, part: kinds = BUCKET_KINDS, keys, value } = options;
  const seconds = 60 * minutes;
  announce(seconds);
  const intervalS = Math.max(INTERVAL_S_MIN, Math.min(INTERVAL_S_MAX, seconds / INTERVALS));
  const setup = `3 nodes, n=3, ${count(keys)} keys of ${count(value)} bytes in each bucket; figures are of all nodes`;
  process.stdout.write(`${machineText(await checkMachine())}\n${setup}\n\n`);
  // Each reading pauses the nodes for a garbage collection, so requests get as long as the clients wait.
  const settings = { timeouts: { request: `${TIMEOUT_MS}ms` } };
  const { readings, buckets } = await withRunner(DEFAULT_LOAD, async (runner) => {
    const { cluster } = await runner.open(ownTarget({ flags: COLLECTING_FLAGS, settings }));
    // The readings show the progress.
    runner.say('');
    const buckets = await Promise.all(kinds.map((kind) => ChurnedBucket.open(kind, cluster, options)));
    const runs = buckets.map((bucket) => bucket.run());
    const found: Reading[] = [];
    try {
      const startMs = performance.now();
      for (let passedS = 0; passedS < seconds; passedS = (performance.now() - startMs) / 1000) {
        const reading = await readingOver(intervalS, cluster, buckets);
        const [head, line] = readingLines(kinds, reading, (performance.now() - startMs) / 1000);
        process.stdout.write(found.length === 0 ? `${head}\n${line}\n` : `${line}\n`);
        found.push(reading);
      }
    } finally {
      for (const bucket of buckets) bucket.stop();
    }
    await Promise.all(runs);
    return { readings: found, buckets };
  });
  const { text, failures } = verdictOn(kinds, readings);
  const rows = buckets.map(({ name, operations, failures }) => {
    const errors = Array.from(failures, ([why, number]) => `${why}: ${count(number)}`);
    return [name, errors.join(', ') || '0', count(operations)];
  });
  const table = formatTable({ rows: [['bucket', 'errors', 'operations'], ...rows], words: 2 });
  const described = buckets.flatMap((bucket) => bucket.described.map((line) => `${line}\n`)).join('');
  process.stdout.write(`\n${table}${described}\n${text}`);
  const invalid = invalidity(
    buckets.map(({ name, operations, errors }) => ({ name, requests: operations, failed: errors })),
  );
  if (invalid !== undefined) process.stdout.write(`${invalid}\n`);
  return failures.length === 0 && invalid === undefined && !buckets.some((bucket) => bucket.failures.has(WRONG_READ));
}
