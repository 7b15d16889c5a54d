/** Serves the web UI. It has no permissions of its own: all its data comes from `/v1`. */
import { createMiddleware } from 'hono/factory';
import type { Environment } from '../admin/environment.ts';
import { listsEtag } from '../response/representations.ts';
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

const HEADERS = {
  'Cache-Control': 'no-cache',
  'X-Content-Type-Options': 'nosniff',
  'Content-Security-Policy': POLICY,
  'Referrer-Policy': 'no-referrer',
  'X-Frame-Options': 'DENY',
};

/** Serves the files of the web UI and, to browsers only, the link at `/`. Everyone who can reach the node may load them. */
export const serveUi = createMiddleware<Environment>(async (c, next) => {
  const { page } = c.env.http.options;
  const { method, path } = c.req;
  if (page === undefined || page.size === 0 || (method !== 'GET' && method !== 'HEAD')) return next();
  // The web UI uses relative paths, so that it also works behind a proxy that adds a prefix.
  if (`${path}/` === UI_PATH) return c.body(new Uint8Array(), 308, { ...HEADERS, Location: 'ui/' });
  const isWelcome = path === '/' && c.req.header('Accept')?.includes('text/html') === true;
  const file = isWelcome ? WELCOME : page.get(path);
  if (file === undefined) return next();
  const headers = { ...HEADERS, ETag: file.etag };
  if (listsEtag(c.req.header('If-None-Match') ?? '', file.etag)) return c.body(null, 304, headers);
  return c.body(file.bytes, 200, { ...headers, 'Content-Type': file.contentType });
});
