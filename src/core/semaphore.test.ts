import { expect, it } from 'vitest';
import { Semaphore } from './semaphore.ts';

it('starts work in order and skips cancelled work, also after its queue was empty', () => {
  const semaphore = new Semaphore(1);
  for (let round = 0; round < 3; round++) {
    const started: string[] = [];
    const work = (name: string) => ({ start: () => started.push(name) });
    const cancelled = work('cancelled');
    for (const one of [work('a'), cancelled, work('b'), work('c')]) semaphore.acquire(one);
    expect(started).toEqual(['a']);
    semaphore.waiting.delete(cancelled);
    for (let i = 0; i < 3; i++) semaphore.release();
    expect(started).toEqual(['a', 'b', 'c']);
  }
});

it('starts work that needs several permits once all are free, and nothing before it', () => {
  const semaphore = new Semaphore(4);
  const started: string[] = [];
  const work = (name: string, permits: number) => ({ permits, start: () => started.push(name) });
  for (const one of [work('a', 2), work('b', 1), work('c', 3), work('d', 1)]) semaphore.acquire(one);
  semaphore.release(1);
  expect(started).toEqual(['a', 'b']);
  semaphore.release(2);
  expect(started).toEqual(['a', 'b', 'c', 'd']);
});
