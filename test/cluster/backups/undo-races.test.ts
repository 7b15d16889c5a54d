/** `undo` beside clients that remove keys, and after crashes of real nodes. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { undoIdOf } from '../../../src/cli/undo/key-writes.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { idempotencyKeyOfUndo } from '../../../src/features/backups/changes/marks.ts';
import { quorate } from '../../support/command-line.ts';
import { Follower, moment } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let client: QuorateClient;
let follower: Follower;

interface Window {
  readonly since: string;
  readonly until: string;
}

async function undo(bucket: string, { since, until }: Window) {
  const times = ['--since', since, '--until', until];
  const { code, stdout } = await quorate([
    'undo',
    bucket,
    '--from',
    follower.folder,
    ...times,
    '--yes',
    '--url',
    cluster.url('n1'),
  ]);
  return { code, stdout: String(stdout) };
}

/** A mistake deletes the keys. */
async function mistake(
  bucket: string,
  keys: readonly string[],
  create = (key: string): Promise<unknown> => client.put(bucket, key, 'old'),
): Promise<Window> {
  await Promise.all(keys.map(create));
  const since = await moment();
  await Promise.all(keys.map((key) => client.delete(bucket, key)));
  return { since, until: await moment() };
}

async function textsOf(bucket: string, key: string): Promise<readonly string[]> {
  const found = await client.get(bucket, key);
  return found.kind === 'missing' ? [] : (found.kind === 'value' ? [found] : found.siblings).map((one) => one.text());
}

/** The options of a write of an earlier run, which was killed before it could look for races. */
const byUndo = ({ since, until }: Window) => ({
  idempotencyKey: idempotencyKeyOfUndo(undoIdOf(Date.parse(since), Date.parse(until)), 'killed'),
});

beforeAll(async () => {
  cluster = await RealCluster.create({ settings: 'partitions: 16' });
  await cluster.start();
  client = new QuorateClient(
    cluster.ids.map((id) => cluster.url(id)),
    { retryWrites: true },
  );
  await client.bucket('agreed').configure({ conflict: 'linearizable' });
  await client.bucket('last').configure({ conflict: 'lww' });
  follower = new Follower(cluster).start();
  await follower.covers(cluster.ids);
});
afterAll(() => cluster.remove());

describe.each(['plain', 'agreed'])('in the bucket %s', (bucket) => {
  it('every key that a client deletes while undo runs stays deleted', async () => {
    const keys = Array.from({ length: 300 }, (_, index) => `running/${index}`);
    const window = await mistake(bucket, keys);
    let isRunning = true;
    const running = undo(bucket, window).finally(() => {
      isRunning = false;
    });
    const deleted: string[] = [];
    for (const key of keys.slice(1)) {
      if (!isRunning) break;
      await client.delete(bucket, key);
      deleted.push(key);
    }
    expect((await running).code).toBe(6);
    const found = await Promise.all(keys.map((key) => textsOf(bucket, key)));
    expect(found).toEqual(keys.map((key) => (deleted.includes(key) ? [] : ['old'])));
  });

  it('a repetition deletes the value that an earlier run has put after a delete, and no value of a client', async () => {
    const window = await mistake(bucket, ['raced', 'replaced', 'later']);
    const { context } = await client.get(bucket, 'raced');
    await client.delete(bucket, 'raced');
    await client.put(bucket, 'raced', 'old', { context, ...byUndo(window) });
    for (const key of ['replaced', 'later']) await client.put(bucket, key, 'old', byUndo(window));
    await client.delete(bucket, 'replaced');
    await client.put(bucket, 'replaced', 'old');
    const { code, stdout } = await undo(bucket, window);
    expect([code, stdout]).toEqual([
      6,
      expect.stringMatching(/^left alone: "raced".*\n.* 1 left alone, 2 back already/),
    ]);
    expect(await Promise.all(['raced', 'replaced', 'later'].map((key) => textsOf(bucket, key)))).toEqual([
      [],
      ['old'],
      ['old'],
    ]);
  });
});

it('deletes only its own sibling', async () => {
  const window = await mistake('plain', ['siblings']);
  const { context } = await client.get('plain', 'siblings');
  await client.delete('plain', 'siblings');
  await client.put('plain', 'siblings', 'new');
  await client.put('plain', 'siblings', 'old', { context, ...byUndo(window) });
  expect((await undo('plain', window)).code).toBe(6);
  expect(await textsOf('plain', 'siblings')).toEqual(['new']);
});

it('keeps its value if a client has only deleted a sibling of its own', async () => {
  const window = await mistake('plain', ['chosen']);
  const { context } = await client.get('plain', 'chosen');
  await client.put('plain', 'chosen', 'old', { context, ...byUndo(window) });
  await client.put('plain', 'chosen', 'new', { context });
  const found = await client.get('plain', 'chosen');
  const { dot } = (found.kind === 'siblings' && found.siblings.find((one) => one.text() === 'new')) || {};
  await client.delete('plain', 'chosen', { context: (await client.get('plain', 'chosen', { dot })).context });
  await undo('plain', window);
  expect(await textsOf('plain', 'chosen')).toEqual(['old']);
});

it('keeps a collection to which a client has since added a member that was there already', async () => {
  const piece = { contentType: 'application/vnd.quorate.set+json', members: ['a', 'b'] };
  const collection = client.collection('agreed', 'rebuilt');
  const window = await mistake('agreed', ['rebuilt'], () => collection.add(piece));
  await client.delete('agreed', 'rebuilt');
  await collection.add(piece, byUndo(window));
  await collection.add({ ...piece, members: ['a'] });
  expect(await undo('agreed', window)).toMatchObject({ code: 6, stdout: expect.stringContaining('has raced') });
  expect(await textsOf('agreed', 'rebuilt')).toEqual(['["a","b"]']);
});

it('deletes a set that was deleted before it was put back, and reports one that has lost only a member', async () => {
  const window = await mistake('sets', ['deleted', 'removed'], (key) => client.set('sets', key).add('a'));
  await client.delete('sets', 'deleted');
  await client.set('sets', 'removed').remove('a');
  for (const key of ['deleted', 'removed'])
    await client.merged('set', 'sets', key).operate({ add: ['a'] }, byUndo(window));
  expect(await undo('sets', window)).toMatchObject({ code: 6, stdout: expect.stringContaining('2 left alone') });
  expect([await textsOf('sets', 'deleted'), await textsOf('sets', 'removed')]).toEqual([[], ['["a"]']]);
});

it('only reports a race where the last write wins', async () => {
  const window = await mistake('last', ['raced']);
  await client.delete('last', 'raced');
  await client.put('last', 'raced', 'old', byUndo(window));
  expect(await undo('last', window)).toMatchObject({ code: 6, stdout: expect.stringContaining('1 left alone') });
  expect(await textsOf('last', 'raced')).toEqual(['old']);
});

it('puts keys back after two nodes have crashed one after the other, but not after they have crashed together', async () => {
  const bases = { n2: 1, n3: 1 };
  const crash = async (...ids: readonly ('n2' | 'n3')[]): Promise<void> => {
    await cluster.kill(ids);
    await cluster.start(ids);
    for (const id of ids) await follower.covers([id], ++bases[id]);
    // Gaps that almost touch count as one.
    await follower.hasCovered(new Date(Date.now() + 1000).toISOString());
  };
  const [first, second] = [await mistake('agreed', ['kept', 'erased']), await mistake('agreed', ['unknown'])];
  await client.delete('agreed', 'erased');
  await crash('n2');
  await crash('n3');
  expect(await undo('agreed', first)).toMatchObject({ code: 6, stdout: expect.stringContaining('1 key put back') });
  await crash('n2', 'n3');
  expect(await undo('agreed', second)).toMatchObject({ code: 9, stdout: expect.stringContaining('has a gap') });
  expect(await Promise.all(['kept', 'erased', 'unknown'].map((key) => textsOf('agreed', key)))).toEqual([
    ['old'],
    [],
    [],
  ]);
});
