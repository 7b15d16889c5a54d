import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { commandOf, commitOf } from './origin.ts';

it('tells what was measured, and not where the report went', () => {
  expect(commandOf(['--quick', '--json', 'a.json', '--seconds', '20', '--json=b.json'])).toBe(
    'quorate bench --quick --seconds 20',
  );
});

it('marks a commit as dirty if code has changed, but not if results have', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-origin-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const author = ['-c', 'user.name=Test', '-c', 'user.email=test@example.org'];
  const git = (...args: string[]) => execFileSync('git', [...author, ...args], { cwd: folder, stdio: 'pipe' });
  git('init');
  expect(commitOf(folder)).toBe('unknown');
  mkdirSync(join(folder, 'bench/results'), { recursive: true });
  for (const name of ['main.ts', 'bench/results/report.json']) writeFileSync(join(folder, name), '');
  git('add', '.');
  git('commit', '--no-gpg-sign', '-m', 'Begin');
  const commit = String(git('rev-parse', 'HEAD')).slice(0, 8);

  writeFileSync(join(folder, 'bench/results/report.json'), 'changed');
  expect(commitOf(folder)).toBe(commit);
  writeFileSync(join(folder, 'main.ts'), 'changed');
  expect(commitOf(folder)).toBe(`${commit}-dirty`);
});
