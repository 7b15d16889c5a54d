import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyDotSet, containerOf, damaged, dot, dots } from '../../../../test/support/causality.ts';
import { ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { encodeContainer } from '../../../core/causality/container.ts';
import { NO_VERSION } from '../../../core/causality/partial-container.ts';
import { epoch, objectKey, partition } from '../../../core/ids.ts';
import { readCompareReply, writeCompareReply } from './messages/compare.ts';
import {
  type PartitionDigest,
  readSyncReply,
  readSyncRequest,
  writeSyncReply,
  writeSyncRequest,
} from './messages/sync.ts';

const written = (write: (out: ByteWriter) => void): Uint8Array => {
  const out = new ByteWriter();
  write(out);
  return out.copy();
};

const anyPartitions = fc.uniqueArray(fc.nat(70_000), { maxLength: 20 }).map((all) => all.sort((a, b) => a - b));
const anyHash = fc.option(fc.nat(2 ** 32 - 1), { nil: undefined });
const anyDigests = anyPartitions.chain((partitions) =>
  fc.tuple(
    ...partitions.map((index) =>
      fc.record({
        partition: fc.constant(partition(index)),
        digest: fc.bigInt(0n, 2n ** 64n - 1n),
        content: anyHash,
      }),
    ),
  ),
);

describe('an exchange of digests', () => {
  it('is read as it was written', () => {
    fc.assert(
      fc.property(fc.nat(), anyDigests, (version, digests: readonly PartitionDigest[]) => {
        const request = { epoch: epoch(version), digests };
        expect(readSyncRequest(new ByteReader(written((out) => writeSyncRequest(out, request))))).toEqual(request);
      }),
    );
  });

  it('is answered with each partition in at most one list', () => {
    fc.assert(
      fc.property(anyDotSet, anyPartitions, (causalClock, partitions) => {
        const [first, ...others] = partitions.map(partition);
        const reply = {
          differing: first === undefined ? [] : [{ partition: first, causalClock }],
          rejected: others.slice(0, 3),
          mismatched: others.slice(3, 5),
          uncompared: others.slice(5),
        };
        expect(readSyncReply(new ByteReader(written((out) => writeSyncReply(out, reply))))).toEqual(reply);
      }),
    );
  });

  it('takes less than 1 KB for 64 partitions in sync, both ways together', () => {
    const digests = Array.from({ length: 64 }, (_, index) => {
      return { partition: partition(index), digest: 0xffff_ffff_ffff_ffffn, content: 0xffff_ffff };
    });
    const request = written((out) => writeSyncRequest(out, { epoch: epoch(1000), digests }));
    const reply = written((out) =>
      writeSyncReply(out, { differing: [], rejected: [], mismatched: [], uncompared: [] }),
    );
    expect([request.length, reply.length]).toEqual([835, 4]);
  });

  it('is garbage when it is damaged, or still a message: never a crash', () => {
    const digests = [3, 4, 9].map((index) => ({ partition: partition(index), digest: 7n, content: index }));
    const message = written((out) => writeSyncRequest(out, { epoch: epoch(1), digests }));
    fc.assert(
      fc.property(damaged(fc.constant(message)), (bytes) => {
        try {
          const { digests: read } = readSyncRequest(new ByteReader(bytes));
          for (const [i, one] of read.entries()) expect(one.partition).toBeGreaterThan(read[i - 1]?.partition ?? -1);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
        }
      }),
    );
  });
});

describe('a piece of a full comparison', () => {
  it('tells whether it is the last one, and the hash of the contents where that is known', () => {
    fc.assert(
      fc.property(anyHash, fc.boolean(), (content, isLast) => {
        const reply = { runId: 5, causalClock: dots('1.1.3'), content, keys: [], isLast };
        expect(readCompareReply(new ByteReader(written((out) => writeCompareReply(out, reply))))).toEqual(reply);
      }),
    );
  });

  it('brings of each key what was not left out, and the dots of the rest', () => {
    const container = containerOf([dot('1.1.3')]);
    const keys = [
      { key: objectKey('b', 'j'), object: encodeContainer(container).slice(), omitted: [dot('1.1.1'), dot('2.1.1')] },
      { key: objectKey('b', 'k'), object: undefined, omitted: [dot('1.1.2')] },
    ];
    const reply = { runId: 5, causalClock: dots('1.1.3'), content: undefined, keys, isLast: true };
    const received = readCompareReply(new ByteReader(written((out) => writeCompareReply(out, reply))));
    const omitted = (text: string) => ({ dot: dot(text), version: NO_VERSION });
    expect(received.keys.map(({ theirs }) => theirs.siblings)).toEqual([
      [
        omitted('1.1.1'),
        { dot: dot('1.1.3'), version: Buffer.from(container.siblings[0]?.version ?? []) },
        omitted('2.1.1'),
      ],
      [omitted('1.1.2')],
    ]);
  });

  it('with an unknown flag is garbage', () => {
    const bytes = written((out) => out.u32(5).u8(4).varint(0).varint(0));
    expect(() => readCompareReply(new ByteReader(bytes))).toThrow(DecodeError);
  });
});
