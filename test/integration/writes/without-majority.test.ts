import { beforeEach, describe, expect, it } from 'vitest';
import type { Step } from '../../../src/core/crdt/operation.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { add, remove as removal } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
let owners: readonly string[];
let [owner, fallback] = ['', ''];

const write = (node: string, request: WriteRequest) => cluster.settle(cluster.node(node).api.keys.write(request));
const onSet = (step: Step, more: Partial<WriteRequest> = {}): WriteRequest =>
  put('k', '', { change: { kind: 'operate', operation: { type: 'set', steps: [step] } }, ...more });

async function crash(nodes: readonly string[]): Promise<void> {
  for (const node of nodes) await cluster.crash(node);
  await cluster.pass(1);
}

/** What all owners hold once they are back, and have their hints. */
async function afterOutage(): Promise<readonly string[]> {
  await cluster.start(owners.filter((node) => !cluster.isRunning(node)));
  await cluster.until(() => cluster.ids.every((node) => cluster.node(node).hints.count === 0), 'the handoff');
  return valuesOf(await cluster.settle(cluster.node(owner).api.keys.get(get('k', { r: 'all', sloppy: false }))));
}

/** Sends the write through a fallback, and lets the owner reply to its read long after both fallbacks. */
async function writeWithSlowOwner(request: WriteRequest) {
  const held: Uint8Array[] = [];
  cluster.loses = (from, to, message) => {
    const isHeld = from === fallback && to === owner && requestMethod(message) === METHOD.summary;
    if (isHeld) held.push(Uint8Array.from(message));
    return isHeld;
  };
  const result = cluster.node(fallback).api.keys.write(request);
  await cluster.pass(100);
  cluster.loses = () => false;
  for (const message of held) cluster.send(fallback, owner, message);
  return cluster.settle(result);
}

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, partitions: 1, zones: 5, sloppy: true });
  await cluster.start();
  const { preferenceList } = cluster.node('n1').api.ringOf('b', 'k');
  owners = preferenceList.slice(0, 3);
  [owner = '', , , fallback = ''] = preferenceList;
});

describe.each([2, 1])('with one owner left, a write with w=%i waits for its summary (read-before-write)', (w) => {
  it.each([
    ['delete', put('k', 'old'), remove('k'), []],
    ['put', put('k', 'old'), put('k', 'new'), ['new']],
    ['removal from a set', onSet(add('old')), onSet(removal('old')), []],
  ])('a %s', async (_, first, second, expected) => {
    await write(owner, { ...first, w: 'all' });
    await crash(owners.slice(1));
    await writeWithSlowOwner({ ...second, w });
    expect(await afterOutage()).toEqual(expected);
  });
});

it('a put reports the fallbacks that its read has counted', async () => {
  expect((await write(owner, put('k', 'first'))).quorum.readFallbacks).toBeUndefined();
  await crash(owners.slice(1));
  expect((await write(owner, put('k', 'second'))).quorum.readFallbacks).toBeGreaterThan(0);
});

describe('with no owner left', () => {
  it.each([
    ['delete', put('k', 'old'), remove('k')],
    ['removal from a set', onSet(add('old')), onSet(removal('old'))],
  ])('a %s without a context fails, since it would remove nothing', async (_, first, second) => {
    await write(owner, { ...first, w: 'all' });
    await crash(owners);
    const { code, details } = await errorOf(write(fallback, second));
    expect([code, details.outcome]).toEqual(['quorum-impossible', 'not_applied']);
    expect(details.failed?.map(({ node }) => node).toSorted()).toEqual(owners.toSorted());
  });

  it('a delete with a context removes the values that its client read', async () => {
    const { context } = await write(owner, put('k', 'old', { w: 'all' }));
    await crash(owners);
    await write(fallback, remove('k', { context }));
    expect(await afterOutage()).toEqual([]);
  });

  it('a delete under lww removes the value by its timestamp', async () => {
    await cluster.settle(cluster.node(owner).api.putBucket('b', { conflict: 'lww' }, 2000));
    await write(owner, put('k', 'old', { w: 'all' }));
    await crash(owners);
    await write(fallback, remove('k'));
    expect(await afterOutage()).toEqual([]);
  });

  it('a put is stored beside the value that it could not read', async () => {
    await write(owner, put('k', 'old', { w: 'all' }));
    await crash(owners);
    await write(fallback, put('k', 'new'));
    expect((await afterOutage()).toSorted()).toEqual(['new', 'old']);
  });
});

describe('with one owner left, a put with an Idempotency-Key (idempotent-retries)', () => {
  beforeEach(async () => {
    await write(owner, put('k', 'old', { w: 'all' }));
    await crash(owners.slice(1));
  });

  it('replaces the value if it is marked as a first attempt', async () => {
    for (let i = 0; i < 10; i++)
      await write(i % 2 === 0 ? owner : fallback, put('k', `v${i}`, { idempotencyKey: `put ${i}`, ageMs: 0 }));
    expect(await afterOutage()).toEqual(['v9']);
  });

  it.each([undefined, 1])('only adds a sibling if its age is %s', async (ageMs) => {
    await write(fallback, put('k', 'new', { idempotencyKey: 'put', ageMs }));
    expect((await afterOutage()).toSorted()).toEqual(['new', 'old']);
  });

  it('is not applied again by a marked attempt that arrives after its retry and a later put', async () => {
    await write(owner, put('k', 'first', { idempotencyKey: 'put', ageMs: 20 }));
    await write(owner, put('k', 'later'));
    await write(fallback, put('k', 'first', { idempotencyKey: 'put', ageMs: 0 }));
    expect(await afterOutage()).toEqual(['later']);
  });
});

it('a marked attempt whose wait for a majority failed loses to the write that replaced its retry', async () => {
  const [, other = ''] = owners;
  const attempt = (ageMs: number) => put('k', 'first', { idempotencyKey: 'put', ageMs, w: 1, timeoutMs: 5000 });
  cluster.loses = (from, to) => from === owner || to === owner;
  const overtaken = cluster.node(owner).api.keys.write(attempt(0));
  await cluster.pass(20);
  const { context } = await write(other, attempt(20));
  await write(other, put('k', 'later', { context }));
  await cluster.settle(overtaken);
  cluster.loses = () => false;
  expect(await afterOutage()).toEqual(['later']);
});
