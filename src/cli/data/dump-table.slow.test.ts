/** Tests `quorate dump --csv` against a real server with an in-memory store. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { quorate } from '../../../test/support/command-line.ts';
import { startHttp, type TestServer } from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { QuorateClient } from '../../client/quorate-client.ts';
import { StoreError } from '../../platform/contracts/errors.ts';

/** Lets a client write after it has read the first page of a listing. */
class ChangingStore extends MemoryNodeApi {
  afterPage: (() => Promise<void>) | undefined;

  override async list(...request: Parameters<MemoryNodeApi['list']>): ReturnType<MemoryNodeApi['list']> {
    const page = await super.list(...request);
    const { afterPage } = this;
    this.afterPage = undefined;
    await afterPage?.();
    return page;
  }
}

let store: ChangingStore;
let http: TestServer;
let client: QuorateClient;
let folder: string;
beforeEach(async () => {
  store = new ChangingStore();
  http = await startHttp(store);
  client = new QuorateClient([`127.0.0.1:${http.port}`]);
  folder = mkdtempSync(join(tmpdir(), 'quorate-table-'));
});
afterEach(async () => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
  await http.server.close();
});

async function run(args: readonly string[], input?: string) {
  const { code, stdout, stderr } = await quorate([...args, '--url', `127.0.0.1:${http.port}`], input);
  return { code, text: stdout.toString(), stderr };
}

it('prints whole rows while clients add fields, and objects without the key', async () => {
  await client.put('b', 'a', { json: { id: 'a', state: 'open' } });
  store.afterPage = async () => {
    await client.put('b', 'a', { json: { id: 'a', state: 'closed', reason: 'moved' } });
    await client.put('b', 'b', { json: { state: 'open' } });
  };
  expect(await run(['dump', 'b', '--csv'])).toEqual({ code: 0, text: '\ufeffid,state\na,open\n', stderr: '' });
  expect((await run(['dump', 'b', '--csv'])).text).toBe('\ufeffkey,id,state,reason\na,a,closed,moved\nb,,open,\n');
});

it.each([
  ['fields named like the key column', '{"key":1,"_key":2}', '__key'],
  ['the key in a field without a name', '{"":"a","n":1}', 'key'],
  ['the key in a field whose name has outer spaces', '{" id":"a"}', 'key'],
  ['a first field that begins like JSON', '{"[n]":1,"id":"a"}', 'id'],
  ['deeply nested JSON', `{"list":${'['.repeat(50_000)}${']'.repeat(50_000)}}`, 'key'],
])('prints a table that load accepts, with %s', async (_name, value, keyColumn) => {
  await client.put('b', 'a', value);
  const { code, text } = await run(['dump', 'b', '--csv']);
  expect(code).toBe(0);
  expect(await run(['load', 'copy', '--key', keyColumn], text)).toMatchObject({ code: 0 });
  expect((await client.list('copy')).keys).toEqual(['a']);
});

it('stops if the header outgrows its limit', async () => {
  for (let i = 0; i < 17; i++) await client.put('b', `${i}`, { json: { [`${i}`.padEnd(1_000_000, 'x')]: 1 } });
  const stderr = expect.stringContaining('the names of the fields take more than 16 MiB');
  expect(await run(['dump', 'b', '--csv'])).toEqual({ code: 1, text: '', stderr });
});

it('keeps its rows beside the output, or else in the temporary folder, and leaves no file', async () => {
  await client.put('b', 'a', 'text');
  vi.stubEnv('TMPDIR', join(folder, 'missing'));
  const stderr = expect.stringContaining(`cannot use a temporary file in ${join(folder, 'missing')}`);
  expect(await run(['dump', 'b', '--csv'])).toEqual({ code: 1, text: '', stderr });
  expect(await run(['dump', 'b', '--csv', '--output', join(folder, 'b.csv')])).toMatchObject({ code: 0 });
  expect(readdirSync(folder)).toEqual(['b.csv']);
});

it('marks as text what a spreadsheet would evaluate, in keys, names and cells', async () => {
  await client.put('b', '=key', { json: { '@name': '=1+1', phone: '+49 30', sum: ' -2+3', n: -1.5, quote: "'a" } });
  const text = `\ufeffkey,'@name,phone,sum,n,quote\n'=key,'=1+1,'+49 30,' -2+3,-1.5,'a\n`;
  expect(await run(['dump', 'b', '--csv'])).toEqual({ code: 0, text, stderr: '' });
});

it('prints a table that load restores exactly, whatever its cells begin with', async () => {
  const starts = ['', "'", "''", '=', '+', '-', '@', '\uff1d', ' ', '\t', '\r'];
  const cells = starts.flatMap((first) => starts.flatMap((second) => [`${first}${second}1`, `${first}${second}a`]));
  const row = { '=id': "'=k", ...Object.fromEntries(cells.map((cell, index) => [`-c${index}`, cell])) };
  await client.put('b', "'=k", { json: row });
  const { text } = await run(['dump', 'b', '--csv']);
  expect(text).not.toMatch(/[,\n\ufeff]"?\s*(?:[=+@\uff1d]|-(?!1\b))/);
  expect(await run(['load', 'copy', '--key', '=id'], text)).toMatchObject({ code: 0 });
  expect(JSON.parse((await run(['get', 'copy', "'=k"])).text)).toEqual(row);
});

/** The cells that a spreadsheet sees. A quote counts only at the beginning of a cell. */
function cellsOf(table: string, separator: string): readonly string[] {
  const cell = new RegExp(`(?:"((?:[^"]|"")*)")?([^${separator}\\r\\n]*)(?:[${separator}\\r\\n]|$)`, 'g');
  return [...table.slice(1).matchAll(cell)].map(([, quoted = '', rest]) => quoted.replaceAll('""', '"') + rest);
}

const formulasIn = (table: string): readonly string[] =>
  [',', ';', '\t', ',;\t']
    .flatMap((separator) => cellsOf(table, separator))
    .filter((cell) => /^\s*[=+\-@]/.test(cell) && !/^-\d+$/.test(cell));

it('prints no formula for any separator, and load restores the text', async () => {
  const parts = ['', ',', ';', '\t', '\n', '\r', ' ', '"', "'", "'\u2060"];
  const starts = parts.flatMap((first) => parts.map((second) => `a${first}${second}`));
  const cells = starts.flatMap((start) => [start, `${start}=2+2;b`, `${start}-1`]);
  const row = { '[;=1': 'x', id: 'k;@a', ...Object.fromEntries(cells.map((cell, i) => [`c${i};+1`, cell])) };
  await client.put('b', row.id, { json: row });
  const { text } = await run(['dump', 'b', '--csv']);
  expect(formulasIn(text)).toEqual([]);
  expect(await run(['load', 'copy', '--key', 'id'], text)).toMatchObject({ code: 0 });
  expect(JSON.parse((await run(['get', 'copy', row.id])).text)).toEqual(row);
});

it('begins no row with a negative number, which the next cells could make a formula', async () => {
  const rows = [
    { sum: '-5', note: '1+SUM(A1)', id: 'a' },
    { sum: '2', note: '1+SUM(A1)', id: '-1' },
  ];
  for (const json of rows) await client.put('b', json.id, { json });
  const { text } = await run(['dump', 'b', '--csv']);
  expect(text).toBe("\ufeffid,sum,note\n'\u2060-1,2,1+SUM(A1)\na,-5,1+SUM(A1)\n");
  expect(await run(['load', 'copy', '--key', 'id'], text)).toMatchObject({ code: 0 });
  for (const row of rows) {
    const found = await client.get('copy', row.id);
    expect(found.kind === 'value' && found.json()).toEqual(row);
  }
});

it.each([
  [['order'], 'there is no bucket order. Did you mean orders or borders?'],
  [['invoices', '--csv'], 'there is no bucket invoices'],
  [['invoices', '--prefix', 'x'], 'there is no bucket invoices'],
])('refuses to dump %j, and leaves the file alone', async (args, why) => {
  for (const bucket of ['borders', 'orders', 'users']) await client.put(bucket, 'a', 'v');
  const file = join(folder, 'export');
  writeFileSync(file, 'earlier');
  for (const output of [[], ['--output', file]])
    expect(await run(['dump', ...args, ...output])).toEqual({ code: 3, text: '', stderr: `quorate: ${why}\n` });
  expect([readdirSync(folder), readFileSync(file, 'utf8')]).toEqual([['export'], 'earlier']);
});

it.each([
  [['orders', '--prefix', 'x'], 'orders has no keys that begin with "x"'],
  [['configured'], 'configured has no keys'],
])('warns that the dump of %j has no keys', async (args, why) => {
  await client.put('orders', 'a', 'v');
  await client.bucket('configured').configure({ ttl: '1h' });
  const stderr = `quorate: warning: ${why}\n`;
  expect(await run(['dump', ...args, '--output', join(folder, 'export')])).toEqual({ code: 0, text: '', stderr });
});

it.each([
  [['order'], 3],
  [['order', '--prefix', 'x'], 3],
  [['orders', '--prefix', 'x'], 0],
  [['configured', '--csv'], 0],
])('if the list of buckets is incomplete, an empty dump of %j exits with %i', async (args, code) => {
  await client.put('orders', 'a', 'v');
  await client.bucket('configured').configure({ ttl: '1h' });
  vi.spyOn(store.keys, 'listBuckets').mockRejectedValue(new StoreError('not-ready', 'no owner responds'));
  expect(await run(['dump', ...args])).toMatchObject({ code, text: expect.stringMatching(/^(\ufeffkey\n)?$/) });
});

it('writes a file that only its owner can read', async () => {
  await client.put('b', 'a', 'v');
  expect(await run(['dump', 'b', '--output', join(folder, 'export')])).toMatchObject({ code: 0 });
  expect(statSync(join(folder, 'export')).mode & 0o777).toBe(0o600);
});
