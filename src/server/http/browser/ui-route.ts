/** Serves the web UI. It has no permissions of its own: all its data comes from `/v1`. */

import { createMiddleware } from 'hono/factory';
import { type Environment, RESPONSE_ALREADY_SENT } from '../environment.ts';
import { listsEtag } from '../response/representations.ts';
import { sendBytes, sendEmpty } from '../response/response.ts';
import { UI_PATH, WELCOME } from './ui-files.ts';

/**
 * Stored values can be HTML pages too, with the same origin. So the policy allows only the web UI's own files, forbids
 * framing, and sends no referrer. `trusted-types 'none'` makes the browser refuse any text that is used as markup.
 */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "connect-src 'self'",
  'img-src blob: data:',
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ');

const HEADERS = Object.entries({
  'Cache-Control': 'no-cache',
  'X-Content-Type-Options': 'nosniff',
  'Content-Security-Policy': POLICY,
  'Referrer-Policy': 'no-referrer',
  'X-Frame-Options': 'DENY',
}).flat();

/** Serves the files of the web UI and, to browsers only, the link at `/`. Everyone who can reach the node may load them. */
export const serveUi = createMiddleware<Environment>(async ({ env: { http, ctx } }, next) => {
  const { page } = http.options;
  const { path, headers } = ctx;
  if (page === undefined || page.size === 0) return next();
  const file = path === '/' && headers.accept?.includes('text/html') ? WELCOME : page.get(path);
  // The web UI uses relative paths, so that it also works behind a proxy that adds a prefix.
  if (`${path}/` === UI_PATH) sendBytes(ctx, 308, [...HEADERS, 'Location', 'ui/'], new Uint8Array());
  else if (file === undefined) return next();
  else if (listsEtag(headers.ifNoneMatch ?? '', file.etag)) sendEmpty(ctx, 304, [...HEADERS, 'ETag', file.etag]);
  else sendBytes(ctx, 200, [...HEADERS, 'ETag', file.etag, 'Content-Type', file.contentType], file.bytes);
  return RESPONSE_ALREADY_SENT;
});
