import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { benchmarked } from '../../../test/support/benchmarked.ts';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { nodeId } from '../../core/ids.ts';
import { PendingCalls } from './pending-calls.ts';

const [A, B] = [nodeId('a'), nodeId('b')];
const pendingCalls = () => new PendingCalls<string>(new ManualClock(), 1_000_000, 'timeout', () => {});

describe('pending calls', () => {
  test('each is found by its peer and id, once, in whatever order answers come and however many calls have passed it', () => {
    const steps = fc.array(fc.record({ ahead: fc.nat(9000), take: fc.nat(20) }), { maxLength: 200 });
    fc.assert(
      fc.property(steps, (taken) => {
        const calls = pendingCalls();
        const expected = new Map<number, () => void>();
        let id = 0;
        for (const { ahead, take } of taken) {
          id += 1 + ahead;
          const done = () => {};
          calls.add(A, id, 100, done);
          expected.set(id, done);
          const other = [...expected.keys()][take] ?? -1;
          expect(calls.take(B, other)).toBeUndefined();
          expect(calls.take(A, other)).toBe(expected.get(other));
          expected.delete(other);
          expect(calls.take(A, other)).toBeUndefined();
          expect(calls.size).toBe(expected.size);
        }
      }),
    );
  });

  test('fail in the order of their ids, and only those to the peer', () => {
    const calls = pendingCalls();
    const failed: number[] = [];
    const ids = [1, 2, 5000, 5001, 9000];
    for (const id of ids) calls.add(A, id, 100, () => failed.push(id));
    calls.add(B, 9001, 100, () => failed.push(9001));
    calls.failAll(A, 'disconnected');
    expect(failed).toEqual(ids);
    expect(calls.size).toBe(1);
  });

  test('are forgotten once they are answered', () => {
    setFlagsFromString('--expose-gc');
    const gc: (options?: { type: 'minor' }) => void = runInNewContext('gc');
    const calls = pendingCalls();
    let id = 0;
    const pass = (count: number): void => {
      for (const end = id + count; id < end; id++) {
        const payload = new Array(1000).fill(id);
        calls.add(A, id, 100, () => payload.length);
        calls.take(A, id - 32);
      }
    };
    pass(100);
    const payloadBytes = 8000;
    gc();
    const before = process.memoryUsage().heapUsed;
    pass(2000);
    gc({ type: 'minor' });
    const survivors = (process.memoryUsage().heapUsed - before) / payloadBytes;
    benchmarked('payloads of 2,000 answered calls that survive a minor collection', survivors, 500);
    expect([calls.take(A, id - 33), calls.take(A, id - 32)]).toEqual([undefined, expect.anything()]);
  });
});

test('does not blame the peer for the timeout of long work', () => {
  const clock = new ManualClock();
  const events: string[] = [];
  const calls = new PendingCalls(clock, 10, 'timeout', (peer) => events.push(peer));
  calls.add(nodeId('busy'), 1, 2000, (outcome) => events.push(outcome), true);
  calls.add(nodeId('silent'), 2, 2000, (outcome) => events.push(outcome));
  clock.advance(2000);
  expect(events).toEqual(['silent', 'timeout', 'timeout']);
});
