/**
 * Keeps spreadsheets from evaluating the cells of a table (CSV injection): a leading `'` makes a cell text.
 *
 * For every cell, `unescapeFormula(escapeFormula(cell)) === cell`. So `'=1` is escaped too, or it would be read as `=1`.
 * Other apostrophes, as in `'tis`, are never touched.
 */

/** Some spreadsheets skip leading spaces, and some accept the full-width forms of the signs. */
const FORMULA = /^'*\s*[=+\-@\uff1d\uff0b\uff0d\uff20]/;
const NEGATIVE_NUMBER = /^'*-\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i;

const needsEscape = (cell: string): boolean => FORMULA.test(cell) && !NEGATIVE_NUMBER.test(cell);

export const escapeFormula = (cell: string): string => (needsEscape(cell) ? `'${cell}` : cell);

export const unescapeFormula = (cell: string): string =>
  cell.startsWith("'") && needsEscape(cell) ? cell.slice(1) : cell;
