import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Where other projects' test data lies, or undefined when it is not on this machine. It is never part of this repository. */
export function vectorsFolder(): string | undefined {
  const folder = process.env.QUORATE_VECTORS ?? fileURLToPath(new URL('../../shared/vectors', import.meta.url));
  return existsSync(folder) ? folder : undefined;
}

/** The packed data folders of clusters of these releases: only those that are on this machine. */
export function releasedData(): readonly (readonly [release: string, file: string])[] {
  const commits = {
    '0.1.0': 'bc00ec7',
    '0.2.0': 'ac759c4',
    '0.3.0': 'a2d695b',
    '0.4.0': '77e6ebf',
    '0.5.0': '9c21dd7',
  };
  const files = Object.entries(commits).map(([release, commit]) => {
    return [release, fileURLToPath(new URL(`../../shared/released/${commit}.tar.gz`, import.meta.url))] as const;
  });
  return files.filter(([, file]) => existsSync(file));
}

/** The program of the release before, installed or built in the folder that QUORATE_RELEASED names. Undefined without it. */
export function releasedProgram(): string | undefined {
  const folder = process.env.QUORATE_RELEASED;
  return folder === undefined ? undefined : join(resolve(folder), 'dist/src/main.js');
}
