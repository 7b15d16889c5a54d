/**
 * `npm run bench -- repair` and `rebalance` with few keys: that it runs, and that what it says of any machine is so.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { BenchProgram } from './bench-program.ts';

const KEYS = 60;

const results = (...parts: readonly string[]) => resultsOf('repair', ...parts.flatMap((part) => ['--part', part]));

async function resultsOf(command: string, ...more: readonly string[]): Promise<Readonly<Record<string, unknown>>> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-'));
  const file = join(folder, 'results.json');
  try {
    const options = ['--keys', String(KEYS), '--value', '10', '--seconds', '0.5', '--json', file];
    const { code, stderr } = await new BenchProgram('bench/run.js', [command, ...options, ...more]).finish();
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    return { ...JSON.parse(readFileSync(file, 'utf8')) };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

describe.concurrent('the benchmark of repair', () => {
  it('tells what nodes tell each other at rest, and what moves after an outage', async () => {
    const { atRest, returns } = await results('at-rest', 'hints');
    expect(atRest).toMatchObject({ partitions: 256, bytesPerRound: expect.any(Number) });
    // Once all have the same, a round is a question and an answer.
    expect(atRest).toSatisfy(({ bytesPerRound }) => bytesPerRound > 0);
    expect(returns).toMatchObject([{ name: 'hints', quiet: { timesDiffering: expect.any(Number), comparisons: 0 } }]);
  });

  it('tells how clients fare until a node is repaired that has lost its folder', async () => {
    const { returns } = await results('emptied-folder');
    const latency = { putP99Ms: expect.any(Number), getP99Ms: expect.any(Number) };
    const underLoad = { calm: latency, busy: latency, busyHealedS: expect.any(Number) };
    expect(returns).toMatchObject([{ name: 'emptied folder', ...underLoad }]);
    // Not by hints: a busy machine may leave a few of the load before, but none of what the folder had.
    expect(returns).toSatisfy(([{ quiet }]) => quiet.exchangedKeys >= (2 / 3) * KEYS);
  });

  it('finds nothing left of what was deleted', async () => {
    const left = ['n1', 'n2', 'n3'].map((node) => ({ node, objects: 0, residues: 0 }));
    expect((await results('deletes')).deletion).toMatchObject({ keys: KEYS, left });
  });

  it('refuses a part that it does not have', async () => {
    const { code, stderr } = await new BenchProgram('bench/run.js', ['repair', '--part', 'all']).finish();
    expect(code).toBe(1);
    expect(stderr).toContain('--part all: there are at-rest,');
  });
});

// It runs alone, because no request may fail, and requests time out if too many nodes share the processors.
it('the benchmark of rebalancing tells how clients fare while a node joins, and while one leaves', async () => {
  const latency = { putP99Ms: expect.any(Number), getP99Ms: expect.any(Number), errors: 0 };
  const move = { calm: latency, busy: latency, seconds: expect.any(Number) };
  const { moves } = await resultsOf('rebalance', '--pairs', '1');
  expect(moves).toMatchObject([
    { kind: 'join', ...move },
    { kind: 'leave', ...move },
  ]);
  expect(moves).toSatisfy((all: readonly { readonly keys: number }[]) => all.every(({ keys }) => keys > KEYS / 2));
});
