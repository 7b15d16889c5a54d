/** Reads the project's own files. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface SourceFile {
  /** From the repository's root, with slashes: `src/core/ids.ts`. */
  readonly path: string;
  readonly text: string;
}

export function isTest(path: string): boolean {
  return path.startsWith('test/') || path.endsWith('.test.ts');
}

/** A place and what is wrong there. */
export type Finding = string;

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

/** Every TypeScript file under `folder`, by path. */
export function typescriptFiles(folder: string): readonly SourceFile[] {
  if (!existsSync(join(ROOT, folder))) return [];
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.tsx?$/.test(name))
    .sort()
    .map((name) => projectFile(`${folder}/${name.replaceAll('\\', '/')}`));
}

export function isProjectFile(path: string): boolean {
  return existsSync(join(ROOT, path));
}

/** What users read. */
export function documents(): readonly SourceFile[] {
  const names = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' });
  const pages = names.filter((name) => name.endsWith('.md')).map((name) => name.replaceAll('\\', '/'));
  return ['README.md', 'CHANGELOG.md', 'deploy/README.md', ...pages.map((name) => `docs/${name}`)].map(projectFile);
}

/**
 * A file that is named from the root folder. A file that is missing is empty: what it should say is then found missing.
 */
export function projectFile(path: string): SourceFile {
  const full = join(ROOT, path);
  return { path, text: existsSync(full) ? readFileSync(full, 'utf8') : '' };
}
