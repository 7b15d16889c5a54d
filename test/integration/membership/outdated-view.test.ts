import { describe, expect, it } from 'vitest';
import { connectRedis } from '../../support/cluster-redis.ts';
import type { Loses } from '../../support/faulty-ports.ts';
import { isPropertyFetch, isRaft } from '../../support/messages.ts';
import { put, valuesOf } from '../../support/requests.ts';
import { startWithBucket } from '../../support/touches.ts';

const NOT_READY = { code: 'not-ready' };

const raftLog: Loses = (_from, to, message) => to === 'n3' && isRaft(message);
const allMetadata: Loses = (from, to, message) =>
  raftLog(from, to, message) || (from === 'n3' && isPropertyFetch(message));

/** Starts n3 from a copy of its folder that predates the bucket `redis`, and keeps the metadata log from it. */
async function startFromOlderFolder(waitMs: number, loses = allMetadata) {
  const { cluster, api, read } = await startWithBucket({});
  const older = cluster.disk('n3').copy();
  await cluster.settle(connectRedis(cluster, 'n1')('SET', 'k', 'v'));
  await cluster.stop('n3');
  await cluster.pass(3000);
  cluster.restore('n3', older);
  cluster.loses = loses;
  await cluster.launch('n3');
  await cluster.pass(waitMs);
  return { cluster, read, api: api('n3') };
}

describe('a node that starts with an outdated view (current-view-first)', () => {
  it.each([
    { before: { ttl: '5s' }, after: {}, left: ['v'] },
    { before: {}, after: { ttl: '5s' }, left: [] },
  ])('writes under $after, which replaced $before while it was down', async ({ before, after, left }) => {
    const { cluster, api, write, read } = await startWithBucket(before);
    await cluster.stop('n3');
    await cluster.pass(3000);
    await cluster.settle(api('n1').putBucket('b', after, 9000));
    cluster.loses = allMetadata;
    await cluster.launch('n3');
    await cluster.pass(200);
    await expect(write(put('k', 'early'), 'n3')).rejects.toMatchObject(NOT_READY);
    cluster.loses = () => false;
    await cluster.until(() => api('n3').notReady() === undefined, 'n3 is ready');
    await write(put('k', 'v'), 'n3');
    await cluster.pass(6000);
    expect(valuesOf(await read('k'))).toEqual(left);
  });

  it('tells Redis clients that it is loading', async () => {
    const { cluster } = await startFromOlderFolder(200);
    const redis = connectRedis(cluster, 'n3');
    for (const command of ['GET k', 'SET k w', 'SCAN 0', 'DBSIZE', 'FLUSHALL', 'BLPOP list 1', 'MGET k l'])
      expect(await cluster.settle(redis(...command.split(' '))), command).toMatch(/^-LOADING/);
    expect(await cluster.settle(redis('INFO'))).toContain('loading:1');
  });

  it.each([
    { when: 'while it waits for a leader', waitMs: 200, isProvisional: false },
    { when: 'after it has given up waiting', waitMs: 15_000, isProvisional: true },
  ])('returns no linearizable value without Paxos $when', async ({ waitMs, isProvisional }) => {
    const { cluster, api, read } = await startFromOlderFolder(waitMs);
    expect(cluster.node('n3').membership.servingState.isProvisional).toBe(isProvisional);
    await expect(read('k', 'n3', { bucket: 'redis' })).rejects.toMatchObject(NOT_READY);
    const listing = api.keys.list({ bucket: 'redis', limit: 10, values: true, timeoutMs: 2000 });
    await expect(cluster.settle(listing)).rejects.toMatchObject(NOT_READY);
  });

  it('serves a later linearizable bucket with the properties of a peer', async () => {
    const { cluster, api, read } = await startFromOlderFolder(200, raftLog);
    expect(valuesOf(await read('k', 'n3', { bucket: 'redis' }))).toEqual(['v']);
    const listing = await cluster.settle(api.keys.list({ bucket: 'redis', limit: 10, values: false, timeoutMs: 2000 }));
    expect(listing.entries).toEqual([{ key: 'k' }]);
    const redis = connectRedis(cluster, 'n3');
    expect(await cluster.settle(redis('SET', 'k', 'w', 'NX'))).toBe('$-1\r\n');
    expect(await cluster.settle(redis('DBSIZE'))).toBe(':1\r\n');
  });

  it('begins no feed', async () => {
    const { api } = await startFromOlderFolder(200);
    const request = { bucket: 'redis', prefix: '', since: 'beginning' };
    expect(() => api.feeds.begin(request)).toThrow(expect.objectContaining(NOT_READY));
  });
});
