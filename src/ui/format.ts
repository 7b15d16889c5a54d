import type { BucketProperties } from '../core/cluster/bucket-properties.ts';
import { readableDuration } from '../core/text/readable-duration.ts';

/** Up to three significant digits, but all of those before the decimal point. */
export function digits(value: number): string {
  return value >= 100 ? Math.round(value).toLocaleString('en') : String(Number(value.toPrecision(3)));
}

/** Never wraps between the number and its unit. */
export const ms = (value: number): string => readableDuration(value).replace(' ', '\u00a0');

export function percent(share: number): string {
  return `${digits(share * 100)}\u00a0%`;
}

export function count(amount: number, one: string, many = `${one}s`): string {
  return `${amount.toLocaleString('en')} ${amount === 1 ? one : many}`;
}

export function propertyWords({ conflict, ttl, sloppy, writeR }: BucketProperties): string {
  const words = [
    conflict === 'lww' && 'last write wins',
    conflict === 'refuse' && 'linearizable',
    ttl && `ttl ${ttl}`,
    sloppy !== undefined && (sloppy ? 'sloppy quorums' : 'strict quorums'),
    writeR && `writes read with r=${writeR}`,
  ];
  return words.filter((word) => typeof word === 'string').join(', ');
}

/** The distance of a time from now, past or future, in whole seconds. The clocks of nodes and browser may differ. */
export function since(time: string): string {
  return ms(1000 * Math.floor(Math.abs(Date.parse(time) - Date.now()) / 1000));
}

/** The time of day, in 24-hour format independent of the locale. */
export function clock(at: string | number, unit: 'minutes' | 'seconds' = 'seconds'): string {
  return (unit === 'minutes' ? TO_THE_MINUTE : TO_THE_SECOND).format(new Date(at));
}

/** Not `hour12: false`, with which some locales show midnight as 24:00. */
const TO_THE_MINUTE = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
const TO_THE_SECOND = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium', hourCycle: 'h23' });
const DAY = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', year: 'numeric' });

export function moment(at: string): string {
  return `${DAY.format(new Date(at))}, ${clock(at)}`;
}

/** Isolated points: the indexes of values without a neighbour on either side. */
export function lonePoints(values: ArrayLike<number | null | undefined>): number[] {
  const isThere = (i: number): boolean => values[i] !== null && values[i] !== undefined;
  return Array.from(values, (_, i) => i).filter((i) => isThere(i) && !isThere(i - 1) && !isThere(i + 1));
}

export interface Sign {
  readonly text: string;
  readonly shownAs?: string;
}

/**
 * Matches leading, trailing and repeated spaces, and all invisible characters, including those that change the text
 * direction. Zero-width joiners are excluded, because emoji need them.
 */
const UNSEEN = /^ +| +$| {2,}|[\p{Cc}\p{Zl}\p{Zp}]|(?! )\p{Zs}|(?!\u200d)\p{Cf}/gu;
const SHOWN: Readonly<Record<string, string>> = { '\n': '↵', '\r': '␍', '\t': '⇥' };

export function signsIn(name: string): readonly Sign[] {
  const signs: Sign[] = [];
  let end = 0;
  for (const { 0: text, index } of name.matchAll(UNSEEN)) {
    if (index > end) signs.push({ text: name.slice(end, index) });
    const code = text.codePointAt(0) ?? 0;
    const shownAs = text.startsWith(' ')
      ? '␣'.repeat(text.length)
      : (SHOWN[text] ?? `U+${code.toString(16).toUpperCase().padStart(4, '0')}`);
    signs.push({ text, shownAs });
    end = index + text.length;
  }
  return end < name.length ? [...signs, { text: name.slice(end) }] : signs;
}
