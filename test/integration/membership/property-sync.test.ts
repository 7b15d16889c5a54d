import { describe, expect, it } from 'vitest';
import type { BucketProperties } from '../../../src/core/cluster/bucket-properties.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { isPropertyFetch, isRaft } from '../../support/messages.ts';
import { get, put } from '../../support/requests.ts';
import { delayLinks } from '../../support/slow-links.ts';
import { startWithBucket, touch } from '../../support/touches.ts';

const INCREMENT = {
  kind: 'operate',
  operation: { type: 'counter', steps: [{ kind: 'increment', field: '', by: 1 }] },
} as const;

/** A starting node without a leader reads its own replica only after 5 s. */
const PATIENT = { timeoutMs: 6000 };

const isLink = (ends: readonly string[], ...nodes: readonly string[]) => nodes.every((id) => ends.includes(id));

async function start(properties: BucketProperties, nodes = 3) {
  const started = await startWithBucket(properties, { nodes });
  const { cluster, api } = started;
  const leader = cluster.node('n1').membership.leader ?? 'n1';
  const [late = '', other = ''] = cluster.ids.filter((id) => id !== leader);
  return {
    ...{ ...started, leader, late, other },
    change: (next: BucketProperties, node: string = leader) => cluster.settle(api(node).putBucket('b', next, 5000)),
    expiryOf: async (key: string) => (await started.read(key, leader)).siblings.map(({ expiresMs }) => expiresMs),
  };
}

type Started = Awaited<ReturnType<typeof start>>;

/** Each keeps the node `late` from hearing of the change, and returns at the moment when it gets a request. */
const OBSTACLES = {
  async 'gets the commit late'({ cluster, late, other, change }: Started, next: BucketProperties) {
    const untilMs = cluster.clock.monotonicMs() + 200;
    cluster.loses = (_, to, message) => to === late && isRaft(message) && cluster.clock.monotonicMs() < untilMs;
    await change(next, other);
  },
  async 'gets no Raft messages'({ cluster, late, change }: Started, next: BucketProperties) {
    cluster.loses = (_, to, message) => to === late && isRaft(message);
    await change(next);
  },
  async 'has just lost its link to the leader'(
    { cluster, leader, late, other, change }: Started,
    next: BucketProperties,
  ) {
    cluster.loses = (from, to) => isLink([from, to], leader, late);
    await change(next, other);
  },
  async 'has just lost its connection to the leader'(
    { cluster, leader, late, change }: Started,
    next: BucketProperties,
  ) {
    cluster.cut(leader, late);
    await change(next);
  },
  async 'has no connection to the leader'({ cluster, leader, late, change }: Started, next: BucketProperties) {
    cluster.cut(leader, late);
    await cluster.pass(3000);
    await change(next);
  },
  async 'was paused'({ cluster, late, change }: Started, next: BucketProperties) {
    cluster.pause(late);
    await cluster.pass(400);
    // What was sent after the change has yet to be read from the sockets.
    cluster.loses = (_, to) => to === late;
    await change(next);
    cluster.resume(late);
    cluster.loses = () => false;
  },
  async 'starts without a link to the leader'({ cluster, api, leader, late, change }: Started, next: BucketProperties) {
    await cluster.stop(late);
    await change(next);
    cluster.cut(leader, late);
    await cluster.launch(late);
    // It waits a second for the leader to say whether its data folder is the latest.
    await cluster.pass(1500);
    expect(cluster.node(late).membership.servingState.isStarting).toBe(true);
    expect(api(late).bucket('b').ttl).toBe(next.ttl);
  },
};

describe.each(Object.entries(OBSTACLES))('after an acknowledged change, a node that %s', (_, obstruct) => {
  it.each([
    { conflict: 'siblings', nodes: 5 },
    { conflict: 'lww', nodes: 3 },
    { conflict: 'refuse', nodes: 3 },
  ] as const)('puts without the removed ttl ($conflict, $nodes nodes)', async ({ conflict, nodes }) => {
    const started = await start({ conflict, ttl: '5s' }, nodes);
    await obstruct(started, { conflict });
    await started.write(put('k', 'v'), started.late);
    expect(await started.expiryOf('k')).toEqual([undefined]);
  });

  it('applies the new ttl to batches, increments and touches', async () => {
    const started = await start({ ttl: '9d' });
    const { cluster, api, late, write, expiryOf } = started;
    await write(put('touched', 'v'));
    await write(touch('touched', 60_000));
    await obstruct(started, { ttl: '1h' });
    const requests = [put('k', 'v'), put('counter', '', { change: INCREMENT }), touch('touched', undefined, PATIENT)];
    await cluster.settle(Promise.all(api(late).keys.writeAll(requests)));
    for (const { key } of requests) {
      const [expiresMs = 0] = await expiryOf(key);
      expect(Math.round((expiresMs - cluster.clock.wallMs()) / 60_000), key).toBe(60);
    }
  });

  it('reads with the new quorum', async () => {
    const started = await start({ r: 1 });
    await obstruct(started, { r: 2 });
    expect((await started.read('k', started.late, PATIENT)).quorum.required).toBe(2);
  });
});

describe('current-view-first', () => {
  it('shows a change at every member once it is acknowledged', async () => {
    const started = await start({ ttl: '5s' });
    await OBSTACLES['gets the commit late'](started, {});
    expect(started.api(started.late).bucket('b').ttl).toBeUndefined();
  });

  it('covers the default quorums of the cluster', async () => {
    const { cluster, api, leader, late, write } = await start({});
    cluster.cut(leader, late);
    await cluster.pass(3000);
    await cluster.settle(api(leader).putSettings({ w: 1, sloppy: true }, 5000));
    expect((await write(put('k', 'v'), late)).quorum.required).toBe(1);
    expect(api(late).bucket('b').sloppy).toBe(true);
  });

  it('covers quotas and the size of values', async () => {
    const started = await start({});
    await started.write(put('full', 'v'.repeat(200)));
    await OBSTACLES['has no connection to the leader'](started, { quotaBytes: 100, valueBytes: 50 });
    const write = () => started.write(put('k', 'v'.repeat(80)), started.late);
    await expect(write()).rejects.toMatchObject({ code: 'not-ready', details: { outcome: 'not_applied' } });
    expect(started.api(started.late).bucket('b').valueBytes).toBe(50);
    await expect(write()).rejects.toMatchObject({ code: 'quota-exceeded' });
  });

  it('covers Redis commands', async () => {
    const { cluster, api, leader, late } = await start({});
    const configure = (ttl: object) =>
      cluster.settle(api(leader).putBucket('redis', { conflict: 'refuse', ...ttl }, 5000));
    await configure({ ttl: '1h' });
    const redis = connectRedis(cluster, late);
    await cluster.settle(redis('SET', 'before', 'v'));
    cluster.loses = (from, to) => isLink([from, to], leader, late);
    await configure({});
    await cluster.settle(redis('SET', 'after', 'v'));
    expect(await cluster.settle(redis('TTL', 'before'))).toMatch(/^:3\d{3}/);
    expect(await cluster.settle(redis('TTL', 'after'))).toMatch(/^:-1/);
  });

  it('sends no message for requests of a healthy cluster, or of one with a follower down', async () => {
    const { cluster, late, other, write, read } = await start({});
    let fetches = 0;
    cluster.loses = (_from, _to, message) => {
      fetches += Number(isPropertyFetch(message));
      return false;
    };
    for (const isDown of [false, true]) {
      if (isDown) await cluster.crash(late);
      for (let count = 0; count < 10; count++) {
        await cluster.pass(170);
        await write(put('k', 'v'), other);
        await read('k', other);
      }
    }
    expect(fetches).toBe(0);
  });

  it('serves with its own properties while it reaches no peer', async () => {
    const { cluster, leader, late, other, write } = await start({});
    for (const peer of [leader, other]) cluster.cut(peer, late);
    await cluster.pass(3000);
    expect((await write(put('k', 'v', { w: 1 }), late)).quorum.owners).toBe(1);
  });

  it('ends a request in its own time while peers do not reply', async () => {
    const { cluster, api, leader, late } = await start({});
    cluster.cut(leader, late);
    await cluster.pass(3000);
    cluster.loses = (from, _to, message) => from === late && isPropertyFetch(message);
    const read = api(late).keys.get(get('k', { timeoutMs: 100 }));
    await expect(cluster.settle(read, 200)).rejects.toMatchObject({ code: 'not-ready' });
  });

  it('begins no request whose timer has fired early, nor keeps it waiting for its batch', async () => {
    const { cluster, api, leader, late } = await start({});
    cluster.cut(leader, late);
    await cluster.pass(3000);
    cluster.loses = (from, _to, message) => from === late && isPropertyFetch(message);
    const { clock } = cluster;
    const after = clock.after.bind(clock);
    clock.after = (delayMs, task) => after(delayMs === 100 ? 99 : delayMs, task);
    const { keys } = api(late);
    const hasty = put('k', 'v', { w: 1, timeoutMs: 100 });
    const [batched, patient] = keys.writeAll([hasty, put('other', 'v', PATIENT)]);
    const outcomes = await cluster.settle(Promise.allSettled([batched, keys.write(hasty)]), 200);
    const refusal = { reason: { code: 'not-ready', details: { outcome: 'not_applied' } } };
    expect(outcomes).toMatchObject([refusal, refusal]);
    await expect(cluster.settle(Promise.resolve(patient))).rejects.toMatchObject(refusal.reason);
  });

  it('does not acknowledge a change before a silent member has stopped trusting the leader', async () => {
    const { cluster, api, leader, late } = await start({});
    cluster.pause(late);
    const change = api(leader).putBucket('b', { ttl: '5s' }, 300);
    await expect(cluster.settle(change)).rejects.toMatchObject({ code: 'deadline-exceeded' });
  });
});

it('a change with a timeout of half a second succeeds while a member hangs', async () => {
  const { cluster, api, leader, late, write, expiryOf } = await start({ ttl: '10s' });
  cluster.pause(late);
  await cluster.pass(1500);
  await cluster.settle(api(leader).putBucket('b', {}, 500));
  cluster.resume(late);
  await write(put('k', 'v'), late);
  expect(await expiryOf('k')).toEqual([undefined]);
});

describe('the lease of a node with slow links', () => {
  /** Gradually, so that heartbeats have no gap. */
  async function slowDown({ cluster }: Started, node: string, delayMs: number): Promise<void> {
    const startMs = cluster.clock.monotonicMs();
    delayLinks(cluster, (_, to) => (to === node ? Math.min(delayMs, (cluster.clock.monotonicMs() - startMs) / 4) : 0));
    await cluster.pass(5 * delayMs);
  }

  it.each([500, 1400, 3000])('does not outlast a change if messages to it take %i ms', async (delayMs) => {
    const started = await start({ ttl: '1h' });
    await slowDown(started, started.late, delayMs);
    await started.change({});
    await started.write(put('k', '', { change: INCREMENT, timeoutMs: 20_000 }), started.late);
    expect(await started.expiryOf('k')).toEqual([undefined]);
  });

  it('is not replaced by a timeout', async () => {
    const started = await start({ ttl: '1h' });
    await slowDown(started, started.late, 7000);
    await started.change({});
    const write = started.write(put('k', 'v', { w: 1, timeoutMs: 30_000 }), started.late);
    await expect(write).rejects.toMatchObject({ code: 'not-ready', details: { outcome: 'not_applied' } });
  });

  it('ends if the leader does not hear the node, and so hardly waits for it', async () => {
    const { cluster, leader, late, change, write, expiryOf } = await start({ ttl: '1h' });
    delayLinks(cluster, (from, to) => (from === late && to === leader ? 60_000 : to === late ? 450 : 0));
    await cluster.pass(2000);
    await change({});
    await write(put('k', 'v', PATIENT), late);
    expect(await expiryOf('k')).toEqual([undefined]);
  });

  it('is not renewed by the heartbeats that have waited during a long pause', async () => {
    const { cluster, late, change, write, expiryOf } = await start({ ttl: '1h' });
    cluster.pause(late);
    await cluster.pass(8000);
    delayLinks(cluster, (_, to) => (to === late ? 700 : 0));
    await change({});
    cluster.resume(late);
    await cluster.pass(5);
    await write(put('k', 'v', PATIENT), late);
    expect(await expiryOf('k')).toEqual([undefined]);
  });

  it('is not needed by a node that nobody hears', async () => {
    const { cluster, late, read } = await start({});
    cluster.loses = (from) => from === late;
    await cluster.pass(6000);
    expect((await read('k', late, { r: 1, timeoutMs: 20 })).quorum.owners).toBe(1);
  });

  it('never ends if all messages take 200 ms', async () => {
    const { cluster } = await start({}, 5);
    delayLinks(cluster, () => 200);
    await cluster.pass(2000);
    for (let step = 0; step < 300; step++) {
      await cluster.pass(10);
      expect(cluster.ids.filter((id) => cluster.node(id).membership.properties.whenCurrent())).toEqual([]);
    }
  });
});
