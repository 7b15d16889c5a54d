import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

/**
 * Locates a file by its path from `dist/src/`. Modules cannot use their own `import.meta.url` for that, because it
 * changes when they are bundled into main.js.
 */
export const assetUrl = (path: string): URL =>
  new URL(path, pathToFileURL(createRequire(import.meta.url).resolve('#main')));
