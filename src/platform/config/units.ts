/**
 * Human-readable sizes and durations.
 *
 * 1. A size is a whole number of bytes, or a number with a binary or decimal unit in any letter case: `65536`, `1.5GiB`,
 *    `10 MB`. It is rounded to whole bytes.
 * 2. A duration is a whole number followed by `ms`, `s`, `m`, `h` or `d`: `250ms`, `2s`. A number without a unit is
 *    rejected.
 * 3. Formatting and parsing round-trip exactly.
 * 4. Signs, exponents, leading zeros and results above 2^53-1 are rejected.
 */
const PRINTED_SIZE_UNITS = { GiB: 1024 ** 3, MiB: 1024 ** 2, KiB: 1024, '': 1 } as const;
const SIZE_UNITS = { ...PRINTED_SIZE_UNITS, TiB: 1024 ** 4, TB: 1e12, GB: 1e9, MB: 1e6, kB: 1e3, B: 1 } as const;
const DURATION_UNITS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 } as const;

/** For error messages. */
export const SIZE_FORMS = 'a whole number of bytes, or a number with KiB, MiB, GiB, TiB, kB, MB, GB or TB';
export const DURATION_FORMS = 'a whole number with the unit ms, s, m, h or d';

export function parseBytes(text: string): number | undefined {
  const [, number, unit] = /^((?:0|[1-9][0-9]*)(?:\.[0-9]+)?) ?([A-Za-z]*)$/.exec(text) ?? [];
  const [, factor] = Object.entries(SIZE_UNITS).find(([name]) => name.toLowerCase() === unit?.toLowerCase()) ?? [];
  if (number === undefined || factor === undefined || (factor === 1 && number.includes('.'))) return undefined;
  const bytes = Math.round(Number(number) * factor);
  // 0 has a meaning of its own in some settings.
  return Number.isSafeInteger(bytes) && (bytes > 0 || Number(number) === 0) ? bytes : undefined;
}

export function parseDurationMs(text: string): number | undefined {
  const [, digits, unit] = /^(0|[1-9][0-9]*)([a-z]+)$/.exec(text) ?? [];
  const [, factor] = Object.entries(DURATION_UNITS).find(([name]) => name === unit) ?? [];
  if (factor === undefined) return undefined;
  const durationMs = Number(digits) * factor;
  return Number.isSafeInteger(durationMs) ? durationMs : undefined;
}

/** Uses the largest unit that divides the number: `1MiB`, `1025`. */
export function formatBytes(bytes: number): string {
  return formatUnits(bytes, PRINTED_SIZE_UNITS);
}

/** Uses the largest unit that divides the number: `2s`, `1500ms`. */
export function formatDuration(durationMs: number): string {
  return formatUnits(durationMs, DURATION_UNITS);
}

function formatUnits(value: number, units: Readonly<Record<string, number>>): string {
  for (const [unit, factor] of Object.entries(units)) {
    if (value % factor === 0 && (value !== 0 || factor === 1)) return `${value / factor}${unit}`;
  }
  return String(value);
}
