import { expect, it } from 'vitest';
import { dot, key, p1 } from '../../../../test/support/storage.ts';
import { EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { epoch } from '../../../core/ids.ts';
import { RecentDeltas } from './recent-deltas.ts';

it("keeps deltas exactly, and outside Node's buffer pool, whose slabs they would keep alive", () => {
  const [deltas, address] = [new RecentDeltas(), { epoch: epoch(1), partition: p1, key: key('k') }];
  const version = Uint8Array.from({ length: 256 }, (_, byte) => byte);
  const slabs = new Set<ArrayBufferLike>();
  for (let i = 1; i <= 500; i++) {
    deltas.add(address, { siblings: [{ dot: dot(i), version }], context: EMPTY_DOTS }, [dot(i)]);
    slabs.add(Buffer.allocUnsafe(1).buffer);
  }
  expect(slabs.size).toBeLessThanOrEqual(2);
  expect([...(deltas.merged(address, [dot(7)])?.container.siblings[0]?.version ?? [])]).toEqual([...version]);
});
