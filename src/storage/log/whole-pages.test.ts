import { expect, it } from 'vitest';
import { PAGE_BYTES, unwritten, WholePages } from './whole-pages.ts';

const FIRST = Buffer.alloc(100, 1);
const LARGE = Buffer.alloc(3 * PAGE_BYTES, 2);

function afterFirstGroup(): WholePages {
  const pages = new WholePages(8 * PAGE_BYTES);
  pages.onWritten(0, FIRST);
  return pages;
}

it('pads a group without copying it', () => {
  expect(afterFirstGroup().around(FIRST.length, LARGE)[1]).toBe(LARGE);
});

it('repeats the earlier groups of a page unchanged, also when a full disk has rejected a write', () => {
  const pages = afterFirstGroup();
  pages.around(FIRST.length, LARGE);
  expect(pages.around(FIRST.length, LARGE)[0]).toEqual(FIRST);
});

it('continues a short write at any byte', () => {
  const pieces = ['ab', 'cde', 'f'].map((text) => Buffer.from(text));
  for (let done = 0; done < 6; done++)
    expect(Buffer.concat(unwritten(pieces, done)).toString()).toBe('abcdef'.slice(done));
  expect(unwritten(pieces, 6)).toEqual([]);
});
