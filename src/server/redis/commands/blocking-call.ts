import { countFrom1, floatIn } from './arguments.ts';
import { CommandError, crossSlot, SYNTAX } from './command-error.ts';

/** A blocking command, as the single-key command to try on each key, in order. */
export interface BlockingCall {
  readonly name: string;
  readonly keys: readonly string[];
  readonly argsFor: (key: string) => readonly string[];
  /** Infinite if the client blocks until there is an item. */
  readonly timeoutMs: number;
}

/** `name` is in upper case. Errors: `ERR`, `CROSSSLOT`. */
export type BlockingCallOf = (args: readonly string[], name: string) => BlockingCall;

/** `KEY... TIMEOUT`. The step gets its key as an argument, since the reply contains it. */
export function blockingPop(words: readonly string[], name: string): BlockingCall {
  return { name, keys: words.slice(0, -1), argsFor: (key) => [key], timeoutMs: timeoutIn(words.at(-1)) };
}

export const NO_KEYS = 'ERR numkeys should be greater than 0';

/** `TIMEOUT COUNT KEY... ARGUMENT...` */
export function blockingMultiPop(name: 'LMPOP' | 'ZMPOP', [timeout, count, ...words]: readonly string[]): BlockingCall {
  const keys = countFrom1(count, NO_KEYS);
  const args = words.slice(keys);
  if (args.length === 0) throw new CommandError(SYNTAX);
  return { name, keys: words.slice(0, keys), argsFor: (key) => [key, ...args], timeoutMs: timeoutIn(timeout) };
}

/** `FROM TO SIDE SIDE TIMEOUT` */
export function blockingMove([from = '', to, ...rest]: readonly string[], name: string): BlockingCall {
  if (from !== to) throw crossSlot(`${name} from one list to another`);
  return { name: 'LMOVE', keys: [from], argsFor: () => rest.slice(0, 2), timeoutMs: timeoutIn(rest[2]) };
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
