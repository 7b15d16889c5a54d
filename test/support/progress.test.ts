import { expect, it } from 'vitest';
import { Progress } from './progress.ts';

function linesOf(files: number, failing?: number): readonly string[] {
  const lines: string[] = [];
  const progress = new Progress((line) => lines.push(line.trim()));
  progress.onTestRunStart({ length: files });
  for (let file = 0; file < files; file++) progress.onTestModuleEnd({ ok: () => file !== failing });
  return lines;
}

it('the progress of a run takes five lines, begins with the first file, and counts failed files', () => {
  const lines = linesOf(400, 100);
  expect(lines).toHaveLength(5);
  expect([lines[0], lines[4]]).toEqual(['1 of 400 test files done, 0 failed', '321 of 400 test files done, 1 failed']);
});

it('a run of a few files shows no progress', () => {
  expect(linesOf(3)).toEqual([]);
});
