import { createMiddleware } from 'hono/factory';
import { type Environment, RESPONSE_ALREADY_SENT } from '../environment.ts';
import { type FlatHeaders, sendBytes, sendEmpty, sendHead } from '../response/response.ts';
import { ResponseChunk, sendStream } from '../response/response-stream.ts';

/**
 * Sends the `Response` of a route, with regard to the memory for bodies, to stalled clients, and to tokens that are
 * revoked meanwhile.
 */
export const sendResponse = createMiddleware<Environment>(async (c, next) => {
  await next();
  if (c.res === RESPONSE_ALREADY_SENT || c.error !== undefined) return;
  await send(c.env, c.res);
  c.res = RESPONSE_ALREADY_SENT;
});

/** A route marks a body that must be streamed by `Transfer-Encoding`. Any other is sent whole, with its length. */
async function send({ http, ctx }: Environment['Bindings'], response: Response): Promise<void> {
  const { status, body } = response;
  const headers = [...http.newHeaders(), ...flatHeaders(response.headers)];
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
  const spelled = (name: string): string => name.replace(/\b[a-z]/g, (letter) => letter.toUpperCase());
  return [...headers].flatMap(([name, value]) => (name === 'transfer-encoding' ? [] : [spelled(name), value]));
}
