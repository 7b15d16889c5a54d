import { CommandError, countFrom1, floatIn, SYNTAX, wrongArity } from './command.ts';

/** A blocking command, as the single-key command to try on each key, in order. */
export interface BlockingCall {
  readonly name: string;
  readonly keys: readonly string[];
  readonly argsFor: (key: string) => readonly string[];
  /** Infinite if the client blocks until there is an item. */
  readonly timeoutMs: number;
}

type Form = (words: readonly string[], name: string) => BlockingCall;

const FORMS: ReadonlyMap<string, Form> = new Map<string, Form>([
  ...['BLPOP', 'BRPOP', 'BZPOPMIN', 'BZPOPMAX'].map((name) => [name, onAll] as const),
  ['BLMPOP', (words, name) => counted(words, name, 'LMPOP')],
  ['BZMPOP', (words, name) => counted(words, name, 'ZMPOP')],
  ['BLMOVE', ([from, to, ...rest], name) => moved(from, to, rest.slice(0, 2), rest.slice(2), name)],
  ['BRPOPLPUSH', ([from, to, ...rest], name) => moved(from, to, ['RIGHT', 'LEFT'], rest, name)],
]);

/** `name` is in upper case. Undefined if the command never blocks. Errors: `ERR`, `CROSSSLOT`. */
export const blockingCallOf = (name: string, words: readonly string[]): BlockingCall | undefined =>
  FORMS.get(name)?.(words, name);

/** Clients know this error code from Redis Cluster, where all keys of a command must be in one slot. */
export const CROSS_SLOT = 'CROSSSLOT Atomic operations are limited to a single key, which rules out ';

function onAll(words: readonly string[], name: string): BlockingCall {
  if (words.length < 2) throw wrongArity(name);
  // The reply contains the key.
  return { name, keys: words.slice(0, -1), argsFor: (key) => [key], timeoutMs: timeoutIn(words.at(-1)) };
}

export const NO_KEYS = 'ERR numkeys should be greater than 0';

/** `TIMEOUT COUNT KEY... ARGUMENT...`. */
function counted([timeout, count, ...words]: readonly string[], name: string, once: string): BlockingCall {
  if (words.length < 2) throw wrongArity(name);
  const keys = countFrom1(count, NO_KEYS);
  const args = words.slice(keys);
  if (args.length === 0) throw new CommandError(SYNTAX);
  return { name: once, keys: words.slice(0, keys), argsFor: (key) => [key, ...args], timeoutMs: timeoutIn(timeout) };
}

function moved(
  from: string | undefined,
  to: string | undefined,
  sides: readonly string[],
  [timeout, ...more]: readonly string[],
  name: string,
): BlockingCall {
  if (from === undefined || to === undefined || timeout === undefined || more.length > 0) throw wrongArity(name);
  if (from !== to) throw new CommandError(`${CROSS_SLOT}${name} from one list to another`);
  return { name: 'LMOVE', keys: [from], argsFor: () => sides, timeoutMs: timeoutIn(timeout) };
}

/** Timers are limited to 2^31 ms, about 25 days. Longer timeouts count as infinite. */
const TIMER_MS_MAX = 2 ** 31 - 1;

function timeoutIn(text: string | undefined): number {
  const seconds = floatIn(text, 'ERR timeout is not a float or out of range');
  if (seconds < 0) throw new CommandError('ERR timeout is negative');
  if (seconds * 1000 > Number.MAX_SAFE_INTEGER) throw new CommandError('ERR timeout is out of range');
  const timeoutMs = Math.ceil(seconds * 1000);
  return timeoutMs === 0 || timeoutMs > TIMER_MS_MAX ? Number.POSITIVE_INFINITY : timeoutMs;
}
