/** The replies of `COMMAND`, in which some libraries look up which arguments are keys. */

import { CommandError, unknownSubcommand, WrongArity } from '../commands/command-error.ts';
import { Members, type Reply, Status } from '../protocol/reply.ts';
import { COMMAND_FLAGS } from './command-flags.ts';
import { type KeyPositions, type KeyRow, keyAt, keyCountOf } from './key-rows.ts';
import { keySpecifications } from './key-specifications.ts';

type Row = Pick<KeyRow, 'arity'> & Partial<Pick<KeyRow, 'keys'>>;
/** A name with a space is a subcommand, such as `OBJECT ENCODING`. Its row counts the arguments after both words. */
type Table = ReadonlyMap<string, Row>;

const NO_KEYS: KeyPositions = [0, 0, 0];
/** These name no keys. But Redis reports their channels in the place of keys, since they belong to slots too. */
const SHARD_CHANNELS: Readonly<Record<string, KeyPositions>> = {
  SPUBLISH: [1, 1, 1],
  SSUBSCRIBE: [1, -1, 1],
  SUNSUBSCRIBE: [1, -1, 1],
};

/** Errors: {@link CommandError}, also for what is not supported: a library would take an empty reply for a fact. */
export function describeCommands(table: Table, [word = 'INFO', ...args]: readonly string[]): Reply {
  const names = [...table.keys()];
  const commands = names.filter((name) => !name.includes(' '));
  const described = (name: string): Reply => {
    const row = table.get(name);
    return row === undefined ? null : describe(name, row, subcommandsOf(table, name).map(described));
  };
  switch (word.toUpperCase()) {
    case 'INFO':
      return (args.length === 0 ? commands : args.map((name) => name.toUpperCase().replace('|', ' '))).map(described);
    case 'LIST':
      if (args.length > 0) throw new CommandError('ERR COMMAND LIST supports no options, such as FILTERBY');
      return names.map((name) => reported(name).toLowerCase());
    case 'COUNT':
      if (args.length > 0) throw new WrongArity('command|count');
      return commands.length;
    case 'GETKEYS':
      return keysIn(table, args);
    default:
      throw unknownSubcommand('COMMAND', word.slice(0, 64));
  }
}

const reported = (name: string): string => name.replace(' ', '|');

const subcommandsOf = (table: Table, name: string): readonly string[] =>
  [...table.keys()].filter((other) => other.startsWith(`${name} `));

/** A negative arity is a lower bound. ACL categories and tips are left empty. */
function describe(name: string, row: Row, subcommands: readonly Reply[]): Reply {
  const [min, max] = row.arity;
  const shift = name.includes(' ') ? 1 : 0;
  const arity = (min === max ? 1 : -1) * (1 + shift + min);
  const flags = new Members((COMMAND_FLAGS.get(reported(name)) ?? []).map((flag) => new Status(flag)));
  const [first, last, step, countAt] = subcommands.length > 0 ? NO_KEYS : (row.keys ?? SHARD_CHANNELS[name] ?? NO_KEYS);
  const range = [first + shift, last + shift, step] as const;
  const specifications = keySpecifications(reported(name), countAt === undefined ? range : [...range, countAt]);
  return [reported(name).toLowerCase(), arity, flags, ...range, [], [], new Members(specifications), subcommands];
}

/** `words`: a command with its name. Errors: {@link CommandError}. */
function keysIn(table: Table, words: readonly string[]): readonly string[] {
  if (words.length === 0) throw new WrongArity('command|getkeys');
  const nameLength = subcommandsOf(table, words[0]?.toUpperCase() ?? '').length > 0 ? 2 : 1;
  const [name, args] = [words.slice(0, nameLength).join(' ').toUpperCase(), words.slice(nameLength)];
  const row = table.get(name);
  if (row === undefined) throw new CommandError('ERR Invalid command specified');
  const { keys, arity } = row;
  if (keys === undefined) throw new CommandError('ERR The command has no key arguments');
  if (args.length < arity[0] || args.length > arity[1])
    throw new CommandError('ERR Invalid number of arguments specified for command');
  if (!hasValidCount(name, keys, args)) throw new CommandError('ERR Invalid arguments specified for command');
  const placed = Array.from({ length: keyCountOf(keys, args) }, (_, index) => keyAt(keys, args, index) ?? '');
  return name === 'SORT' ? [...placed, ...storedKeyOf(args)] : placed;
}

function hasValidCount(name: string, [, , , countAt]: KeyPositions, args: readonly string[]): boolean {
  if (countAt === undefined) return true;
  const count = args[countAt - 1] ?? '';
  const min = COMMAND_FLAGS.get(name)?.includes('no_mandatory_keys') ? 0 : 1;
  return /^\d+$/.test(count) && Number(count) >= min && countAt + Number(count) <= args.length;
}

/** The key of `SORT ... STORE`, which has no fixed position. */
function storedKeyOf([_key, ...options]: readonly string[]): readonly string[] {
  let stored: readonly string[] = [];
  for (let at = 0; at < options.length; at++) {
    const option = options[at]?.toUpperCase();
    if (option === 'STORE') stored = options.slice(at + 1, at + 2);
    if (option === 'STORE' || option === 'BY' || option === 'GET') at++;
  }
  return stored;
}
