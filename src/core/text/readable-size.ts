const SIZES = [
  ['TiB', 1024 ** 4],
  ['GiB', 1024 ** 3],
  ['MiB', 1024 ** 2],
  ['KiB', 1024],
] as const;

/** Human-readable, in the largest unit: `1.2GiB`, `35MiB`, `900B`. */
export function readableSize(bytes: number): string {
  const [unit, size] = SIZES.find(([, least]) => bytes >= least) ?? ['B', 1];
  const value = bytes / size;
  return `${size === 1 || value >= 10 ? Math.round(value) : value.toFixed(1)}${unit}`;
}
