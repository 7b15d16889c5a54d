import { getRequestListener } from '@hono/node-server';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import type { Hono } from 'hono';
import type { HttpContext } from '../http-context.ts';
import { JSON_BYTES_MAX } from '../http-limits.ts';
import { collectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import type { Handler } from '../request-runner.ts';
import { closeIfUnread, type FlatHeaders, sendBytes, sendEmpty, sendHead } from '../response/response.ts';
import { ResponseChunk, sendStream } from '../response/response-stream.ts';
import type { Environment } from './environment.ts';

/**
 * The library must not replace the global `Request` and `Response`, since the node may run inside an application's
 * tests. Nor must it discard unread bodies, which `Connection` handles.
 */
const LISTENER_OPTIONS = { overrideGlobalObjects: false, autoCleanupIncoming: false };

/**
 * Serves a Hono application through `@hono/node-server`. Bodies are read and sent as for all other routes, because the
 * library knows nothing of the memory for bodies, of stalled clients, or of tokens that are revoked during a response.
 */
export function adminHandler(http: HttpContext, app: Pick<Hono<Environment>, 'fetch'>): Handler {
  return (ctx) => {
    const { incoming, outgoing } = ctx;
    const serve = async (request: Request): Promise<Response> => {
      await send(http, ctx, await app.fetch(request, bindingsOf(http, ctx)));
      return RESPONSE_ALREADY_SENT;
    };
    // The library rejects a target or host that no URL can have. Routes read both as they were sent, not the URL.
    incoming.url = 'http://localhost/';
    return new Promise((resolve, reject) => {
      const listener = getRequestListener(serve, { ...LISTENER_OPTIONS, errorHandler: reject });
      listener(incoming, outgoing).then(resolve, reject);
    });
  };
}

function bindingsOf(http: HttpContext, ctx: RequestContext): Environment['Bindings'] {
  return {
    http,
    exchange: ctx,
    readBody: () => collectBody(http, ctx, JSON_BYTES_MAX),
    clientAddress: ctx.socket.remoteAddress,
    machine: http.addressedMachine(ctx),
  };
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
