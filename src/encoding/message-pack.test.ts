import { unpack } from 'msgpackr';
import { expect, test } from 'vitest';
import { packDocument } from './message-pack.ts';

test('packs maps with as many fields as a value may have', () => {
  const fields = Object.fromEntries(Array.from({ length: 70_000 }, (_, i) => [`field-${i}`, i]));
  expect(unpack(packDocument({ fields }))).toEqual({ fields });
});
