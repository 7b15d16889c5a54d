import fc from 'fast-check';
import { expect, it } from 'vitest';
import { escapeFormula, unescapeFormula } from './formula-escape.ts';

it('restores every cell', () => {
  const unit = fc.constantFrom(...`'" ,;\t\r\n=-\uff0b1a\u2060`, "'\u2060");
  fc.assert(
    fc.property(fc.string({ unit }), fc.boolean(), (cell, beginsRow) => {
      expect(unescapeFormula(escapeFormula(cell, { beginsRow }))).toBe(cell);
    }),
    { numRuns: 20_000 },
  );
});

it.each(["a;'=2+2", "name+';'+city", "list:\n'- tea", "'-1", "'tis", 'a;=2+2;b', '-1'])(
  'leaves %j as it is in a table of an earlier release or another program',
  (cell) => expect(unescapeFormula(cell)).toBe(cell),
);

it.each(['\n', ' ', '"', "'\u2060"])('restores a cell with a million times %j', (filler) => {
  const cell = `;${filler.repeat(1_000_000)}a;${filler.repeat(1_000_000)}=1`;
  expect(unescapeFormula(escapeFormula(cell, { beginsRow: true })) === cell).toBe(true);
});
