import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { commandOf } from '../report/origin.ts';
import { AUTOCANNON, expectPackage, expectWritable } from './bench.ts';

it('tells what was measured, and not where the report went', () => {
  expect(commandOf(['--full', '--json', 'a.json', '--seconds', '20', '--html=b.html'])).toBe(
    'quorate bench --full --seconds 20',
  );
});

it('says how to install a package that is not there', async () => {
  const missing = { option: '--peer other', name: '@quorate/none', major: 3 };
  await expect(expectPackage(missing)).rejects.toThrow(
    '--peer other needs a package that does not come with Quorate: npm install @quorate/none@3',
  );
});

it('is content where the packages are installed', async () => {
  await expect(expectPackage(AUTOCANNON)).resolves.toBeUndefined();
});

it('names versions that the package agrees with', () => {
  const { peerDependencies, peerDependenciesMeta } = JSON.parse(readFileSync('package.json', 'utf8'));
  const { name, major } = AUTOCANNON;
  expect(peerDependencies[name]).toMatch(new RegExp(`^\\^${major}\\.`));
  expect(peerDependenciesMeta[name]).toEqual({ optional: true });
});

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

describe('a file that is to be written later', () => {
  it('is not there afterwards when it was not there before', async () => {
    await expectWritable(join(folder, 'report.json'));
    expect(readdirSync(folder)).toEqual([]);
  });

  it('is left as it is', async () => {
    const file = join(folder, 'report.json');
    writeFileSync(file, 'before');
    await expectWritable(file);
    expect(readFileSync(file, 'utf8')).toBe('before');
  });

  it('is refused where there is no such folder, or a folder of its name', async () => {
    await expect(expectWritable(join(folder, 'none', 'report.json'))).rejects.toThrow('ENOENT');
    await expect(expectWritable(folder)).rejects.toThrow('EISDIR');
  });
});
