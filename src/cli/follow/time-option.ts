import { parseDurationMs } from '../../platform/config/units.ts';
import { expecting } from '../option-values.ts';

export interface GivenTime {
  readonly ms: number;
  readonly isAbsolute: boolean;
}

export const AT_HELP =
  'the moment of a continuous backup, such as 2030-05-01T12:00:00Z or 10m (ago); default: the latest';

const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/;

export const time = expecting(
  'a time with its zone, such as 2030-05-01T12:00:00Z, or how long ago, such as 10m',
  (text): GivenTime | undefined => {
    const agoMs = parseDurationMs(text);
    if (agoMs !== undefined) return agoMs <= Date.now() ? { ms: Date.now() - agoMs, isAbsolute: false } : undefined;
    const [, day] = ISO_TIME.exec(text) ?? [];
    const ms = Date.parse(text.replace(' ', 'T'));
    // `Date` takes 30 February for a day of March.
    const isValid = day !== undefined && !Number.isNaN(ms) && new Date(day).toISOString().startsWith(day);
    return isValid ? { ms, isAbsolute: true } : undefined;
  },
);
