import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';

const COMMENTS = /^(?:\s*(?:(?:#|\/\/|--).*|\/\*[\s\S]*?\*\/))+\s*/;
/** An object's first name, or a line with only opening brackets. */
const JSON_START = /^(?:\[? *\{ *"[^"]*" *:|[[{][{ ]*$)/;

/**
 * Keeps JSON below a comment from being read as a table. A header may begin with `#` too, and a cell may hold JSON: then
 * a separator follows it. Errors: {@link FatalError} (2).
 */
export function rejectCommentedJson(beginning: string): void {
  const [comments] = COMMENTS.exec(beginning) ?? [];
  if (comments === undefined) return;
  const [line = ''] = beginning.slice(comments.length).split(/[\r\n]/, 1);
  if (!JSON_START.test(line) || hasSecondCell(line)) return;
  const lineAt = (position: number): number => beginning.slice(0, position).split(/\r\n?|\n/).length;
  const advice = `delete everything above line ${lineAt(comments.length)}`;
  throw new FatalError(
    `line ${lineAt(comments.search(/\S/))}: expected JSON, but found a comment: ${advice}`,
    EXIT.usage,
  );
}

/** Whether the line has a separator outside of all strings and brackets. */
function hasSecondCell(line: string): boolean {
  let depth = 0;
  for (const character of line.replace(/"(?:[^"\\]|\\.)*"?/g, '')) {
    if ('[{'.includes(character)) depth++;
    else if (']}'.includes(character)) depth--;
    else if (depth === 0 && ',;\t'.includes(character)) return true;
  }
  return false;
}
