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
