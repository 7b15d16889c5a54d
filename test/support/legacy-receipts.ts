import { ByteReader, ByteWriter } from '../../src/core/bytes.ts';
import { writeDot } from '../../src/core/causality/dot.ts';
import { HAS_TIMESTAMPS, hasAnyFlag } from '../../src/core/causality/version-flags.ts';
import { isLinearizable, mayExpire } from '../../src/core/versions/encoded-version.ts';
import { RADIX, TIMESTAMPS } from '../../src/core/versions/legacy-receipts.ts';
import { readReceipts } from '../../src/core/versions/receipt.ts';

/** Encodes an agreed version as release 0.4.0 has stored it, for tests that read such versions. */
export function asBefore050(version: Uint8Array): Uint8Array {
  if (!isLinearizable(version) || !hasAnyFlag(version, HAS_TIMESTAMPS)) return version;
  const source = new ByteReader(version);
  source.raw(2);
  for (let times = mayExpire(version) ? 3 : 2; times > 0; times--) source.varint();
  const place = source.position;
  const round = source.varint();
  const receipts = readReceipts(source).map((one) => one.decode());
  const distances = receipts.map(({ timestamp }, index) => timestamp - (receipts[index - 1]?.timestamp ?? 0));
  const idempotencyKey = TIMESTAMPS + distances.map((distance) => distance.toString(RADIX)).join(' ');
  const timestamps = receipts.slice(-1).map((last) => ({ ...last, idempotencyKey, tag: round }));
  const out = new ByteWriter().raw(version.subarray(0, place)).varint(receipts.length + 1);
  for (const { idempotencyKey, tag, dot } of [...receipts, ...timestamps])
    writeDot(out.string(idempotencyKey).u32(tag), dot);
  const earlier = out.raw(source.rest()).copy();
  earlier[1] = (earlier[1] ?? 0) & ~HAS_TIMESTAMPS;
  return earlier;
}
