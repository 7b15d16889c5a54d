/** Inline commands, as people and health checks type them: a line of words, without lengths. */

/** Recognizes an HTTP request line. No web page can omit it, and no command contains it. */
const HTTP = /\bHTTP\/\d/i;
/** An HTTP request without a version, as simple health checks send it. */
const BARE_GET = /^GET \/\S*$/;
/** Whitespace, then a word: quoted, with escapes within double quotes, or up to the next whitespace. */
const WORD = /[ \t]*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^ \t"']+))(?=[ \t]|$)/sy;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

/** Returns whether a connection that begins with these bytes speaks the Redis protocol instead of HTTP. */
export function beginsWithCommand(first: Uint8Array, isCommand: (word: string) => boolean): boolean {
  const text = Buffer.from(first.buffer, first.byteOffset, first.length).toString('latin1', 0, INLINE_BYTES_MAX);
  const line = /^[\r\n]*([^\r\n]*)(\r?\n)?/.exec(text);
  const [, start = '', end] = line ?? [];
  if (BARE_GET.test(start)) return false;
  // The rest of a longer line may reveal that it is HTTP.
  const word = /^[a-z]+(?= |$)/i.exec(start)?.[0].toUpperCase();
  return start.startsWith('*') || (end !== undefined && word !== undefined && isCommand(word) && !HTTP.test(start));
}

export const INLINE_BYTES_MAX = 16 * 1024;

/** Splits a line into words. A blank line has none. Returns an error message if the line is malformed. */
export function wordsIn(line: string): string | readonly string[] {
  if (HTTP.test(line)) return 'this is HTTP, not a Redis command';
  const words: string[] = [];
  let end = line.length;
  while (end > 0 && ' \t\r'.includes(line.charAt(end - 1))) end--;
  const text = line.slice(0, end);
  WORD.lastIndex = 0;
  while (WORD.lastIndex < end) {
    const found = WORD.exec(text);
    if (found === null) return 'unbalanced quotes in request';
    const [, double, single, plain = ''] = found;
    words.push(double === undefined ? (single?.replaceAll("\\'", "'") ?? plain) : unescaped(double));
  }
  return words;
}

const unescaped = (text: string): string =>
  text.replace(/\\(?:x([0-9a-f]{2})|(.))/gis, (_, code?: string, char = '') =>
    code === undefined ? (ESCAPES[char] ?? char) : String.fromCharCode(Number.parseInt(code, 16)),
  );
