import { CommandError } from './command-error.ts';

/** A glob pattern of `KEYS` and `SCAN`: `*`, `?`, `[a-z]`, `[^a-z]`, and `\` to escape a character. */
export interface Glob {
  /** The literal prefix of all matching texts. */
  readonly prefix: string;
  matches(text: string): boolean;
}

/** Longer than any key. */
const PATTERN_CHARS_MAX = 2048;

type CharMatcher = (code: number) => boolean;
const ANY = Symbol('any text');

/**
 * Compiles a pattern. Matching takes at most as many steps as the product of both lengths, so no pattern can block the
 * node. Errors: {@link CommandError} if it is too long.
 */
export function glob(pattern: string): Glob {
  if (pattern.length > PATTERN_CHARS_MAX)
    throw new CommandError(`ERR a pattern can have at most ${PATTERN_CHARS_MAX} bytes`);
  const { prefix, parts } = parse(pattern);
  return {
    prefix,
    matches(text) {
      let [at, part] = [0, 0];
      /** Backtracking state: the last `*`, and the position up to which it has matched. */
      let [star, reached] = [-1, 0];
      while (at < text.length) {
        const next = parts[part];
        if (next === ANY) {
          star = part++;
          reached = at;
        } else if (next?.(text.charCodeAt(at))) {
          at++;
          part++;
        } else if (star < 0) return false;
        else {
          part = star + 1;
          at = ++reached;
        }
      }
      while (parts[part] === ANY) part++;
      return part === parts.length;
    },
  };
}

function parse(pattern: string): { readonly prefix: string; readonly parts: readonly (CharMatcher | typeof ANY)[] } {
  const parts: (CharMatcher | typeof ANY)[] = [];
  let prefix = '';
  let isPrefix = true;
  for (let at = 0; at < pattern.length; at++) {
    let char = pattern.charAt(at);
    if (char === '*' || char === '?' || char === '[') isPrefix = false;
    if (char === '*') parts.push(ANY);
    else if (char === '?') parts.push(() => true);
    else if (char === '[') {
      const end = classEnd(pattern, at);
      parts.push(characterClass(pattern.slice(at + 1, end)));
      at = end;
    } else {
      if (char === '\\' && at + 1 < pattern.length) char = pattern.charAt(++at);
      const code = char.charCodeAt(0);
      parts.push((other) => other === code);
      if (isPrefix) prefix += char;
    }
  }
  return { prefix, parts };
}

function classEnd(pattern: string, start: number): number {
  for (let at = start + 1; at < pattern.length; at++) {
    if (pattern[at] === '\\') at++;
    else if (pattern[at] === ']') return at;
  }
  return pattern.length;
}

function characterClass(text: string): CharMatcher {
  const isNegated = text.startsWith('^');
  const ranges: (readonly [from: number, to: number])[] = [];
  const charAt = (at: number): readonly [code: number, next: number] =>
    text[at] === '\\' && at + 1 < text.length ? [text.charCodeAt(at + 1), at + 2] : [text.charCodeAt(at), at + 1];
  for (let at = isNegated ? 1 : 0; at < text.length; ) {
    const [from, next] = charAt(at);
    const isRange = text[next] === '-' && next + 1 < text.length;
    const [to, end] = isRange ? charAt(next + 1) : [from, next];
    ranges.push([Math.min(from, to), Math.max(from, to)]);
    at = end;
  }
  return (code) => ranges.some(([from, to]) => from <= code && code <= to) !== isNegated;
}
