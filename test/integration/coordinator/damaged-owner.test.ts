/**
 * Writes to a key whose first owner cannot read its record: other owners serve the key until the record is repaired.
 */

import { beforeEach, describe, expect, it, vi } from 'vitest';
import { objectKey } from '../../../src/core/ids.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { GetResult, WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { objectStateKey } from '../../../src/storage/state/state-format.ts';
import { increment } from '../../support/crdts.ts';
import { InProcessCluster, type InProcessOptions } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, inReadOrder, put, remove, valuesOf } from '../../support/requests.ts';

const KEY = 'k';
let cluster: InProcessCluster;
let owners: readonly string[];
/** While false, the damaged owner cannot learn what the others hold. */
let isMendable: boolean;
let forwards: readonly string[];

const api = (node: string) => cluster.node(node).api;
const owner = (place: number): string => owners[place] ?? '';
const write = (node: string, value: string, more: Partial<WriteRequest> = {}): Promise<WriteResult> =>
  cluster.settle(api(node).keys.write(put(KEY, value, more)));
const read = (node: string, more = {}): Promise<GetResult> => cluster.settle(api(node).keys.get(get(KEY, more)));
const counted = ({ quorum }: WriteResult | GetResult) => [quorum.owners, quorum.fallbacks];
const hintsAt = (nodes: readonly string[]): number =>
  nodes.reduce((sum, node) => sum + cluster.node(node).hints.count, 0);
const clocks = () =>
  owners.map((node) => JSON.stringify(cluster.store(node).causalClock(api(node).ringOf('b', KEY).partition)));

/** Stops the node, flips one bit of the key's record on disk, and restarts the node. */
async function damage(node: string): Promise<void> {
  await cluster.stop(node);
  const { state } = cluster.disk(node);
  const { partition } = api(cluster.ids.find((id) => cluster.isRunning(id)) ?? '').ringOf('b', KEY);
  const place = objectStateKey(partition, objectKey('b', KEY));
  const value = Buffer.from(state.get(place) ?? []);
  expect(value.length).toBeGreaterThan(0);
  value[value.length >> 1] = (value[value.length >> 1] ?? 0) ^ 1;
  await state.write([{ key: place, value }]);
  await cluster.start([node]);
  await cluster.until(() => cluster.node(node).replicas.damaged.count === 1, 'the damage to be found');
}

async function start(options: InProcessOptions, damaged: number): Promise<void> {
  cluster = new InProcessCluster({ partitions: 4, ...options });
  await cluster.start();
  owners = api('n1').ringOf('b', KEY).owners;
  await write('n1', 'before', { w: 'all' });
  isMendable = false;
  forwards = [];
  cluster.loses = (from, to, message) => {
    if (requestMethod(message) === METHOD.store) forwards = [...forwards, to];
    return owners.includes(from) && requestMethod(message) === METHOD.read && !isMendable;
  };
  for (const node of owners.slice(0, damaged)) await damage(node);
  // Now all nodes know that it is back.
  await cluster.pass(500);
}

async function mend(node: string): Promise<void> {
  isMendable = true;
  await cluster.until(() => cluster.node(node).replicas.damaged.count === 0, 'the record to be mended', 90_000);
}

describe('a write of a key that its first owner cannot read', () => {
  beforeEach(() => start({}, 1));

  it('is coordinated by another owner if it is blind, whichever node received it', async () => {
    for (const [place, node] of owners.entries()) {
      forwards = [];
      expect(counted(await write(node, `value ${place}`))).toEqual([2, 0]);
      expect(forwards).toEqual(place === 0 ? [owner(1)] : []);
    }
    isMendable = true;
    expect(valuesOf(await read(owner(1)))).toEqual(['value 2']);
  });

  it('is coordinated by another owner if it has a context and the damaged owner received it', async () => {
    isMendable = true;
    const { context } = await read(owner(1));
    isMendable = false;
    const { explanation } = await write(owner(0), 'after', { context, explain: true });
    expect(explanation).toMatchObject({
      coordinators: [{ node: owner(0), refused: expect.stringContaining('damaged') }, { node: owner(1) }],
    });
    const removed = await cluster.settle(api(owner(0)).keys.write(remove(KEY, { context, returnValue: true })));
    expect(valuesOf({ siblings: removed.siblings ?? [] })).toEqual(['after']);
  });

  it('is passed to another owner if it is an increment that may be a late duplicate', async () => {
    const change = { kind: 'operate', operation: { type: 'counter', steps: [increment(1)] } } as const;
    await cluster.settle(api(owner(1)).keys.write(remove(KEY)));
    forwards = [];
    await write(owner(0), '', { change, idempotencyKey: 'once', ttlMs: 60_000 });
    expect(forwards).toEqual([owner(1)]);
  });

  it('is stored once, and not at the owner that rejected it (hedge-same-write)', async () => {
    const before = clocks();
    // Neither replication nor a hint brings the first owner the write that it refused to coordinate.
    const { loses } = cluster;
    cluster.loses = (from, to, message) =>
      loses(from, to, message) || (to === owner(0) && requestMethod(message) === METHOD.replicate);
    await write(owner(2), 'after');
    expect(clocks()[0]).toBe(before[0]);
    expect(clocks().slice(1)).not.toEqual(before.slice(1));
    cluster.loses = () => false;
    await mend(owner(0));
    for (const node of owners) expect(valuesOf(await read(node, { r: 'all' }))).toEqual(['after']);
  });

  it('leaves a hint for that owner, which is kept until the record is repaired (hint-for-slow-owner)', async () => {
    const others = owners.slice(1);
    await write(owner(1), 'after', { sloppy: false });
    await cluster.pass(100);
    expect(hintsAt(others)).toBe(1);
    await cluster.pass(5000);
    expect(hintsAt(others)).toBe(1);
    await mend(owner(0));
    await cluster.until(() => hintsAt(others) === 0, 'the hint to be delivered');
    expect(valuesOf(await read(owner(0), { r: 1 }))).toEqual(['after']);
  });

  it('fails with an unknown outcome if the damaged owner is needed and has no fallback', async () => {
    expect(await errorOf(write(owner(1), 'after', { w: 'all' }))).toMatchObject({
      code: 'quorum-not-met',
      details: {
        outcome: 'unknown',
        failed: [{ node: owner(0), code: 'declined', reason: expect.stringContaining('damaged') }],
      },
    });
  });
});

describe('an owner whose disk is overloaded', () => {
  it('rejects writes instead of delegating them, since they would be replicated back to it', async () => {
    await start({}, 0);
    Object.defineProperty(cluster.store(owner(0)), 'isBehind', { get: () => true });
    expect(await errorOf(write(owner(0), 'after'))).toMatchObject({
      code: 'overloaded',
      details: { outcome: 'not_applied' },
    });
    expect(counted(await write(owner(1), 'after'))).toEqual([2, 0]);
    expect(forwards).toEqual([]);
  });
});

describe('if fallbacks are available', () => {
  beforeEach(() => start({ nodes: 5, n: 3, sloppy: true }, 1));
  const fallbacks = () => cluster.ids.filter((id) => !owners.includes(id));

  it('a fallback keeps the write for the owner with the damaged record, and delivers it after the repair', async () => {
    expect(counted(await write(fallbacks()[0] ?? '', 'after', { w: 'all' }))).toEqual([2, 1]);
    expect(hintsAt(fallbacks())).toBe(1);
    await cluster.pass(5000);
    expect(hintsAt(fallbacks())).toBe(1);
    await mend(owner(0));
    await cluster.until(() => hintsAt(fallbacks()) === 0, 'the hint to be delivered');
    expect(valuesOf(await read(owner(0), { r: 1 }))).toEqual(['after']);
  });
});

describe('a write of a key that no owner can read', () => {
  beforeEach(() => start({}, 3));

  it('is rejected as not applied, with the reason of each owner, and stored nowhere (honest-outcomes)', async () => {
    const before = clocks();
    for (const node of owners) {
      const error = await errorOf(write(node, 'after', { w: 1 }));
      expect(error).toMatchObject({
        code: 'quorum-impossible',
        details: { outcome: 'not_applied', retryable: true, acked: [], pending: [] },
      });
      expect(error.details.failed).toEqual(
        inReadOrder(node, owners).map((id) => ({
          node: id,
          code: 'declined',
          reason: expect.stringContaining('damaged'),
        })),
      );
    }
    expect(clocks()).toEqual(before);
  });
});

describe('a blind write whose read needs an owner with a transient read error (loss-is-noticed)', () => {
  /** Leaves two owners running. Only the first has the latest value, and its next read of the key fails. */
  beforeEach(async () => {
    await start({}, 0);
    cluster.loses = (from, to) => from === owner(1) || to === owner(1);
    await write(owner(0), 'missed');
    await cluster.stop(owner(2));
    const allowed: readonly unknown[] = [METHOD.summary, METHOD.store, METHOD.replicate, undefined];
    cluster.loses = (_from, _to, message) => !allowed.includes(requestMethod(message));
    vi.spyOn(cluster.store(owner(0)), 'read').mockImplementationOnce(() => {
      throw new StoreError('storage-failed', 'Stored data cannot be read.');
    });
  });

  it.each([
    { name: 'delete at that owner', place: 0, request: remove(KEY), left: [] },
    { name: 'delete at another', place: 1, request: remove(KEY), left: [] },
    { name: 'put at that owner', place: 0, request: put(KEY, 'after'), left: ['after'] },
    { name: 'put at another', place: 1, request: put(KEY, 'after'), left: ['after'] },
  ])('fails, and its retry replaces the value: $name', async ({ place, request, left }) => {
    const attempt = () => cluster.settle(api(owner(place)).keys.write(request));
    expect(await errorOf(attempt())).toMatchObject({
      code: 'quorum-impossible',
      details: {
        outcome: 'not_applied',
        retryable: true,
        failed: expect.arrayContaining([{ node: owner(0), code: 'declined', reason: 'Stored data cannot be read.' }]),
      },
    });
    await attempt();
    cluster.loses = () => false;
    expect(valuesOf(await read(owner(place)))).toEqual(left);
  });
});
