import { expect, it } from 'vitest';
import { dot } from '../../../../test/support/causality.ts';
import { openTestStore } from '../../../../test/support/storage.ts';
import { NO_TIMESTAMP, timestampAt } from '../../../core/causality/timestamp.ts';
import { objectKey, partition } from '../../../core/ids.ts';
import { encodeVersion } from '../../../core/versions/version.ts';
import { RetainedData } from './retained-data.ts';

it('counts nothing for an expired entry that cannot be decoded (isolate-damage)', async () => {
  const { store } = await openTestStore();
  const head = { timestamp: timestampAt(1000), expiresMs: 2000, isTombstone: false, crdtTag: 'set' } as const;
  const version = encodeVersion({ ...head, receipts: [], contentType: '', meta: [], value: Uint8Array.of(0) });
  const retained = new RetainedData({
    store,
    siblingsOf: () => [{ dot: dot('1.1.1'), version }],
    lwwUntil: () => NO_TIMESTAMP,
    nowMs: () => 60_000,
    onExpiredBytes: () => {},
  });
  expect(retained.update(partition(0), objectKey('b', 'k'))).toEqual({ bytes: 0, expiredBytes: 0 });
});
