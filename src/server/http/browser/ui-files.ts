import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';

const HTML = 'text/html; charset=utf-8';
const TYPES = {
  'index.html': HTML,
  'page.js': 'text/javascript; charset=utf-8',
  'page.css': 'text/css; charset=utf-8',
};

interface UiFile {
  readonly contentType: string;
  readonly bytes: Uint8Array<ArrayBuffer>;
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

function uiFile(contentType: string, bytes: Uint8Array<ArrayBuffer>): UiFile {
  return { contentType, bytes, etag: `"${createHash('sha256').update(bytes).digest('base64url')}"` };
}

/** The page at `/`. */
export const WELCOME = uiFile(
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
