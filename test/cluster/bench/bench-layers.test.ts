/** `npm run bench -- layers` with few keys. */
import { describe, expect, it } from 'vitest';
import { Program } from '../../support/child-process.ts';

const run = (...options: readonly string[]) => new Program('bench/run.js', ['layers', ...options]).finish();

describe.concurrent('the benchmark of layers', { timeout: 120_000 }, () => {
  it.runIf(process.platform === 'linux')('has figures of each, and each is answered', async () => {
    const few = [
      '--keys',
      '50',
      '--warmup-requests',
      '20',
      '--connections',
      '3',
      '--seconds',
      '0.3',
      '--repetitions',
      '1',
    ];
    const { code, stdout, stderr } = await run(...few);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    const rows = stdout
      .toString()
      .split('\n')
      .filter((line) => /( +[*\d.,]+){3}$/.test(line));
    expect(rows.map((row) => row.split(/ {2,}/)[0])).toEqual([
      'sockets alone, no request read',
      'node:http, one answer for all',
      'the HTTP server over memory',
      'the cluster, r=1',
      'the cluster, r=2',
    ]);
  });

  it('refuses what is no number', async () => {
    const { code, stderr } = await run('--seconds', 'few');
    expect(code).toBe(1);
    expect(stderr).toMatch(/--seconds.*Expected a number/);
  });
});
