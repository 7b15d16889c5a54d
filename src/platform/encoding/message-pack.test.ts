import { unpack } from 'msgpackr';
import { expect, test } from 'vitest';
import { parseExact } from '../../core/text/exact-json.ts';
import { packDocument } from './message-pack.ts';

test('packs an exact number as a float', () => {
  expect(unpack(packDocument({ price: parseExact('19.90') }))).toEqual({ price: 19.9 });
});

test('packs maps with as many fields as a value may have', () => {
  const fields = Object.fromEntries(Array.from({ length: 70_000 }, (_, i) => [`field-${i}`, i]));
  expect(unpack(packDocument({ fields }))).toEqual({ fields });
});
