import fc from 'fast-check';
import { expect, it } from 'vitest';
import { objectKey, partition } from '../../../core/ids.ts';
import { parseRecord, recordOf } from './expiry-records.ts';

it('a record has its time as ten digits in base 36, and is read back', () => {
  const anyMs = fc.oneof(fc.nat(), fc.integer({ min: 1e12, max: 1e13 }), fc.integer({ min: 0, max: 36 ** 10 - 1 }));
  const key = objectKey('b', 'a/b');
  fc.assert(
    fc.property(anyMs, fc.nat(1023).map(partition), (dueMs, at) => {
      const record = recordOf(at, key, dueMs);
      expect(record).toBe(`due/${dueMs.toString(36).padStart(10, '0')}/${at}/${key}`);
      expect(parseRecord(record)).toEqual({ record, dueMs, partition: at, key });
    }),
  );
});
