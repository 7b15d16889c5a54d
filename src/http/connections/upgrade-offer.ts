import type { IncomingMessage } from 'node:http';

const UPGRADE = 'upgrade';

/**
 * The bytes of a request that offers another protocol, as Java's client does with each request. Undefined for all other
 * requests. It is exact only with a `Content-Length` or no body, and with one space after each colon.
 *
 * Node's parser stops at the end of such a request, and silently drops the rest of that read. The connection may stay
 * open only if there was no rest: otherwise the client would take a later response for that of a dropped request.
 */
export function bytesOfUpgradeOffer(incoming: IncomingMessage): number | undefined {
  const { method, url, rawHeaders } = incoming;
  if (!rawHeaders.some(isUpgradeName)) return undefined;
  // Two bytes follow each name, and each value.
  const headerBytes = rawHeaders.reduce((bytes, text) => bytes + text.length + 2, 0);
  return `${method} ${url} HTTP/1.1\r\n\r\n`.length + headerBytes + Number(incoming.headers['content-length'] ?? 0);
}

const isUpgradeName = (text: string, index: number): boolean =>
  index % 2 === 0 && text.length === UPGRADE.length && text.toLowerCase() === UPGRADE;
