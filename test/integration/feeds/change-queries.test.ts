import { beforeEach, describe, expect, it } from 'vitest';
import type { FeedRequest, FeedStep } from '../../../src/features/feeds/change-feed.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { inReadOrder, put, valuesOf } from '../../support/requests.ts';
import { SICKNESSES } from '../../support/sick-nodes.ts';

/** The messages by which owners get each other's writes. */
const COPYING: readonly unknown[] = [METHOD.replicate, METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];

let cluster: InProcessCluster;
/** The node that serves the feed. It does not own the partition of `keys`. */
let reader: string;
/** The owner that it asks first. */
let first: string;
let others: readonly string[];
let keys: readonly string[];
/** In a partition that the reader owns. */
let elsewhere: string;
let request: FeedRequest;
let step: FeedStep;

const api = (node: string) => cluster.node(node).api;
const write = (node: string, key: string, value: string, w: 1 | 'all') =>
  cluster.settle(api(node).keys.write(put(key, value, { w, sloppy: false })));

function begin(since: string): void {
  request = { bucket: 'b', prefix: undefined, since };
  step = api(reader).feeds.begin(request);
}

/** Returns the next step's events in the partition of the key. */
async function next(key = keys[0] ?? ''): Promise<readonly string[]> {
  step = await cluster.settle(api(reader).feeds.next(request, step));
  return step.events
    .filter(({ partition }) => partition === api(reader).ringOf('b', key).partition)
    .map((event) => (event.kind === 'change' ? valuesOf(event.entry.found ?? { siblings: [] }).join() : event.kind));
}

async function nextEvents(): Promise<readonly string[]> {
  for (;;) {
    const events = await next();
    if (events.length > 0) return events;
  }
}

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 4, zones: 4, partitions: 4, remembersWrites: true });
  await cluster.start();
  const ringOf = (key: string) => api('n1').ringOf('b', key);
  const { partition, owners } = ringOf('k');
  reader = cluster.ids.find((id) => !owners.includes(id)) ?? '';
  [first = '', ...others] = inReadOrder(reader, owners);
  const names = Array.from({ length: 2400 }, (_, i) => `k${1000 + i}`);
  keys = names.filter((key) => ringOf(key).partition === partition);
  elsewhere = names.find((key) => ringOf(key).owners.some((id) => id === reader)) ?? '';
});

describe('a partition that only a slow owner can serve', () => {
  beforeEach(async () => {
    begin('now');
    await next();
    cluster.loses = (_from, _to, message) => COPYING.includes(requestMethod(message));
    await write(first, keys[0] ?? '', 'only here', 1);
    expect(await next()).toEqual(['only here']);
  });

  it('does not delay the changes of the others', async () => {
    cluster.pause(first);
    await write(reader, elsewhere, 'other', 1);
    const startMs = cluster.clock.monotonicMs();
    expect(await next(elsewhere)).toEqual(['other']);
    expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(100);
  });

  it('advances without a snapshot', async () => {
    const isCopying = cluster.loses;
    SICKNESSES['behind a slow link'](cluster, first);
    const isDelayed = cluster.loses;
    cluster.loses = (...message) => isCopying(...message) || isDelayed(...message);
    for (const value of ['second', 'third']) {
      await cluster.settle(api(first).keys.write(put(keys[1] ?? '', value, { w: 1, sloppy: false })));
      expect(await nextEvents()).toEqual([value]);
    }
  });
});

describe('a snapshot of several pages', () => {
  let sent: readonly string[];

  beforeEach(async () => {
    await cluster.settle(Promise.all(api(first).keys.writeAll(keys.map((key) => put(key, key, { w: 'all' })))));
    begin('beginning');
    sent = await nextEvents();
    expect(sent).not.toContain('complete');
  });

  it('continues at another owner if its own hangs', async () => {
    cluster.pause(first);
    const startMs = cluster.clock.monotonicMs();
    expect([...sent, ...(await nextEvents())]).toEqual(['reset', ...keys, 'complete']);
    expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(100);
  });

  it('is not followed by an older value from an owner that lags', async () => {
    const last = keys.at(-1) ?? '';
    await write(first, last, 'older', 'all');
    cluster.loses = (_from, _to, message) => COPYING.includes(requestMethod(message));
    await write(first, last, 'newer', 1);
    expect((await nextEvents()).slice(-2)).toEqual(['newer', 'complete']);
    cluster.pause(first);
    cluster.clock.after(300, () => cluster.resume(first));
    expect(await nextEvents()).toEqual(['newer']);
  });
});

it('a snapshot does not continue at an owner that lacks earlier writes', async () => {
  await cluster.settle(Promise.all(api(first).keys.writeAll(keys.map((key) => put(key, key, { w: 'all' })))));
  cluster.loses = (_from, _to, message) => COPYING.includes(requestMethod(message));
  await write(first, keys.at(-1) ?? '', 'only here', 1);
  begin('beginning');
  expect(await nextEvents()).not.toContain('complete');
  cluster.pause(first);
  cluster.clock.after(300, () => cluster.resume(first));
  expect((await nextEvents()).slice(-2)).toEqual(['only here', 'complete']);
});

it('a feed is woken by the other owners if the one that it asks hangs', async () => {
  begin('now');
  await next();
  const told = api(reader).feeds.next(request, step);
  await cluster.pass(20);
  cluster.pause(first);
  const startMs = cluster.clock.monotonicMs();
  await write(others[0] ?? '', keys[0] ?? '', 'new', 1);
  expect((await cluster.settle(told)).events).toMatchObject([{ entry: { key: keys[0] } }]);
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(100);
});
