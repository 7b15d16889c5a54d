import { beforeEach, describe, expect, it } from 'vitest';
import { objectKey } from '../../../src/core/ids.ts';
import { nextInFlightMax } from '../../../src/replication/repair/hinted-handoff/hinted-handoff.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isReply, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
const api = (node: string) => cluster.node(node).api;
const ownersOf = (key: string) => api('n1').ringOf('b', key).owners;
const kept = (node: string) => cluster.node(node).hints.count;
const keptInAll = () => cluster.ids.reduce((sum, id) => sum + (cluster.isRunning(id) ? kept(id) : 0), 0);
const storedAt = (node: string, key: string) =>
  cluster.store(node).read(api(node).ringOf('b', key).partition, objectKey('b', key));
const isDelivery = (message: Uint8Array): boolean => requestMethod(message) === METHOD.replicate;

/** Keys that the node owns. */
function keysOf(node: string, count: number): readonly string[] {
  const keys = Array.from({ length: 1000 }, (_, i) => `key-${i}`);
  return keys.filter((key) => ownersOf(key).some((owner) => owner === node)).slice(0, count);
}

async function writeAll(keys: readonly string[], from: string): Promise<void> {
  for (const key of keys) await cluster.settle(api(from).keys.write(put(key, `of ${key}`)));
  // The last calls to unreachable nodes have timed out.
  await cluster.pass(2500);
}

describe('hints for a node that was away', () => {
  let keys: readonly string[];

  beforeEach(async () => {
    cluster = new InProcessCluster({ nodes: 5, n: 3 });
    await cluster.start();
    keys = keysOf('n2', 12);
    await cluster.crash('n2');
    await cluster.pass(1);
    await writeAll(keys, 'n1');
  });

  it('are kept while it is away, and nothing is sent for them', async () => {
    const before = keptInAll();
    expect(before).toBeGreaterThanOrEqual(keys.length);
    let sent = 0;
    cluster.loses = (_, __, message) => {
      if (isDelivery(message)) sent++;
      return false;
    };
    await cluster.pass(3000);
    expect([keptInAll(), sent]).toEqual([before, 0]);
  });

  it('are delivered when it is back, and go', async () => {
    await cluster.start(['n2']);
    await cluster.until(() => keptInAll() === 0, 'the hints to be delivered', 5000);
    for (const key of keys) {
      expect(storedAt('n2', key)).toEqual(storedAt(ownersOf(key).find((id) => id !== 'n2') ?? '', key));
      expect(valuesOf(await cluster.settle(api('n2').keys.get(get(key, { r: 1 }))))).toEqual([`of ${key}`]);
    }
  });

  it('are found again by nodes that restart meanwhile (durable-hints)', async () => {
    const before = keptInAll();
    for (const id of ['n1', 'n3', 'n4', 'n5']) await cluster.crash(id);
    for (const id of ['n1', 'n3', 'n4', 'n5']) await cluster.launch(id);
    await cluster.pass(10);
    expect(keptInAll()).toBe(before);
    await cluster.launch('n2');
    await cluster.until(() => cluster.ids.every((id) => api(id).notReady() === undefined), 'all to be ready');
    await cluster.until(() => keptInAll() === 0, 'the hints to be delivered', 10_000);
    for (const key of keys) expect(storedAt('n2', key)).toBeDefined();
  });

  it('stay until they are acknowledged: answers that are lost are waited for, and the hint is sent again (hint-until-durable)', async () => {
    const before = keptInAll();
    let sent = 0;
    cluster.loses = (from, to, message) => {
      if (to === 'n2' && isDelivery(message)) sent++;
      return from === 'n2' && isReply(message);
    };
    await cluster.launch('n2');
    await cluster.pass(3000);
    expect(sent).toBeGreaterThan(0);
    expect(keptInAll()).toBe(before);
    cluster.loses = () => false;
    await cluster.until(() => keptInAll() === 0, 'the hints to be delivered', 20_000);
  });

  it('go unsent when their owner has shown that it took the writes from another owner', async () => {
    let sent = 0;
    cluster.loses = (_, to, message) => {
      if (to !== 'n2' || !isDelivery(message)) return false;
      sent++;
      return true;
    };
    await cluster.start(['n2']);
    await cluster.until(() => keptInAll() === 0, 'the hints to go', 10_000);
    expect(sent).toBeLessThan(keys.length);
    for (const key of keys) expect(storedAt('n2', key)).toBeDefined();
  });

  it('are delivered and go though one of them is damaged, which stays (isolate-damage)', async () => {
    const keeper = cluster.ids.find((id) => cluster.isRunning(id) && kept(id) > 1) ?? '';
    const [record] = cluster.store(keeper).metaWithPrefix('hint/');
    cluster.store(keeper).applyMeta([{ key: record?.key ?? '', value: Uint8Array.of(9) }]);
    await cluster.start(['n2']);
    await cluster.until(() => keptInAll() === 0, 'the others to be delivered', 5000);
    expect(api(keeper).hints()).toMatchObject({ damaged: 1, targets: [] });
    const failed = cluster.node(keeper).handoff.failures;
    await cluster.crash(keeper);
    await cluster.start([keeper]);
    await cluster.until(() => keptInAll() === 0, 'what the crash brought back to be delivered', 5000);
    expect(api(keeper).hints()).toMatchObject({ damaged: 1, targets: [] });
    expect(failed).toBe(0);
  });

  it('are not all sent at once (paced-handoff)', async () => {
    let underWay = 0;
    let most = 0;
    cluster.loses = (from, to, message) => {
      if (from === 'n4' && to === 'n2' && isDelivery(message)) most = Math.max(most, ++underWay);
      if (from === 'n2' && to === 'n4' && isReply(message)) underWay--;
      return false;
    };
    await cluster.start(['n2']);
    await cluster.until(() => keptInAll() === 0, 'the hints to be delivered', 5000);
    expect(most).toBeLessThanOrEqual(16);
  });

  it('are left alone by a node that is stopping', async () => {
    const node = cluster.node('n1');
    const before = node.hints.count;
    await cluster.stop('n1');
    await cluster.launch('n2');
    await cluster.pass(2000);
    expect(node.hints.count).toBe(before);
  });
});

describe('hints for a node whose disk cannot keep up', () => {
  it('are sent less and less often, and are all delivered once it has time for them (paced-handoff)', async () => {
    cluster = new InProcessCluster({ nodes: 5, n: 3 });
    await cluster.start();
    let sent = 0;
    cluster.loses = (from, to, message) => {
      if (to === 'n2' && isDelivery(message)) sent++;
      // It does not get the writes from the other owners first.
      return from === 'n2' && requestMethod(message) === METHOD.missing;
    };
    const sentWithin = async (ms: number): Promise<number> => {
      sent = 0;
      await cluster.pass(ms);
      return sent;
    };
    let isBusy = true;
    Object.defineProperty(cluster.store('n2'), 'isBehind', { get: () => isBusy });
    const keys = keysOf('n2', 30).filter((key) => ownersOf(key)[0] !== 'n2');
    for (const key of keys) await cluster.settle(api('n1').keys.write(put(key, `of ${key}`)));
    await cluster.until(() => keptInAll() >= keys.length, 'the hints to be kept');
    const before = keptInAll();

    const atFirst = await sentWithin(2000);
    await cluster.pass(10_000);
    const later = await sentWithin(20_000);
    expect(later / 10).toBeLessThan(atFirst / 2);
    expect(keptInAll()).toBe(before);

    isBusy = false;
    await cluster.until(() => keptInAll() === 0, 'the hints to be delivered', 10_000);
    for (const key of keys) expect(storedAt('n2', key)).toBeDefined();
  });
});

describe('the number of hints on their way at once', () => {
  it('grows while nothing else is under way, up to its limit', () => {
    let current = 1;
    for (let i = 0; i < 100; i++) current = nextInFlightMax(current, 0);
    expect(current).toBe(16);
  });

  it('halves with each look that finds requests under way, and is never 0 (paced-handoff)', () => {
    expect([16, 8, 3, 1].map((current) => nextInFlightMax(current, 1))).toEqual([8, 4, 1, 1]);
  });
});
