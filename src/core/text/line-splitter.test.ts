import fc from 'fast-check';
import { expect, test } from 'vitest';
import { LineSplitter } from './line-splitter.ts';

function split(chunks: readonly Buffer[], lineBytesMax: number): (string | undefined)[] {
  const lines: (string | undefined)[] = [];
  const splitter = new LineSplitter(lineBytesMax, (line) => lines.push(line?.toString()));
  for (const chunk of chunks) splitter.push(chunk);
  splitter.end();
  return lines;
}

test('lines are the same, however they arrive', () => {
  const line = fc.string({ unit: fc.constantFrom('a', 'é', ' ', '\r'), maxLength: 8 });
  fc.assert(
    fc.property(fc.array(line), fc.array(fc.nat(20)), (lines, cuts) => {
      const bytes = Buffer.from(lines.join('\n'));
      const places = [0, ...cuts.map((cut) => Math.min(cut, bytes.length)).sort((a, b) => a - b), bytes.length];
      const chunks = places.slice(1).map((end, i) => bytes.subarray(places[i], end));
      expect(split(chunks, 100)).toEqual(lines.filter((text) => text !== '' && text !== '\r'));
    }),
  );
});

test('a line over the limit is passed over, and those after it are not', () => {
  const chunks = ['ab\n12', '34', '56\nc', 'd\n', '1234'].map((text) => Buffer.from(text));
  expect(split(chunks, 4)).toEqual(['ab', undefined, 'cd', '1234']);
});
