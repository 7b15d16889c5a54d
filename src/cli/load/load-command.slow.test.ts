/** Tests the commands that transfer many keys against a real server with an in-memory store. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CannedServer } from '../../../test/support/canned-server.ts';
import { quorate } from '../../../test/support/command-line.ts';
import { startHttp, type TestServer } from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { QuorateClient } from '../../client/quorate-client.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { GetRequest, GetResult, WriteRequest, WriteResult } from '../../replication/coordinator/api.ts';

/**
 * A store that temporarily refuses some keys: `busy-...` once, and `unsure-...` three times with an unknown outcome.
 * It stores `doubtful-...` with an unknown outcome, and refuses it from then on.
 */
class BusyStore extends MemoryNodeApi {
  private readonly failures = new Map<string, number>();
  /** The `r` of all reads, and of the writes that read first. */
  readonly readLevels = new Set<GetRequest['r']>();

  override get(request: GetRequest): Promise<GetResult> {
    this.readLevels.add(request.r);
    return super.get(request);
  }

  override async write(request: WriteRequest): Promise<WriteResult> {
    if (request.context === undefined) this.readLevels.add(request.r);
    const { key } = request;
    const times = this.failures.get(key) ?? 0;
    this.failures.set(key, times + 1);
    if (key.startsWith('busy') && times < 1) throw new StoreError('overloaded', 'later', { outcome: 'not_applied' });
    if (key.startsWith('doubtful') && times > 0) throw new StoreError('forbidden', 'no', { outcome: 'not_applied' });
    const written = await super.write(request);
    if (key.startsWith('doubtful')) throw new StoreError('quorum-not-met', 'later', { outcome: 'unknown' });
    if (key.startsWith('unsure') && times < 3) throw new StoreError('quorum-not-met', 'later', { outcome: 'unknown' });
    return written;
  }
}

const PAST = '2020-01-01T00:00:00Z';

const folder = mkdtempSync(join(tmpdir(), 'quorate-load-'));
afterAll(() => rmSync(folder, { recursive: true }));

let store: BusyStore;
let http: TestServer;
let client: QuorateClient;
beforeEach(async () => {
  store = new BusyStore();
  http = await startHttp(store, { valueBytes: 1000 });
  client = new QuorateClient([`127.0.0.1:${http.port}`]);
});
afterEach(() => http.server.close());

async function run(args: readonly string[], input?: string) {
  const { code, stdout, stderr } = await quorate([...args, '--url', `127.0.0.1:${http.port}`], input);
  return { code, text: stdout.toString(), stderr };
}

const lines = (...documents: readonly (object | string)[]): string =>
  documents.map((one) => `${typeof one === 'string' ? one : JSON.stringify(one)}\n`).join('');

describe('quorate load', () => {
  it('stores the keys of a file, also those that the node cannot take at first', async () => {
    const file = join(folder, 'keys.ndjson');
    const keys = Array.from({ length: 2500 }, (_, i) => `${i % 1000 === 0 ? 'busy' : 'key'}-${i}`);
    writeFileSync(file, lines(...keys.map((key) => ({ key, json: { key } }))));
    expect(await run(['load', 'b', file])).toEqual({ code: 0, text: 'b: 2,500 keys loaded\n', stderr: '' });
    const found: unknown[] = [];
    for await (const { siblings } of client.entries('b')) found.push(...siblings.map((one) => one.json()));
    expect(found).toHaveLength(2500);
    expect(found).toContainEqual({ key: 'busy-1000' });
  });

  it('says once why it waits, if that takes longer', async () => {
    const { code, stderr } = await run(
      ['load', 'b'],
      lines({ key: 'unsure-1', value: '' }, { key: 'unsure-2', value: '' }),
    );
    expect([code, stderr]).toEqual([
      0,
      'quorate: line 1 is delayed: Write quorum not met: later (quorum-not-met), outcome unknown. Check the nodes with `quorate status`\n',
    ]);
  });

  it('says which lines are wrong, and stores the others; the last line of a key counts', async () => {
    const input = lines(
      ...[{ key: 'a', value: '1' }, '', '{"key":', { key: 'a/..', value: 'v' }, { key: 'b', value: 'v'.repeat(1001) }],
      ...[
        { key: 'a', value: '2' },
        { cursor: null, complete: true },
      ],
    );
    const { code, text, stderr } = await run(['load', 'b'], input);
    expect({ code, text }).toEqual({ code: 1, text: 'b: 1 key loaded, 3 lines failed\n' });
    expect(stderr.match(/line \d+: .{8}/g)).toEqual(['line 3: not vali', 'line 4: Bad key:', 'line 5: Value to']);
    const last = await client.get('b', 'a');
    expect(last.kind === 'value' && last.text()).toBe('2');
  });

  it('lets the last line of a key count also where each has siblings, as in two dumps in one file', async () => {
    const dumped = (...values: readonly string[]) => ({ key: 'a', siblings: values.map((value) => ({ value })) });
    const input = lines(dumped('1', '2'), dumped('3', '4'));
    expect(await run(['load', 'b'], input)).toEqual({ code: 0, text: 'b: 1 key loaded\n', stderr: '' });
    const last = await client.get('b', 'a');
    expect(last.kind === 'siblings' && last.siblings.map((one) => one.text())).toEqual(['3', '4']);
  });

  it('counts stored, expired and refused keys apart, and keeps the value of a key whose line has expired', async () => {
    await client.put('b', 'renewed', 'now');
    const expired = ['renewed', 'gone'].map((key) => ({ key, value: 'then', expires: PAST }));
    const { code, text } = await run(['load', 'b'], lines(...expired, { key: 'new', value: 'v' }, { key: 'bad' }));
    expect([code, text]).toEqual([1, 'b: 1 key loaded, 2 expired, 1 line failed\n']);
    expect((await client.list('b')).keys).toEqual(['new', 'renewed']);
    expect((await run(['get', 'b', 'renewed'])).text).toBe('now');
  });

  it('does not count a line as failed if it may have been stored', async () => {
    const { code, text } = await run(['load', 'b'], lines({ key: 'doubtful', value: 'v' }, { key: 'bad' }));
    expect([code, text]).toEqual([1, 'b: 0 keys loaded, 1 line failed, 1 line with an unknown outcome\n']);
    expect((await run(['get', 'b', 'doubtful'])).text).toBe('v');
  });

  it.each([0, 2 * 1024 * 1024])('uses the last line of a key that has not expired, %i bytes apart', async (gap) => {
    const input = lines({ key: 'a', value: 'live' }, ' '.repeat(gap), { key: 'a', value: 'over', expires: PAST });
    expect(await run(['load', 'b'], input)).toEqual({ code: 0, text: 'b: 1 key loaded, 1 expired\n', stderr: '' });
    expect((await run(['get', 'b', 'a'])).text).toBe('live');
  });

  it('takes the zone of times that have none from --zone', async () => {
    const input = lines({ key: 'a', siblings: [{ value: 'v', expires: '2099-07-01 14:00:00' }] });
    const refused = { code: 1, stderr: expect.stringMatching(/line 1: expires: .* no time zone.*--zone/) };
    expect(await run(['load', 'b'], input)).toMatchObject(refused);
    const unknown = { code: 2, text: '', stderr: expect.stringContaining('--zone: expected') };
    expect(await run(['load', 'b', '--zone', 'Paris'], input)).toEqual(unknown);
    expect(await run(['load', 'b', '--zone', 'Europe/Paris'], input)).toMatchObject({ code: 0 });
    expect(await client.get('b', 'a')).toMatchObject({ expires: 'Wed, 01 Jul 2099 12:00:00 GMT' });
  });

  it('takes an array in UTF-16, passes over lines of blanks, and counts a key once, however far apart it comes', async () => {
    const file = join(folder, 'array.json');
    const items = [...Array.from({ length: 1200 }, (_, i) => `${i}`), '0', '1199'].map((key) => ({ key, value: 'v' }));
    writeFileSync(file, `\ufeff${JSON.stringify(items, undefined, 2)}`, 'utf16le');
    expect(await run(['load', 'b', file])).toEqual({ code: 0, text: 'b: 1,200 keys loaded\n', stderr: '' });
    const spaced = ` \n{"key":"0","value":"w"}\n \t \r\n`;
    expect(await run(['load', 'b'], spaced)).toEqual({ code: 0, text: 'b: 1 key loaded\n', stderr: '' });
    const cut = await run(['load', 'b'], '[{"key":"0","value":"x"},');
    expect(cut).toEqual({
      code: 1,
      text: 'b: 1 key loaded, 1 line failed\n',
      stderr: 'quorate: the file: it ends within an array: the rest is missing\n',
    });
  });

  it('replaces values that are together too large for one answer', async () => {
    const large = await startHttp();
    const url = `127.0.0.1:${large.port}`;
    const keys = Array.from({ length: 17 }, (_, i) => `k${i}`);
    const values = new QuorateClient([url]);
    for (const key of keys) await values.put('b', key, Buffer.alloc(1024 * 1024));
    const siblings = [{ value: 'one' }, { value: 'two' }];
    const { code, stderr } = await quorate(
      ['load', 'b', '--url', url],
      lines(...keys.map((key) => ({ key, siblings }))),
    );
    const last = await values.get('b', 'k16');
    await large.server.close();
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(last.kind === 'siblings' && last.siblings.map((one) => one.text())).toEqual(['one', 'two']);
  });

  it.each([
    ['lines', '{nothing\n'.repeat(5000), []],
    ['rows', `id,name\n${'1,"1/2" pipe\n'.repeat(5000)}`, ['--key', 'id']],
  ])('stops after many wrong %s', async (_what, input, options) => {
    const { code, stderr } = await run(['load', 'b', ...options], input);
    expect(code).toBe(1);
    expect(stderr.trimEnd().split('\n')).toHaveLength(101);
    expect(stderr).toMatch(/quorate: stopped after 100 errors\n$/);
  });

  it('stores each row of a table, and each of any objects, under the key in its column or field', async () => {
    const table = 'id;name\r\n007;"Bob; Jr."\r\n\r\n007;Eve\r\n';
    expect(await run(['load', 'b', '--key', 'id'], table)).toEqual({
      code: 1,
      text: 'b: 1 key loaded, 1 line failed\n',
      stderr: 'quorate: line 4: duplicate key "007": the first one is kept\n',
    });
    const long = '12345678901234567890';
    const objects = `[{"id":${long},"n":{"a":1}},\n{"id":8},{"id":null},{"n":1}]`;
    const { code, text, stderr } = await run(['load', 'b', '--key', 'id'], objects);
    expect([code, text]).toEqual([1, 'b: 2 keys loaded, 2 lines failed\n']);
    expect(stderr).toContain('item 3: field "id": expected text or a whole number, and found null');
    expect(stderr).toContain('item 4: there is no field "id": the object has "n"');
    const stored = async (key: string) => {
      const read = await client.get('b', key);
      return read.kind === 'value' && [read.text(), read.contentType];
    };
    expect(await Promise.all(['007', long, '8'].map(stored))).toEqual(
      ['{"id":"007","name":"Bob; Jr."}', `{"id":${long},"n":{"a":1}}`, '{"id":8}'].map((json) => [
        json,
        'application/json',
      ]),
    );
  });

  it('names what could hold the keys, if nothing says so', async () => {
    for (const input of ['id,name\n1,x\n', '[{"id":1,"name":"x"}]']) {
      const { code, stderr } = await run(['load', 'b'], input);
      expect([code, stderr]).toEqual([
        2,
        expect.stringMatching(/ --key to name the (column|field) that contains the keys: .*"id", "name".*\n$/),
      ]);
    }
  });

  it('names a file that it cannot read', async () => {
    const { code, stderr } = await run(['load', 'b', folder]);
    expect({ code, stderr }).toEqual({ code: 1, stderr: `quorate: cannot read ${folder}: it is a folder\n` });
  });
});

describe('quorate dump', () => {
  it('prints what load stores again: siblings, types, metadata and expiry', async () => {
    const expires = '2099-12-31T23:59:59.500Z';
    await client.put('b', 'a', 'one', { context: '0', contentType: 'text/plain', meta: { by: 'änn' }, expires });
    await client.put('b', 'a', Uint8Array.of(0, 255), { context: '0' });
    const { text } = await run(['dump', 'b']);
    for (const _ of ['once', 'twice']) expect(await run(['load', 'copy'], text)).toMatchObject({ code: 0 });
    const [original, copy] = await Promise.all(['b', 'copy'].map((bucket) => client.get(bucket, 'a')));
    const status = (read: typeof original) =>
      read?.kind === 'siblings' &&
      read.siblings.map(({ value, contentType, meta, expires }) => [[...value], contentType, meta, expires]);
    expect(status(copy)).toEqual(status(original));
    expect(status(copy)).toMatchObject([[[...Buffer.from('one')], 'text/plain', { by: 'änn' }, expires], {}]);
  });

  it('prints a table that load stores again', async () => {
    const objects = [
      { id: '007', name: 'Bob; "Jr."', n: 12 },
      { id: '8', note: 'two\nlines ', list: [1] },
    ];
    for (const json of objects) await client.put('b', json.id, { json });
    const { code, text } = await run(['dump', 'b', '--csv']);
    const table = '\ufeffid,name,n,note,list\n007,"Bob; ""Jr.""",12,,\n8,,,"two\nlines ",[1]\n';
    expect({ code, text }).toEqual({ code: 0, text: table });
    expect(await run(['load', 'copy', '--key', 'id'], text)).toMatchObject({ code: 0 });
    expect(await run(['dump', 'copy', '--csv'])).toMatchObject({ text: table });
    await client.put('b', 'text', 'a,b');
    for (const value of ['1', '2']) await client.put('b', 'two', value, { context: '0' });
    const mixed = await run(['dump', 'b', '--csv']);
    expect(mixed).toMatchObject({ code: 1, stderr: 'quorate: two: siblings cannot be exported to a table\n' });
    expect(mixed.text).toMatch(/^\ufeffkey,id,name,n,note,list,value\n007,007,[\s\S]*\ntext,,,,,,"a,b"\n$/);
  });

  it('replaces only a regular file', async () => {
    const stderr = `quorate: cannot write ${folder}: it is not a regular file\n`;
    expect(await run(['dump', 'b', '--output', folder])).toEqual({ code: 1, text: '', stderr });
  });

  it('says when keys are missing, with exit code 5', async () => {
    const listing = { items: [], cursor: null, complete: false };
    const server = await CannedServer.start(() => ({
      status: 200,
      headers: { 'quorate-properties': '{}' },
      body: JSON.stringify(listing),
    }));
    const { code, stderr } = await quorate(['dump', 'b', '--url', server.address]);
    const file = join(folder, 'earlier.ndjson');
    writeFileSync(file, 'earlier');
    const toFile = await quorate(['dump', 'b', '--output', file, '--url', server.address]);
    await server.stop();
    expect([toFile.code, readFileSync(file, 'utf8')]).toEqual([5, 'earlier']);
    expect([code, stderr]).toEqual([5, 'quorate: keys may be missing: too few owners of some partitions responded\n']);
  });
});

describe('quorate delete --prefix', () => {
  it('counts, and deletes nothing without a yes', async () => {
    await client.put('b', 'x/1', '');
    await client.put('b', 'x/2', '');
    await client.put('b', 'y', '');
    const asked = await run(['delete', 'b', '--prefix', 'x/']);
    expect(asked).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('2 keys of b that begin with "x/": confirm with --yes'),
    });
    expect(await run(['delete', 'b', '--prefix', '', '--yes'])).toMatchObject({ code: 2 });
    expect((await client.list('b')).keys).toHaveLength(3);
    const done = await run(['delete', 'b', '--prefix', 'x/', '--yes']);
    expect(done).toEqual({ code: 0, text: 'deleted 2 keys of b that begin with "x/"\n', stderr: '' });
    expect((await client.list('b')).keys).toEqual(['y']);
  });
});

it.each([
  [[], 'quorum'],
  [['--w', 'all'], 'all'],
  [['--r', '1'], 1],
])("load and delete --prefix with %j read with r=%s, whatever the bucket's defaults", async (flags, r) => {
  const input = lines(
    { key: 'x/value', value: 'v' },
    { key: 'x/siblings', siblings: [{ value: '1' }, { value: '2' }] },
    { key: 'x/set', type: 'set', operation: { add: ['a'] } },
  );
  expect(await run(['load', 'b', ...flags], input)).toMatchObject({ code: 0 });
  expect(await run(['delete', 'b', '--prefix', 'x/', '--yes', ...flags])).toMatchObject({ code: 0 });
  expect([...store.readLevels]).toEqual([r]);
});
