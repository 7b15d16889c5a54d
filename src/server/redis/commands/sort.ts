/** `SORT`, without patterns that refer to other keys. */

import { contentBytesOfValue, type Entry } from '../../../features/collections/types/value.ts';
import { floatIn, numberIn, Options } from './arguments.ts';
import { REPEATED_BYTES_MAX } from './collections.ts';
import { ANY_NUMBER, type KeyCommands, read } from './command.ts';
import { CommandError, SYNTAX, WRONG_TYPE } from './command-error.ts';

export const SORT_COMMANDS: KeyCommands = {
  SORT: read(0, ANY_NUMBER, (before, { args }) => sort(before, args)),
  SORT_RO: read(0, ANY_NUMBER, (before, { args }) => sort(before, args)),
};

/** The whole value is in memory meanwhile. */
const SORTED_BYTES_MAX = 64 * 1024 * 1024;
const NOT_A_NUMBER = "ERR One or more scores can't be converted into double";

/** Returns the items, and null for each `GET` pattern that matches nothing. */
export function sort(before: Entry | undefined, args: readonly string[]): readonly (string | null)[] {
  const options = new Options(args);
  const patterns: string[] = [];
  let [isReversed, isAlpha, isSorted, offset, count] = [false, false, true, 0, -1];
  for (let option = options.next(); option !== undefined; option = options.next()) {
    if (option === 'ASC' || option === 'DESC') isReversed = option === 'DESC';
    else if (option === 'ALPHA') isAlpha = true;
    else if (option === 'LIMIT') [offset, count] = [numberIn(options.value()), numberIn(options.value())];
    else if (option === 'BY') {
      ownPattern(options.value());
      isSorted = false;
    } else if (option === 'GET') patterns.push(ownPattern(options.value()));
    else throw new CommandError(SYNTAX);
  }
  const items = [...membersOf(before, !isSorted && isReversed)];
  if (isSorted) {
    const weights = new Map(items.map((item) => [item, isAlpha || item === '' ? 0 : floatIn(item, NOT_A_NUMBER)]));
    const compared = (one: string, other: string): number =>
      (weights.get(one) ?? 0) - (weights.get(other) ?? 0) || (one < other ? -1 : one > other ? 1 : 0);
    items.sort((one, other) => (isReversed ? compared(other, one) : compared(one, other)));
  }
  const from = Math.max(0, offset);
  const found = items.slice(from, count < 0 ? undefined : from + count);
  if (
    patterns.length > 1 &&
    patterns.length * found.reduce((bytes, item) => bytes + item.length + 1, 0) > REPEATED_BYTES_MAX
  )
    throw new CommandError('ERR SORT has too many GET patterns for so many items');
  // A pattern without `*` matches nothing, as in Redis.
  return patterns.length === 0
    ? found
    : found.flatMap((item) => patterns.map((pattern) => (pattern === '#' ? item : null)));
}

/** Errors: `ERR` if the pattern refers to other keys, as it contains `*`. */
function ownPattern(pattern: string): string {
  if (pattern.includes('*'))
    throw new CommandError(
      `ERR SORT does not support patterns that refer to other keys, such as '${pattern.slice(0, 64)}'`,
    );
  return pattern;
}

function membersOf(before: Entry | undefined, isReversed: boolean): Iterable<string> {
  if (before !== undefined && contentBytesOfValue(before.value) > SORTED_BYTES_MAX)
    throw new CommandError(`ERR SORT takes values of at most ${SORTED_BYTES_MAX} bytes`);
  switch (before?.value.type) {
    case undefined:
      return [];
    case 'list':
      return isReversed ? before.value.items.slice().reverse() : before.value.items.slice();
    case 'set':
      return before.value.members.names();
    case 'zset': {
      const members = before.value.scores.slice().map(([member]) => member);
      return isReversed ? members.reverse() : members;
    }
    default:
      throw new CommandError(WRONG_TYPE);
  }
}
