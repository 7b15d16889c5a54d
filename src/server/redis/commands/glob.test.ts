import { expect, it } from 'vitest';
import { glob } from './glob.ts';

it.each([
  ['sess:*', ['sess:', 'sess:1'], ['ses', 'xsess:1'], 'sess:'],
  ['h?llo', ['hello', 'hallo'], ['hllo', 'heello'], 'h'],
  ['h[ae]llo', ['hello', 'hallo'], ['hillo'], 'h'],
  ['h[^e]llo', ['hallo'], ['hello'], 'h'],
  ['[a-c-]', ['a', 'b', 'c', '-'], ['d'], ''],
  ['[\\]]x', [']x'], ['x'], ''],
  ['a\\*b', ['a*b'], ['aab'], 'a*b'],
  ['*a*b', ['ab', 'aab', 'xaybab'], ['ba', 'aba'], ''],
  ['', [''], ['a'], ''],
  ['*', ['', 'a'], [], ''],
])('%s', (pattern, matching, others, prefix) => {
  const { matches, prefix: found } = glob(pattern);
  expect(matching.filter((text) => !matches(text))).toEqual([]);
  expect(others.filter(matches)).toEqual([]);
  expect(found).toBe(prefix);
});

it('ends soon, whatever the pattern', () => {
  expect(glob(`${'a*'.repeat(300)}b`).matches('a'.repeat(1000))).toBe(false);
});
