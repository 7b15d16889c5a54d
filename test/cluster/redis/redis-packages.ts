import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** What a program says that has not found its package. */
export const MISSING = 3;
/** The system's own, where its packages are. */
export const PYTHON = '/usr/bin/python3';

const programs = fileURLToPath(new URL('../../programs/', import.meta.url));
/** Filled by `.ci/install redis-clients`. */
const folder = fileURLToPath(new URL('../../../.cache/redis-clients/', import.meta.url));

/** Returns where the program of `test/programs` can run. Node looks for packages from where a program is. */
export function besideItsPackages(script: string): string {
  const file = join(programs, script);
  if (!existsSync(folder)) return file;
  cpSync(file, join(folder, script));
  return join(folder, script);
}
