import fc from 'fast-check';
import { expect, it } from 'vitest';
import { actor, floor } from '../../test/support/causality.ts';
import { type DotSet, dotSetOf, union } from '../core/causality/dot-set.ts';
import { tokenMacs } from '../system/token-mac.ts';
import { openFeedCursor, sealFeedCursor } from './cursors.ts';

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

it('a cursor that release 0.3.0 gave out still says where its reader is', () => {
  const clocks = [[...floor(1, 3), { actor: actor(2, 5), runs: [1, 7, 9, 9] }], undefined, []];
  expect(openFeedCursor('b', 'RgMBAgEDAAIFBQYCAAABAN43oP6_xMgOJerIAXlsPlU', macOf)).toEqual(clocks);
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
