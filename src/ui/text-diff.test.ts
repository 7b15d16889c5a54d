import fc from 'fast-check';
import { expect, it } from 'vitest';
import { piecesOf, positionsIn, withLineEnds, withPlainEnds } from './text-diff.ts';

const letters = fc.array(fc.constantFrom('a', 'b', 'c'), { maxLength: 12 });

/** A naive implementation by the definition, for short lists. */
function longestCommon([a, ...as]: readonly string[], [b, ...bs]: readonly string[]): number {
  if (a === undefined || b === undefined) return 0;
  if (a === b) return 1 + longestCommon(as, bs);
  return Math.max(longestCommon(as, [b, ...bs]), longestCommon([a, ...as], bs));
}

it('finds as many common items as there are, in their order', () => {
  fc.assert(
    fc.property(letters, letters, (a, b) => {
      const positions = positionsIn(a, b);
      const found = positions.filter((position) => position >= 0);
      expect(found).toEqual([...new Set(found)].sort((one, other) => one - other));
      for (const [i, position] of positions.entries()) if (position >= 0) expect(b[position]).toBe(a[i]);
      expect(found).toHaveLength(longestCommon(a, b));
    }),
  );
});

it('gives up on lists that have little in common, but for their beginning and end', () => {
  const middle = (sign: string) => Array.from({ length: 3000 }, (_, i) => `${sign}${i}`);
  const positions = positionsIn(['a', ...middle('x'), 'b'], ['a', ...middle('y'), 'b']);
  expect([positions[0], positions[1], positions.at(-1)]).toEqual([0, -1, 3001]);
});

it('tells what others lack', () => {
  const shown = (text: string, ...others: string[]) =>
    piecesOf(text, others)
      .map(({ text, isOwn }) => (isOwn ? `<${text}>` : text))
      .join('');
  expect(shown('milk, bread', 'milk, eggs')).toBe('milk, <bread>');
  expect(shown('one two three', 'one three', 'one two')).toBe('one <two three>');
  expect(shown('same', 'same')).toBe('same');
});

it('keeps the line ends of what was not typed', () => {
  expect(withLineEnds('a\nb!\nc\nd', 'a\r\nb\nc\rd')).toBe('a\r\nb!\nc\rd');
  expect(withLineEnds('new\na\nc', 'a\nb\r\nc')).toBe('new\na\nc');
  expect(withLineEnds('a\nnew\nb\nc\n', 'a\r\nb\nc\r\n')).toBe('a\r\nnew\r\nb\nc\r\n');
  expect(withLineEnds('a\nb', 'a b')).toBe('a\nb');
});

it('changes nothing that nobody has changed, whatever its line ends', () => {
  fc.assert(
    fc.property(fc.array(fc.constantFrom('a', '', '\r\n', '\n', '\r', 'b')), (parts) => {
      const text = parts.join('');
      expect(withLineEnds(withPlainEnds(text), text)).toBe(text);
    }),
  );
});
