export interface ResponseHead {
  readonly status: number;
  /** Names in lower case. Values have one character for each byte. */
  readonly headers: ReadonlyMap<string, string>;
  /** Whether the server accepts another request on this connection. */
  readonly keepsAlive: boolean;
}

/** If a proxy repeats one of these, the first counts. All other headers are lists. */
const SINGLE_VALUED = new Set(['content-type', 'etag', 'expires', 'last-modified', 'location', 'retry-after']);

/** `parts`: alternating names and values. */
export function headersOf(parts: readonly string[]): ResponseHead['headers'] {
  const headers = new Map<string, string>();
  for (let i = 0; i < parts.length; i += 2) {
    const name = (parts[i] ?? '').toLowerCase();
    const value = parts[i + 1] ?? '';
    const earlier = headers.get(name);
    if (earlier === undefined) headers.set(name, value);
    else if (!SINGLE_VALUED.has(name)) headers.set(name, `${earlier}, ${value}`);
  }
  return headers;
}
