import { expect, it, onTestFinished, vi } from 'vitest';
import { UpdateQueues } from './update-queues.ts';

it('updates of a key take turns, which a hanging or aborted one does not hold up for ever', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [queues, aborter] = [new UpdateQueues(), new AbortController()];
  const ends = new Map<string, () => void>();
  for (const name of ['hanging', 'aborted', 'second', 'third'])
    void queues.takeTurn('k', name === 'aborted' ? aborter.signal : undefined).then((end) => ends.set(name, end));
  const begunAfter = (ms: number) => vi.advanceTimersByTimeAsync(ms).then(() => [...ends.keys()].join());
  expect(await begunAfter(4000)).toBe('hanging');
  aborter.abort();
  expect(await begunAfter(0)).toBe('hanging,aborted');
  expect(await begunAfter(1000)).toBe('hanging,aborted,second');
  ends.get('hanging')?.();
  expect(await begunAfter(0)).toBe('hanging,aborted,second');
  ends.get('second')?.();
  expect(await begunAfter(0)).toBe('hanging,aborted,second,third');
  ends.get('third')?.();
  expect([queues.isContended('k'), vi.getTimerCount()]).toEqual([false, 0]);
});
