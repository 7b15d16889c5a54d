import { beforeAll, describe, expect, it } from 'vitest';
import type { FeedEvent, FeedRequest, FeedStep } from '../../../src/features/feeds/change-feed.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';
import { touch } from '../../support/touches.ts';

const all = (since: string, more: Partial<FeedRequest> = {}): FeedRequest => ({
  ...{ bucket: 'b', prefix: undefined, since },
  ...more,
});

/** Abbreviates the events. */
const changed = (events: readonly FeedEvent[]): readonly string[] =>
  events.map((event) => {
    if (event.kind !== 'change') return event.kind;
    const values = event.entry.found === undefined ? [] : valuesOf(event.entry.found);
    return `${event.entry.key}=${values.join('|')}`;
  });
const changes = (events: readonly FeedEvent[]) => changed(events).filter((one) => one.includes('='));

/**
 * Restarts the node without its memory of earlier writes. After the first restart, the log no longer has any of them.
 */
async function forget(cluster: InProcessCluster, node: string): Promise<void> {
  await cluster.crash(node);
  await cluster.start([node]);
  const records = cluster.store(node).metaWithPrefix('dot-log/');
  const removed = cluster.store(node).applyMeta(records.map(({ key }) => ({ key, value: undefined })));
  await cluster.settle(cluster.store(node).durable(removed, 'flush'));
  await cluster.crash(node);
  await cluster.start([node]);
}

describe('a feed', () => {
  // n4 owns only some of the partitions.
  const cluster = new InProcessCluster({ nodes: 4, partitions: 4, remembersWrites: true });
  const api = (node: string) => cluster.node(node).api;
  const write = (key: string, value: string, bucket = 'b') =>
    cluster.settle(api('n1').keys.write(put(key, value, { bucket, w: 'all', sloppy: false })));
  const next = (node: string, request: FeedRequest, after: FeedStep) =>
    cluster.settle(api(node).feeds.next(request, after));
  /** Returns all events until nothing more happens. */
  async function until(node: string, request: FeedRequest, from = api(node).feeds.begin(request)) {
    const events: FeedEvent[] = [];
    let step = from;
    for (let isQuiet = false; !isQuiet; isQuiet = step.events.length === 0) {
      step = await next(node, request, step);
      events.push(...step.events);
    }
    return { events, cursor: step.cursor };
  }

  beforeAll(async () => {
    await cluster.start();
    for (const key of ['one', 'two', 'three']) await write(key, key);
    await write('one', 'elsewhere', 'other');
  });

  it('begins with all present keys, part by part', async () => {
    const { events } = await until('n4', all('beginning'));
    expect(changes(events).toSorted()).toEqual(['one=one', 'three=three', 'two=two']);
    expect(changed(events).filter((one) => one === 'reset')).toHaveLength(4);
    expect(changed(events).filter((one) => one === 'complete')).toHaveLength(4);
  });

  it('tells of changes and deletes since a cursor, at any node', async () => {
    const { cursor } = await until('n1', all('now'));
    await write('two', 'new');
    await cluster.settle(api('n1').keys.write(remove('three', { w: 'all', sloppy: false })));
    await write('two', 'elsewhere', 'other');
    for (const node of cluster.ids) {
      const { events } = await until(node, all(cursor));
      expect(changed(events).toSorted()).toEqual(['three=', 'two=new']);
    }
  });

  it('reports a touch, with the new expiry', async () => {
    const { cursor } = await until('n1', all('now'));
    const expiresMs = Date.parse('2131-05-01T12:00:00Z');
    await cluster.settle(api('n1').keys.write(touch('one', expiresMs, { w: 'all' })));
    const { events } = await until('n4', all(cursor));
    expect(events).toMatchObject([{ entry: { key: 'one', found: { siblings: [{ expiresMs }] } } }]);
  });

  it('wakes its readers at once, and shares the work among them', async () => {
    const request = all('now');
    const begun = await next('n4', request, api('n4').feeds.begin(request));
    const steps = [1, 2].map(() => api('n4').feeds.next(request, begun));
    const startMs = cluster.clock.monotonicMs();
    await write('four', 'four');
    const [a, b] = await cluster.settle(Promise.all(steps));
    expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(1000);
    expect(changed(a?.events ?? [])).toEqual(['four=four']);
    expect(b).toBe(a);
  });

  it('tells only of keys with the prefix', async () => {
    const request = all('beginning', { prefix: 't' });
    const { events, cursor } = await until('n2', request);
    expect(changes(events)).toEqual(['two=new']);
    await write('five', 'five');
    await write('ten', 'ten');
    expect(changes((await until('n2', { ...request, since: cursor })).events)).toEqual(['ten=ten']);
  });

  it('has another owner tell what the node that serves it has forgotten', async () => {
    const { cursor } = await until('n1', all('now'));
    await write('one', 'once');
    await cluster.crash('n1');
    await cluster.start(['n1']);
    for (const node of cluster.ids)
      expect([node, changed((await until(node, all(cursor))).events)]).toEqual([node, ['one=once']]);
  });

  it('does not wait for an owner that hangs while another one remembers', async () => {
    const { cursor } = await until('n1', all('now'));
    await write('one', 'twice');
    await cluster.crash('n1');
    await cluster.start(['n1']);
    cluster.pause('n2');
    const startMs = cluster.clock.monotonicMs();
    const { events } = await next('n1', all(cursor), api('n1').feeds.begin(all(cursor)));
    expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(2000);
    expect(changed(events)).toEqual(['one=twice']);
    cluster.resume('n2');
  });

  it.each(['stop', 'crash'] as const)('goes on after a %s of all nodes, one after another', async (end) => {
    const { cursor } = await until('n1', all('now'));
    await write('one', `before the ${end}`);
    await write('four', 'x');
    await cluster.settle(api('n1').keys.write(remove('four', { w: 'all', sloppy: false })));
    for (const node of cluster.ids) {
      await cluster[end](node);
      await cluster.start([node]);
    }
    expect(changed((await until('n1', all(cursor))).events).toSorted()).toEqual(['four=', `one=before the ${end}`]);
  });

  it('sends anew what nobody remembers, so that no change is missed', async () => {
    const { cursor } = await until('n1', all('now'));
    await write('one', 'at last');
    for (const node of cluster.ids) await forget(cluster, node);
    const { events } = await until('n1', all(cursor));
    expect(changes(events)).toContain('one=at last');
    expect(changed(events).filter((one) => one === 'reset')).toHaveLength(1);
    expect(changed((await until('n1', all(cursor))).events)).toEqual(changed(events));
  });

  it('tells only of what was agreed on, in buckets that refuse conflicts', async () => {
    await cluster.settle(api('n1').putBucket('names', { conflict: 'refuse' }, 2000));
    const request = all('now', { bucket: 'names' });
    const { cursor } = await until('n1', request);
    await cluster.settle(api('n3').keys.write(put('ann', 'user', { bucket: 'names' })));
    expect(changes((await until('n2', { ...request, since: cursor })).events)).toEqual(['ann=user']);
    expect(valuesOf(await cluster.settle(api('n2').keys.get(get('ann', { bucket: 'names' }))))).toEqual(['user']);
  });

  it('refuses cursors of others, and damaged ones', async () => {
    const { cursor } = await until('n1', all('now'));
    for (const since of [cursor.slice(1), `${cursor}A`, 'yesterday', ''])
      expect(() => api('n1').feeds.begin(all(since))).toThrow('since');
    expect(() => api('n1').feeds.begin(all(cursor, { bucket: 'other' }))).toThrow('since');
  });
});

it('a feed does not wait for ever for an owner that may remember, also where the reader has nothing yet', async () => {
  const cluster = new InProcessCluster({ partitions: 8 });
  await cluster.start();
  const request = all('now');
  const { feeds } = cluster.node('n1').api;
  const { cursor } = await cluster.settle(feeds.next(request, feeds.begin(request)));
  await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'new', { w: 'all', sloppy: false })));
  for (const id of cluster.ids) await forget(cluster, id);
  await cluster.crash('n3');
  const again = cluster.node('n1').api.feeds;
  const { events } = await cluster.settle(again.next(all(cursor), again.begin(all(cursor))), 10_000);
  expect(changed(events)).toEqual(['reset', 'k=new', 'complete']);
});
