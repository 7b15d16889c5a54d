/** `quorate load` gives an empty bucket the properties of the dump. Real processes. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { TargetBucket } from '../../../src/cli/load/target-bucket.ts';
import type { BucketChanges } from '../../../src/client/admin/property-change.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import type { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { quorate } from '../../support/command-line.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

let cluster: LocalCluster;
let client: QuorateClient;
beforeAll(async () => {
  cluster = await sharedCluster();
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
});

const run = (args: readonly string[], input?: string) => quorate([...args, '--url', cluster.url('n1')], input);
const stateOf = async (bucket: string) => [
  await client.bucket(bucket).ownProperties(),
  (await client.list(bucket, { r: 'quorum' })).keys,
];

const LINEARIZABLE = '{"key":"a","value":"1","bucket":{"conflict":"linearizable"}}\n';
const EXPIRING = '{"key":"a","value":"1","bucket":{"ttl":"1h"}}\n';
const LWW = '{"key":"a","value":"1","bucket":{"conflict":"lww"}}\n';
const WITHOUT_FIELD = '{"key":"a","context":"","siblings":[{"value":"1"}]}\n';
const PIECE = '{"key":"a","piece":1,"last":true,"contentType":"application/vnd.quorate.list+json","json":["1"]}\n';

it('copies all properties, and `conflict` and `ttl` from a filtered dump', async () => {
  const properties = { conflict: 'refuse', ttl: '1h', w: 'all', quotaBytes: 1_000_000 } as const;
  await client.bucket('props').configure(properties);
  for (const key of ['a', 'b']) await client.put('props', key, '1');
  const dump = (await run(['dump', 'props'])).stdout.toString();
  expect(await run(['load', 'props-whole'], dump)).toMatchObject({ code: 0 });
  expect(await stateOf('props-whole')).toEqual([properties, ['a', 'b']]);
  expect(await run(['load', 'props-whole'], dump)).toMatchObject({ code: 0, stderr: '' });
  expect(await run(['load', 'props-part'], dump.split('\n')[1])).toMatchObject({ code: 0 });
  expect(await stateOf('props-part')).toEqual([{ conflict: 'refuse', ttl: '1h' }, ['b']]);
});

it.each([
  ['field', LINEARIZABLE],
  ['context', WITHOUT_FIELD],
  ['piece', PIECE],
  ['later-line', LWW + LINEARIZABLE],
])('recognises a linearizable dump by its %s', async (name, dump) => {
  expect(await run(['load', `props-${name}`], dump)).toMatchObject({ code: 0 });
  expect(await stateOf(`props-${name}`)).toEqual([{ conflict: 'refuse' }, ['a']]);
  await client.put(`props-used-${name}`, 'other', '1');
  const refused = await run(['load', `props-used-${name}`], dump);
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/it has keys.*--conflict siblings/) });
  expect(await stateOf(`props-used-${name}`)).toEqual([{}, ['other']]);
});

it('leaves out the quorums that the cluster cannot meet, and sets limits after the keys', async () => {
  const bucket = { r: 2, w: 5, writeR: 4, ttl: '1h', valueBytes: 2000, quotaBytes: 5000 };
  const keys = ['a', 'b', 'c'];
  const dump = keys.map((key) => JSON.stringify({ key, value: 'v'.repeat(4000), bucket })).join('\n');
  const { code, stderr } = await run(['load', 'props-larger'], dump);
  expect([code, stderr.match(/\w+=\d+: the cluster has n=3/g)]).toEqual([
    0,
    ['w=5: the cluster has n=3', 'writeR=4: the cluster has n=3'],
  ]);
  expect(await stateOf('props-larger')).toEqual([{ r: 2, ttl: '1h', valueBytes: 2000, quotaBytes: 5000 }, keys]);
});

it('copies the properties of a bucket without keys', async () => {
  const properties = { conflict: 'refuse', ttl: '1h', w: 'all' } as const;
  await client.bucket('props-empty').configure(properties);
  const { code, stdout } = await run(['dump', 'props-empty']);
  expect([code, String(stdout)]).toEqual([0, '{"bucket":{"conflict":"linearizable","ttl":"1h","w":"all"}}\n']);
  const loaded = await run(['load', 'props-empty-copy'], String(stdout));
  expect([loaded.code, String(loaded.stdout)]).toEqual([0, 'props-empty-copy: 0 keys loaded\n']);
  expect(await stateOf('props-empty-copy')).toEqual([properties, []]);
});

it('sets the properties that an empty bucket lacks, and names those that it has set otherwise', async () => {
  await client.bucket('props-partly').configure({ r: 1, w: 'all' });
  const dump = '{"key":"a","value":"1","bucket":{"conflict":"linearizable","ttl":"1h","r":2,"w":"all"}}';
  const { code, stderr } = await run(['load', 'props-partly'], dump);
  expect([code, stderr.trimEnd().split('\n')]).toEqual([
    0,
    [
      'quorate: props-partly now has these properties of the dump: {"conflict":"linearizable","ttl":"1h"}',
      `quorate: warning: props-partly does not get the dump's r=2: it has r=1`,
    ],
  ]);
  expect(await stateOf('props-partly')).toEqual([{ conflict: 'refuse', ttl: '1h', r: 1, w: 'all' }, ['a']]);
});

it('finds properties in any line, and names those of joined dumps that differ', async () => {
  const dump = `${EXPIRING}{"key":"b","value":"1","bucket":{"ttl":"2h","w":"all"}}\n`;
  const stderr = expect.stringContaining("does not get the dump's ttl=2h: it has ttl=1h");
  expect(await run(['load', 'props-joined'], dump)).toMatchObject({ code: 0, stderr });
  expect(await stateOf('props-joined')).toEqual([{ ttl: '1h', w: 'all' }, ['a', 'b']]);
});

it('converts a linearizable dump if the bucket has a `conflict`', async () => {
  await client.bucket('props-converted').configure({ conflict: 'siblings' });
  const stderr = expect.stringContaining('conflict=linearizable: it has conflict=siblings');
  expect(await run(['load', 'props-converted'], LINEARIZABLE)).toMatchObject({ code: 0, stderr });
  expect(await stateOf('props-converted')).toEqual([{ conflict: 'siblings' }, ['a']]);
});

it.each([
  ['props-kept', {}],
  ['props-kept-own', { w: 'all' }],
] as const)('gives no properties to %s, which has keys, and names them', async (bucket, own) => {
  await client.bucket(bucket).configure(own);
  await client.put(bucket, 'other', '1');
  const stderr = `quorate: warning: ${bucket} does not get the dump's ttl=1h: it has keys\n`;
  expect(await run(['load', bucket], EXPIRING)).toMatchObject({ code: 0, stderr });
  expect(await stateOf(bucket)).toEqual([own, ['a', 'other']]);
});

it.each(['{"w":"many"}', '{"tll":"1h"}', '"name"'])('stores nothing with the properties %s', async (properties) => {
  const { code } = await run(['load', 'props-invalid'], `{"key":"a","value":"1","bucket":${properties}}`);
  expect([code, await stateOf('props-invalid')]).toEqual([1, [{}, []]]);
});

it('names a limit of values that is above that of the nodes, and sets the quota all the same', async () => {
  const dump = '{"key":"a","value":"1","bucket":{"valueBytes":9000000,"quotaBytes":5000}}';
  const stderr = expect.stringContaining("does not get the dump's valueBytes=9000000");
  expect(await run(['load', 'props-smaller'], dump)).toMatchObject({ code: 0, stderr });
  expect(await stateOf('props-smaller')).toEqual([{ quotaBytes: 5000 }, ['a']]);
});

it('needs no admin right to read the properties, or to load into a bucket that has them', async () => {
  const secured = await RealCluster.create();
  onTestFinished(() => secured.remove());
  writeFileSync(join(secured.folder, 'cluster.secret'), 'x'.repeat(43), { mode: 0o600 });
  writeFileSync(secured.file, `${readFileSync(secured.file, 'utf8')}secret: cluster.secret\n`);
  await Promise.all(secured.ids.map((id) => secured.says(secured.launch(id), /^ready /m)));
  const asAdmin = (args: readonly string[], input?: string) => quorate([...args, '--config', secured.file], input);
  await expect.poll(async () => (await asAdmin(['load', 'b'], LINEARIZABLE)).code, { timeout: 30_000 }).toBe(0);
  const ca = String((await asAdmin(['ca'])).stdout);
  const clientWith = async (name: string, ...rights: readonly string[]) => {
    const [token] = /qt_\S+/.exec(String((await asAdmin(['token', 'add', name, ...rights])).stdout)) ?? [];
    return new QuorateClient([secured.url('n1').replace('http:', 'https:')], { token, ca });
  };
  const reader = await clientWith('reader', '--read', 'b/a');
  expect(await reader.bucket('b').ownProperties({ prefix: 'a' })).toEqual({ conflict: 'refuse' });
  await expect(reader.bucket('new').ownProperties()).rejects.toMatchObject({ code: 'forbidden' });
  const writer = await clientWith('writer', '--write', 'b/a', '--write', 'new');
  const prepare = (bucket: string, properties: BucketChanges) => {
    const target = new TargetBucket(writer, bucket, 3);
    target.note({ key: 'a', properties });
    return target.prepare();
  };
  await expect(prepare('b', { conflict: 'linearizable' })).resolves.toBeUndefined();
  await expect(prepare('new', { conflict: 'linearizable' })).rejects.toThrow('the token lacks a right');
  await expect(prepare('new', { ttl: '1h' })).resolves.toBeUndefined();
});
