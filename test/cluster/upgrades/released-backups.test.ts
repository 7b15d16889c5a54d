/** Earlier releases wrote these continuous backups. The expected contents of their moments were read with them. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { quorate } from '../../support/command-line.ts';
import { releasedContinuousBackups } from '../../support/releases.ts';
import { RealCluster } from '../support/real-cluster.ts';

/** All keys that a prefix had at one moment. */
interface Fact {
  readonly bucket: string;
  readonly prefix: string;
  readonly at: string;
  readonly values: Readonly<Record<string, string>>;
}

async function expectDump({ bucket, prefix, at, values }: Fact, ...source: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await quorate(['dump', bucket, '--prefix', prefix, ...source]);
  expect(code, stderr).toBe(0);
  const lines: readonly { key: string; siblings: readonly { value: string }[] }[] = String(stdout)
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
  const found = lines.flatMap(({ key, siblings }) => siblings.map(({ value }) => [key, value]));
  expect(found.toSorted(), `${bucket} at ${at}`).toEqual(Object.entries(values).toSorted());
}

describe.each(releasedContinuousBackups())('a continuous backup of %s', (_, file) => {
  let folder: string;
  let backup: string;
  let facts: readonly Fact[];
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-'));
    backup = join(folder, 'continuous');
    execFileSync('tar', ['-xzf', file, '-C', folder]);
    facts = JSON.parse(readFileSync(join(folder, 'facts.json'), 'utf8'));
    expect(facts).not.toEqual([]);
  });
  afterAll(() => rmSync(folder, { recursive: true }));

  it('is dumped as of each moment', async () => {
    for (const fact of facts) await expectDump(fact, '--from', backup, '--at', fact.at);
  });

  it('is restored as of each moment', async () => {
    for (const at of new Set(facts.map((fact) => fact.at))) {
      const cluster = await RealCluster.create({ name: 'local' });
      onTestFinished(() => cluster.remove());
      const { code, stderr } = await quorate(['restore', backup, '--new-cluster', cluster.folder, '--at', at]);
      expect(code, stderr).toBe(0);
      await cluster.start();
      for (const fact of facts.filter((one) => one.at === at)) await expectDump(fact, '--url', cluster.url('n1'));
      await cluster.kill();
    }
  });
});
