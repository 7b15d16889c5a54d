import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { EXCUSES } from './excuses.ts';

it('excuses only what the guarantees state', () => {
  const guarantees = readFileSync(new URL('../../docs/guarantees.md', import.meta.url), 'utf8');
  expect(Object.values(EXCUSES).filter((words) => !guarantees.includes(words))).toEqual([]);
});
