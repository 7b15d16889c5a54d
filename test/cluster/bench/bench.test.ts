/**
 * `quorate bench` with few keys: that every part runs, and that its report says what was asked. No figure is judged.
 */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { BenchReport, Section } from '../../../bench/report/bench-report.ts';
import { isBusy } from '../../../bench/report/method.ts';
import { readReport } from '../../../bench/report/report-file.ts';
import { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { eventually } from '../../support/eventually.ts';
import { freePort } from '../../support/tcp-cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { BenchProgram } from './bench-program.ts';

const CLOSED = `127.0.0.1:${await freePort()}`;

const SMALL = ['--keys', '200', '--seconds', '0.2', '--warmup', '0', '--repetitions', '1', '--connections', '8'];

const run = (...args: readonly string[]) => new BenchProgram('src/main.js', ['bench', ...args]).finish();

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-'));
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function report(name: string, ...args: readonly string[]): Promise<BenchReport> {
  const file = join(folder, `${name}.json`);
  const { code, stderr } = await run(...SMALL, '--json', file, ...args);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return readReport(file);
}

const workloads = ({ series }: BenchReport, section: Section, store: string): readonly string[] =>
  series.filter((one) => one.section === section && one.target.startsWith(store)).map(({ workload }) => workload);

/** Describes itself as a node of three, and answers requests for keys with a status alone. */
async function fakeNode(statusOf: (path: string) => number) {
  const server = createServer((request, response) => {
    const { url: path = '' } = request.resume();
    response.statusCode = statusOf(path);
    response.end(path.startsWith('/v1/kv/') ? '' : '{"version":"1","n":3,"settings":{"durability":"flush"}}');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const url = `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`;
  return { url, close: (): void => server.close().closeAllConnections() };
}

describe('the benchmark', () => {
  it('measures plain requests and YCSB on a local cluster', async () => {
    const found = await report('shared', '--part', 'main', '--part', 'ycsb');
    expect(found.targets.map(({ store, nodes, durability }) => [store, nodes, durability])).toEqual([
      ['quorate', 3, 'flush'],
    ]);
    expect(workloads(found, 'main', 'Quorate')).toEqual([
      'PUT w=2',
      'PUT w=2, ring-aware',
      'PUT w=1',
      'GET r=2',
      'GET r=1',
    ]);
    const own = found.series.filter(({ generator, loop }) => generator === 'sessions' && loop.kind === 'closed');
    expect(own.map(({ workload }) => workload)).toEqual(['PUT w=2, ring-aware', 'YCSB F', 'read-modify-write']);
    expect(workloads(found, 'ycsb', 'Quorate')).toHaveLength(7);
    for (const { median } of found.series) expect(median.errors).toEqual({});
    // On a busy machine nothing may be answered in so short a time.
    const answered = found.series.filter(({ median }) => median.operationsPerS > 0);
    expect(answered.length).toBeGreaterThan(found.series.length / 4);
  });

  it('prints a short table with --quick, and warns exactly if its report says that the machine was busy', async () => {
    const file = join(folder, 'quick.json');
    const { code, stdout } = await run('--quick', ...SMALL, '--json', file);
    expect(code).toBe(0);
    expect(stdout.toString()).toMatch(/\ntarget +workload .*ops\/s +p50 ms +p99 ms +errors\n/);
    const { machine, series } = await readReport(file);
    expect(series).toHaveLength(5);
    expect(machine.busyShare).toBeDefined();
    expect(stdout.toString().startsWith('warning: other programs use ')).toBe(isBusy(machine));
  });

  it('drives a cluster that is there', async () => {
    const cluster = await sharedCluster();
    const urls = cluster.urls.flatMap((url) => ['--url', url]);
    const { targets, series } = await report('running', '--part', 'main', ...urls);
    expect(targets[0]).toMatchObject({ store: 'quorate', isOwn: false, nodes: 3 });
    expect(series[0]?.median.serverCpuUs).toBeUndefined();
  });

  it('ends with the command that deletes its bucket from a running cluster', async () => {
    const [url = ''] = (await sharedCluster()).urls;
    const { stdout } = await run(...SMALL, '--url', url, '--conflict', 'lww');
    const lastLine = stdout.toString().trimEnd().split('\n').at(-1);
    expect(lastLine).toContain(`quorate bucket bench-lww --delete --url ${url}`);
  });

  it('sends one workload at a fixed rate', async () => {
    const { series } = await report('rate', '--rate', '100', '--url', (await sharedCluster()).url('n1'));
    expect(series).toMatchObject([{ section: 'workload', loop: { kind: 'open', ratePerS: 100 } }]);
  });

  it('measures one workload, with the latencies of its reads and writes', async () => {
    const { series } = await report('one', '--reads', '60', '--r', '1', '--w', 'all', '--conflict', 'linearizable');
    expect(series).toMatchObject([{ section: 'workload', workload: '60 % reads, linearizable', r: 1, w: 3 }]);
    expect(series[0]?.median.reads ?? series[0]?.median.writes).toBeDefined();
  });

  it('prints and stores its figures, but calls them invalid, if requests have failed', async () => {
    const { url, close } = await fakeNode((path) => (path.endsWith('?w=3') ? 503 : 200));
    const file = join(folder, 'invalid.json');
    const { code, stdout, stderr } = await run(...SMALL, '--url', url, '--w', 'all', '--reads', '0', '--json', file);
    close();
    expect(code).toBe(1);
    expect(stderr).toMatch(/^quorate bench: the figures are invalid: .*100 % of [\d,]+ requests failed\n$/);
    expect(stdout.toString()).toMatch(/503: .*bucket bench --delete/s);
    expect((await readReport(file)).series).toMatchObject([{ median: { operationsPerS: 0 } }]);
  });

  it('keeps what was measured when it cannot go on', async () => {
    const { url, close } = await fakeNode((path) => {
      // Only the listings of YCSB ask so.
      if (path.includes('?start=')) close();
      return 200;
    });
    const file = join(folder, 'cut-short.json');
    const parts = ['--part', 'main', '--part', 'ycsb', '--repetitions', '2', '--json', file, '--url', url];
    const { code, stderr } = await run(...SMALL, ...parts);
    expect({ code, lines: stderr.trim().split('\n').length }).toEqual({ code: 1, lines: 1 });
    const found = await readReport(file);
    expect(found.failure).toContain(url);
    expect(stderr).toContain(`${file} has what was measured before`);
    expect(workloads(found, 'main', 'Quorate')).toEqual(['PUT w=2', 'PUT w=1', 'GET r=2', 'GET r=1']);
  });

  it.each([
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const)('ends by %s as shells say it, and leaves nothing behind', async (signal, code) => {
    const data = mkdtempSync(join(folder, 'data-'));
    const program = new BenchProgram('src/main.js', ['bench', '--nodes', '1', '--data', data]);
    await eventually(async () => readdirSync(data).length > 0);
    program.child.kill(signal);
    expect(await program.ended()).toMatchObject({ code, stderr: '' });
    expect(readdirSync(data)).toEqual([]);
  });

  it('prints and writes the finished rounds when it is interrupted', async () => {
    const cluster = await LocalCluster.start({ nodes: 1 });
    await cluster.during(async () => {
      const json = join(folder, 'interrupted.json');
      const load = ['--reads', '0', '--keys', '1', '--connections', '1', '--warmup', '0', '--seconds', '0.2'];
      const output = ['--repetitions', '100', '--json', json];
      const program = new BenchProgram('src/main.js', ['bench', '--url', cluster.url('n1'), ...load, ...output]);
      await program.until(/round (?:[2-9]|\d\d) of 100/);
      program.child.kill('SIGINT');
      expect(await program.ended()).toMatchObject({ code: 130, stderr: '' });
      expect(program.stdout).toMatch(/ENDED EARLY: interrupted.*ops\/s.*bucket bench/s);
      expect(await readReport(json)).toMatchObject({
        failure: expect.stringContaining('SIGINT'),
        series: { length: 1 },
      });
    });
  });

  it.each([
    [['--json', '/none/report.json'], 1, /ENOENT.*\/none\/report\.json/],
    [['--keys', 'many'], 2, /Expected a whole number/],
    [['--url', `http://${CLOSED}`, '--part', 'main'], 1, CLOSED],
    [['overload', '--part', 'capacity'], 2, /unknown command 'overload': expected one of quorums, /],
  ])('says in one line why %j cannot be done', async (args, code, message) => {
    const result = await run(...args);
    expect(result.code).toBe(code);
    expect(result.stderr).toMatch(message);
    expect(result.stderr.trim().split('\n')).toHaveLength(1);
  });
});
