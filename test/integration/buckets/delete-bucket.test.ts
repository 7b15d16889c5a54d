import { describe, expect, it, vi } from 'vitest';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import { keyOf, nodeId, partition } from '../../../src/core/ids.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import { roll } from '../../simulator/world/chance.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster, type InProcessOptions } from '../../support/in-process-cluster.ts';
import { isHeartbeat, isRaft, isReply, requestMethod, withoutDeadline } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, TOMBSTONES_GONE_MS, valuesOf } from '../../support/requests.ts';

async function started(options: InProcessOptions = {}) {
  const cluster = new InProcessCluster({ partitions: 4, remembersWrites: true, ...options });
  await cluster.start();
  const api = (node = 'n1') => cluster.node(node).api;
  return {
    cluster,
    api,
    write: (key: string, more = {}, node = 'n1') => cluster.settle(api(node).keys.write(put(key, 'old', more))),
    values: async (key: string, more = {}, node = 'n1') =>
      valuesOf(await cluster.settle(api(node).keys.get(get(key, more)))),
    remove: (bucket = 'b', node = 'n1') => cluster.settle(api(node).deleteBucket(bucket, 5000)),
    isDeleted: () => cluster.ids.every((id) => !cluster.isRunning(id) || api(id).consistency('b') !== 'deleting'),
    /** The keys of all versions and hints on the running nodes. A mere context goes when the clocks agree. */
    stored: () => [
      ...new Set(
        cluster.ids
          .filter((id) => cluster.isRunning(id))
          .flatMap((id) => {
            const { hints } = cluster.node(id);
            const objects = [0, 1, 2, 3]
              .flatMap((index) => cluster.store(id).scan(partition(index), undefined, 1e6))
              .filter(({ object }) => object === undefined || decodeContainer(object).siblings.length > 0);
            return [
              ...objects.map(({ key }) => key),
              ...hints.totals().flatMap((one) => [...hints.keysFor(one.target)]),
            ];
          }),
      ),
    ],
  };
}

describe('the deletion of a bucket (bucket-stays-deleted)', () => {
  it('removes keys, tombstones and properties from every node, and nothing of other buckets', async () => {
    const { cluster, api, write, remove, stored } = await started({ nodes: 4 });
    await cluster.settle(api().putBucket('b', { conflict: 'lww', ttl: '1d' }, 2000));
    await cluster.settle(Promise.all(Array.from({ length: 500 }, (_, i) => api().keys.write(put(`k${i}`, 'old')))));
    await write('k1', { change: { kind: 'delete' } });
    for (const bucket of ['a', 'b-', 'bb']) await write('k', { bucket });
    expect(await remove()).toEqual([]);
    expect(stored().sort()).toEqual(['a\0k', 'b-\0k', 'bb\0k']);
    for (const id of cluster.ids) expect(api(id).buckets()).toEqual([]);
    expect(await errorOf(remove())).toMatchObject({ code: 'not-found' });
    await cluster.pass(5000);
    expect(stored()).toHaveLength(3);
    expect(cluster.log.filter((line) => / (warn|error) /.test(line) || line.includes('in full'))).toEqual([]);
  });

  it('frees the name for a bucket of another kind, at once and on every node', async () => {
    const { cluster, api, write, values, remove } = await started();
    for (const conflict of ['siblings', 'refuse', 'lww', 'refuse', 'refuse'] as const) {
      await cluster.settle(api('n3').putBucket('b', { conflict }, 2000));
      await cluster.pass(20);
      expect(await values('k')).toEqual([]);
      // These are no retries of the writes to the bucket before.
      for (let i = 0; i < 8; i++) await write('k', { idempotencyKey: `write-${i}` }, 'n2');
      expect(await values('k')).toEqual(['old']);
      expect(await remove('b', 'n2')).toEqual([]);
    }
  });

  it('takes the pages of large collections, and Redis clients go on with a new bucket', async () => {
    const { cluster, api, remove, stored } = await started();
    const connection = connectRedis(cluster, 'n2');
    const redis = (...words: string[]) => cluster.settle(connection(...words));
    expect(await redis('RPUSH', 'l', ...Array.from({ length: 3000 }, (_, i) => `item-${i}`))).toBe(':3000\r\n');
    expect(stored().length).toBeGreaterThan(1);
    expect(await remove(api().buckets()[0]?.bucket)).toEqual([]);
    expect(stored()).toEqual([]);
    expect([await redis('LLEN', 'l'), await redis('RPUSH', 'l', 'x')]).toEqual([':0\r\n', ':1\r\n']);
  });

  it('waits for a node that is down, rejects requests meanwhile, and survives a power cut of all', async () => {
    const { cluster, api, write, values, remove, stored, isDeleted } = await started({ nodes: 4 });
    await write('before');
    await cluster.crash('n3');
    await cluster.pass(3000);
    for (let i = 0; i < 12; i++) await write(`hinted-${i}`, {}, `n${[1, 2, 4][i % 3]}`);
    expect(await remove()).toContain('n3');
    expect(api().bucket('b')).toMatchObject({ deleting: true, waitsFor: expect.arrayContaining(['n3']) });
    const list = api().keys.list({ bucket: 'b', limit: 10, values: false, timeoutMs: 2000 });
    for (const request of [errorOf(list), errorOf(write('k')), errorOf(values('before'))])
      expect(await request).toMatchObject({ code: 'conflict', message: expect.stringMatching(/being deleted.*n3/) });
    for (const conflict of ['lww', 'refuse'] as const)
      expect(await cluster.settle(errorOf(api().putBucket('b', { conflict }, 2000)))).toMatchObject({
        code: 'conflict',
      });
    for (const id of ['n1', 'n2', 'n4']) await cluster.crash(id);
    await cluster.start();
    await cluster.until(isDeleted, 'the end of the deletion');
    expect(stored()).toEqual([]);
  });

  it('ends when an operator replaces the node that it waits for', async () => {
    const { cluster, api, write, remove, isDeleted } = await started({ nodes: 4 });
    await write('k');
    await cluster.crash('n3');
    await cluster.pass(3000);
    expect(await remove()).toEqual(['n3']);
    await cluster.settle(api().changes.stage({ kind: 'replace', dead: nodeId('n3'), with: nodeId('n4') }, 2000));
    const { epoch } = await cluster.settle(api().changes.plan());
    await cluster.settle(api().changes.apply(epoch, 2000, true));
    await cluster.until(isDeleted, 'the end of the deletion');
  });

  it.each([
    ['siblings', METHOD.replicate],
    ['refuse', METHOD.accept],
  ] as const)('keeps a late write out of the next bucket: %s', async (conflict, method) => {
    const { cluster, api, write, remove, stored } = await started();
    const create = () => cluster.settle(api().putBucket('b', { conflict }, 2000));
    await create();
    await cluster.pass(50);
    const late: [string, string, Uint8Array][] = [];
    // No other message tells the other owners of the write.
    cluster.loses = (from, to, message) => {
      if (requestMethod(message) === method) late.push([from, to, withoutDeadline(message)]);
      return requestMethod(message) === method || requestMethod(message) === METHOD.missing;
    };
    await errorOf(write('k', { timeoutMs: 100 }));
    const [[writer = ''] = []] = late;
    const heldBack = late.filter(([from]) => from === writer);
    if (conflict === 'siblings') {
      // Nor does a hint: the writer keeps none before its messages have timed out.
      await cluster.crash(writer, (bytes) => bytes);
      await cluster.start([writer]);
    }
    cluster.loses = (_from, _to, message) => requestMethod(message) === METHOD.missing;
    expect(await remove()).toEqual([]);
    await create();
    await cluster.pass(50);
    for (const message of heldBack) cluster.send(...message);
    await cluster.pass(50);
    expect([heldBack.length > 0, stored()]).toEqual([true, []]);
  });

  it('keeps a late request to a proposer out of the next bucket', async () => {
    const { cluster, api, values, remove } = await started({ nodes: 4 });
    const create = () =>
      cluster.settle(api().putBucket('b', { conflict: 'refuse' }, 2000)).then(() => cluster.pass(50));
    await create();
    const late: [string, string, Uint8Array][] = [];
    cluster.loses = (from, to, message) =>
      requestMethod(message) === METHOD.agree && late.push([from, to, message.slice()]) > 0;
    const sender = cluster.ids.find((id) => !api().ringOf('b', 'k').owners.includes(id));
    const failure = errorOf(api(sender).keys.write(put('k', 'old', { timeoutMs: 10_000 })));
    await cluster.until(() => late.length > 0, 'the request to be forwarded');
    expect(await remove()).toEqual([]);
    await create();
    cluster.loses = () => false;
    for (const message of late) cluster.send(...message);
    await cluster.settle(failure);
    expect(await values('k')).toEqual([]);
  });

  it('leaves an older copy of a folder nothing to bring back', async () => {
    const { cluster, write, values, remove, stored } = await started();
    await write('k', { w: 'all' });
    await cluster.stop('n3');
    const copy = cluster.disk('n3').copy();
    await cluster.start(['n3']);
    expect(await remove()).toEqual([]);
    await write('new', { w: 'all' });
    await cluster.stop('n3');
    cluster.restore('n3', copy);
    await cluster.start(['n3']);
    await cluster.pass(6000);
    expect(await values('k', { r: 1 }, 'n3')).toEqual([]);
    await cluster.pass(TOMBSTONES_GONE_MS);
    expect(stored()).toEqual(['b\0new']);
  });

  it.each(['n1', 'n3'])('lets %s retry a conversion while only an older copy of a folder has a key', async (node) => {
    const { cluster, api, write, remove } = await started();
    await write('k', { w: 'all' });
    await cluster.stop('n3');
    const copy = cluster.disk('n3').copy();
    await cluster.start(['n3']);
    await remove();
    await cluster.stop('n3');
    cluster.restore('n3', copy);
    const repairs: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare];
    cluster.loses = (_from, _to, message) => repairs.includes(requestMethod(message));
    await cluster.launch('n3');
    await cluster.until(() => cluster.node('n3').membership.servingState.actor !== undefined, 'an incarnation');
    const convert = () => cluster.settle(api(node).putBucket('b', { conflict: 'refuse' }, 2000));
    const refusal = { message: expect.stringContaining('n3 has the key k'), details: { retryable: true } };
    expect(await errorOf(convert())).toMatchObject(refusal);
    cluster.loses = () => false;
    await cluster.until(() => cluster.node('n3').membership.catchUp.isDone, 'n3 to catch up');
    await convert();
  });

  it('shows in the change feed as deletes', async () => {
    const { cluster, api, write, remove } = await started();
    const request = { bucket: 'b', prefix: undefined, since: 'now' };
    await write('k', { w: 'all' });
    const before = await cluster.settle(api().feeds.next(request, api().feeds.begin(request)));
    await remove();
    const { events } = await cluster.settle(api().feeds.next(request, before));
    expect(events).toMatchObject([{ kind: 'change', entry: { key: 'k', found: { siblings: [] } } }]);
  });

  it('does not wait behind the hints of other buckets for a node whose disk is full', async () => {
    const { cluster, api, remove } = await started();
    cluster.disk('n3').freeBytes = 0;
    await cluster.pass(3000);
    for (const bucket of ['other', 'b']) {
      const writes = Array.from({ length: 50 }, (_, i) => api().keys.write(put(`k${i}`, 'old', { bucket })));
      await cluster.settle(Promise.all(writes));
    }
    await cluster.until(() => cluster.node('n1').hints.count === 100, 'the hints');
    expect(await cluster.settle(api().deleteBucket('b', 10_000))).toEqual([]);
    expect([cluster.node('n1').hints.count, await remove('other')]).toEqual([50, []]);
  });

  it('keeps a failed conversion from giving the old properties to the next bucket', async () => {
    const { cluster, api, remove } = await started();
    await cluster.settle(api().putBucket('b', { ttl: '1s' }, 2000));
    const isConverting = () => api('n2').consistency('b') === 'converting';
    cluster.loses = (from, _to, message) =>
      from === 'n2' && requestMethod(message) === METHOD.vacancy && isConverting();
    const conversion = errorOf(api('n2').putBucket('b', { conflict: 'refuse' }, 2000));
    await cluster.until(isConverting, 'the conversion');
    await cluster.pass(20);
    expect(await remove()).toEqual([]);
    expect([(await cluster.settle(conversion)).code, api().buckets()]).toEqual(['conflict', []]);
  });

  it('rejects a write whose condition was made for the bucket before', async () => {
    const { cluster, api, write, values, remove } = await started();
    await cluster.settle(api().putBucket('b', { conflict: 'refuse' }, 2000));
    expect(await remove()).toEqual([]);
    await write('k');
    const late = api().keys.write(put('k', 'late', { condition: { kind: 'absent' } }));
    expect(await cluster.settle(errorOf(late))).toMatchObject({ details: { outcome: 'not_applied' } });
    expect(await values('k')).toEqual(['old']);
  });

  it('keeps a Redis command from carrying a value into the next bucket', async () => {
    const { cluster, api, remove, stored } = await started();
    const redis = connectRedis(cluster, 'n2');
    await cluster.settle(redis('SET', 'from', 'old'));
    const { keys } = api('n2');
    const read = keys.get.bind(keys);
    // The command goes on with what it has read only after the deletion.
    let goOn = (): void => {};
    const slow = vi.spyOn(keys, 'get').mockImplementationOnce(async (request) => {
      const found = await read(request);
      await new Promise<void>((resolve) => {
        goOn = resolve;
      });
      return found;
    });
    const reply = redis('COPY', 'from', 'to');
    await cluster.pass(50);
    expect([slow.mock.calls[0]?.[0].key, await remove('redis')]).toEqual(['from', []]);
    await cluster.settle(api().putBucket('redis', { conflict: 'refuse' }, 2000));
    await cluster.pass(20);
    goOn();
    expect([await cluster.settle(reply), stored()]).toEqual([expect.stringContaining('was deleted meanwhile'), []]);
  });
});

const SEEDS = Number(process.env.QUORATE_DELETION_SEEDS ?? 3);

describe.each(Array.from({ length: SEEDS }, (_, i) => i + 1))('with late messages and crashes, seed %i', (seed) => {
  it('no key of a deleted bucket returns, and none of the next one is lost', async () => {
    let draws = 0;
    const below = (limit: number): number => Math.floor(roll(seed, draws++) * limit);
    const { cluster, api, values, stored } = await started({ nodes: 3 + below(3) });
    const anyNode = () => cluster.ids[below(cluster.ids.length)] as string;
    const attempt = (request: Promise<unknown>) =>
      request.then(
        () => true,
        (error) => (error instanceof StoreError ? false : Promise.reject(error)),
      );
    const late: [string, string, Uint8Array][] = [];
    cluster.loses = (from, to, message) => {
      if (isHeartbeat(message) || isRaft(message) || below(isReply(message) ? 30 : 8) > 0) return false;
      late.push([from, to, Uint8Array.from(message)]);
      return true;
    };
    const restartOne = async (meanwhile: () => Promise<unknown>) => {
      const id = anyNode();
      await cluster.crash(id, (bytes) => below(bytes + 1));
      await meanwhile();
      await cluster.start([id]);
    };
    const writeSome = async (round: number): Promise<readonly string[]> => {
      const keys = Array.from({ length: 15 }, () => `${round}-${below(1000)}`);
      const writes = keys.map(async (key) => {
        const id = anyNode();
        const request = put(key, 'v', { timeoutMs: 300, idempotencyKey: below(2) === 0 ? key : undefined });
        return cluster.isRunning(id) && (await attempt(api(id).keys.write(request))) ? key : [];
      });
      return (await cluster.settle(Promise.all(writes))).flat();
    };
    for (let round = 0; round < 3; round++) {
      const conflict = (['siblings', 'lww', 'refuse'] as const)[below(3)] ?? 'lww';
      while (!(await cluster.settle(attempt(api(anyNode()).putBucket('b', { conflict }, 500)))))
        await cluster.pass(200);
      const written = [...(await writeSome(round))];
      // Most of these are about the bucket before.
      for (const message of late.splice(0)) cluster.send(...message);
      await restartOne(async () => written.push(...(await writeSome(round))));
      expect(stored().filter((key) => !keyOf(key).startsWith(`${round}-`))).toEqual([]);
      for (const key of written) {
        let found: readonly string[] | undefined;
        while (found === undefined) found = await values(key, { r: 'all', timeoutMs: 200 }).catch(() => undefined);
        expect([key, found.length > 0]).toEqual([key, true]);
      }
      await writeSome(round);
      const id = anyNode();
      while (api(id).consistency('b') !== 'deleting') {
        void attempt(api(id).deleteBucket('b', 1000));
        await cluster.until(() => api(id).consistency('b') === 'deleting', 'the deletion', 1100).catch(() => {});
      }
      if (below(2) === 0) await restartOne(() => cluster.pass(below(500)));
      const ended = (one: string) => cluster.node(one).membership.view?.state.deletions?.ended.length;
      await cluster.until(() => cluster.ids.every((one) => ended(one) === round + 1), 'the end of the deletion');
    }
    expect([...cluster.fatal.values()]).toEqual([]);
  }, 120_000);
});
