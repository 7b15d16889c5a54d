import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** The tag of tests that need other projects' test data. Without the data they are skipped, even in CI. */
export const VECTORS_TAG = 'vectors';

/**
 * Where other projects' test data lies, or undefined when it is not on this machine. It is never part of this
 * repository.
 */
export function vectorsFolder(): string | undefined {
  const folder = process.env.QUORATE_VECTORS ?? fileURLToPath(new URL('../../../shared/vectors', import.meta.url));
  return existsSync(folder) ? folder : undefined;
}
