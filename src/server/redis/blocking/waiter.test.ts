import { expect, it } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { Failure } from '../protocol/reply.ts';
import { Waiter } from './waiter.ts';

const ITEM = ['key', 'item'];
const newQueue = () => ({ changed() {}, leave() {} });

it.each(['TRYAGAIN', 'ERR'])(
  'gets the item that is being taken at its timeout, despite %s of another key',
  async (code) => {
    const clock = new ManualClock();
    const waiter = new Waiter({ timeoutMs: 100, clock, check() {}, onDone() {} });
    const [full, empty] = [newQueue(), newQueue()];
    waiter.begin([full, empty]);
    waiter.offer(empty, null);
    expect(waiter.offer(full, ITEM)).toBe(true);
    clock.advance(100);
    waiter.onKeyFailed(new Failure(`${code} the owners cannot be reached`));
    waiter.serve(ITEM);
    expect(await waiter.reply).toBe(ITEM);
  },
);
