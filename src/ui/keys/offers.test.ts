import { expect, it } from 'vitest';
import { type Draft, EMPTY } from './draft.ts';
import { mergeOffer } from './offers.ts';

const side = (value: string, more: Partial<Draft> = {}): Draft => ({ ...EMPTY, value, expires: 'never', ...more });

it('offers all values together for as long as one of them lives', () => {
  const offer = mergeOffer([side('a, c'), side('a, b', { expires: '2027-01-01T00:00:00.000Z' })], undefined);
  expect(offer).toMatchObject({ name: 'Both lists joined', draft: { value: 'a, c, b', expires: 'never' } });
});

it('takes the content type and each note from the side that has changed it', () => {
  const base = side('[1]', { meta: { kept: '1', changed: '1', removed: '1' } });
  const theirs = side('[1]', { contentType: 'application/json', meta: { kept: '1', changed: '2', added: '1' } });
  expect(mergeOffer([theirs, { ...base, value: '[1,2]' }], base)?.draft).toEqual({ ...theirs, value: '[1,2]' });
});

it('lays out JSON like the newest side', () => {
  const layouts = ['{"a": 1}', '{\n  "a": 1\n}'].map((text) => mergeOffer([side('{"b":2}'), side(text)], undefined));
  expect(layouts.map((offer) => offer?.draft.value)).toEqual(['{"b": 2,"a": 1}', '{\n  "b": 2,\n  "a": 1\n}']);
});
