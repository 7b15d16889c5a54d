/**
 * Serves a Hono application on this server's connections, under their rules: the memory for bodies, `100 Continue`,
 * timeouts of slow clients, and the end of responses whose token is revoked.
 */
import type { Hono } from 'hono';
import type { Environment } from './admin/environment.ts';
import type { HttpContext } from './http-context.ts';
import { JSON_BYTES_MAX } from './http-limits.ts';
import { collectBody } from './request/request-body.ts';
import type { RequestContext } from './request/request-context.ts';
import type { Handler } from './request-runner.ts';
import type { FlatHeaders } from './response/outgoing-response.ts';
import { closeIfUnread, headerPairs, sendBytes, sendEmpty, sendHead } from './response/response.ts';
import { ResponseChunk, sendStream } from './response/response-stream.ts';

export function fetchAdapter(http: HttpContext, app: Pick<Hono<Environment>, 'fetch'>): Handler {
  return async (ctx) => {
    const clientAddress = ctx.socket.remoteAddress;
    const bindings = { http, exchange: ctx, clientAddress, machine: http.addressedMachine(ctx) };
    await send(http, ctx, await app.fetch(requestOf(http, ctx), bindings));
  };
}

function requestOf(http: HttpContext, ctx: RequestContext): Request {
  const { method, incoming } = ctx;
  const headers = headerPairs(incoming.rawHeaders);
  // The constructor refuses this method, which must get its 405 like any other.
  if (method === 'TRACE')
    return Object.defineProperty(new Request(urlOf(ctx), { headers }), 'method', { value: method });
  const body = method === 'GET' || method === 'HEAD' ? null : bodyOf(http, ctx);
  return new Request(urlOf(ctx), { method, headers, body, duplex: 'half' });
}

/** The target URI (RFC 9112 3.3). A `Host` that is missing, or that no URL can have, is replaced by a default. */
function urlOf({ socket, headers: { host = '' }, path, query }: RequestContext): string {
  const scheme = 'encrypted' in socket ? 'https' : 'http';
  const authority = /^[\w.:[\]-]+$/.test(host) && URL.canParse(`${scheme}://${host}`) ? host : 'localhost';
  return `${scheme}://${authority}${path.startsWith('/') ? path : ''}${query === undefined ? '' : `?${query}`}`;
}

/** Reads the body only if the route does, so that a rejected request gets no `100 Continue` and no memory. */
function bodyOf(http: HttpContext, ctx: RequestContext): ReadableStream<Uint8Array> {
  return new ReadableStream(
    {
      async pull(controller) {
        controller.enqueue(await collectBody(http, ctx, JSON_BYTES_MAX));
        controller.close();
      },
    },
    { highWaterMark: 0 },
  );
}

/** A route marks a body that must be streamed by `Transfer-Encoding`. Any other is sent whole, with its length. */
async function send(http: HttpContext, ctx: RequestContext, response: Response): Promise<void> {
  const { status, body } = response;
  const headers = flatHeaders(response.headers);
  if (status >= 400) closeIfUnread(ctx, status);
  if (body === null) return sendEmpty(ctx, status, headers);
  if (!response.headers.has('Transfer-Encoding'))
    return sendBytes(ctx, status, headers, new Uint8Array(await response.arrayBuffer()));
  const reader = body.getReader();
  const next = async (): Promise<ResponseChunk | undefined> => {
    const { value, done } = await reader.read();
    return done ? undefined : new ResponseChunk(value);
  };
  try {
    sendHead(ctx, status, headers);
    // A stream that ends early closes the connection, so that its client cannot take it for complete.
    await sendStream(http, ctx, { next, end: (reason) => (reason === undefined ? '' : undefined) });
  } finally {
    // This fails only with the error that `read` has already reported.
    reader.cancel().catch(() => {});
  }
}

/** Restores the usual spelling of names. The transfer coding depends on the client's version of HTTP. */
function flatHeaders(headers: Headers): FlatHeaders {
  return [...headers].flatMap(([name, value]) => {
    if (name === 'transfer-encoding') return [];
    // `Headers` joins the challenges, but browsers read only one from each line.
    if (name === 'www-authenticate') return value.split(/, (?=\w+ realm=)/).flatMap((one) => ['WWW-Authenticate', one]);
    return [name === 'etag' ? 'ETag' : name.replace(/\b[a-z]/g, (letter) => letter.toUpperCase()), value];
  });
}
