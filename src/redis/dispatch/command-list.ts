/** The replies of `COMMAND`, in which some libraries look up which arguments are keys. */
import { ANY_NUMBER, CommandError } from '../commands/command.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { NULL_ARRAY, Pairs, type Reply, Status } from '../protocol/reply.ts';

/** Positions of the first and last key after the name, negative from the end, and the step between keys. */
type KeyPositions = readonly [first: number, last: number, step: number];

/** Commands whose first argument is the number of keys. */
const COUNTED: readonly string[] = ['LMPOP', 'ZMPOP', 'SINTERCARD', 'ZINTERCARD', 'ZINTER', 'ZUNION', 'ZDIFF'];
/** The same after a destination key, or after a timeout. */
const COUNTED_STORES: readonly string[] = ['ZINTERSTORE', 'ZUNIONSTORE', 'ZDIFFSTORE'];
const COUNTED_WAITS: readonly string[] = ['BLMPOP', 'BZMPOP'];
const MOVABLE = [...COUNTED, ...COUNTED_STORES, ...COUNTED_WAITS];
const SEVERAL: KeyPositions = [1, -1, 1];
const TWO: KeyPositions = [1, 2, 1];
const KEYS_OF: Readonly<Record<string, KeyPositions>> = {
  ...Object.fromEntries(
    [
      'DEL',
      'UNLINK',
      'EXISTS',
      'TOUCH',
      'MGET',
      'SINTER',
      'SUNION',
      'SDIFF',
      'WATCH',
      'SINTERSTORE',
      'SUNIONSTORE',
      'SDIFFSTORE',
    ].map((name) => [name, SEVERAL]),
  ),
  ...Object.fromEntries(['BLPOP', 'BRPOP', 'BZPOPMIN', 'BZPOPMAX'].map((name) => [name, [1, -2, 1] as const])),
  ...Object.fromEntries(
    ['LMOVE', 'RPOPLPUSH', 'BLMOVE', 'BRPOPLPUSH', 'RENAME', 'RENAMENX', 'COPY', 'SMOVE', 'ZRANGESTORE'].map((name) => [
      name,
      TWO,
    ]),
  ),
  MSET: [1, -1, 2],
  MSETNX: [1, -1, 2],
  OBJECT: [2, 2, 1],
  MEMORY: [2, 2, 1],
  BITOP: [2, -1, 1],
  ...Object.fromEntries([...COUNTED, ...COUNTED_WAITS].map((name) => [name, [0, 0, 0] as const])),
  ...Object.fromEntries(COUNTED_STORES.map((name) => [name, [1, 1, 1] as const])),
  EVAL: [0, 0, 0],
  EVALSHA: [0, 0, 0],
  EVAL_RO: [0, 0, 0],
  EVALSHA_RO: [0, 0, 0],
};

/** Commands on several keys that write. */
const WRITES = /^(?:MSET|RENAME|COPY|SMOVE|BITOP|BL|BR|BZ)|STORE$/;

/** `others`: names of commands without keys. */
export function describeCommands(others: readonly string[], [word, ...names]: readonly string[]): Reply {
  const rows = commandRows(others);
  if (word === undefined) return [...rows.values()];
  switch (word.toUpperCase()) {
    case 'INFO':
      return names.length === 0 ? [...rows.values()] : names.map((name) => rows.get(name.toLowerCase()) ?? NULL_ARRAY);
    case 'LIST':
      return [...rows.keys()];
    case 'COUNT':
      return rows.size;
    case 'GETKEYS':
      return keysIn(names);
    case 'DOCS':
      return new Pairs([]);
    default:
      return [];
  }
}

function keysIn([name = '', ...args]: readonly string[]): readonly string[] {
  const word = name.toUpperCase();
  if (word.startsWith('EVAL')) return args.slice(2, 2 + Number(args[1]));
  if (COUNTED.includes(word)) return args.slice(1, 1 + Number(args[0]));
  if (COUNTED_STORES.includes(word)) return [...args.slice(0, 1), ...args.slice(2, 2 + Number(args[1]))];
  if (COUNTED_WAITS.includes(word)) return args.slice(2, 2 + Number(args[1]));
  const [first, last, step] = positionsOf(word);
  const keys =
    first === 0
      ? []
      : args.slice(first - 1, last < 0 ? args.length + 1 + last : last).filter((_, at) => at % step === 0);
  if (keys.length === 0) throw new CommandError('ERR The command has no key arguments');
  return keys;
}

export const hasKeys = (name: string): boolean => Object.hasOwn(KEYS_OF, name) || COMMANDS_ON_KEYS.has(name);

const positionsOf = (name: string): KeyPositions =>
  KEYS_OF[name] ?? (COMMANDS_ON_KEYS.has(name) ? [1, 1, 1] : [0, 0, 0]);

function commandRows(others: readonly string[]): ReadonlyMap<string, Reply> {
  const onKeys = [...COMMANDS_ON_KEYS.keys()].filter((name) => !name.includes(' '));
  const all = new Set([...onKeys, ...Object.keys(KEYS_OF), ...others]);
  return new Map(Array.from(all, (name) => [name.toLowerCase(), rowOf(name)]));
}

function rowOf(name: string): Reply {
  const command = COMMANDS_ON_KEYS.get(name);
  const [first, last, step] = positionsOf(name);
  const { minArgs = 0, maxArgs = ANY_NUMBER, isWrite = WRITES.test(name) } = command ?? {};
  const fewest = minArgs + (first === 0 ? 1 : 2);
  const arity = minArgs === maxArgs && last === 1 ? fewest : -fewest;
  const flags = [
    ...(first === 0 && command === undefined ? [] : [isWrite ? 'write' : 'readonly']),
    ...(name.startsWith('EVAL') || MOVABLE.includes(name) ? ['movablekeys'] : []),
  ];
  return [name.toLowerCase(), arity, flags.map((flag) => new Status(flag)), first, last, step];
}
