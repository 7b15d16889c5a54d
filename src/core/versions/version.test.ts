import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyDot, damaged, versionOf } from '../../../test/support/causality.ts';
import { runs } from '../../../test/support/times.ts';
import { DecodeError } from '../bytes.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { expiryIn, isReceiptPage, mayExpire } from './encoded-version.ts';
import { EncodedReceipt } from './receipt.ts';
import { ALL_ZONES, CRDT_TYPES, decodeVersion, encodeVersion, type Version } from './version.ts';

const anyTimestamp = fc.maxSafeNat().map((timestamp) => timestamp as Timestamp);
const anyReceipt = fc
  .record({ idempotencyKey: fc.string(), tag: fc.nat(), dot: anyDot, timestamp: anyTimestamp })
  .map(EncodedReceipt.of);

const anyWinner = fc.record({
  rank: anyTimestamp.filter((rank) => rank > 0),
  majorityZone: fc.constantFrom(ALL_ZONES, 'rome'),
  dot: anyDot,
});

const anyVersion: fc.Arbitrary<Version> = fc
  .record({
    value: fc.uint8Array({ maxLength: 300, size: 'max' }),
    contentType: fc.string(),
    meta: fc.array(fc.tuple(fc.string(), fc.string({ unit: 'grapheme' })), { maxLength: 4 }),
    timestamp: anyTimestamp,
    written: fc.option(anyTimestamp, { nil: undefined }),
    isOrdered: fc.constant(true),
    expiresMs: fc.option(fc.maxSafeNat(), { nil: undefined }),
    isTombstone: fc.boolean(),
    crdtTag: fc.constantFrom(undefined, 'receipts' as const, ...CRDT_TYPES),
    receipts: fc.array(anyReceipt, { maxLength: 3 }),
    roundSize: fc.nat(),
    rank: fc.option(anyTimestamp, { nil: undefined }),
    majorityZone: fc.constantFrom(undefined, ALL_ZONES, 'rome'),
    winner: fc.option(anyWinner, { nil: undefined }),
  })
  .map(({ rank, majorityZone, winner, ...version }) =>
    version.written === undefined
      ? { ...version, rank: rank ?? version.timestamp, majorityZone, replacedWinner: majorityZone ? undefined : winner }
      : { ...version, rank: version.timestamp, majorityZone: undefined, replacedWinner: undefined },
  )
  .map((version) =>
    version.written === undefined || version.receipts.length === 0 ? { ...version, roundSize: 1 } : version,
  );

describe('version', () => {
  it('decodes what it encoded', () => {
    fc.assert(
      fc.property(anyVersion, (version) => {
        const back = decodeVersion(encodeVersion(version));
        expect({ ...back, value: Uint8Array.from(back.value) }).toEqual(version);
      }),
    );
  });

  it('decodes anything else to an error, or to a version that stays the same', () => {
    fc.assert(
      fc.property(damaged(anyVersion.map((version) => Uint8Array.from(encodeVersion(version)))), (bytes) => {
        let version: Version;
        try {
          version = decodeVersion(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
          return;
        }
        expect(decodeVersion(encodeVersion(version))).toEqual(version);
      }),
      { numRuns: runs(3000) },
    );
  });

  it('tells when it expires, and whether it is a page of receipts, without being decoded', () => {
    fc.assert(
      fc.property(anyVersion, (any) => {
        // Parts have no receipts of writes, and are not agreed on.
        const version = any.crdtTag === undefined ? any : { ...any, receipts: [], written: undefined };
        const bytes = encodeVersion(version);
        expect(mayExpire(bytes) ? expiryIn(bytes) : undefined).toBe(version.expiresMs);
        expect(isReceiptPage(bytes)).toBe(version.crdtTag === 'receipts' && version.expiresMs !== undefined);
      }),
    );
  });

  it('keeps an encoded version unchanged while the next is encoded', () => {
    const first = versionOf('first', { meta: [['a', '1']] });
    versionOf('other', { contentType: 'image/png' });
    expect(Buffer.from(decodeVersion(first).value).toString()).toBe('first');
  });

  it('refuses the format of a newer release, and more metadata than bytes', () => {
    expect(() => decodeVersion(Uint8Array.from([6, 0, 0, 0]))).toThrow('version format 6');
    expect(() => decodeVersion(Uint8Array.from([2, 0, 0, 0, 9]))).toThrow('more metadata than bytes');
    expect(() => decodeVersion(new Uint8Array())).toThrow(DecodeError);
  });
});
