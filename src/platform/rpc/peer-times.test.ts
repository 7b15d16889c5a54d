import fc from 'fast-check';
import { expect, it } from 'vitest';
import { nodeId } from '../../core/ids.ts';
import { PeerTimes } from './peer-times.ts';

const peer = nodeId('b');
/** The peer's clock minus this node's. */
const OFFSET_MS = 7_000_000;

it('never takes the peer for later than it is, however long heartbeats were under way', () => {
  const delays = fc.array(fc.nat(20_000), { minLength: 1, maxLength: 60 });
  fc.assert(
    fc.property(delays, fc.nat(10_000), (delays, laterMs) => {
      const times = new PeerTimes();
      let nowMs = 30_000;
      for (const delayMs of delays) times.heard(peer, nowMs++ - delayMs + OFFSET_MS, nowMs - 1);
      const told = times.of(peer, nowMs + laterMs) ?? Number.NaN;
      expect(told).toBeLessThanOrEqual(nowMs + laterMs + OFFSET_MS);
      // The least delayed of the last heartbeats is the most accurate.
      expect(nowMs + laterMs + OFFSET_MS - told).toBe(Math.min(...delays.slice(-16)));
    }),
  );
});

it('knows nothing of a peer that has not told its time, or may have another process since', () => {
  const times = new PeerTimes();
  expect(times.of(peer, 5)).toBeUndefined();
  times.heard(peer, 100, 50);
  expect(times.of(peer, 60)).toBe(110);
  times.forget(peer);
  expect(times.of(peer, 60)).toBeUndefined();
});
