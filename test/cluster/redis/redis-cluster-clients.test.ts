/** Clients of a Redis Cluster while a node is killed: they find the others by themselves. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { benchmarked } from '../../support/benchmarked.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { besideItsPackages, MISSING, PYTHON } from './redis-packages.ts';

/** As long as no client may be without service. */
const GAP_MS_MAX = 2000;

interface Report {
  /** Acknowledged values that are not there. */
  readonly lost: number;
  readonly workers: readonly {
    /** Of a counter. */
    readonly value: number;
    /** Increments that were acknowledged, and those that failed without an answer. */
    readonly counted: number;
    readonly unknown: number;
    /** The longest time between two answers. */
    readonly gapMs: number;
  }[];
}

let cluster: RealCluster;
beforeAll(async () => {
  // As by default: a write whose coordinator is lost waits for half of it.
  cluster = await RealCluster.create({ timeouts: { request: '2s' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

async function killedUnder(program: ChildProcess, victim: string): Promise<Report | undefined> {
  const { stdin, stdout } = program;
  if (stdin === null || stdout === null) throw new Error('the program has no input or output');
  const lines = createInterface({ input: stdout })[Symbol.asyncIterator]();
  if ((await lines.next()).value !== 'going') return undefined;
  await cluster.kill([victim]);
  // The program reports only after each of its workers has been served again.
  stdin.write('stop\n');
  return JSON.parse((await lines.next()).value);
}

describe.each([
  ['@redis/client', process.execPath, 'redis-cluster-clients.mjs', 'n1'],
  ['ioredis', process.execPath, 'redis-cluster-clients.mjs', 'n2'],
  ['redis-py', PYTHON, 'redis_cluster_client.py', 'n3'],
])('%s', (part, command, script, victim) => {
  it('goes on when a node dies, and loses and repeats nothing', async ({ skip }) => {
    const ports = cluster.ids.map((id) => String(cluster.httpPort(id)));
    const program = spawn(command, [besideItsPackages(script), part, ...ports], { stdio: ['pipe', 'pipe', 'inherit'] });
    const ended = once(program, 'exit').catch(() => [MISSING]);
    const report = await killedUnder(program, victim).finally(() => program.kill());
    const [code] = await ended;
    if (code === MISSING) {
      console.warn(`skipped: ${part} is not installed`);
      skip();
    }
    await cluster.start([victim]);
    expect(report?.lost).toBe(0);
    for (const { value, counted, unknown } of report?.workers ?? []) {
      expect(value).toBeGreaterThanOrEqual(counted);
      expect(value).toBeLessThanOrEqual(counted + unknown);
    }
    const gapsMs = report?.workers.map(({ gapMs }) => gapMs) ?? [];
    benchmarked(`longest gap of ${part} after a kill, in ms`, Math.max(...gapsMs), GAP_MS_MAX);
  });
});
