/** Serves the web UI. It has no permissions of its own: all its data comes from `/v1`. */

import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import type { RequestContext } from '../request/request-context.ts';
import { listsEtag } from '../response/representations.ts';
import { type FlatHeaders, sendBytes, sendEmpty } from '../response/response.ts';

const HTML = 'text/html; charset=utf-8';
const TYPES = {
  'index.html': HTML,
  'page.js': 'text/javascript; charset=utf-8',
  'page.css': 'text/css; charset=utf-8',
};

interface UiFile {
  readonly contentType: string;
  readonly bytes: Uint8Array;
  readonly etag: string;
}

/** By path. No request can reach any other file. */
export type UiFiles = ReadonlyMap<string, UiFile>;

export const UI_PATH = '/ui/';

/** Reads the output of `npm run build`. Empty if there is none. */
export function readUiFiles(folder: URL): UiFiles {
  const names = Object.entries(TYPES).filter(([name]) => existsSync(new URL(name, folder)));
  return new Map(
    names.map(([name, contentType]) => {
      const path = `${UI_PATH}${name === 'index.html' ? '' : name}`;
      return [path, uiFile(contentType, readFileSync(new URL(name, folder)))];
    }),
  );
}

function uiFile(contentType: string, bytes: Uint8Array): UiFile {
  return { contentType, bytes, etag: `"${createHash('sha256').update(bytes).digest('base64url')}"` };
}

const WELCOME = uiFile(
  HTML,
  Buffer.from(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>Quorate</title>
<p>This is a node of Quorate, a replicated key-value store.
<p><a href="ui/">See the cluster and its keys</a>
</html>
`),
);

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

const HEADERS = [
  'Cache-Control',
  'no-cache',
  'X-Content-Type-Options',
  'nosniff',
  'Content-Security-Policy',
  POLICY,
  'Referrer-Policy',
  'no-referrer',
  'X-Frame-Options',
  'DENY',
];

/** Everyone who can reach the node may load the web UI. */
interface UiRoute {
  readonly permission: 'nothing';
  readonly serve: (ctx: RequestContext) => Promise<void>;
}

/** The route to a file of the web UI or, for browsers only, to the link at `/`. Otherwise undefined. */
export function uiRoute(files: UiFiles, { method, path, headers }: RequestContext): UiRoute | undefined {
  if (files.size === 0 || (method !== 'GET' && method !== 'HEAD')) return undefined;
  if (`${path}/` === UI_PATH) return { permission: 'nothing', serve: redirect };
  const isWelcome = path === '/' && headers.accept?.includes('text/html') === true;
  const file = isWelcome ? WELCOME : files.get(path);
  return file && { permission: 'nothing', serve: async (ctx) => send(ctx, file) };
}

function send(ctx: RequestContext, { contentType, bytes, etag }: UiFile): void {
  const headers: FlatHeaders = [...HEADERS, 'ETag', etag];
  const { ifNoneMatch } = ctx.headers;
  if (ifNoneMatch !== undefined && listsEtag(ifNoneMatch, etag)) return sendEmpty(ctx, 304, headers);
  sendBytes(ctx, 200, [...headers, 'Content-Type', contentType], bytes);
}

/** The web UI uses relative paths, so that it also works behind a proxy that adds a prefix. */
async function redirect(ctx: RequestContext): Promise<void> {
  sendBytes(ctx, 308, [...HEADERS, 'Location', 'ui/'], new Uint8Array());
}
