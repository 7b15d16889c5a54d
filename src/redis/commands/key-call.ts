/** Finds the key in the arguments of a single-key command. Most commands name it first. */
import { blockingCallOf, CROSS_SLOT, NO_KEYS } from './blocking-call.ts';
import { CommandError, countFrom1 } from './command.ts';

export interface KeyCall {
  readonly name: string;
  /** Undefined if an argument is missing. */
  readonly key: string | undefined;
  readonly args: readonly string[];
}

type Form = (words: readonly string[], name: string) => KeyCall;

const FORMS: ReadonlyMap<string, Form> = new Map<string, Form>([
  ['OBJECT', withSubcommand],
  ['MEMORY', withSubcommand],
  ['LMOVE', within],
  [
    'RPOPLPUSH',
    (words, name) => {
      const { key, args } = within(words, name);
      return { name: 'LMOVE', key, args: ['RIGHT', 'LEFT', ...args] };
    },
  ],
  ['LMPOP', withCount],
  ['ZMPOP', withCount],
]);

/** `name` is in upper case. Errors: `CROSSSLOT`; `ERR` for a wrong number of keys. */
export function keyCallOf(name: string, words: readonly string[]): KeyCall {
  const [key, ...args] = words;
  return FORMS.get(name)?.(words, name) ?? nonBlocking(name, words) ?? { name, key, args };
}

/** Converts a blocking command to its non-blocking form, for transactions and scripts. */
function nonBlocking(name: string, words: readonly string[]): KeyCall | undefined {
  const call = blockingCallOf(name, words);
  if (call === undefined) return undefined;
  const [key = '', ...others] = call.keys;
  if (others.length > 0) throw new CommandError(`${CROSS_SLOT}${name} on ${call.keys.length} keys`);
  return { name: call.name, key, args: call.argsFor(key) };
}

function withSubcommand([subcommand = '', key, ...args]: readonly string[], name: string): KeyCall {
  return { name: `${name} ${subcommand.toUpperCase()}`, key, args };
}

/** Parses a move within one list: both keys must be the same. */
function within([from, to, ...args]: readonly string[], name: string): KeyCall {
  if (to !== undefined && from !== to) throw new CommandError(`${CROSS_SLOT}${name} from one list to another`);
  return { name, key: to, args };
}

/** Parses `COUNT KEY... ARGUMENT...`. The command gets the key as an argument, too, since its reply contains it. */
function withCount([count, ...words]: readonly string[], name: string): KeyCall {
  const keys = count === undefined ? 1 : countFrom1(count, NO_KEYS);
  if (keys > 1) throw new CommandError(`${CROSS_SLOT}${name} on ${keys} keys`);
  return { name, key: words[0], args: words };
}
