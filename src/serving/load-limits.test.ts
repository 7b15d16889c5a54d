import { beforeEach, expect, it, test } from 'vitest';
import { ManualClock } from '../../test/support/manual-clock.ts';
import { Semaphore } from '../core/semaphore.ts';
import { acquirePermit, ConcurrencyLimit } from './load-limits.ts';

const MOST = 1000;
/** The delay of every timer. */
let lateMs = 0;
/** Requests that are being served or queued. */
let inFlight = 0;
let begun = 0;
let rejected = 0;
let clock: ManualClock;
let limit: ConcurrencyLimit;

beforeEach(() => {
  lateMs = 0;
  inFlight = 0;
  begun = 0;
  rejected = 0;
  clock = new ManualClock();
  limit = newLimit(MOST);
});

function newLimit(most: number): ConcurrencyLimit {
  const lateClock = {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs(),
    after: (delayMs: number, task: () => void) => clock.after(delayMs + lateMs, task),
  };
  return new ConcurrencyLimit(lateClock, most, () => inFlight);
}

function ask(requests: number): void {
  const ended = (): void => {
    inFlight--;
    rejected++;
  };
  for (let i = 0; i < requests; i++) {
    inFlight++;
    const turn = limit.admit();
    if (turn === undefined) begun++;
    else turn.then(() => begun++, ended);
  }
}

/** Ends this many of the requests that were started. */
function answer(requests: number): void {
  for (let i = 0; i < requests; i++) {
    inFlight--;
    limit.admitWaiting();
  }
}

/** Lets promise callbacks run after each step, as with a real clock. */
async function pass(ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 10) {
    clock.advance(Math.min(10, left));
    await Promise.resolve();
  }
}

/** Sends far more requests than can be served, for this long. */
async function flood(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 60) {
    ask(400);
    await pass(60);
    answer(20);
  }
}

test('a few dozen clients that send one request after another never wait, however late the event loop is', async () => {
  lateMs = 500;
  for (let round = 1; round <= 20; round++) {
    ask(32);
    expect(begun).toBe(32 * round);
    await pass(1000);
    answer(32);
  }
});

test('while the event loop is in time, all requests of a burst begin within a few looks', async () => {
  ask(900);
  expect(begun).toBe(32);
  await pass(60);
  expect(begun).toBe(900);
});

test('while it is late, the others wait, and are refused after a second', async () => {
  lateMs = 50;
  ask(400);
  await pass(960);
  expect([begun, rejected]).toEqual([32, 0]);
  await pass(100);
  expect([begun, rejected]).toEqual([32, 368]);
});

test('those that wait begin in the order in which they came, as others end', async () => {
  lateMs = 50;
  ask(40);
  for (let i = 1; i <= 8; i++) {
    answer(1);
    await pass(10);
    expect(begun).toBe(32 + i);
  }
  await pass(1000);
  expect(rejected).toBe(0);
});

test('bursts that are worked off in time are never refused, however many come one after another', async () => {
  lateMs = 50;
  for (let burst = 1; burst <= 50; burst++) {
    ask(200);
    while (inFlight > 0) {
      answer(Math.min(inFlight, 20));
      await pass(20);
    }
    expect([begun, rejected]).toEqual([200 * burst, 0]);
    await pass(60);
  }
});

test('clients that send one request after another are never refused while each is served in time, though others always wait', async () => {
  lateMs = 50;
  ask(500);
  for (let passed = 0; passed < 20_000; passed += 20) {
    answer(20);
    ask(20);
    await pass(20);
  }
  expect(rejected).toBe(0);
  expect(begun).toBeGreaterThan(19_000);
});

test('one pause refuses nothing, however long it was', async () => {
  ask(400);
  lateMs = 60_000;
  await pass(10);
  await pass(60_000);
  lateMs = 0;
  await pass(400);
  expect([begun, rejected]).toEqual([400, 0]);
});

test('once requests have waited for long, the next are refused within a look or two', async () => {
  lateMs = 50;
  await flood(1000);
  expect(limit.limit).toBe(32);
  ask(400);
  await pass(120);
  expect(inFlight).toBe(32);
});

test('in an overload, moments in time let in only a few more', async () => {
  lateMs = 50;
  await flood(1000);
  lateMs = 0;
  for (let i = 0; i < 10; i++) {
    ask(100);
    await pass(10);
  }
  expect(limit.limit).toBeGreaterThan(32);
  expect(limit.limit).toBeLessThan(40);
});

test('it is over as soon as nobody waits', async () => {
  lateMs = 50;
  await flood(1000);
  answer(inFlight);
  await pass(60);
  expect(limit.limit).toBe(MOST);
  const before = rejected;
  ask(200);
  await pass(180);
  expect(rejected).toBe(before);
});

test('a small limit stays as it is', async () => {
  limit = newLimit(4);
  ask(4);
  await pass(1000);
  expect([begun, limit.limit]).toEqual([4, 4]);
});

test('a node without requests is not woken', async () => {
  expect(clock.waiting).toBe(0);
  ask(1);
  answer(1);
  await pass(100);
  expect(clock.waiting).toBe(0);
});

/** Runs everything that does not wait for a timer. */
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

it('each waits for its turn, which others get after a while', async () => {
  const clock = new ManualClock();
  const semaphore = new Semaphore(1);
  const ends: (() => void)[] = [];
  for (let i = 0; i < 4; i++) void acquirePermit(semaphore, clock).then((end) => ends.push(end));
  await settle();
  expect(ends).toHaveLength(1);
  ends[0]?.();
  await settle();
  expect(ends).toHaveLength(2);
  // The second exceeds its time, and lets the third start.
  clock.advance(500);
  await settle();
  expect(ends).toHaveLength(3);
  // Releasing a permit twice must not yield a second one.
  for (const end of [...ends.slice(0, 2), ...ends.slice(0, 2)]) end();
  await settle();
  expect(ends).toHaveLength(3);
});
