/** Figures for people, with their units. A figure that was not measured is a dash, never a nought. */
import { readableDuration } from '../../src/core/text/readable-duration.ts';
import { median, type Ratio, ratioOf } from '../statistics.ts';

export const NOT_MEASURED = '–';

/** 14,177 */
export const count = (value: number): string => Math.round(value).toLocaleString('en-US');

export const perSecond = (value: number): string => `${count(value)}/s`;

/** Three digits that matter: 0.045, 3.21, 33.4, 166. */
export function digits(value: number): string {
  const size = Math.abs(value);
  if (size >= 100) return count(value);
  if (size >= 10) return trimmed(value.toFixed(1));
  return trimmed(size >= 1 ? value.toFixed(2) : value.toPrecision(2));
}

/**
 * Rounds at the first digit of half the samples' range, and keeps one to three digits: 2,167 from samples of 1,767 to
 * 3,393 is 2,200. Keeps two digits if the range is unknown.
 */
export function supported(value: number, samples: readonly number[] = [], round = Math.round): string {
  if (!(value > 0)) return digits(value);
  const placeOf = (number: number): number => Math.floor(Math.log10(number));
  const first = placeOf(value);
  const uncertain = samples.length < 2 ? first - 1 : placeOf((Math.max(...samples) - Math.min(...samples)) / 2);
  const last = Math.min(first, Math.max(first - 2, uncertain));
  const rounded = round(Number((value / 10 ** last).toFixed(6))) * 10 ** last;
  return last < 0 ? rounded.toFixed(-last) : count(rounded);
}

/**
 * Rounds outwards, so that the range holds every sample: 1,700–3,400. `basis` must be the samples with which
 * {@link supported} has rounded the figure beside it: with fewer digits than its range, a figure can lie outside it.
 */
export const rangeText = (samples: readonly number[], basis = samples): string =>
  `${supported(Math.min(...samples), basis, Math.floor)}–${supported(Math.max(...samples), basis, Math.ceil)}`;

/** 1.12× (1.05–1.19) */
export function ratioText(ratio: Ratio | undefined): string {
  if (ratio === undefined) return NOT_MEASURED;
  const interval = [ratio.low, ratio.high];
  return `${supported(ratio.value, interval)}× (${rangeText(interval)})`;
}

/** The ratio of rounds that were measured in pairs. Where they give no interval, it is that of their medians. */
export function pairedRatioText(numerators: readonly number[] = [], denominators: readonly number[] = []): string {
  const ratio = ratioOf(numerators, denominators);
  const ofMedians = median(numerators) / median(denominators);
  return ratio === undefined && Number.isFinite(ofMedians) ? times(ofMedians) : ratioText(ratio);
}

/** 0.25 is 25 % */
export const percent = (share: number): string => `${count(100 * share)} %`;

/** With two significant digits, so that a rare event is never rounded away: 0.063 %. */
export const smallPercent = (share: number): string => `${Number((100 * share).toPrecision(2))} %`;

export const times = (ratio: number): string => `${digits(ratio)}×`;

export const duration = (seconds: number): string => readableDuration(1000 * seconds);

export const plural = (value: number, word: string): string => `${count(value)} ${word}${value === 1 ? '' : 's'}`;

export const capital = (text: string): string => text.slice(0, 1).toUpperCase() + text.slice(1);

const trimmed = (text: string): string =>
  text.includes('.') && !text.includes('e') ? text.replace(/\.?0+$/, '') : text;
