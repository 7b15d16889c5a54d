import { expect, it } from 'vitest';
import { ByteWriter } from '../../../core/bytes.ts';
import { actorOf } from '../../../core/causality/dot.ts';
import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import { logIndex, memberNumber, objectKey, partition } from '../../../core/ids.ts';
import { type Change, readChanges, writeChange, writeTime, writeTimestamp } from './change-format.ts';

const dots = [{ actor: actorOf(memberNumber(1), logIndex(2)), counter: 3 }];
const place = { partition: partition(7), key: objectKey('b', 'k'), dots };
const CHANGES: readonly Change[] = [
  { kind: 'object', ...place, object: Buffer.from('v') },
  { kind: 'object', ...place, object: undefined },
  { kind: 'splice', ...place, from: 1, removed: 2, inserted: Buffer.from('i') },
  { kind: 'meta', changes: [{ key: 'm', value: Buffer.from('v') }] },
  { kind: 'meta', changes: [{ key: 'm', value: undefined }] },
  { kind: 'clock', partition: partition(7), dots: dotSetOf(dots) },
  { kind: 'new-clock', partition: partition(7), causalClock: dotSetOf(dots) },
  { kind: 'delete-request', key: place.key },
  { kind: 'mark', ...place, cause: 'upkeep' },
  { kind: 'mark', ...place, cause: 'undo', undo: '0123456789abcdef' },
];
/** Followers' folders have these bytes, so they must stay readable. */
const STORED =
  '00ac0201070362006b01010203017602070362006b0101020303070362006b010102030102016904016d017605016d06070101020203000707010102020300080362006b0a070362006b01010203000a070362006b01010203031030313233343536373839616263646566';

it('reads and writes the stored form of each change', () => {
  const out = new ByteWriter();
  writeTime(out, 300);
  for (const change of CHANGES) writeChange(out, change);
  expect(Buffer.from(out.view()).toString('hex')).toBe(STORED);
  expect(readChanges(Buffer.from(STORED, 'hex'))).toEqual(CHANGES.map((change) => ({ ms: 300, timestamp: 0, change })));
});

it('reads and writes the stored form of timestamps', () => {
  const out = new ByteWriter();
  const change: Change = { kind: 'meta', changes: [{ key: 'm', value: undefined }] };
  const [first, second] = [300 as Timestamp, 301 as Timestamp];
  writeTimestamp(out, first, NO_TIMESTAMP);
  writeChange(out, change);
  writeTimestamp(out, second, first);
  writeChange(out, change);
  expect(Buffer.from(out.view()).toString('hex')).toBe('09ac0205016d090105016d');
  expect(readChanges(out.copy())).toEqual([300, 301].map((timestamp) => ({ ms: 0, timestamp, change })));
});
