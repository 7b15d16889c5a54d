import { afterEach, beforeEach, describe, expect, it, test } from 'vitest';
import { startHttp, type TestServer } from '../../test/support/http-server.ts';
import { ManualClock } from '../../test/support/manual-clock.ts';
import { acquirePermit, ConcurrencyLimit, Semaphore, WriteThrottle } from './load-limits.ts';
import { MemoryStore } from './memory-store.ts';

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

describe('the pace of batches', () => {
  let clock: ManualClock;
  let bytesPerS: number;
  let pace: WriteThrottle;
  /** When each batch was started, in ms, and its number. */
  let begun: string[];
  beforeEach(() => {
    clock = new ManualClock();
    bytesPerS = 1000;
    pace = new WriteThrottle(clock, () => bytesPerS);
    begun = [];
  });

  async function begin(number: number, bytes: number): Promise<void> {
    await pace.take(bytes);
    begun.push(`${clock.monotonicMs()}: ${number}`);
  }

  async function pass(ms: number): Promise<void> {
    for (let i = 0; i < ms; i += 10) {
      clock.advance(10);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  it('keeps them to the rate of the store, in their order', async () => {
    const batches = [1, 2, 3].map((number) => begin(number, 50));
    await batches[0];
    await pass(200);
    await begin(4, 50);
    expect(begun).toEqual(['0: 1', '50: 2', '100: 3', '200: 4']);
  });

  it('does not matter while the store takes whatever comes', () => {
    bytesPerS = Number.POSITIVE_INFINITY;
    for (let i = 0; i < 100; i++) expect(pace.take(1e6)).toBeUndefined();
  });

  it('lets some through even if the store takes nothing, and refuses those that would wait for too long', async () => {
    bytesPerS = 0;
    for (let number = 1; number <= 11; number++) void begin(number, 50);
    expect(() => pace.take(50)).toThrow(
      expect.objectContaining({
        code: 'overloaded',
        details: { outcome: 'not_applied', retryable: true, retryAfterS: 1 },
      }),
    );
    await pass(1000);
    expect(begun.slice(-2)).toEqual(['900: 10', '1000: 11']);
  });
});

describe('while the disk is behind', () => {
  let edge: TestServer;
  afterEach(() => edge.server.close());

  it('batches of writes wait, others and single writes do not', async () => {
    const clock = new ManualClock();
    edge = await startHttp(new MemoryStore(), {}, { clock, writeRate: () => 0 });
    const batch = async (op: string): Promise<number> => {
      const items = [op === 'put' ? { op, key: 'k', value: 'v' } : { op, key: 'k' }];
      const headers = ['Content-Type: application/json'];
      return (await edge.request('POST', '/v1/batch/b', headers, JSON.stringify({ items }))).status;
    };
    expect(await batch('put')).toBe(200);
    let isDone = false;
    const second = batch('put').then((status) => {
      isDone = true;
      return status;
    });
    expect(await batch('get')).toBe(200);
    expect((await edge.request('PUT', '/v1/kv/b/k', [], 'v')).status).toBe(204);
    expect(isDone).toBe(false);
    clock.advance(100);
    expect(await second).toBe(200);
  });
});
