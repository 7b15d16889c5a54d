import { validateHeaderName, validateHeaderValue } from 'node:http';

export interface HttpMessage {
  readonly method: string;
  readonly target: string;
  /** Names in lower case. Values have one character for each byte. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}

/** `commonLines`: the {@link headerLines} of all requests to the node. Throws for characters that HTTP forbids. */
export function requestHead(message: HttpMessage, commonLines: string, expectsContinue: boolean): string {
  const { method, target, headers, body } = message;
  if (/[^!-\xff]/.test(target)) throw new TypeError('the path has unescaped characters');
  let head = `${method} ${target || '/'} HTTP/1.1\r\n${commonLines}${headerLines(headers)}`;
  if (body !== undefined || (method !== 'GET' && method !== 'DELETE'))
    head += `content-length: ${body?.length ?? 0}\r\n`;
  if (expectsContinue) head += 'expect: 100-continue\r\n';
  return `${head}\r\n`;
}

export function headerLines(headers: HttpMessage['headers']): string {
  let lines = '';
  for (const [name, value] of Object.entries(headers)) {
    validateHeaderName(name);
    validateHeaderValue(name, value);
    lines += `${name}: ${value}\r\n`;
  }
  return lines;
}
