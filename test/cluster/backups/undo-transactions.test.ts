/** `undo` splits no transaction unasked. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { KeyWrites } from '../../../src/cli/undo/key-writes.ts';
import { QuorateClient } from '../../../src/quorate.ts';
import { quorate } from '../../support/command-line.ts';
import { Follower, moment } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let client: QuorateClient;
let follower: Follower;

beforeAll(async () => {
  cluster = await RealCluster.create({ settings: 'partitions: 8' });
  await cluster.start();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  for (const name of ['accounts', 'ledger']) await client.bucket(name).configure({ conflict: 'linearizable' });
  follower = new Follower(cluster).start();
  await follower.covers(cluster.ids);
});
afterAll(() => cluster.remove());

/** Two accounts with 10 each, under a prefix of their own. Between the two times, `mistake` runs: by default a transfer. */
async function scene(name: string, mistake?: (transfer: () => Promise<unknown>) => Promise<unknown>) {
  const [from, to] = ['from', 'to'].map((key) => ({ bucket: 'accounts', key: `${name}/${key}` }));
  const entry = { bucket: 'ledger', key: `${name}/entry` };
  if (from === undefined || to === undefined) throw new Error('two accounts');
  // This one is before the two times, and has a key that no undo selects.
  await client.transact(
    [from, to, { bucket: 'ledger', key: `opening of ${name}` }].map((one) => ({ ...one, op: 'put', value: '10' })),
  );
  const transfer = () =>
    client.transact([
      { ...from, op: 'update', type: 'counter', operation: { increment: -3 } },
      { ...to, op: 'update', type: 'counter', operation: { increment: 3 } },
      { ...entry, op: 'put', value: '3' },
      { bucket: 'ledger', key: 'only checked', op: 'check', ifAbsent: true },
    ]);
  const since = await moment();
  await (mistake === undefined ? transfer() : mistake(transfer));
  const until = await moment();
  const undo = async (...args: readonly string[]) => {
    const selection = ['--from', follower.folder, '--prefix', `${name}/`, '--since', since, '--until', until];
    const { code, stdout, stderr } = await quorate(['undo', ...args, ...selection, '--url', cluster.url('n1')]);
    return { code, stdout: String(stdout), stderr, splits: String(stdout).match(/^split: .*/gm) ?? [] };
  };
  const values = async () =>
    (await client.getTogether([from, to, entry])).map((read) => (read.kind === 'value' ? read.text() : undefined));
  return { undo, values };
}

const [UNDONE, DONE] = [
  ['10', '10', undefined],
  ['7', '13', '3'],
];

it('puts back all keys that a transaction has written, whatever it has checked', async () => {
  const { undo, values } = await scene('whole');
  expect(await undo('accounts', 'ledger')).toMatchObject({ code: 0, stdout: expect.not.stringContaining('split') });
  expect(await undo('accounts', 'ledger', '--yes')).toMatchObject({ code: 0, splits: [] });
  expect(await values()).toEqual(UNDONE);
});

it('names a key in another bucket, and writes only if it is allowed to split', async () => {
  const { undo, values } = await scene('part');
  const splits = [
    'split: transactions link "part/from" in accounts to "part/entry" in ledger, which stays, because the command does not select it',
  ];
  expect(await undo('accounts')).toMatchObject({
    code: 0,
    splits,
    stdout: expect.stringContaining('unless you add --split-transactions'),
  });
  expect(await undo('accounts', '--yes')).toMatchObject({
    code: 6,
    splits,
    stderr: expect.stringContaining('nothing was written'),
  });
  expect(JSON.parse((await undo('accounts', '--yes', '--json')).stdout)).toEqual({
    ...{ bucket: 'ledger', key: 'part/entry', action: 'split', reason: 'unselected' },
    other: { bucket: 'accounts', key: 'part/from' },
  });
  expect(await values()).toEqual(DONE);
  expect(await undo('accounts', '--yes', '--split-transactions')).toMatchObject({ code: 0, splits });
  expect(await values()).toEqual(['10', '10', '3']);
  expect(await undo('accounts', 'ledger', '--yes')).toMatchObject({ code: 0, splits: [] });
  expect(await values()).toEqual(UNDONE);
});

it('writes nothing if a key has changed since, or is in --except', async () => {
  const { undo, values } = await scene('left');
  const file = join(cluster.folder, 'except');
  writeFileSync(file, 'left/entry');
  await client.transact([{ bucket: 'accounts', key: 'left/to', op: 'put', value: '20' }]);
  expect(await undo('accounts', 'ledger', '--yes', '--except', file)).toMatchObject({
    code: 6,
    splits: [
      expect.stringMatching(/"left\/to".*has changed since/),
      expect.stringMatching(/"left\/entry".*in --except/),
    ],
  });
  expect(await values()).toEqual(['7', '20', '3']);
});

it('follows money through an account that ends as it began', async () => {
  const pay = (from: string, to: string) =>
    client.transact([
      { bucket: 'accounts', key: from, op: 'update', type: 'counter', operation: { increment: -3 } },
      { bucket: 'accounts', key: to, op: 'update', type: 'counter', operation: { increment: 3 } },
    ]);
  const { undo, values } = await scene('through', async () => {
    await pay('through/to', 'elsewhere');
    await pay('through/from', 'through/to');
  });
  expect(await undo('accounts', '--yes')).toMatchObject({
    code: 6,
    splits: [expect.stringContaining('link "through/from" in accounts to "elsewhere" in accounts')],
  });
  expect(await values()).toEqual(['7', '10', undefined]);
});

it('does not take an account for undone whose money has gone on since', async () => {
  const { undo, values } = await scene('spent');
  await client.transact([
    { bucket: 'accounts', key: 'spent/to', op: 'update', type: 'counter', operation: { increment: -3 } },
    { bucket: 'accounts', key: 'third', op: 'update', type: 'counter', operation: { increment: 3 } },
  ]);
  const splits = [expect.stringContaining('to "spent/to" in accounts')];
  expect(await undo('accounts', 'ledger', '--yes')).toMatchObject({ code: 6, splits });
  expect(await values()).toEqual(['7', '10', '3']);
});

it('does not take the lock of a later refusal or check for a write', async () => {
  const { undo, values } = await scene('refused');
  const [from, to] = [
    { bucket: 'accounts', key: 'refused/from' },
    { bucket: 'accounts', key: 'refused/to' },
  ];
  await expect(
    client.transact([
      { ...from, op: 'delete' },
      { ...to, op: 'check', ifAbsent: true },
    ]),
  ).rejects.toThrow('item 1');
  await client.transact([
    { ...from, op: 'check', ifMatch: '*' },
    { bucket: 'ledger', key: 'later', op: 'put', value: '' },
  ]);
  expect(await undo('accounts', 'ledger', '--yes')).toMatchObject({ code: 0, splits: [] });
  expect(await values()).toEqual(UNDONE);
});

it("does not bring back a key that a later transaction's delete has found missing", async () => {
  const key = { bucket: 'accounts', key: 'erased/to' };
  const { undo, values } = await scene('erased', () => client.delete(key.bucket, key.key));
  await client.transact([
    { ...key, op: 'delete' },
    { bucket: 'ledger', key: 'erasure', op: 'put', value: '' },
  ]);
  expect(await undo('accounts', '--yes')).toMatchObject({
    code: 6,
    stdout: expect.stringContaining('left alone: "erased/to"'),
  });
  expect(await values()).toEqual(['10', undefined, undefined]);
});

it('names the keys if a race splits a transaction', async () => {
  const { undo, values } = await scene('race');
  const { remove } = KeyWrites.prototype;
  const racing = vi.spyOn(KeyWrites.prototype, 'remove').mockImplementation(async function (this: KeyWrites, ...args) {
    await client.put('ledger', 'race/entry', 'corrected');
    return remove.apply(this, args);
  });
  onTestFinished(() => racing.mockRestore());
  expect(await undo('accounts', 'ledger', '--yes')).toMatchObject({
    code: 6,
    splits: [expect.stringMatching(/"race\/from" in accounts to "race\/entry" in ledger, which stays/)],
  });
  expect(await values()).toEqual(['10', '10', 'corrected']);
});

it('asks if a gap in the backup may hide a transaction', async () => {
  const { undo, values } = await scene('gap', async (transfer) => {
    await follower.hasCovered(await moment());
    await follower.kill();
    await transfer();
    await cluster.kill();
    await cluster.start();
    await follower.start().covers(cluster.ids);
  });
  expect(await undo('accounts', '--yes')).toMatchObject({
    code: 9,
    stderr: expect.stringContaining('has a gap between'),
  });
  expect(await values()).toEqual(DONE);
  expect(await undo('accounts', 'ledger', '--yes', '--split-transactions')).toMatchObject({ code: 0 });
  expect(await values()).toEqual(UNDONE);
});
