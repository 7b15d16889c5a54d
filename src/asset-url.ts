/**
 * Locates a file that is not code by its path from `src/`. Server modules use this instead of their own
 * `import.meta.url`, which changes when they are bundled into bundled-node.js next to this file.
 */
export const assetUrl = (path: string): URL => new URL(path, import.meta.url);
