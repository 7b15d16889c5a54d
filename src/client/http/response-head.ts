export interface ResponseHead {
  readonly status: number;
  /** Names in lower case. Values have one character for each byte. */
  readonly headers: ReadonlyMap<string, string>;
  /** Whether the server accepts another request on this connection. */
  readonly keepsAlive: boolean;
}

/** A status line and header lines (RFC 9112, 4 and 5), without obsolete line folding. */
const HEAD = /^HTTP\/1\.[01] [1-9]\d\d(?: [^\r\n]*)?(?:\r\n[\w!#$%&'*+.^`|~-]+:[\t -~\x80-\xff]*)*$/;
const CLOSE = /(?:^|,)\s*close\s*(?:,|$)/i;
const KEEP_ALIVE = /(?:^|,)\s*keep-alive\s*(?:,|$)/i;

/** If a proxy repeats one of these, the first counts. All other headers are lists. */
const SINGLE_VALUED = new Set(['content-type', 'etag', 'expires', 'last-modified', 'location', 'retry-after']);

/** `text` ends with the last header's value. Throws if it is not HTTP. */
export function responseHead(text: string): ResponseHead {
  if (!HEAD.test(text)) throw invalidResponse('a malformed head');
  const headers = new Map<string, string>();
  for (let end = text.indexOf('\r'); end >= 0; ) {
    const colon = text.indexOf(':', end);
    const name = text.slice(end + '\r\n'.length, colon).toLowerCase();
    end = text.indexOf('\r', colon);
    const value = trimmed(text, colon + 1, end < 0 ? text.length : end);
    const earlier = headers.get(name);
    if (earlier === undefined) headers.set(name, value);
    else if (!SINGLE_VALUED.has(name)) headers.set(name, `${earlier}, ${value}`);
  }
  const connection = headers.get('connection') ?? '';
  const keepsAlive = !CLOSE.test(connection) && (text.startsWith('HTTP/1.1') || KEEP_ALIVE.test(connection));
  return { status: Number(text.slice('HTTP/1.1 '.length, 'HTTP/1.1 200'.length)), headers, keepsAlive };
}

export const invalidResponse = (what: string): Error => new Error(`the response is not valid HTTP: ${what}`);

/** Not `trim`: the byte 0xa0 may be the last of a character in UTF-8. */
function trimmed(text: string, from: number, to: number): string {
  let start = from;
  let end = to;
  while (start < end && isBlank(text[start])) start++;
  while (start < end && isBlank(text[end - 1])) end--;
  return text.slice(start, end);
}

const isBlank = (character: string | undefined): boolean => character === ' ' || character === '\t';
