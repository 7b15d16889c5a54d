/** A counter in a linearizable bucket is a plain value: an integer in decimal, as Redis' `INCRBY` stores it. */

import { ByteReader, ByteWriter, bufferOf, DecodeError } from '../../../core/bytes.ts';
import { UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import type { CurrentValue, Update, Updated } from '../../../core/key-change.ts';

/** The input of a touch begins with 0, and that of Redis commands with 2 or 3. */
const INCREMENT = 1;
/** Follows {@link INCREMENT} in the input. Released nodes send and expect it. */
const NAME = 'counter';
/**
 * What an increment does with the expiry of an existing counter: it sets its own, or keeps that one, either because of
 * `keepttl` or because neither its request nor its bucket has any. An index above 0 is the last byte of the input.
 */
const EXPIRY_RULES = ['set', 'keepttl', 'keep'] as const;

export type ExpiryRule = (typeof EXPIRY_RULES)[number];

/** The content type of a counter that an increment has created. */
export const COUNTER_TYPE = 'application/json';
const DIGITS_MAX = String(Number.MIN_SAFE_INTEGER).length;
const NO_REPLY = new Uint8Array(0);

/** What an increment or patch needs of the node that applies it. */
export interface UpdateSettings {
  readonly checksum32: (bytes: Uint8Array) => number;
  readonly valueBytesMax: number;
}

/** Adds to a counter. It changes nothing if the key holds something else, or the sum is out of bounds or too long. */
export class IncrementUpdate implements Update {
  readonly kind = 'update';
  readonly input: Uint8Array;
  readonly digest: number;

  constructor(
    private readonly settings: UpdateSettings,
    private readonly by: number,
    private readonly min = Number.MIN_SAFE_INTEGER,
    private readonly max = Number.MAX_SAFE_INTEGER,
    private readonly expiryRule: ExpiryRule = 'set',
  ) {
    const out = new ByteWriter().signed(by).signed(min).signed(max);
    if (expiryRule === 'keepttl') out.u8(EXPIRY_RULES.indexOf(expiryRule));
    this.digest = settings.checksum32(out.view()) >>> 0;
    // The digest omits this rule, since the bucket's `ttl` may change before a retry.
    if (expiryRule === 'keep') out.u8(EXPIRY_RULES.indexOf(expiryRule));
    this.input = new ByteWriter().u8(INCREMENT).string(NAME).raw(out.view()).copy();
  }

  /** Undefined for the input of another update. Errors: DecodeError. */
  static read(settingsOf: () => UpdateSettings, input: Uint8Array): IncrementUpdate | undefined {
    const source = new ByteReader(input);
    if (source.u8() !== INCREMENT || source.string() !== NAME) return undefined;
    const [by, min, max] = [source.signed(), source.signed(), source.signed()];
    const expiryRule = EXPIRY_RULES[source.remaining === 0 ? 0 : source.u8()];
    if (expiryRule === undefined) throw new DecodeError('an increment with an unknown rule for the expiry');
    return new IncrementUpdate(settingsOf(), by, min, max, expiryRule);
  }

  apply(before: CurrentValue | undefined): Updated {
    const unchanged = { change: undefined, lifeMs: undefined, reply: NO_REPLY, shortReply: this.digest };
    const count = countIn(before);
    if (count === undefined || this.violationAt(count) !== undefined) return unchanged;
    const sum = count + this.by;
    const value = Buffer.from(String(sum));
    if (value.length > Math.max(this.settings.valueBytesMax, before?.value.length ?? 0)) return unchanged;
    const { contentType = COUNTER_TYPE, meta = [] } = before ?? {};
    const lifeMs = this.expiryRule !== 'set' && before !== undefined ? (before.expiresMs ?? UNLIMITED) : undefined;
    return { ...unchanged, lifeMs, sum, change: { kind: 'put', value, contentType, meta } };
  }

  /** Undefined if the sum is within the bounds. */
  violationAt(count: number): string | undefined {
    if (count + this.by < this.min) return `the counter would be below ${this.min}`;
    return count + this.by > this.max ? `the counter would be above ${this.max}` : undefined;
  }
}

/** 0 for a missing value. Undefined if the value is no counter. */
export function countIn(current: Pick<CurrentValue, 'value'> | undefined): number | undefined {
  if (current === undefined) return 0;
  if (current.value.length > DIGITS_MAX) return undefined;
  const text = bufferOf(current.value).toString('latin1');
  const count = Number(text);
  return Number.isSafeInteger(count) && String(count) === text ? count : undefined;
}
