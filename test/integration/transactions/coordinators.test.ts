/** Coordinators that die, freeze or are slow, and their late messages. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { TransactionItem } from '../../../src/replication/coordinator/api.ts';
import { requestOf, withoutDeadline } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf } from '../../support/requests.ts';
import { delayLinks } from '../../support/slow-links.ts';
import { ABSENT, add, check, named, RECORDS_GONE_MS, set, TransactionCluster } from '../../support/transactions.ts';

let cluster: TransactionCluster;

afterEach(() => expect([...cluster.fatal.values()]).toEqual([]));

/** A transaction of two keys takes less. */
const STEPS_MS = Array.from({ length: 13 }, (_, ms) => ms);
const aborted = (node: string): number => cluster.node(node).transactions.aborted;

async function timed<T>(work: Promise<T>): Promise<readonly [result: T, tookMs: number]> {
  const startedMs = cluster.nowMs;
  return [await work, cluster.nowMs - startedMs];
}

describe('with three nodes', () => {
  beforeEach(async () => {
    cluster = await TransactionCluster.started();
  });

  /** The coordinator n1 is also the proposer of the first key, and so of the record. */
  const pathsOf = (name: string | number) =>
    [
      cluster.pathWith(`left/${name}-`, ([first]) => first === 'n1'),
      cluster.pathWith(`right/${name}-`, ([first]) => first !== 'n1'),
    ] as const;

  it.each(['killed', 'frozen'])('a coordinator that is %s at any step holds a read for under 250 ms', async (how) => {
    const outcomes = new Set<string>();
    for (const ms of STEPS_MS) {
      const paths = pathsOf(ms);
      void cluster.begin('n1', [add(paths[0], 1), add(paths[1], 1)]);
      await cluster.pass(ms);
      if (how === 'killed') await cluster.crash('n1');
      else cluster.pause('n1');
      const seen: unknown[] = [];
      for (const path of paths) {
        const [[text], tookMs] = await timed(cluster.texts('n2', path));
        expect(tookMs).toBeLessThan(250);
        seen.push(text);
      }
      outcomes.add(String(seen));
      if (how === 'killed') await cluster.start(['n1']);
      else cluster.resume('n1');
      await cluster.pass(1500);
      // A frozen coordinator that was aborted begins again.
      expect(await cluster.texts('n3', ...paths)).toEqual(how === 'frozen' ? ['1', '1'] : seen);
    }
    expect([...outcomes].sort()).toEqual([',', '1,1']);
  });

  it('a coordinator that freezes for 3 s, also after its claim, applies its transaction once', async () => {
    for (const ms of STEPS_MS) {
      const paths = pathsOf(ms);
      const items = paths.map((path) => add(path, 1));
      const result = cluster.begin('n1', items, { timeoutMs: 10_000 });
      await cluster.pass(ms);
      cluster.pause('n1');
      // They push its receipts out of the versions.
      for (let write = 0; write < 10; write++) await cluster.transact('n2', [add(paths[0], 10), add(paths[1], 10)]);
      await cluster.pass(3000);
      cluster.resume('n1');
      const [first, second] = (await cluster.settle(result)).items;
      expect([first?.kind, second?.kind]).toEqual(['written', 'written']);
      expect(await cluster.texts('n3', ...paths)).toEqual(['101', '101']);
      await cluster.pass(1000);
    }
  });

  it('locks that nobody meets are settled at their deadline, and their records go too', async () => {
    const [uncommitted, committed] = [pathsOf('a'), pathsOf('b')];
    const items = committed.map((path) => set(path, 'x'));
    void cluster.begin('n1', items);
    await cluster.untilLocked(items);
    void cluster.begin(
      'n1',
      uncommitted.map((path) => set(path, 'x')),
    );
    await cluster.untilCommitted();
    await cluster.crash('n1');
    await cluster.start(['n1']);
    expect(new Set(cluster.locks())).toEqual(
      expect.toSatisfy((locks) => locks.has(uncommitted[1]) && locks.has(committed[1])),
    );
    await cluster.pass(5000);
    expect(cluster.locks()).toEqual([]);
    expect(await cluster.texts('n2', ...uncommitted, ...committed)).toEqual([undefined, undefined, 'x', 'x']);
    await cluster.pass(RECORDS_GONE_MS);
    expect(cluster.records()).toBe(0);
  });

  it('a transaction that blocks nobody is not aborted before its timeout, however slow', async () => {
    const items = pathsOf('a').map((path) => set(path, 'x'));
    const result = cluster.begin('n1', items, { timeoutMs: 30_000 });
    await cluster.untilLocked(items);
    cluster.pause('n1');
    await cluster.pass(20_000);
    cluster.resume('n1');
    await cluster.settle(result);
    expect(cluster.ids.map((id) => cluster.node(id).transactions.settled)).toEqual([0, 0, 0]);
    expect(aborted('n1')).toBe(0);
  });

  it('requests that time out sooner than the patience of a lock still get it settled', async () => {
    const [first, second] = pathsOf('a');
    const items = [set(first, 'x'), set(second, 'x')];
    void cluster.begin('n1', items, { timeoutMs: 60_000 });
    await cluster.untilLocked(items);
    await cluster.crash('n1');
    const write = () => cluster.write('n2', set(second, 'y', { timeoutMs: 30 } as Partial<TransactionItem>));
    expect(await errorOf(write())).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
    await cluster.pass(200);
    expect(cluster.lockOf(second)).toBeUndefined();
    await write();
  });
});

describe('with five nodes', () => {
  /** The coordinator n1 owns neither key. */
  let paths: readonly [string, string];

  beforeEach(async () => {
    cluster = await TransactionCluster.started({ nodes: 5 });
    const a = cluster.pathWith('left/', (owners) => !owners.includes('n1'));
    paths = [a, cluster.pathWith('right/', (owners) => !owners.includes('n1') && owners[0] !== cluster.ownersOf(a)[0])];
  });

  /** Keeps back the steps of n1 that pass the test. The result sends them after all, as if their time had stood still. */
  function holdSteps(isHeld: (text: string) => boolean, isCopy = false): () => void {
    const held: (readonly [string, Uint8Array])[] = [];
    const { loses } = cluster;
    let isOver = false;
    cluster.loses = (from, to, message) => {
      const method = from === 'n1' && !isOver ? requestOf(message)?.method : undefined;
      const isStep = method === METHOD.agree || method === METHOD.agreeAll;
      if (!isStep || !isHeld(Buffer.from(message).toString('latin1'))) return loses(from, to, message);
      held.push([to, withoutDeadline(message)]);
      return !isCopy || loses(from, to, message);
    };
    return () => {
      isOver = true;
      for (const [to, message] of held) cluster.send('n1', to, message);
    };
  }

  const stepFor = (path: string) => (text: string) => text.includes(path.replace('/', '\0'));
  const isClaim = (text: string): boolean => text.includes('#transactions');

  it.each([
    ['frozen', 250, 750],
    ['stuck', 250, 1250],
  ])('a %s coordinator with a long timeout holds others for under %d ms, and later %d', async (how, firstMs, anyMs) => {
    const items = paths.map((path) => add(path, 1));
    let release = holdSteps(isClaim);
    void cluster.begin('n1', items, { timeoutMs: 30_000 });
    // Each attempt is aborted before its claim arrives.
    for (let attempt = 0; attempt < 6; attempt++) {
      await cluster.untilLocked(items);
      if (how === 'frozen') cluster.pause('n1');
      const [, tookMs] = await timed(cluster.texts('n2', paths[0]));
      expect(tookMs).toBeLessThan(attempt === 0 ? firstMs : anyMs);
      if (how === 'frozen') cluster.resume('n1');
      release();
      await cluster.until(() => aborted('n1') > attempt, 'the next attempt');
      release = holdSteps(isClaim);
    }
  });

  it.each([
    ['is not aborted while each step takes less than twice its patience', 70, false],
    ['doubles its patience if a step takes longer', 150, true],
  ])('a distant coordinator gets a busy key, and %s', async (_, oneWayMs, isAborted) => {
    delayLinks(cluster, (from, to) => (from === 'n1' || to === 'n1' ? oneWayMs : 1));
    let isOver = false;
    const others = (async () => {
      while (!isOver) await cluster.begin('n2', [add(paths[0], 10)]);
    })();
    await cluster.transact('n1', [add(paths[0], 1), add(paths[1], 1)], { timeoutMs: 8000 });
    isOver = true;
    await cluster.settle(others);
    expect(aborted('n1') > 0).toBe(isAborted);
    expect(await cluster.texts('n3', ...paths)).toEqual([expect.stringMatching(/1$/), '1']);
  });

  it('a transaction that waits for a lock which cannot be settled does not hold its other keys', async () => {
    const sendLock = holdSteps(stepFor(paths[1]));
    void cluster.begin('n1', [add(paths[0], 1), add(paths[1], 1)], { timeoutMs: 30_000 });
    await cluster.pass(2);
    // The younger transaction takes the second key, and no claim of its record arrives.
    void cluster.begin('n2', [add(paths[1], 1)], { timeoutMs: 30_000 });
    await cluster.untilLocked([add(paths[1], 1)]);
    const record = cluster.lockOf(paths[1])?.record ?? '';
    const { loses } = cluster;
    cluster.loses = (from, to, message) =>
      Buffer.from(message).includes(`#transactions\0${record}`) || loses(from, to, message);
    sendLock();
    await cluster.pass(30);
    const [, tookMs] = await timed(cluster.texts('n3', paths[0]));
    expect(tookMs).toBeGreaterThan(200);
    expect(tookMs).toBeLessThan(400);
    expect(cluster.lockOf(paths[1])?.record).toBe(record);
  });

  it('a claim that comes after a blocked request has aborted the attempt commits nothing of it', async () => {
    const release = holdSteps(isClaim);
    const items = paths.map((path) => add(path, 1));
    const result = cluster.begin('n1', items);
    await cluster.untilLocked(items);
    await cluster.write('n2', add(paths[0], 10));
    release();
    expect((await cluster.settle(result)).items).toMatchObject([{ sum: 11 }, { sum: 1 }]);
    expect(aborted('n1')).toBe(1);
  });

  it('the record stays committed while the unlock of one key is outstanding', async () => {
    const items = paths.map((path) => add(path, 1));
    void cluster.begin('n1', items);
    await cluster.untilCommitted();
    holdSteps(stepFor(paths[1]));
    await cluster.pass(100);
    await cluster.crash('n1');
    expect(await cluster.texts('n2', ...paths)).toEqual(['1', '1']);
  });

  it('a late copy of the release of a key does not drop the lock that follows it', async () => {
    const blocker = cluster.begin('n2', [add(paths[0], 10)]);
    await cluster.untilLocked([add(paths[0], 10)]);
    // It locks the free key, releases that to wait for the older transaction, and locks it again.
    const sendCopies = holdSteps(stepFor(paths[1]), true);
    const items = paths.map((path) => add(path, 1));
    const result = cluster.begin('n1', items);
    await cluster.settle(blocker);
    const release = holdSteps(isClaim);
    await cluster.pass(15);
    sendCopies();
    await cluster.pass(10);
    release();
    expect((await cluster.settle(result)).items).toMatchObject([{ sum: 11 }, { sum: 1 }]);
  });

  it('a retry whose lock was broken is not refused for what has followed the first attempt', async () => {
    const items = [add(paths[0], 1), check(paths[1], ABSENT)];
    const release = holdSteps(stepFor(paths[1]));
    const slow = cluster.begin('n1', items, { idempotencyKey: 'k' });
    await cluster.untilLocked(items.slice(0, 1));
    await cluster.transact('n2', items, { idempotencyKey: 'k' });
    await cluster.write('n2', set(paths[1], 'x'));
    release();
    expect((await cluster.settle(slow)).items).toMatchObject([{ sum: 1 }, { kind: 'checked' }]);
  });

  it('a key that is only checked cannot change before the commit', async () => {
    const release = holdSteps(isClaim);
    const result = cluster.begin('n1', [set(paths[0], 'x'), check(paths[1], ABSENT)]);
    await cluster.untilLocked([set(paths[0], 'x')]);
    await cluster.pass(5);
    await cluster.write('n2', set(paths[1], 'y'));
    release();
    expect(await errorOf(cluster.settle(result))).toMatchObject({ code: 'precondition-failed', details: { item: 1 } });
  });

  it('a timeout is 503 before the commit was sent, and 504 after', async () => {
    const items = paths.map((path) => add(path, 1));
    const sendLocks = holdSteps(stepFor(paths[1]));
    const early = await errorOf(cluster.transact('n1', items, { timeoutMs: 200 }));
    expect(early).toMatchObject({ code: 'quorum-impossible', details: { outcome: 'not_applied' } });
    sendLocks();
    expect(await cluster.texts('n2', ...paths)).toEqual([undefined, undefined]);
    await cluster.pass(500);
    holdSteps(isClaim);
    const late = await errorOf(cluster.transact('n1', items, { timeoutMs: 500 }));
    expect(late).toMatchObject({ code: 'quorum-not-met', details: { outcome: 'unknown' } });
  });

  it('with two nodes down, a transaction needs only the majorities of its keys, and a failed one frees them', async () => {
    const down = cluster.ownersOf(paths[1]).slice(0, 2);
    const [a, b] = ['left/x', 'right/x'].map((prefix) =>
      cluster.pathWith(prefix, (owners) => down.some((id) => !owners.includes(id))),
    ) as [string, string];
    for (const id of down) await cluster.crash(id);
    await cluster.pass(3000);
    for (let turn = 0; turn < 8; turn++) await cluster.transact('n1', [add(a, 1), add(b, 1)]);
    const error = await errorOf(cluster.transact('n1', [add(a, 1), add(paths[1], 1)]));
    expect(error).toMatchObject({ code: 'quorum-impossible', details: { item: 1, outcome: 'not_applied' } });
    await cluster.pass(20);
    expect(cluster.lockOf(a)).toBeUndefined();
    await cluster.start(down);
    for (const id of down) await cluster.transact(id, [add(a, 1), add(paths[1], 1)], { timeoutMs: 5000 });
    expect(await cluster.texts('n1', a, b, paths[1])).toEqual(['10', '8', '2']);
  });

  it('a coordinator whose clock is far ahead commits, and leaves no floor that blocks the partition', async () => {
    cluster.wallAheadMs.set('n1', 3_600_000);
    await cluster.transact('n1', [add(paths[0], 1), add(paths[1], 1)]);
    cluster.wallAheadMs.delete('n1');
    await cluster.pass(RECORDS_GONE_MS);
    expect(cluster.records()).toBe(0);
    await cluster.transact('n2', [add(paths[0], 1), { ...named(paths[1]), change: undefined }]);
  });
});
