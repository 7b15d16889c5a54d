import { expect, it } from 'vitest';
import { nearestWord } from './nearest-word.ts';

const KNOWN = ['w', 'pw', 'timeoutMs', 'context', 'contentType', 'meta'];

it.each([
  ['contxt', 'context'],
  ['content-type', 'contentType'],
  ['timeout', 'timeoutMs'],
  ['W', 'w'],
  ['metadata', 'meta'],
  ['context', 'context'],
])('takes %s for %s', (word, meant) => {
  expect(nearestWord(word, KNOWN)).toBe(meant);
});

it.each(['ttl', 'retries', ''])('guesses nothing for "%s"', (word) => {
  expect(nearestWord(word, KNOWN)).toBeUndefined();
});
