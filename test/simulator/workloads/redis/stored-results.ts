/** What `COPY` and the `STORE` commands compute, in the forms of `command-templates.ts`. */
import { Dictionary } from '../../../../src/features/collections/types/dictionary.ts';
import { List } from '../../../../src/features/collections/types/list.ts';
import { type Scored, SortedSet } from '../../../../src/features/collections/types/sorted-set.ts';
import { type Entry, NEVER, sizeOf, type Value } from '../../../../src/features/collections/types/value.ts';
import { asType, type Outcome } from '../../../../src/server/redis/commands/command.ts';
import type { Words } from './redis-plan.ts';

type Found = Entry | undefined;

export interface Store {
  readonly from: string;
  readonly to: string;
  /** Errors: WRONGTYPE. */
  result(source: Found, destination: Found): Outcome;
}

/** Undefined for other commands. */
export function storeOf([name = '', ...args]: Words): Store | undefined {
  const [first = '', second = ''] = args;
  const last = args.at(-1) ?? '';
  if (name === 'COPY')
    return {
      from: first,
      to: second,
      result: (one, own) => (one && (!own || last === 'REPLACE') ? [1, one] : [0, own]),
    };
  if (name === 'SORT')
    return storing(first, last, (one) => ({ type: 'list', items: List.of(itemsOf(one).toSorted()) }));
  if (name === 'BITOP') return storing(last, second, (one, own) => ({ type: 'string', text: bitwiseOr(one, own) }));
  if (name === 'ZRANGESTORE') return storing(second, first, (one) => sortedSet(scoresOf(one).slice(1)));
  const keeps = KEEPS[name.slice(1)];
  if (keeps === undefined) return undefined;
  return storing(last, first, (one, own) => {
    const read = name.startsWith('Z') ? scoresOf : membersOf;
    const [left, right] = [new Map(args.length > 2 ? read(own) : []), new Map(read(one))];
    const kept = [...new Set([...left.keys(), ...right.keys()])].filter((it) => keeps(left.has(it), right.has(it)));
    if (read === membersOf) return { type: 'set', members: Dictionary.ofNames(kept) };
    return sortedSet(kept.map((member) => [member, (left.get(member) ?? 0) + (right.get(member) ?? 0)]));
  });
}

const KEEPS: Readonly<Record<string, (isLeft: boolean, isRight: boolean) => boolean>> = {
  UNIONSTORE: () => true,
  INTERSTORE: (isLeft, isRight) => isLeft && isRight,
  DIFFSTORE: (_, isRight) => !isRight,
};

function storing(from: string, to: string, compute: (source: Found, destination: Found) => Value): Store {
  const result: Store['result'] = (source, destination) => {
    const value = compute(source, destination);
    return [sizeOf(value), sizeOf(value) === 0 ? undefined : { value, expiresMs: NEVER }];
  };
  return { from, to, result };
}

const itemsOf = (entry: Found): readonly string[] => asType(entry, 'list')?.items.slice() ?? [];
const membersOf = (entry: Found): readonly Scored[] =>
  asType(entry, 'set')
    ?.members.names()
    .map((one) => [one, 1]) ?? [];
const scoresOf = (entry: Found): readonly Scored[] => asType(entry, 'zset')?.scores.slice() ?? [];
const sortedSet = (scores: readonly Scored[]): Value => ({ type: 'zset', scores: SortedSet.of(scores) });

function bitwiseOr(...entries: readonly Found[]): string {
  const [one = '', other = ''] = entries.map((entry) => asType(entry, 'string')?.text);
  const length = Math.max(one.length, other.length);
  return String.fromCharCode(...Array.from({ length }, (_, at) => one.charCodeAt(at) | other.charCodeAt(at)));
}
