import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { ByteReader, ByteWriter } from '../../../src/core/bytes.ts';
import { type DotSet, dotSetOf, union } from '../../../src/core/causality/dot-set.ts';
import { ALL_COUNTERS } from '../../../src/core/causality/runs.ts';
import { type Clocks, readCompressed, writeCompressed } from '../../../src/features/feeds/compressed-clocks.ts';
import { openFeedCursor, sealFeedCursor } from '../../../src/features/feeds/feed-cursors.ts';
import { tokenMacs } from '../../../src/platform/system/token-mac.ts';
import { actor, floor } from '../../support/causality.ts';

const macOf = tokenMacs('cluster', Buffer.alloc(32, 1));
/** The space for `Last-Event-ID` in nginx's buffer for one header, which is limited to 8 KiB. */
const HEADER_CHARS_MAX = 8 * 1024 - 'Last-Event-ID: \r\n'.length;

/** The clock of a partition after a million writes, whose three owners were restarted long ago and again recently. */
function clockOf(partition: number): DotSet {
  const owners = [0, 1, 2].map((more) => 1 + ((partition + more) % 5));
  const writes = owners.flatMap((member, at) => [
    { actor: actor(member, 900), runs: [1, 5000 + ((partition * 7919 + at * 104_729) % 9000)] },
    { actor: actor(member, 1000 + member), runs: [1, 300 + ((partition * 6007 + at * 3571) % 9000)] },
  ]);
  const floors = [1, 2, 3, 4, 5].map((member) => floor(member, 800));
  return [...floors, ...writes.map((one): DotSet => [one])].reduce(union, []);
}

it('the cursor of 256 partitions passes through a proxy as a header, and is the same when it comes back', () => {
  const clocks = Array.from({ length: 256 }, (_, partition) => (partition === 9 ? undefined : clockOf(partition)));
  const cursor = sealFeedCursor('b', clocks, macOf);
  expect(openFeedCursor('b', cursor, macOf)).toEqual(clocks);
  expect(cursor.length).toBeLessThan(HEADER_CHARS_MAX);
  expect(openFeedCursor('other', cursor, macOf)).toBeUndefined();
});

it('a cursor that release 0.3.0 gave out is refused, although its MAC is right', () => {
  expect(openFeedCursor('b', 'RgMBAgEDAAIFBQYCAAABAN43oP6_xMgOJerIAXlsPlU', macOf)).toBeUndefined();
});

it('any clocks come back as they were', () => {
  const dot = fc.record({
    actor: fc.integer({ min: 1, max: 9 }).map((member) => actor(member)),
    counter: fc.integer({ min: 1, max: 99_999 }),
  });
  const clock = fc.option(fc.array(dot, { minLength: 1, maxLength: 9 }).map(dotSetOf), { nil: undefined });
  fc.assert(
    fc.property(fc.array(clock, { minLength: 1, maxLength: 500 }), (clocks) => {
      expect(openFeedCursor('b', sealFeedCursor('b', clocks, macOf), macOf)).toEqual(clocks);
    }),
    { numRuns: 30 },
  );
});

function compressed(clocks: Clocks): Buffer {
  const out = new ByteWriter();
  writeCompressed(out, clocks);
  return Buffer.from(out.view());
}

it('compression keeps any clocks', () => {
  const last = fc.oneof(
    ...[9, 9999, 2 ** 31, 2 ** 48, Number.MAX_SAFE_INTEGER].map((max) => fc.integer({ min: 1, max })),
  );
  const runs = fc.oneof(
    last.map((counter) => [1, counter]),
    fc.constantFrom(ALL_COUNTERS, [2, 3], [1, 4, 7, 7], []),
  );
  const clock = fc
    .array(runs, { maxLength: 5 })
    .map((all) => all.flatMap((one, at) => (one.length === 0 ? [] : { actor: actor(at + 1), runs: one })));
  fc.assert(
    fc.property(fc.array(fc.option(clock, { nil: undefined }), { maxLength: 80, size: 'max' }), (clocks) => {
      expect(readCompressed(new ByteReader(compressed(clocks)))).toEqual(clocks);
    }),
  );
});

it('the compressed format does not change', () => {
  const busy = [10, 5000, 300, 7].map((load) =>
    [1, 2].map((member) => ({ actor: actor(member, 5), runs: [1, member * load] })),
  );
  const clocks = [...busy, undefined, [...floor(1, 3), { actor: actor(2, 5), runs: [1, 7, 9, 9] }]];
  expect(compressed(clocks).toString('base64url')).toMatchInlineSnapshot(
    `"BgIAAQMCAgEPAwEDAQIBBgEAAQEAAAAAAAAAAAAAAAAAAAAAAAEFAAAAAAAAAAAAAAAAAQABAQECAQesAgAECQUOAQjAJLhJAgUAAAAAAAABAgEGAQABAQUGAgABAAEBAQIBB9gEAQQAAQ8"`,
  );
});

/** Three owners share the writes to each partition at random. */
function clocksAfter(partitions: number, nodes: number, writesTo: (partition: number) => number): readonly DotSet[] {
  return Array.from({ length: partitions }, (_, partition) => {
    const random = createHash('sha256').update(`${partition}`).digest();
    const mean = writesTo(partition) / 3;
    const owners = [0, 1, 2].map((at) => {
      // The sum of eight random bytes is about normal, with this mean and deviation.
      const normal = (random.subarray(8 * at, 8 * at + 8).reduce((sum, byte) => sum + byte) - 1020) / 209;
      const last = Math.round(mean + normal * Math.sqrt(mean));
      return last < 1 ? [] : [{ actor: actor(1 + ((partition + at) % nodes)), runs: [1, last] }];
    });
    return owners.reduce<DotSet>(union, []);
  });
}

it.each([
  [4096, 3, 5, HEADER_CHARS_MAX],
  [4096, 3, 100, 16_000],
  [4096, 3, 2500, 16_000],
  [4096, 5, 100, 16_000],
  [2048, 3, 2500, HEADER_CHARS_MAX],
  [1024, 3, 1_000_000, HEADER_CHARS_MAX],
])('%i partitions on %i nodes with %i writes each fit %i characters', (partitions, nodes, writes, charsMax) => {
  const clocks = clocksAfter(partitions, nodes, () => writes);
  const cursor = sealFeedCursor('b', clocks, macOf);
  expect(cursor.length).toBeLessThan(charsMax);

  expect(openFeedCursor('b', cursor, macOf)).toEqual(clocks);
});

it('hot partitions do not lengthen the counters of the others', () => {
  const clocks = clocksAfter(4096, 3, (partition) => (partition % 500 === 0 ? 1e9 : 10));
  expect(sealFeedCursor('b', clocks, macOf).length).toBeLessThan(HEADER_CHARS_MAX);
});
