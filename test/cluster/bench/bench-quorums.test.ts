/** `quorate bench quorums`, briefly. Its latencies mean nothing here. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { quorumsReport } from '../../../bench/quorums/report.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { until } from '../../../src/testing/until.ts';
import { BenchProgram } from './bench-program.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-quorums-'));
afterAll(() => rmSync(folder, { recursive: true }));

const start = (...options: readonly string[]) => new BenchProgram('bench/run.js', ['quorums', ...options]);

async function measure(...options: readonly string[]) {
  const json = join(folder, 'report.json');
  const { code, stdout, stderr } = await start('--repetitions', '1', '--json', json, ...options).finish();
  expect({ code, stderr }, `${stdout}`).toEqual({ code: 0, stderr: '' });
  return quorumsReport.parse(JSON.parse(readFileSync(json, 'utf8')));
}

describe('the benchmark of quorums', () => {
  it('finds stale reads only where quorums do not overlap, and leaves no data', async () => {
    const briefly = ['--nodes', '2', '--seconds', '1', '--warmup-requests', '0', '--connections', '16'];
    const { rows } = await measure(...briefly, '--delay', '50ms', '--data', folder);
    expect(rows.map(({ staleReads }) => staleReads > 0)).toEqual([true, false, false, false]);
    for (const { blindWrite, r1Write, contextWrite } of rows)
      expect([blindWrite.requests, r1Write.requests, contextWrite.requests]).not.toContain(0);
    expect(readdirSync(folder)).toEqual(['report.json']);
  });

  it('measures strict and sloppy quorums while a node is down', async () => {
    const briefly = ['--seconds', '0.5', '--warmup-requests', '0', '--connections', '16'];
    const { rows, urls } = await measure(...briefly, '--nodes', '3', '--n', '2', '--down', '1');
    expect(urls).toBe(2);
    const failing = rows.filter(({ failedWrites }) => failedWrites > 0);
    expect(failing).toMatchObject([1, 2].map((r) => ({ r, w: 2, sloppy: false })));
    expect(rows.filter(({ sloppy }) => sloppy)).toHaveLength(4);
    for (const { r, sloppy, failedReads, checkedReads } of rows) {
      expect(checkedReads).toBeGreaterThan(0);
      if (!sloppy) expect(failedReads > 0).toBe(r === 2);
    }
  });

  it('finds all nodes of a running cluster, needs them, and deletes its bucket even after Ctrl-C', async () => {
    const cluster = await LocalCluster.start();
    await cluster.during(async () => {
      const url = ['--url', cluster.url('n1')];
      const client = new QuorateClient(cluster.urls);
      const hasBucket = async () => (await client.buckets()).usage?.length !== 0;
      const untilDeleted = () => until(async () => !(await hasBucket()), 60_000, 'the bucket is deleted');
      expect(await measure(...url, '--seconds', '0.1')).toMatchObject({ urls: 3, rows: { length: 9 } });
      await untilDeleted();

      const interrupted = start(...url);
      await until(hasBucket, 60_000, 'the benchmark writes');
      interrupted.child.kill('SIGINT');
      expect(await interrupted.ended()).toMatchObject({ signal: 'SIGINT', stderr: '' });
      await untilDeleted();

      await cluster.kill(['n3']);
      await cluster.untilSeen('n1', (members) => members.some(({ seenAs }) => seenAs === 'down'), 'n3 is down');
      expect(await start(...url).finish()).toMatchObject({ code: 1, stderr: expect.stringContaining('Down: n3') });
      expect((await start(...url, '--delay', '5').finish()).stderr).toContain('--delay applies only to nodes that');
      expect((await start(...url, '--down', '1').finish()).stderr).toContain('--down applies only to nodes that');
    });
  });

  it.each([
    [['--delay', '1s'], 'from 0 to 100'],
    [['--n', '4'], '--n 4 is more than --nodes 3'],
    [['--down', '3'], '--down 3 leaves none of --nodes 3'],
    [['--json', join(folder, 'missing', 'report.json')], 'ENOENT'],
  ])('rejects %j before it starts a node', async (options, message) => {
    const { code, stdout, stderr } = await start(...options).finish();
    expect({ hasFailed: code !== 0, stdout: `${stdout}` }).toEqual({ hasFailed: true, stdout: '' });
    expect(stderr).toContain(message);
  });
});
