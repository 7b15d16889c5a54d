import { describe, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { TickBudget } from '../../../platform/scheduling/tick-budget.ts';
import { AdmissionControl } from './admission-control.ts';
import {
  batchDemand,
  commandsDemand,
  costOfBytes,
  type Demand,
  itemsDemand,
  keyDemand,
  smallBatchDemand,
  transactionDemand,
} from './demand.ts';
import { GIVE_UP_MS } from './flow.ts';
import { POLL_MS } from './loop-monitor.ts';
import { LEASE_MS } from './seats.ts';
import { sharedAmong } from './shared-permit.ts';
import type { NewRequest, Permit } from './work.ts';

/** A node on virtual time. One in `lateEvery` polls is `lateMs` late, which by default leaves it the fewest seats. */
function startNode({ lateMs = 30, idleShare = 0, peerMs = 0, requestsMax = 4096, lateEvery = 1 } = {}) {
  let polls = 0;
  const time = new ManualClock();
  let pausedMs = 0;
  const noted = new Set<string>();
  const control = new AdmissionControl({
    clock: {
      wallMs: () => 0,
      monotonicMs: () => time.monotonicMs() + pausedMs,
      after: (ms, task) => time.after(ms === POLL_MS && polls++ % lateEvery === 0 ? ms + lateMs : ms, task),
    },
    tickBudget: new TickBudget(time),
    waits: { idleMs: () => idleShare * time.monotonicMs(), nearestPeerMs: () => peerMs },
    throttled: { note: (bucket, kind, event) => void noted.add(`${bucket} ${kind} ${event}`) },
    requestsMax,
  });

  /** Each of its requests runs for `workMs`. */
  function client(demand: Demand, workMs: number, options: Partial<NewRequest> & { measuredCost?: number } = {}) {
    const self = { waitsMs: [] as number[], rejected: 0, send, keepSending, sendEvery };
    function send(count = 1, next = () => {}) {
      const sentMs = time.monotonicMs();
      const start = (permit: Permit): void => {
        self.waitsMs.push(time.monotonicMs() - sentMs);
        time.after(workMs, () => {
          permit.release(options.measuredCost);
          permit.end();
          next();
        });
      };
      const reject = (): void => {
        self.rejected++;
        time.after(1, next);
      };
      const timeouts = { timeoutMs: () => undefined, defaultTimeoutMs: 40_000 };
      const request = { start, reject, ...timeouts, unseenMs: 0, isClientClosed: () => false, ...options };
      for (let i = 0; i < count; i++) {
        const permit = control.tryAdmit(demand);
        if (permit === undefined) control.queueRequest(demand, request);
        else request.start(permit);
      }
    }
    function keepSending(connections: number): void {
      send(connections, () => keepSending(1));
    }
    function sendEvery(ms: number, count = 1): void {
      send(count);
      time.after(ms, () => sendEvery(ms, count));
    }
    return self;
  }

  async function pass(ms: number): Promise<void> {
    for (let i = 0; i < ms; i++) {
      time.advance(1);
      for (let microtask = 0; microtask < 3; microtask++) await undefined;
    }
  }
  const pause = (ms: number): void => {
    pausedMs += ms;
  };
  return { control, client, pass, pause, noted, time };
}

const listing = (bucket: string, cost: number): Demand => ({ bucket, kind: 'listings', cost });

describe('turns', () => {
  test('flows get equal shares of the cost, whatever their connections and the cost of one request', async () => {
    const { client, pass } = startNode();
    const [heavy, light] = [client(listing('a', 96), 5), client(listing('b', 32), 5)];
    heavy.keepSending(15);
    light.keepSending(3);
    await pass(2000);
    expect(light.waitsMs.length / heavy.waitsMs.length / 3).toBeCloseTo(1, 1);
  });

  test('beside a flood, a modest flow waits only for the next free seat, and the flood gets all rejections', async () => {
    const { client, pass, noted } = startNode();
    const [greedy, modest] = [client(keyDemand('greedy'), 20), client(keyDemand('modest'), 20)];
    greedy.keepSending(3000);
    modest.sendEvery(7);
    await pass(2000);
    expect(modest.waitsMs.length).toBeGreaterThan(280);
    expect(Math.max(...modest.waitsMs)).toBeLessThanOrEqual(20);
    expect([...noted]).toEqual(['greedy keys delayed', 'greedy keys rejected']);
  });

  test('beside a client with 500 flows, a modest one waits about as long as in a single queue', async () => {
    const { client, pass } = startNode();
    for (let i = 0; i < 500; i++) client(keyDemand(`greedy${i}`), 10).keepSending(1);
    const modest = client(keyDemand('modest'), 10);
    modest.sendEvery(16);
    await pass(3000);
    // 32 seats serve 500 requests in 156 ms.
    expect(Math.max(...modest.waitsMs)).toBeLessThan(200);
    expect(modest.waitsMs.length).toBeGreaterThan(170);
  });

  test.each([
    ['a few keys do not wait for batches', itemsDemand('b', 1, 1000), itemsDemand('b', 1, 32), 0],
    ['one key waits only for the next seat beside requests for 32', itemsDemand('b', 1, 32), keyDemand('b'), 20],
  ])('in one bucket, %s', async (_, greedy, demand, waitMsMax) => {
    const { client, pass } = startNode();
    client(greedy, 20).keepSending(2000);
    const modest = client(demand, 5);
    modest.sendEvery(10);
    await pass(500);
    expect(modest.waitsMs.length).toBeGreaterThan(45);
    expect(Math.max(...modest.waitsMs)).toBeLessThanOrEqual(waitMsMax);
  });

  test.each([listing('b', 96), keyDemand('b', 1 << 20), batchDemand('b', 1 << 20)])(
    'a small request does not wait for $kind of its own bucket',
    async (demand) => {
      const { client, pass } = startNode();
      client(demand, 50).keepSending(100);
      const modest = client(keyDemand('b'), 5);
      modest.sendEvery(10);
      await pass(200);
      expect(modest.waitsMs).toEqual(Array(21).fill(0));
    },
  );

  test('a flow pays for the large values that it reads', async () => {
    const { client, pass } = startNode();
    const [large, small] = [
      client(keyDemand('a'), 10, { measuredCost: costOfBytes(1 << 20) }),
      client(keyDemand('b'), 10),
    ];
    for (const one of [large, small]) one.keepSending(40);
    await pass(900);
    expect(small.waitsMs.length / large.waitsMs.length).toBeGreaterThan(25);
  });

  test('items start in order, before later requests, and are never rejected', async () => {
    const { control, client, pass, time } = startNode();
    const started: (number | string)[] = [];
    client(listing('other', 32), 5).send();
    await pass(1);
    client(batchDemand('b', 0), 0, { start: () => started.push('next batch') }).send();
    for (let i = 0; i < 1000; i++) {
      const start = (permit: Permit): void => {
        started.push(i);
        time.after(200, () => permit.release());
      };
      control.schedule(itemsDemand('b', 1, 1000), { start }, 0);
    }
    await pass(4000);
    expect(started).toEqual([...Array(1000).keys(), 'next batch']);
  });
});

describe('seats', () => {
  test('that items share are freed item by item, so a slow one keeps only its own', async () => {
    const { control } = startNode();
    const demand = itemsDemand('b', 64, 1000);
    const permit = control.tryAdmit(demand);
    const shared = permit && sharedAmong(64, permit);
    expect([shared !== undefined, control.tryAdmit(demand)]).toEqual([true, undefined]);
    for (let item = 1; item < 64; item++) shared?.release();
    await undefined;
    expect(control.tryAdmit(demand)).toBeDefined();
  });

  test.each([
    ['a flow that is alone gets the whole node', ['a'], {}, true],
    ['flows that wait for a slow disk are not limited', ['a', 'b'], { idleShare: 0.9 }, true],
    ['nor are those that wait for far peers', ['a', 'b'], { peerMs: 50 }, true],
    ['flows that share a busy node are', ['a', 'b'], {}, false],
  ])('%s', async (_, buckets, waits, isUnlimited) => {
    const { client, pass } = startNode({ lateMs: 8, ...waits });
    const clients = buckets.map((bucket) => client(keyDemand(bucket), 100));
    for (const one of clients) one.keepSending(100);
    await pass(2000);
    for (const { waitsMs } of clients) expect(Math.max(...waitsMs.slice(-100)) < 20).toBe(isUnlimited);
  });

  test.each([
    [0, 0, 1],
    [8, 0, 1],
    [8, 10, 3],
  ])(
    'with polls %i ms late and links of %i ms, %i lone large values start, not a burst',
    async (lateMs, peerMs, count) => {
      const { client, pass } = startNode({ lateMs, peerMs });
      const large = client(keyDemand('b', 1e6), 500);
      large.send(16);
      await pass(200);
      expect(large.waitsMs).toHaveLength(count);
    },
  );

  test('work that hangs loses its seats, and does not free them a second time', async () => {
    const { client, pass } = startNode({ lateMs: 0, requestsMax: 4 });
    client(keyDemand('b'), LEASE_MS + 50).send(4);
    const later = client(keyDemand('b'), 1000);
    later.send(8);
    await pass(LEASE_MS + 100);
    expect(later.waitsMs).toEqual(Array(4).fill(LEASE_MS));
  });

  test('beside steady traffic, a large value of 40 ms takes all bulk seats for 120 ms', async () => {
    const { client, pass } = startNode();
    const large = client(keyDemand('b', 1 << 20), 40);
    client(keyDemand('other'), 1).sendEvery(5);
    large.keepSending(8);
    await pass(1000);
    const { length } = large.waitsMs;
    await pass(1200);
    expect(large.waitsMs.length - length).toBe(10);
  });

  test.each([itemsDemand('b', 1, 1000), keyDemand('b', 1 << 20)])(
    '$kind give way to steady traffic, but hardly to a trickle',
    async (demand) => {
      const startsBeside = async (intervalMs: number) => {
        const { client, pass } = startNode({ lateMs: 8 });
        const bulk = client(demand, 30);
        bulk.keepSending(200);
        client(keyDemand('other'), 1).sendEvery(intervalMs);
        await pass(4000);
        return bulk.waitsMs.length;
      };
      const alone = await startsBeside(10_000);
      expect((await startsBeside(250)) / alone).toBeGreaterThan(0.8);
      expect((await startsBeside(40)) / alone).toBeLessThan(0.6);
    },
  );

  test('the turns in which its own short batches are parsed do not make a bulk load give way', async () => {
    const { client, pass } = startNode({ lateMs: 8 });
    const items = client(itemsDemand('b', 1, 1000), 30);
    items.keepSending(200);
    client(smallBatchDemand('b', 100_000) as Demand, 1).sendEvery(20);
    await pass(1000);
    expect(Math.max(...items.waitsMs.slice(-100))).toBe(0);
  });

  test('on a busy node, slow bulk work keeps its seats although some polls are punctual', async () => {
    const { client, pass } = startNode({ lateEvery: 2 });
    const large = client(listing('b', 64), 3 * LEASE_MS);
    large.send(2);
    await pass(900);
    expect(large.waitsMs).toEqual([0, 3 * LEASE_MS]);
  });

  describe('on an idle node whose peers are slow', () => {
    const ITEM = itemsDemand('b', 1, 1000);

    /** The peers finish one piece of work after the other. Returns how long each took, once it had started. */
    async function durationsOf(demand: Demand, count: number, eachMs: number, linkMs = 0) {
      const { control, pass, time } = startNode({ lateMs: 0, idleShare: 0.9, peerMs: linkMs });
      const durationsMs: number[] = [];
      let busyUntilMs = 0;
      const start = (permit: Permit): void => {
        busyUntilMs = Math.max(busyUntilMs, time.monotonicMs()) + eachMs;
        const durationMs = busyUntilMs + 3 * linkMs - time.monotonicMs();
        time.after(durationMs, () => {
          durationsMs.push(durationMs);
          permit.release();
        });
      };
      for (let i = 0; i < count; i++) control.schedule(demand, { start });
      await pass(1.1 * count * eachMs + 10 * linkMs);
      return durationsMs;
    }

    test.each([
      ['items', ITEM, 10_000, 1, 0],
      ['items over long links', ITEM, 20_000, 0.2, 100],
      ['large values', keyDemand('b', 1 << 20), 30, 400, 0],
      ['transactions', transactionDemand('b', 2, 0), 600, 10, 0],
    ])('%s keep the peers busy, and none takes as long as its timeout', async (_, demand, count, eachMs, linkMs) => {
      const durationsMs = await durationsOf(demand, count, eachMs, linkMs);
      expect(durationsMs).toHaveLength(count);
      expect(Math.max(...durationsMs)).toBeLessThan(2000);
    });

    test('transactions that wait for locks hold up no single request of their bucket', async () => {
      const { client, pass } = startNode({ lateMs: 0 });
      client(transactionDemand('b', 2, 0), 1500).send(500);
      await pass(100);
      const single = client(keyDemand('b'), 1);
      single.send();
      await pass(POLL_MS);
      expect(single.waitsMs).toHaveLength(1);
    });

    test('items that hang hold up no other bucket, and their own only for a while', async () => {
      const { client, pass } = startNode({ lateMs: 0 });
      client(ITEM, 60_000).send(512);
      await pass(100);
      const [own, other] = [client(ITEM, 1), client(itemsDemand('other', 1, 1000), 1)];
      own.send();
      other.send();
      await pass(2500);
      expect(other.waitsMs[0]).toBeLessThan(LEASE_MS);
      expect(own.waitsMs).toHaveLength(1);
    });
  });

  test('an idle node sets no timer', async () => {
    const { client, pass, time } = startNode();
    client(keyDemand('b'), 5).send(100);
    await pass(1000);
    expect(time.waiting).toBe(0);
  });
});

describe('rejections', () => {
  test('however short its requests are, a flow starts none in the last tenth of its timeout', async () => {
    const { client, pass } = startNode();
    const burst = client(keyDemand('b', 1 << 20), 10, { timeoutMs: () => 2000 });
    burst.send(300);
    await pass(3000);
    expect(Math.max(...burst.waitsMs)).toBeGreaterThan(1700);
    expect(Math.max(...burst.waitsMs)).toBeLessThan(1850);
  });

  test.each([keyDemand('b'), commandsDemand('b', 2)])(
    'at five times the capacity of $kind, all of it is served promptly',
    async (demand) => {
      const { control, client, pass } = startNode();
      const flood = client(demand, 32);
      flood.sendEvery(1, 5);
      await pass(1500);
      flood.waitsMs.length = 0;
      await pass(960);
      expect(flood.waitsMs.filter((ms) => ms < 50)).toHaveLength(960);
      expect([control.rejected, control.limit]).toEqual([flood.rejected, 32]);
    },
  );

  test('an overload ends once the queue can be served in time, although it never empties', async () => {
    const { client, pass } = startNode();
    const steady = client(keyDemand('b'), 32);
    client(keyDemand('b'), 32).send(3000);
    steady.keepSending(500);
    await pass(3000);
    const { rejected } = steady;
    await pass(2000);
    expect(rejected).toBeGreaterThan(0);
    expect(steady.rejected).toBe(rejected);
  });

  test.each([
    [listing('b', 32), 30],
    [batchDemand('b', 1 << 20), 60],
    [keyDemand('b', 1 << 20), 60],
  ])('$kind may wait for seconds, but not beyond their own limit', async (demand, count) => {
    const { client, pass } = startNode();
    const [patient, hasty] = [client(demand, 50), client(demand, 50, { timeoutMs: () => 200 })];
    patient.send(count);
    hasty.send();
    await pass(3500);
    expect([patient.waitsMs.length, hasty.rejected]).toEqual([count, 1]);
  });

  test.each([
    [keyDemand('b', 1 << 20), 1, 19],
    [batchDemand('b', 1 << 20), 1, 19],
    [keyDemand('b'), 32, 10],
  ])(
    'with a timeout of 2 s, $kind that take 100 ms start for as long as their rule allows',
    async (demand, width, rounds) => {
      const { client, pass } = startNode();
      const burst = client(demand, 100, { timeoutMs: () => 2000 });
      burst.send(30 * width);
      await pass(3000);
      expect(Math.abs(burst.waitsMs.length / width - rounds)).toBeLessThanOrEqual(1);
      expect(burst.rejected).toBe(30 * width - burst.waitsMs.length);
    },
  );

  test('a pause of the process is no overload', async () => {
    const { client, pass, pause } = startNode();
    const burst = client(keyDemand('b'), 20);
    burst.send(500);
    pause(5000);
    await pass(500);
    expect(burst.waitsMs).toHaveLength(500);
  });

  test.each([
    [20, 0],
    [2 * GIVE_UP_MS, 1],
  ])('a half-closed client that would wait for %i ms has %i rejections', async (workMs, rejected) => {
    const { client, pass } = startNode();
    client(keyDemand('b'), workMs).send(32);
    const closed = client(keyDemand('b'), 1, { isClientClosed: () => true });
    closed.send();
    await pass(600);
    expect([closed.rejected, closed.waitsMs.length]).toEqual([rejected, 1 - rejected]);
  });

  test('in an overload, a request that hands its seat to its commands lets no further request in', () => {
    const { control, client, time } = startNode();
    const demand = keyDemand('b');
    const permits = Array.from({ length: 32 }, () => control.tryAdmit(demand));
    let admitted = 0;
    const start = (permit: Permit): void => {
      admitted++;
      permit.release();
      control.schedule(demand, { start() {} });
    };
    client(demand, 0, { isClientClosed: () => true, unseenMs: GIVE_UP_MS }).send();
    client(demand, 0, { start }).send(100);
    time.advance(1);
    permits[0]?.release();
    expect(admitted).toBe(1);
  });

  test('the backlog of a flow is limited more strictly beside another flow', async () => {
    const { control, client, pass } = startNode();
    const large = keyDemand('greedy', 1 << 20);
    const check = () => control.checkBacklog(large, 40 * large.cost);
    client(large, 5).keepSending(20);
    await pass(100);
    expect(check).not.toThrow();
    client(keyDemand('modest'), 5).sendEvery(5);
    await pass(100);
    expect(check).toThrow('overloaded');
  });

  test('the flow with most waiting work makes room', () => {
    const { control, client } = startNode();
    const error = new StoreError('overloaded', 'full');
    const [many, costly] = [client(keyDemand('a'), 5), client(listing('b', 32), 5)];
    many.send(33);
    expect(control.evict(error)).toBe(false);
    many.send(20);
    costly.send(3);
    expect([control.evict(error), many.rejected, costly.rejected]).toEqual([true, 0, 1]);
  });
});
