/** The replies of `COMMAND`, in which some libraries look up which arguments are keys. */

import { CommandError } from '../commands/command-error.ts';
import { Members, NULL_ARRAY, Pairs, type Reply, Status } from '../protocol/reply.ts';
import { COMMAND_FLAGS } from './command-flags.ts';
import type { KeyPositions, KeyRow } from './key-rows.ts';

type Table = ReadonlyMap<string, Pick<KeyRow, 'arity'> & Partial<Pick<KeyRow, 'keys'>>>;

const NO_KEYS: KeyPositions = [0, 0, 0];
/** These name no keys. But Redis reports their channels in the place of keys, since they belong to slots too. */
const SHARD_CHANNELS: Readonly<Record<string, KeyPositions>> = {
  SPUBLISH: [1, 1, 1],
  SSUBSCRIBE: [1, -1, 1],
  SUNSUBSCRIBE: [1, -1, 1],
};

export function describeCommands(table: Table, [word, ...names]: readonly string[]): Reply {
  // A name with a space is a subcommand, such as `OBJECT ENCODING`.
  const listed = [...table.keys()].filter((name) => !name.includes(' '));
  const described = (name: string): Reply => (table.has(name) ? rowOf(table, name) : NULL_ARRAY);
  if (word === undefined) return listed.map(described);
  switch (word.toUpperCase()) {
    case 'INFO':
      return (names.length === 0 ? listed : names.map((name) => name.toUpperCase().replace('|', ' '))).map(described);
    case 'LIST':
      return listed.map((name) => name.toLowerCase());
    case 'COUNT':
      return listed.length;
    case 'GETKEYS':
      return [...keysIn(table.get(names[0]?.toUpperCase() ?? '')?.keys ?? NO_KEYS, names), ...storedKeyOf(names)];
    case 'DOCS':
      return new Pairs([]);
    default:
      return [];
  }
}

/** `words`: a command with its name. */
function keysIn([first, last, step, countAt]: KeyPositions, words: readonly string[]): readonly string[] {
  const end = (last < 0 ? words.length + last : last) + 1;
  const keys = first === 0 ? [] : words.slice(first, end).filter((_, at) => at % step === 0);
  if (countAt !== undefined) return [...keys, ...words.slice(1).slice(countAt, countAt + Number(words[countAt]))];
  if (keys.length === 0) throw new CommandError('ERR The command has no key arguments');
  return keys;
}

/** The key of `SORT ... STORE`, which has no fixed position. */
function storedKeyOf([name, _key, ...options]: readonly string[]): readonly string[] {
  if (name?.toUpperCase() !== 'SORT') return [];
  let stored: readonly string[] = [];
  for (let at = 0; at < options.length; at++) {
    const option = options[at]?.toUpperCase();
    if (option === 'STORE') stored = options.slice(at + 1, at + 2);
    if (option === 'STORE' || option === 'BY' || option === 'GET') at++;
  }
  return stored;
}

/** A negative arity is a lower bound. ACL categories, tips and key specifications are left empty. */
function rowOf(table: Table, name: string): Reply {
  const { arity: [min, max] = [0, 0], keys = SHARD_CHANNELS[name] ?? NO_KEYS } = table.get(name) ?? {};
  const subcommands = [...table.keys()].filter((other) => other.startsWith(`${name} `));
  const shift = name.includes(' ') ? 1 : 0;
  const [first, last, step] = subcommands.length > 0 ? NO_KEYS : keys;
  const arity = (min === max ? 1 : -1) * (1 + shift + min);
  const reportedName = name.replace(' ', '|');
  const flags = new Members((COMMAND_FLAGS.get(reportedName) ?? []).map((flag) => new Status(flag)));
  const ofSubcommands = subcommands.map((subcommand) => rowOf(table, subcommand));
  return [reportedName.toLowerCase(), arity, flags, first + shift, last + shift, step, [], [], [], ofSubcommands];
}
