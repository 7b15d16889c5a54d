import { beforeEach, describe, expect, it } from 'vitest';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { SlowestRequests, SlowLog } from '../../../src/replication/coordinator/slow-log.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, inReadOrder, put } from '../../support/requests.ts';

const SLOW_MS = 20;

/** Four nodes with n = 3: one of them, the stranger, does not own the key. */
describe('the slow request log', () => {
  let cluster: InProcessCluster;
  let owners: readonly string[];
  let stranger: string;
  const key = 'k\n"\u001b[31m';
  const api = (node = '') => cluster.node(node).api;
  const logged = (): readonly Record<string, unknown>[] =>
    cluster.log.flatMap((line) => {
      const [, fields] = / warn slow request (.*)$/.exec(line) ?? [];
      return fields === undefined ? [] : [JSON.parse(fields)];
    });
  const delay = async (node: string, ms: number): Promise<void> => {
    cluster.pause(node);
    await cluster.pass(ms);
    cluster.resume(node);
  };
  /**
   * Sends a request twice concurrently, asks only one of them for its explanation, and expects the same from the log of
   * both.
   */
  const expectExplained = async (ask: (explain: boolean) => Promise<{ explanation?: object }>): Promise<object> => {
    const asked = [ask(true), ask(false)].map((reply) =>
      reply.then(
        ({ explanation }) => explanation,
        (error) => error.details.explain,
      ),
    );
    const [explanation, none] = await cluster.settle(Promise.all(asked));
    expect(none).toBeUndefined();
    const lines = logged().map(({ explain }) => explain);
    expect(lines).toEqual([explanation, explanation]);
    return explanation;
  };
  const read = (node: string | undefined, more: Partial<GetRequest> = {}) =>
    expectExplained((explain) => api(node).keys.get(get(key, { explain, ...more })));

  beforeEach(async () => {
    cluster = new InProcessCluster({ nodes: 4, n: 3, sloppy: true });
    for (const id of cluster.ids) {
      const timeouts = { ...cluster.config.timeouts, slowMs: SLOW_MS };
      cluster.configs.set(id, { ...cluster.config, timeouts });
    }
    await cluster.start();
    owners = api('n1').ringOf('b', key).owners;
    stranger = cluster.ids.find((id) => !owners.includes(id)) ?? '';
    await cluster.settle(api(owners[0]).keys.write(put(key, 'v', { w: 'all' })));
  });

  it('records listings separately, with their size and outcome, and does not log them', async () => {
    const list = () =>
      api(stranger).keys.list({ bucket: 'b', prefix: 'k', limit: 9, values: false, r: 'all', timeoutMs: 500 });
    const page = list();
    await delay(owners[0] ?? '', 2 * SLOW_MS);
    await cluster.settle(page);
    for (const owner of owners) cluster.pause(owner);
    await cluster.settle(list());
    expect(api(stranger).slowBulk.lastHour()).toMatchObject([
      { kind: 'listing', items: 0, code: 'incomplete' },
      { kind: 'listing', bucket: 'b', prefix: 'k', items: 1, code: undefined },
    ]);
    expect([api(stranger).slowest(), logged()]).toEqual([[], []]);
  });

  it('omits fast requests', async () => {
    await cluster.settle(api(stranger).keys.get(get(key, { r: 'all' })));
    await cluster.settle(api(stranger).keys.write(put(key, 'v', { w: 'all' })));
    expect(logged()).toEqual([]);
  });

  it('explains a read as explain=true does, although the client did not request it', async () => {
    const late = delay(owners[1] ?? '', 200);
    expect(await read(owners[0], { r: 'all' })).toMatchObject({ kind: 'read', merged: [expect.any(String)] });
    await late;
  });

  it('explains a read that hedged, lost a replica and asked another', async () => {
    cluster.loses = (_, to, message) => to === owners[1] && requestMethod(message) === METHOD.read;
    const late = delay(owners[2] ?? '', 200);
    expect(await read(owners[0])).toMatchObject({ replicas: [{}, {}, { askedAs: 'hedge' }] });
    await late;
  });

  it('explains a read that had to write back', async () => {
    cluster.loses = (_, to, message) => to !== owners[0] && requestMethod(message) === METHOD.replicate;
    await cluster.settle(api(owners[0]).keys.write(put(key, 'new', { w: 1 })));
    const explanation = await read(owners[0], { timeoutMs: 100 });
    expect(explanation).toMatchObject({
      quorumMs: expect.any(Number),
      writtenBack: [{ node: inReadOrder(owners[0] ?? '', owners)[1] }, {}],
    });
  });

  it('explains a failed read, with its error code', async () => {
    cluster.loses = (_, __, message) => requestMethod(message) === METHOD.read;
    await read(owners[0], { timeoutMs: 100 });
    expect(logged()).toMatchObject([{ code: 'deadline-exceeded' }, { code: 'deadline-exceeded' }]);
  });

  it('explains a write, including one that found no coordinator at first', async () => {
    const { context } = await cluster.settle(api(stranger).keys.get(get(key)));
    const write = (more: Partial<WriteRequest> = {}) =>
      cluster.settleWrite(api(stranger).keys.write(put(key, 'v', { w: 'all', context, ...more })));
    const late = delay(owners[2] ?? '', 100);
    const { explanation } = await write({ explain: true });
    await late;
    const [line] = logged();
    expect(line?.explain).toEqual(explanation);
    expect(line?.explain).toMatchObject({
      kind: 'write',
      dot: expect.any(String),
      coordinators: [{ endedMs: expect.any(Number) }],
    });
    const nearest = explanation?.coordinators[0]?.node ?? '';
    await cluster.crash(nearest);
    cluster.loses = (_, __, message) => requestMethod(message) === METHOD.replicate;
    await errorOf(write({ timeoutMs: 100 }));
    expect(logged().at(-1)).toMatchObject({
      code: 'quorum-not-met',
      explain: {
        coordinators: [{ node: nearest, askedMs: 0, refused: 'unreachable' }, { endedMs: expect.any(Number) }],
      },
    });
  });

  it('names the key, the trace and the time', async () => {
    cluster.loses = (_, __, message) => requestMethod(message) === METHOD.read;
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    await errorOf(cluster.settle(api(owners[0]).keys.get(get(key, { timeoutMs: 100, traceparent }))));
    expect(logged()).toMatchObject([{ bucket: 'b', key, traceparent, tookMs: 100 }]);
  });
});

it('only requests that are logged or kept are explained, and nothing is logged if the log is off', () => {
  const lines: string[] = [];
  const write = (_: object, message: string) => lines.push(message);
  const logger = { debug: write, info: write, warn: write, error: write };
  const clock = new ManualClock();
  const log = new SlowLog(500, logger, clock);
  for (let i = 0; i < 5; i++) log.write(get(`slower ${i}`), 1000, undefined, () => undefined);
  expect([log.isSlow(500, 0), log.isSlow(501, 0)]).toEqual([false, true]);
  log.write(get('k'), 501, undefined, () => {
    throw new Error('nobody reads it');
  });
  expect(lines).toHaveLength(6);

  const off = new SlowLog(0, logger, clock);
  expect(off.isSlow(60_000, 0)).toBe(true);
  off.write(put('k', 'v'), 60_000, 'quorum-not-met', () => undefined);
  expect(lines).toHaveLength(6);
  const slowestRequests = { kind: 'write', bucket: 'b', key: 'k', tookMs: 60_000, code: 'quorum-not-met' };
  expect(off.slowestRequests()).toMatchObject([slowestRequests]);
});

const MINUTE_MS = 60_000;

function offer(slowest: SlowestRequests, tookMs: number, nowMs: number): boolean {
  const isTaken = slowest.qualifies(tookMs, nowMs);
  const what = { kind: 'read', bucket: 'b', key: `${tookMs}`, code: undefined, explain: undefined } as const;
  if (isTaken) slowest.add({ atMs: nowMs, tookMs, ...what });
  return isTaken;
}

const slowestTimes = (slowest: SlowestRequests, nowMs: number) => slowest.all(nowMs).map(({ tookMs }) => tookMs);

describe('the slowest requests', () => {
  it('keep the five slowest of a period, and admit few candidates to find them', () => {
    const slowest = new SlowestRequests();
    // Every integer from 1 to 1008 once, in pseudorandom order: 11 is a primitive root modulo 1009.
    const all = [1];
    while (all.length < 1008) all.push(((all.at(-1) ?? 0) * 11) % 1009);
    const taken = all.filter((tookMs) => offer(slowest, tookMs, MINUTE_MS));
    expect(slowestTimes(slowest, MINUTE_MS)).toEqual([1008, 1007, 1006, 1005, 1004]);
    expect(taken.length).toBeLessThan(60);
  });

  it('include later periods beside a slow one, and are forgotten after an hour', () => {
    const slowest = new SlowestRequests();
    for (let minute = 0; minute < 120; minute++)
      for (let i = 1; i <= 10; i++) offer(slowest, minute === 65 ? 1000 * i : i, minute * MINUTE_MS);
    const shown = slowestTimes(slowest, 119 * MINUTE_MS);
    expect(shown).toHaveLength(50);
    expect(shown.slice(0, 6)).toEqual([10_000, 9000, 8000, 7000, 6000, 10]);
    expect(slowestTimes(slowest, 126 * MINUTE_MS)).not.toContain(10_000);
    expect(slowestTimes(slowest, 500 * MINUTE_MS)).toEqual([]);
  });
});
