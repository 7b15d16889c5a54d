import { expect, it } from 'vitest';
import { SecondChanceCache } from './second-chance-cache.ts';

it('evicts the oldest entries, and spares a used one once', () => {
  const cache = new SecondChanceCache({ sizeMax: 3, evictedSize: 1 });
  const keptAfter = (added: string): string => {
    for (const key of added) cache.add(key, { size: 1, wasUsed: key === 'a' });
    return [...'abcdef'].filter((key) => cache.get(key) !== undefined).join('');
  };
  expect(['abc', 'd', 'ef'].map(keptAfter)).toEqual(['abc', 'ad', 'ef']);
});

it('counts entries that grow or are deleted', () => {
  const cache = new SecondChanceCache({ sizeMax: 10, evictedSize: 0 });
  const growing = { size: 1, wasUsed: false };
  for (const key of 'ab') cache.add(key, { size: 4, wasUsed: false });
  cache.add('c', growing);
  cache.deleteIf((key) => key === 'b');
  cache.resize(growing, 6);
  expect(cache.get('a')).toBeDefined();
  cache.resize(growing, 7);
  expect([cache.get('a'), cache.get('c')]).toEqual([undefined, growing]);
});
