/** `npm run bench -- large` with a small folder. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { diskWrites } from '../../../bench/cluster/process-meter.ts';
import { BenchProgram } from './bench-program.ts';

const large = (...args: readonly string[]) => new BenchProgram('bench/run.js', ['large', ...args]).finish();

describe.skipIf(diskWrites(tmpdir()) === undefined)('the benchmark of a large folder', () => {
  it('reads from the disk after a crash, and leaves only its report', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const file = join(folder, 'report.json');
    const load = ['--size', '2MiB', '--seconds', '0.2', '--connections', '4'];
    const { code, stderr } = await large(...load, '--data', folder, '--json', file);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    const positive = expect.toSatisfy((figure) => figure > 0);
    const rows = [1, 4, 1, 4, 1, 4].map((connections) => ({ connections, hot: { p99Ms: positive } }));
    expect(JSON.parse(readFileSync(file, 'utf8')).stages).toMatchObject([
      { firstTenthPerS: positive, lastTenthPerS: positive },
      { title: expect.stringContaining('kill -9'), startReadBytes: positive, rows },
    ]);
    expect(readdirSync(folder)).toEqual(['report.json']);
  });

  it.each([
    [['--size', '1000000GiB'], 'free: lower --size'],
    [['--size', '1KiB'], 'at least 100 values'],
  ])('refuses %j before it loads anything', async (args, reason) => {
    expect(await large(...args)).toMatchObject({ code: 1, stderr: expect.stringContaining(reason) });
  });
});
