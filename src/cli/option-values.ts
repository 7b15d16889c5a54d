/** Option values are parsed strictly, so that a typo is not ignored. Commander turns errors into exit code 2. */

import { InvalidArgumentError } from 'commander';
import { parseTtl, TTL_FORMS } from '../core/cluster/bucket-properties.ts';
import { LEVEL_NAMES, parseLevel, type QuorumLevel } from '../core/quorum/quorum-spec.ts';
import { TIMEOUT_MS_MAX } from '../core/timeout.ts';
import { DURATION_FORMS, formatDuration, parseDurationMs } from '../platform/config/units.ts';

export function expecting<Value>(what: string, read: (text: string) => Value | undefined): (text: string) => Value {
  return (text) => {
    const value = read(text);
    if (value !== undefined) return value;
    throw new InvalidArgumentError(`Expected ${what}.`);
  };
}

export const levelFrom = (least: 0 | 1): ((text: string) => QuorumLevel) =>
  expecting(`a number from ${least}, ${LEVEL_NAMES}`, (text) => parseLevel(text, least));

export const timeoutMs = expecting(
  `1ms..${formatDuration(TIMEOUT_MS_MAX)}, such as 250ms or 2s: ${DURATION_FORMS}`,
  (text) => {
    const ms = parseDurationMs(text);
    return ms !== undefined && ms >= 1 && ms <= TIMEOUT_MS_MAX ? ms : undefined;
  },
);

export const durationMs = expecting(`a time such as 30s or 10m: ${DURATION_FORMS}`, parseDurationMs);

/** Returns the text unchanged, because the server parses it. */
export const ttl = expecting(`a time ${TTL_FORMS}`, (text) => (parseTtl(text) === undefined ? undefined : text));

export const trueOrFalse = expecting('true or false', (text) =>
  text === 'true' || text === 'false' ? text === 'true' : undefined,
);

export const count = expecting('a whole number from 1', (text) =>
  /^[1-9][0-9]{0,14}$/.test(text) ? Number(text) : undefined,
);

export const countOrNone = expecting('a whole number', (text) =>
  /^(0|[1-9][0-9]{0,14})$/.test(text) ? Number(text) : undefined,
);

export const encoding = expecting('an encoding such as utf-8, windows-1252 or shift_jis', (text) => {
  try {
    return new TextDecoder(text).encoding;
  } catch {
    return undefined;
  }
});

/** For an option that may be repeated. */
export const another = (text: string, earlier: readonly string[] = []): readonly string[] => [...earlier, text];

/** For an option that a user may take for repeatable. Commander would drop all but its last value. */
export function onlyOne(text: string, earlier: string | undefined): string {
  if (earlier !== undefined) throw new InvalidArgumentError('Expected this option only once.');
  return text;
}

export function metaEntry(
  text: string,
  earlier: Readonly<Record<string, string>> = {},
): Readonly<Record<string, string>> {
  const [, name, value] = /^([A-Za-z0-9-]+)=(.*)$/s.exec(text) ?? [];
  if (name === undefined || value === undefined) throw new InvalidArgumentError('Expected NAME=VALUE.');
  return { ...earlier, [name.toLowerCase()]: value };
}
