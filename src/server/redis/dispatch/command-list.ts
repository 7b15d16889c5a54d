/** The replies of `COMMAND`, in which some libraries look up which arguments are keys. */

import { ANY_NUMBER } from '../commands/command.ts';
import { CommandError } from '../commands/command-error.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { NULL_ARRAY, Pairs, type Reply, Status } from '../protocol/reply.ts';
import type { KeyPositions, KeyRow } from './key-rows.ts';

interface Described extends Partial<Pick<KeyRow, 'keys' | 'access'>> {
  readonly flags: readonly string[];
}

const NO_KEYS: KeyPositions = [0, 0, 0];

export function describeCommands(table: ReadonlyMap<string, Described>, [word, ...names]: readonly string[]): Reply {
  const listed = [...table].filter(([, { flags }]) => !flags.includes('unlisted'));
  const rows = new Map<string, Reply>(listed.map(([name, command]) => [name.toLowerCase(), rowOf(name, command)]));
  if (word === undefined) return [...rows.values()];
  switch (word.toUpperCase()) {
    case 'INFO':
      return names.length === 0 ? [...rows.values()] : names.map((name) => rows.get(name.toLowerCase()) ?? NULL_ARRAY);
    case 'LIST':
      return [...rows.keys()];
    case 'COUNT':
      return rows.size;
    case 'GETKEYS':
      return keysIn(table.get(names[0]?.toUpperCase() ?? '')?.keys ?? NO_KEYS, names);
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

/** A negative arity is a lower bound. Only single-key commands report more than their name and first key. */
function rowOf(name: string, { keys: [first, last, step, countAt] = NO_KEYS, access }: Described): Reply {
  const { minArgs = 0, maxArgs = ANY_NUMBER } = COMMANDS_ON_KEYS.get(name) ?? {};
  const fewest = minArgs + (first === 0 ? 1 : 2);
  const arity = minArgs === maxArgs && last === 1 ? fewest : -fewest;
  const flags = [access ?? [], countAt === undefined ? [] : 'movablekeys'].flat();
  return [name.toLowerCase(), arity, flags.map((flag) => new Status(flag)), first, last, step];
}
