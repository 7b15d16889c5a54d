/**
 * A call has read its options when it returns. It may wait for its turn, share a request or be retried, while the program
 * prepares the same objects for its next call. So each method begins with a copy, and nothing below it needs another.
 */
import { isDate } from 'node:util/types';
import { checkConditions, checkOptions, isCallOnKeys, OPTIONS, type OptionsKind } from './call-options.ts';

/** A checked copy. `more`: the names of further options. Errors: `bad-parameter`. */
export function readOptions<Options extends object>(
  given: Options,
  kind: OptionsKind,
  more?: readonly string[],
): Options {
  const options = copyOptions(given, kind, more);
  checkOptions(options, kind, more);
  if (isCallOnKeys(kind)) checkConditions(options, kind);
  return options;
}

/** Shares only the signal and functions with `given`. For an iterator, which reports invalid options at its first step. */
export function copyOptions<Options extends object>(
  given: Options,
  kind: OptionsKind,
  more?: readonly string[],
): Options {
  if (typeof given !== 'object' || given === null) return given;
  const copy: Options & { meta?: unknown; expires?: unknown } = { ...given };
  // A spread misses inherited options, and the getters of a class.
  if (Object.getPrototypeOf(given) !== Object.prototype)
    for (const name of [...OPTIONS[kind], ...(more ?? [])])
      if (name in given && !Object.hasOwn(copy, name)) Reflect.set(copy, name, Reflect.get(given, name));
  const { meta, expires } = copy;
  if (typeof meta === 'object' && meta !== null) copy.meta = { ...meta };
  if (typeof expires === 'object' && isDate(expires)) copy.expires = new Date(expires.getTime());
  return copy;
}
