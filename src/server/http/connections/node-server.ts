import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { headTooLarge } from '../request/request-headers.ts';
import type { Connection } from './connection.ts';

/**
 * A server of `node:http` that reports requests and syntax errors to their connections. It does not listen: it is
 * given each socket once that is known to carry HTTP.
 */
export function createNodeServer(connections: ReadonlyMap<Duplex, Connection>, maxHeaderSize: number): Server {
  const server = createServer({
    maxHeaderSize,
    insecureHTTPParser: false,
    // Node's own response would have no problem document.
    requireHostHeader: false,
    // Node's timeouts include time in a queue, and pauses of this process. See `Connection.tick` instead.
    headersTimeout: 0,
    requestTimeout: 0,
    keepAliveTimeout: 0,
  });
  // Node would silently drop headers over its count. Their bytes are limited anyway.
  server.maxHeadersCount = 0;
  // A client may half-close after its last request and still read the response. Node's types lack this property.
  Object.assign(server, { httpAllowHalfOpen: true });
  const accept = (awaitsContinue: boolean) => (incoming: IncomingMessage, outgoing: ServerResponse) =>
    connections.get(incoming.socket)?.add(incoming, outgoing, awaitsContinue);
  return server
    .on('request', accept(false))
    .on('checkContinue', accept(true))
    .on('checkExpectation', accept(false))
    .on('connect', (_incoming, socket) => {
      connections.get(socket)?.fail(new StoreError('method-not-allowed', 'this server does not support CONNECT'));
    })
    .on('clientError', ({ code }: NodeJS.ErrnoException, socket) => {
      if (code?.startsWith('HPE_')) connections.get(socket)?.fail(syntaxError(code));
      else socket.destroy();
    });
}

/** Translates an error code of Node's parser. */
function syntaxError(code: string): StoreError {
  if (code === 'HPE_HEADER_OVERFLOW') return headTooLarge();
  return /CHUNK|EOF|TRANSFER/.test(code)
    ? new StoreError('bad-body', `the request's body is not valid HTTP (${code})`)
    : new StoreError('bad-header', `the request's head is not valid HTTP (${code})`);
}
