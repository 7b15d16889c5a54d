import { expect, it } from 'vitest';
import type { BatchOptions } from '../calls/call-options.ts';
import { ClientError, type ProblemFields } from '../client-error.ts';
import type { FailedResult, SentItem } from './batch.ts';
import { CallBatcher } from './call-batcher.ts';

const WRITTEN = { kind: 'written', context: 'C', facts: {} } as const;

function failed(code: string, status: number, more: Partial<ProblemFields> = {}): ClientError {
  return new ClientError({ code, title: code, detail: '', status, ...more });
}

type NodeResponse = (item: SentItem) => typeof WRITTEN | FailedResult;

/**
 * Gathers the calls of one event-loop tick, and responds to their batches. `sizes`: of all batches, and 1 for each call
 * that was made alone.
 */
function gathering(
  response: (items: readonly SentItem[], options: BatchOptions, sizes: readonly number[]) => NodeResponse,
) {
  const sizes: number[] = [];
  const order: string[] = [];
  const batcher = new CallBatcher(async (_bucket, items, options) => {
    sizes.push(items.length);
    const results = items.map(response(items, options, sizes));
    for (const [i, { key }] of items.entries()) if (results[i]?.kind !== 'failed') order.push(key);
    return results;
  }, 60_000);
  const alone = async (key: string): Promise<typeof WRITTEN> => {
    sizes.push(1);
    if (key.startsWith('bad')) throw failed('value-too-large', 413, { outcome: 'not_applied' });
    order.push(key);
    return WRITTEN;
  };
  const call = (op: 'get' | 'put', key: string, options: BatchOptions = {}) =>
    batcher.add({ bucket: 'b', item: { op, key }, options, alone: () => alone(key) });
  const put = (key: string) => {
    const item = { op: 'put', key, value: new Uint8Array(1) } as const;
    return batcher.add({ bucket: 'b', item, options: {}, alone: () => alone(key) });
  };
  return { sizes, order, call, put };
}

const keys = (count: number): readonly string[] => Array.from({ length: count }, (_, i) => `k${i}`);
const errorsOf = async (calls: readonly Promise<unknown>[]): Promise<readonly string[]> =>
  (await Promise.allSettled(calls)).flatMap((one) => (one.status === 'rejected' ? [one.reason.code] : []));
const serve: NodeResponse = () => WRITTEN;

it('a batch that is refused is the answer to all of its calls', async () => {
  const { sizes, put } = gathering(() => {
    throw failed('overloaded', 429, { outcome: 'not_applied' });
  });
  expect(await errorsOf(keys(1000).map(put))).toEqual(Array(1000).fill('overloaded'));
  expect(sizes).toEqual([1000]);
});

it('calls that a node could not serve are sent again together, and end with its error if nobody can', async () => {
  const batchFailed: FailedResult = {
    kind: 'failed',
    error: failed('quorum-impossible', 503, { outcome: 'not_applied' }),
  };
  const { sizes, put } = gathering(
    (_items, _options, { length }) =>
      ({ key }) =>
        length > 2 || key === 'k0' ? WRITTEN : batchFailed,
  );
  expect(await errorsOf(keys(100).map(put))).toEqual([]);
  expect(sizes).toEqual([100, 99, 99]);
  const never = gathering(() => () => batchFailed);
  expect(await errorsOf(keys(100).map(never.put))).toEqual(Array(100).fill('quorum-impossible'));
  expect(never.sizes).toEqual([100, 100, 100, 100]);
});

it('a wrong call has its own error, the others go on together and in order, and many wrong ones do not make many batches', async () => {
  const rejectWrong = (items: readonly SentItem[]): NodeResponse => {
    const at = items.findIndex(({ key }) => key.startsWith('bad'));
    if (at >= 0) throw failed('bad-body', 400, { field: `items.${at}.value` });
    return serve;
  };
  const one = gathering(rejectWrong);
  expect(await errorsOf(['a', 'b', 'bad', 'c', 'd', 'e'].map(one.put))).toEqual(['value-too-large']);
  expect(one.sizes).toEqual([6, 2, 1, 3]);
  expect(one.order).toEqual(['a', 'b', 'c', 'd', 'e']);
  const all = gathering(rejectWrong);
  expect(await errorsOf(keys(1000).map((key) => all.put(`bad-${key}`)))).toHaveLength(1000);
  expect(all.sizes.filter((size) => size > 1).length).toBeLessThan(11);
});

it('a batch that is too large for something on the way is halved', async () => {
  const { sizes, put } = gathering((items) => {
    if (items.length > 30) throw failed('bad-answer', 413);
    return serve;
  });
  expect(await errorsOf(keys(100).map(put))).toEqual([]);
  expect(sizes).toEqual([100, 50, 25, 25, 50, 25, 25]);
});

it('a wrong parameter of reads is no error of writes', async () => {
  const { sizes, call, put } = gathering((_items, { r }) => {
    if (r !== undefined) throw failed('bad-parameter', 400, { field: 'r' });
    return serve;
  });
  const calls = [call('get', 'a', { r: 9 }), put('b'), call('get', 'c', { r: 9 }), put('d')];
  expect(await errorsOf(calls)).toEqual(['bad-parameter', 'bad-parameter']);
  expect(sizes).toEqual([4, 2]);
});

it('reads in a batch whose answer was lost are sent again together, writes are not', async () => {
  const { sizes, call, put } = gathering((_items, _options, { length }) => {
    if (length === 1) throw failed('no-answer', 0, { outcome: 'unknown' });
    return serve;
  });
  expect(await errorsOf([call('get', 'a'), put('b'), call('get', 'c')])).toEqual(['no-answer']);
  expect(sizes).toEqual([3, 2]);
});

it('calls whose keys have different nodes go out in different batches, and those of one key in order', async () => {
  const batches: string[][] = [];
  const send = async (_: string, items: readonly SentItem[]) => {
    batches.push(items.map(({ key }) => key));
    return items.map(() => WRITTEN);
  };
  const batcher = new CallBatcher(send, 60_000, (_, key) => `n${key.length}`);
  const put = (key: string) =>
    batcher.add({ bucket: 'b', item: { op: 'delete', key }, options: {}, alone: async () => WRITTEN });
  await Promise.all(['a', 'bb', 'c', 'dd', 'a'].map(put));
  expect(batches).toEqual([
    ['a', 'c', 'a'],
    ['bb', 'dd'],
  ]);
});

it('calls of one key are sent again together, unless a later one has been served', async () => {
  const refused: FailedResult = { kind: 'failed', error: failed('quorum-impossible', 503, { outcome: 'not_applied' }) };
  const refusingFirst = (count: number) =>
    gathering(
      (items, _options, { length }) =>
        (item) =>
          length === 1 && items.indexOf(item) < count ? refused : WRITTEN,
    );
  const all = refusingFirst(3);
  expect(await errorsOf([all.put('k'), all.call('get', 'k'), all.put('k')])).toEqual([]);
  expect(all.sizes).toEqual([3, 3]);
  const reads = refusingFirst(1);
  expect(await errorsOf([reads.call('get', 'k'), reads.call('get', 'k')])).toEqual([]);
  const write = refusingFirst(1);
  expect(await errorsOf([write.put('k'), write.call('get', 'k')])).toEqual(['quorum-impossible']);
  const read = refusingFirst(1);
  expect(await errorsOf([read.call('get', 'k'), read.put('k')])).toEqual(['quorum-impossible']);
});

it('a read whose answer was lost is not sent again after a later write of its key, and has no outcome', async () => {
  const { sizes, call, put } = gathering(() => {
    throw failed('no-answer', 0, { outcome: 'unknown' });
  });
  expect(await Promise.allSettled([call('get', 'k'), put('k')])).toMatchObject([
    { reason: { code: 'no-answer', outcome: undefined, message: expect.not.stringContaining('outcome') } },
    { reason: { code: 'no-answer', outcome: 'unknown' } },
  ]);
  expect(sizes).toEqual([2]);
});
