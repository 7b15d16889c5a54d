/** The tag of tests that need other projects' test data. Without the data they are skipped, even in CI. */
export const VECTORS_TAG = 'vectors';

/** The folder of other projects' test data, if `QUORATE_VECTORS` names one. It is never part of this repository. */
export function vectorsFolder(): string | undefined {
  return process.env.QUORATE_VECTORS || undefined;
}
