/**
 * Locates a file by its path from `src/`. Modules use this instead of their own
 * `import.meta.url`, which changes when they are bundled into main.js and its chunks next to this file.
 */
export const assetUrl = (path: string): URL => new URL(path, import.meta.url);
