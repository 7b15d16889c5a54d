/** `npm run bench -- churn` for a moment. */
import { expect, it } from 'vitest';
import { ChurnedBucket } from '../../../bench/churn/churned-bucket.ts';
import { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { BenchProgram } from './bench-program.ts';

it('the benchmark of churn reads all figures, and says that they are too few', async () => {
  const few = ['--minutes', '0.01', '--keys', '20', '--connections', '2', '--rate', '50'];
  const { code, stdout, stderr } = await new BenchProgram('bench/run.js', ['churn', ...few]).finish();
  expect({ code, stderr }).toEqual({ code: 1, stderr: '' });
  expect(stdout.toString()).toMatch(/^[\d.]+ min( +[\d.,]+){10}$/m);
  expect(stdout.toString()).toMatch(/^churn-redis +0 +\d+$/m);
  for (const name of ['memory MB', 'disk MB', 'objects', 'redis listing ms', 'server µs/op'])
    expect(stdout.toString()).toMatch(new RegExp(`^${name} +cannot be judged `, 'm'));
  expect(stdout.toString()).toMatch(/^\d readings are too few: churn for longer$/m);
});

it('says what has failed, and why', async () => {
  const cluster = await LocalCluster.start({ nodes: 1, settings: { limits: { valueBytes: 1024 } } });
  await cluster.during(async () => {
    for (const kind of ['lww', 'redis'] as const) {
      const bucket = await ChurnedBucket.open(kind, cluster, { keys: 1, value: 2000, connections: 1 });
      const running = bucket.run();
      bucket.stop();
      await running;
      const line = /^at [\d.]+ s, insert of churn-\w+\/key-0-0 failed after \d+ ms \((413|ERR)\) .*1024/;
      expect(bucket.described).toEqual([expect.stringMatching(line)]);
    }
  });
});
