import fc from 'fast-check';
import { expect, it } from 'vitest';
import { asBefore050 } from '../../../../test/support/legacy-receipts.ts';
import { ballot, put, remove, versionBy } from '../../../../test/support/paxos.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, timestampAt } from '../../../core/causality/timestamp.ts';
import { inheritedReceipts, receiptLogOf, receiptsIn } from './linearizable-receipts.ts';
import { reproposedVersion } from './linearizable-write.ts';
import { Origins } from './origins.ts';
import { VersionChain } from './version-chain.ts';

const at = (ms: number) => ballot(timestampAt(ms));
const first = versionBy(put('a'), at(5));
const second = versionBy(put('b'), at(7000), first);
const third = versionBy(remove('c'), at(7001), second);
const timestampsOf = (version: Sibling) => receiptsIn(version).map(({ timestamp }) => timestamp);

it('tell when each write was taken', () => {
  expect(timestampsOf(third)).toEqual([timestampAt(7001), timestampAt(7000), timestampAt(5)]);
  expect(receiptsIn(third).map(({ idempotencyKey }) => idempotencyKey)).toEqual(['c', 'b', 'a']);
});

it('stay as they are when an expired value ends', () => {
  const short = versionBy(put('s', { ttlMs: 10 }), at(5));
  const ended = { dot: short.dot, version: reproposedVersion(short, at(9000), 9000) };
  expect(timestampsOf(ended)).toEqual([timestampAt(5)]);
});

it('are passed on from version to version, whatever has made the version before', () => {
  const step = fc.record({
    ms: fc.integer({ min: -3000, max: 9000 }),
    name: fc.string({ unit: 'grapheme', maxLength: 9 }),
    writes: fc.constantFrom(1, 1, 1, 1, 2, 12),
    again: fc.constantFrom(false, false, false, true),
    isBefore050: fc.constantFrom(false, false, false, false, true),
  });
  fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 25 }), (steps) => {
      let current: Sibling | undefined;
      let [timestamp, nowMs] = [1, 10_000];
      for (const { ms, name, writes, again, isBefore050 } of steps) {
        nowMs += Math.abs(ms);
        const by = ballot(Math.max(timestampAt(nowMs + Math.min(0, ms)), timestamp));
        timestamp = by.timestamp + 100;
        const earlier = inheritedReceipts(receiptLogOf(current));
        const chain = new VersionChain(
          current,
          by,
          { actor: by.actor, counter: by.timestamp },
          nowMs,
          Origins.of(current, NO_TIMESTAMP),
        );
        const names = Array.from({ length: writes }, (_, i) => `${name}-${i}`);
        for (const one of names) chain.write(put(one), undefined);
        const next = chain.toProposal();
        const { receipts, roundSize } = receiptLogOf(next);
        expect(receipts.slice(0, writes).map(({ idempotencyKey }) => idempotencyKey)).toEqual(names.toReversed());
        expect([receipts.slice(writes), roundSize]).toEqual([earlier, writes]);
        current = again ? { ...next, version: reproposedVersion(next, at(nowMs + 1), nowMs) } : next;
        if (isBefore050) current = { ...current, version: asBefore050(current.version) };
        expect(receiptLogOf(current)).toMatchObject({ receipts, roundSize });
      }
    }),
  );
});
