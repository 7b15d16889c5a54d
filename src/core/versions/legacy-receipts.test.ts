import { expect, it } from 'vitest';
import { dot } from '../../../test/support/causality.ts';
import { asBefore050 } from '../../../test/support/legacy-receipts.ts';
import { timestampAt } from '../causality/timestamp.ts';
import { EncodedReceipt } from './receipt.ts';
import { decodeVersion, encodeVersion } from './version.ts';

/** Written by release 0.4.0: the second write to a key, and then three in one round. */
const SECOND =
  '021480c0b50380c0b50303016201000000010101016101000000010179140066656e6365732034396d7634202d343969777701000000010179000062';
const ROUND =
  '02148080f4038280f40306016501000000010116016401000000010115016301000000010114016201000000010101016101000000010179200066656e6365732034766b7a6d202d31202d31202d6c793467202d343969777703000000010179000065';

const bytes = (hex: string): Uint8Array => Uint8Array.from(Buffer.from(hex, 'hex'));
const receipt = (idempotencyKey: string, at: string, timestamp: number) => {
  return EncodedReceipt.of({
    idempotencyKey,
    tag: 1,
    dot: dot(at),
    timestamp: timestamp as ReturnType<typeof timestampAt>,
  });
};
const [a, b] = [receipt('a', '1.1.121', timestampAt(5)), receipt('b', '1.1.1', timestampAt(7000))];
const [c, d, e] = ['c', 'd', 'e'].map((name, i) => receipt(name, `1.1.${20 + i}`, timestampAt(8000) + i));

it('are read with their stamps, and with the size of their round', () => {
  expect(decodeVersion(bytes(SECOND))).toMatchObject({ receipts: [b, a], roundSize: 1 });
  expect(decodeVersion(bytes(ROUND))).toMatchObject({ receipts: [e, d, c, b, a], roundSize: 3 });
  expect(decodeVersion(bytes(ROUND), 1)).toMatchObject({ receipts: [e], value: Buffer.from('e') });
});

it('are built for other tests exactly as release 0.4.0 has stored them', () => {
  for (const stored of [SECOND, ROUND]) {
    const version = encodeVersion(decodeVersion(bytes(stored)));
    expect(Buffer.from(version).toString('hex')).not.toBe(stored);
    expect(Buffer.from(asBefore050(version)).toString('hex')).toBe(stored);
    expect(asBefore050(bytes(stored))).toEqual(bytes(stored));
  }
});

it('have the only stamp that is known where release 0.3.0 has left others without', () => {
  const [own, before] = [receipt('b', '1.1.1', timestampAt(7000)), receipt('a', '1.1.121', 0)];
  // As above, without the last receipt.
  const left = `${SECOND.slice(0, 20)}02${SECOND.slice(22, 58)}0000`;
  expect(decodeVersion(bytes(left))).toMatchObject({ receipts: [own, before], roundSize: 1 });
});
