import { createMiddleware } from 'hono/factory';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Environment } from '../environment.ts';
import { FEED_HEAD_BYTES_MAX, HEAD_BYTES_MAX } from '../http-limits.ts';
import { badHeader, readHeaders } from '../request/request-headers.ts';

/** The length of a request line beside its method and target: two spaces, the version and the line break. */
const LINE_EXTRA_BYTES = '  HTTP/1.1\r\n'.length;

/** Parses the headers into `ctx.headers`. Errors: those of a head that is invalid, too large, or of a foreign page. */
export const checkHead = createMiddleware<Environment>(({ env: { http, ctx } }, next) => {
  const bytesMax = ctx.area === 'feed' ? FEED_HEAD_BYTES_MAX : HEAD_BYTES_MAX;
  const lineBytes = ctx.method.length + ctx.target.length + LINE_EXTRA_BYTES;
  ctx.headers = readHeaders(ctx.incoming.rawHeaders, lineBytes, bytesMax);
  // RFC 9110 allows omitting `100 Continue` if there is no body, but Java's clients then hang or throw.
  if (!ctx.hasBody) ctx.sendContinue();
  const { host, contentRange, transferEncoding } = ctx.headers;
  // A proxy may disagree on where such a request ends (RFC 9112 6.1).
  if (transferEncoding !== undefined && !(ctx.isHttp11 && transferEncoding.toLowerCase() === 'chunked'))
    ctx.outgoing.shouldKeepAlive = false;
  if (host === undefined && ctx.isHttp11) throw badHeader('Host', 'Host is missing');
  ctx.allowedOrigin = http.originPolicy.check(ctx, http.isSecured);
  if (contentRange !== undefined) throw badHeader('Content-Range', 'partial bodies are not supported');
  if (transferEncoding !== undefined && transferEncoding !== 'chunked') rejectCodings(transferEncoding);
  return next();
});

/** RFC 9112 6.1 and 6.3. Errors: `unsupported-transfer-coding`; `bad-header` if the body's end is undefined. */
function rejectCodings(transferEncoding: string): void {
  const codings = transferEncoding.toLowerCase().split(/\s*,\s*/);
  const field = 'Transfer-Encoding';
  if (codings.at(-1) !== 'chunked') throw badHeader(field, `${field} must end with chunked`);
  if (codings.length > 1) throw new StoreError('unsupported-transfer-coding', 'only chunked is supported', { field });
}
