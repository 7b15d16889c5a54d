import type { DumpedExpiry, DumpedKey } from './dump-line.ts';

/** `nowMs`: the time of the cluster. */
export const hasExpired = ({ expires }: DumpedExpiry, nowMs: number): boolean =>
  expires !== undefined && expires !== 'never' && Date.parse(expires) <= nowMs;

/** Drops the values of a line that have expired. Undefined if none is left. */
export function withoutExpired<Line extends DumpedKey>(line: Line, nowMs: number): Line | undefined {
  const only = line.merged ?? line.piece;
  if (only !== undefined) return hasExpired(only, nowMs) ? undefined : line;
  const versions = line.versions.filter((version) => !hasExpired(version, nowMs));
  if (versions.length === line.versions.length) return line;
  return versions.length === 0 ? undefined : { ...line, versions };
}
