/** The counts of the short form, as a file with one line for each cell. */
import { readFile, writeFile } from 'node:fs/promises';
import { COUNTS, countsOf, type Growth } from './counts.ts';

const FILE = 'test/costs/growth/committed-counts.tsv';

export async function readCommitted(): Promise<ReadonlyMap<string, Growth>> {
  const [, ...lines] = (await readFile(FILE, 'utf8')).trimEnd().split('\n');
  return new Map(
    lines.map((line) => {
      const [cell = '', ...pairs] = line.split('\t');
      const atSize = (size: number) => countsOf((_, index) => Number(pairs[index]?.split(' ')[size]) || 0);
      return [cell, [atSize(0), atSize(1)]];
    }),
  );
}

export function writeCommitted(cells: ReadonlyMap<string, Growth>): Promise<void> {
  const rows = [...cells].map(([cell, [small, large]]) => [
    cell,
    ...COUNTS.map((name) => `${small[name]} ${large[name]}`),
  ]);
  return writeFile(FILE, [['cell', ...COUNTS], ...rows].map((row) => `${row.join('\t')}\n`).join(''));
}
