import type { DumpedExpiry, DumpedKey } from './dump-line.ts';

export const hasExpired = ({ expires }: DumpedExpiry): boolean =>
  expires !== undefined && expires !== 'never' && Date.parse(expires) <= Date.now();

/** Drops the values of a line that have expired. Undefined if none is left. */
export function withoutExpired<Line extends DumpedKey>(line: Line): Line | undefined {
  const only = line.merged ?? line.piece;
  if (only !== undefined) return hasExpired(only) ? undefined : line;
  if (!line.versions.some(hasExpired)) return line;
  const versions = line.versions.filter((version) => !hasExpired(version));
  return versions.length === 0 ? undefined : { ...line, versions };
}
