/** Buckets with partition keys keep every key, and list each partition key completely, wherever the partitions go. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import { isOwnershipStable } from '../../../src/core/cluster/ownership-change.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { backupOf, restoreFolders } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { itemsUpTo, LargeList } from '../../support/large-lists.ts';
import { memberOf, writeFile } from '../../support/newcomers.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const CONFLICTS = { 'plain~room': 'siblings', 'last~room': 'lww', 'agreed~room': 'refuse' } as const;
const BUCKETS = Object.keys(CONFLICTS);
const ROOMS = ['1', '10', '2', '3', '4', '5'];
const TIMEOUT_MS = 5000;

let cluster: InProcessCluster;
/** Of each room, ascending. Every key is its own value. */
let messages: string[];

async function create(nodes: number, sloppy = false): Promise<void> {
  cluster = new InProcessCluster({ nodes, sloppy });
  messages = [];
  await cluster.start();
  for (const [bucket, conflict] of Object.entries(CONFLICTS))
    await cluster.settle(cluster.node('n1').api.putBucket(bucket, { conflict }, TIMEOUT_MS));
  await cluster.pass(100);
  for (const message of ['a', 'b/reply', 'c']) await append(message);
}

async function append(message: string, buckets = BUCKETS): Promise<void> {
  messages.push(message);
  for (const bucket of buckets)
    for (const key of ROOMS.map((room) => `${room}/${message}`))
      await cluster.settle(cluster.node('n1').api.keys.write(put(key, key, { bucket })));
}

/** The values of a room, latest first, from pages of two. */
async function timeline(id: string, bucket: string, room: string): Promise<readonly string[]> {
  const request = { bucket, prefix: `${room}/`, reverse: true, values: true, limit: 2, timeoutMs: TIMEOUT_MS };
  const values: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await cluster.settle(cluster.node(id).api.keys.list({ ...request, cursor }));
    expect(page.isComplete).toBe(true);
    values.push(...page.entries.flatMap(({ found }) => (found === undefined ? [] : valuesOf(found))));
    cursor = page.cursor;
  } while (cursor !== undefined);
  return values;
}

async function expectTimelines(id: string, buckets = BUCKETS): Promise<void> {
  for (const bucket of buckets)
    for (const room of ROOMS) {
      const keys = messages.map((message) => `${room}/${message}`);
      expect(await timeline(id, bucket, room), `${bucket} at ${id}`).toEqual(keys.toReversed());
    }
}

async function expectAllKeys(id: string): Promise<void> {
  await expectTimelines(id);
  for (const bucket of BUCKETS)
    for (const key of ROOMS.flatMap((room) => messages.map((message) => `${room}/${message}`)))
      expect(valuesOf(await cluster.settle(cluster.node(id).api.keys.get(get(key, { bucket }))))).toEqual([key]);
}

/** Applies the change, and writes and lists while the partitions move. */
async function move(change: StagedChange, message: string): Promise<void> {
  const { api, membership } = cluster.node('n1');
  const isStable = () => membership.view !== undefined && isOwnershipStable(membership.view.state);
  await cluster.settle(api.changes.stage(change, TIMEOUT_MS));
  const { epoch } = await cluster.settle(api.changes.plan());
  await cluster.settle(api.changes.apply(epoch, TIMEOUT_MS));
  expect(isStable()).toBe(false);
  await append(message);
  await expectTimelines('n1');
  await cluster.until(isStable, 'the partitions to move');
}

describe('buckets with partition keys on three nodes', () => {
  beforeEach(() => create(3));

  it('keep every key through a join and a leave', async () => {
    writeFile(cluster, 'n4');
    await cluster.launch('n4');
    await cluster.until(() => cluster.node('n4').membership.admission !== undefined, 'n4 to wait');
    await move({ kind: 'join', id: nodeId('n4') }, 'during join');
    await expectAllKeys('n4');

    await move({ kind: 'leave', id: nodeId('n2') }, 'during leave');
    await cluster.until(() => memberOf(cluster, 'n2') === undefined, 'n2 to be gone');
    for (const id of ['n1', 'n3', 'n4']) await expectAllKeys(id);
  });

  it('keep every key, hint and page through a restore with more partitions', async () => {
    const items = itemsUpTo(40);
    const list = () => new LargeList(cluster, 'queues/mail', 'agreed~room');
    await list().send('n1', ['RPUSH', ...items]);
    await cluster.crash('n3');
    await append('hinted');
    await cluster.pass(3000);
    expect(cluster.node('n1').hints.isEmpty).toBe(false);
    const backups = [await backupOf(cluster, 'n1'), await backupOf(cluster, 'n2')];

    cluster = new InProcessCluster({ partitions: 64 });
    await restoreFolders(cluster, backups, 64);
    await cluster.start();
    const nodes = cluster.ids.map((id) => cluster.node(id));
    const isSettled = () => nodes.every((node) => node.membership.servingState.mayCoordinate && node.hints.isEmpty);
    await cluster.until(isSettled, 'all nodes to catch up, and to deliver their hints');
    for (const id of cluster.ids) await expectAllKeys(id);
    expect(list().pagesAt('n3').length).toBeGreaterThan(1);
    expect(await list().items('n3')).toEqual(items);
  });
});

describe('sloppy buckets with partition keys on five nodes', () => {
  beforeEach(() => create(5, true));

  it('list every room while two nodes are down, and have all later writes once these are back', async () => {
    // A linearizable bucket needs two of the three owners.
    const available = ['plain~room', 'last~room'];
    await cluster.pass(1000);
    for (const id of ['n4', 'n5']) await cluster.crash(id);
    await expectTimelines('n1', available);
    await append('during outage', available);
    for (const id of ['n1', 'n2', 'n3']) await expectTimelines(id, available);

    await cluster.start(['n4', 'n5']);
    await cluster.until(() => cluster.ids.every((id) => cluster.node(id).hints.isEmpty), 'the hints to be delivered');
    for (const id of ['n1', 'n2']) await cluster.crash(id);
    await expectTimelines('n5', available);
  });
});
