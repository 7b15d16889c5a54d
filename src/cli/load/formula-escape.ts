/**
 * Keeps spreadsheets from evaluating the cells of a table (CSV injection).
 *
 * 1. A leading `'` makes a cell text. Negative numbers stay numbers.
 * 2. A spreadsheet whose separator is not the comma misses the quotes after a comma, and begins a cell at each
 *    semicolon, tab and line break within them. A formula there gets a {@link MARK}.
 * 3. It also takes a whole row for one cell, such as `-1,5+SUM(A1)`. So a negative number that begins a row gets one too.
 *
 * For every cell, `unescapeFormula(escapeFormula(cell)) === cell`. So `'=1` is escaped too, or it would be read as `=1`,
 * and so is a mark in such a position. Other apostrophes, as in `'tis`, are never touched.
 */

/** Some spreadsheets accept the full-width forms of the signs. */
const SIGN = String.raw`[=+\-@\uff1d\uff0b\uff0d\uff20]`;
/** Some skip leading spaces. */
const FORMULA = new RegExp(String.raw`^'*\s*${SIGN}`);
const NEGATIVE_NUMBER = /^'*-\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i;

/** With a word joiner. A bare apostrophe would not do: `load` would remove that of `a+';'+b` in any other table. */
const MARK = "'\u2060";
const INNER_START = String.raw`[;\t\r\n][\s"]*`;
/** The lookahead comes first, or a run of spaces would take quadratic time. */
const TO_MARK = new RegExp(`(?=${SIGN}|${MARK})(?<=${INNER_START})|^(?=${MARK})`, 'g');
const MARKS = new RegExp(`(?=${MARK}(?:${SIGN}|${MARK}))(?<=${INNER_START}|^)${MARK}`, 'g');

const needsApostrophe = (cell: string): boolean => FORMULA.test(cell) && !NEGATIVE_NUMBER.test(cell);

export const isNegativeNumber = (cell: string): boolean => cell.startsWith('-') && NEGATIVE_NUMBER.test(cell);

export function escapeFormula(cell: string, { beginsRow }: { readonly beginsRow: boolean }): string {
  if (beginsRow && isNegativeNumber(cell)) return MARK + cell;
  const marked = cell.replace(TO_MARK, MARK);
  return needsApostrophe(marked) ? `'${marked}` : marked;
}

export function unescapeFormula(cell: string): string {
  const marked = cell.startsWith("'") && needsApostrophe(cell) ? cell.slice(1) : cell;
  return marked.includes(MARK) ? marked.replace(MARKS, '') : marked;
}
