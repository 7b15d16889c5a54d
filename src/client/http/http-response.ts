import type { IncomingMessage } from 'node:http';

export interface ResponseHead {
  readonly status: number;
  /** Names in lower case. Values have one character for each byte. */
  readonly headers: ReadonlyMap<string, string>;
}

export interface HttpResponse extends ResponseHead {
  readonly body: Uint8Array;
}

export function headOf({ statusCode = 0, headers }: IncomingMessage): ResponseHead {
  const texts = new Map<string, string>();
  for (const name in headers) texts.set(name, String(headers[name]));
  return { status: statusCode, headers: texts };
}

/** Copies the chunks into memory of its own, since programs may keep the result. */
export function joined(chunks: readonly Buffer[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((length, chunk) => length + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}
