/** Loads files that other programs write: compressed ones, commented ones, and the exports of other stores. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { quorate } from '../../../test/support/command-line.ts';
import { startHttp, type TestServer } from '../../../test/support/http-server.ts';
import { QuorateClient } from '../../client/quorate-client.ts';

let http: TestServer;
beforeEach(async () => {
  http = await startHttp();
});
afterEach(() => http.server.close());

/** `stored`: the values of the bucket afterwards, with one character for each byte. */
async function load(input: string | Buffer, key?: string) {
  const url = `127.0.0.1:${http.port}`;
  const { code, stderr } = await quorate(['load', 'b', '--url', url, ...(key ? ['--key', key] : [])], input);
  const stored: Record<string, string> = {};
  for await (const entry of new QuorateClient([url]).entries('b'))
    stored[entry.key] = Buffer.concat(entry.siblings.map(({ value }) => value)).toString('latin1');
  return { code, stderr, stored };
}

describe('gzip', () => {
  it.each([
    ['JSON', gzipSync('{"id":"a"}')],
    ['a table in UTF-16', gzipSync(Buffer.from('\ufeffid\na\n', 'utf16le'))],
    ['several files', Buffer.concat([gzipSync('id\n'), gzipSync(''), gzipSync('a\n')])],
  ])('of %s is read', async (_name, file) => {
    expect(await load(file, 'id')).toEqual({ code: 0, stderr: '', stored: { a: '{"id":"a"}' } });
  });

  it('with zeros between two parts is not taken for its first part', async () => {
    const file = Buffer.concat([gzipSync('{"id":1}\n'), Buffer.alloc(512), gzipSync('{"id":2}\n')]);
    expect(await load(file, 'id')).toMatchObject({ code: 1, stderr: expect.stringContaining('gzip data is damaged') });
  });

  it('that is cut off stores no part of a row', async () => {
    const file = gzipSync('id,amount\na,1000000\n', { level: 0 }).subarray(0, -12);
    const stderr = expect.stringContaining('its gzip data is damaged or incomplete');
    expect(await load(file, 'id')).toEqual({ code: 1, stderr, stored: {} });
  });
});

describe('an archive', () => {
  const tar = (format: string, name = 'rows.csv') =>
    execFileSync('tar', ['-cf', '-', `--format=${format}`, `--transform=s/.*/${name}/`, 'package.json']);
  const beginningWith = (hex: string) => Buffer.concat([Buffer.from(hex, 'hex'), Buffer.from('\0,id\nx,a\n')]);

  it.each([
    ['tar', tar('ustar')],
    ['tar', tar('v7')],
    ['tar', tar('gnu', 'BMW.csv')],
    ['tar', tar('ustar', 'GIFTS.csv')],
    ['tar', gzipSync(tar('pax'))],
    ['zip', beginningWith('504b0304')],
    ['7z', beginningWith('377abcaf271c')],
    ['xz', beginningWith('fd377a585a00')],
    ['bz2', beginningWith('425a6839314159265359')],
    ['lz4', beginningWith('04224d18')],
    ['rar', beginningWith('526172211a0700')],
    ['zst', beginningWith('28b52ffd')],
    ['gz', gzipSync(gzipSync('id\na\n'))],
  ])('is refused as %s (%#)', async (name, file) => {
    const stderr = expect.stringContaining(`but found a .${name} file`);
    expect(await load(file, 'id')).toEqual({ code: 2, stderr, stored: {} });
  });

  it.each([
    ['an SQLite database', Buffer.concat([Buffer.from('SQLite format 3\0'), Buffer.alloc(600, 1)])],
    ['a Parquet file', beginningWith('5041523115041510')],
  ])('is named if it is %s', async (name, file) => {
    expect(await load(file, 'id')).toEqual({ code: 2, stderr: expect.stringContaining(`found ${name}:`), stored: {} });
  });

  it.each([
    `${'id,name\na,'.padEnd(255, 'x')}ajustar el precio${'x'.repeat(300)}\n`,
    'MSCF,id\n1,a\n',
    'LZIP,id\n1,a\n',
    'BZh,id\n1,a\n',
    'PAR1,id\n1,a\n',
    `${'id,name\na,'.padEnd(256, 'x')}mustard${'x'.repeat(300)}\n`,
    'PK,id\n1,a\n',
    'BMI,id\n1,a\n',
  ])('is not seen in a table that resembles one (%#)', async (file) => {
    expect(await load(file, 'id')).toEqual({ code: 0, stderr: '', stored: { a: expect.any(String) } });
  });
});

describe('a comment', () => {
  it.each([
    '# exported today\n{"id":1}\n',
    '\r\n// name, id\r\n// more\r\n\r\n{"id":1}',
    '// name, id\n{"name":"Ann","id":1}\n',
    '// name, id\n{"css":"a{};","id":1}\n',
    '/* two\nlines */\n[\n{"id":1}]',
    `# long\n{"id":"${'x'.repeat(9000)}"}\n`,
  ])('above JSON is refused (%#)', async (file) => {
    const stderr = expect.stringContaining('expected JSON, but found a comment');
    for (const key of ['id', undefined]) expect(await load(file, key)).toEqual({ code: 2, stderr, stored: {} });
  });

  it.each(['#,id\n[1],a\n', '#json,id\n{"n":1},a\n', '#json\tid\n{"n":1}\ta\n'])(
    'is not seen in the table %j',
    async (file) => {
      expect(await load(file, 'id')).toEqual({ code: 0, stderr: '', stored: { a: expect.any(String) } });
    },
  );
});

describe('the export of another store', () => {
  const revisions = { create_revision: 2, mod_revision: 2, version: 1 };
  const kvs = [
    { key: btoa('/app/mode'), ...revisions, value: 'AP8=' },
    { key: btoa('empty'), ...revisions },
  ];
  const etcd = { header: { revision: 2 }, kvs, count: 2 };
  const consul = [
    { key: 'app/', flags: 0, value: '' },
    { key: 'app/mode', flags: 0, value: 'AP8=' },
  ];
  const list = [{ BOOL: false }, { NULL: true }, { NS: ['1', '2.5'] }, { SS: ['"'] }, { B: 'AP8=' }, { M: {} }];
  const item = { id: { S: 'a' }, n: { N: '98765432109876.5432' }, m: { M: { S: { L: list } } } };
  const plain = { a: '{"id":"a","n":98765432109876.5432,"m":{"S":[false,null,[1,2.5],["\\""],"AP8=",{}]}}' };

  it.each([
    ['etcd', etcd, undefined, 2],
    ['etcd', kvs, 'key', 0],
    ['Consul', consul, undefined, 1],
    ['Consul', consul, 'key', 0],
    ['DynamoDB', { Item: item }, 'id', 1],
    ['DynamoDB', { Items: [item], Count: 1 }, undefined, 2],
    ['DynamoDB', [item], 'id', 1],
  ])('gets advice: %s (%#)', async (_store, document, key, code) => {
    const result = await load(JSON.stringify(document, undefined, 2), key);
    expect(result.code).toBe(code);
    expect(result.stderr).toContain('docs/import.md#from-another-store');
    if (code === 0) expect([Object.keys(result.stored).length, result.stderr.match(/\n/g)?.length]).toEqual([2, 1]);
  });

  it.each([
    ['etcd', etcd, { '/app/mode': '\x00\xff', empty: '' }],
    ['etcd', { header: {} }, {}],
    ['Consul', consul, { 'app/': '', 'app/mode': '\x00\xff' }],
    ['DynamoDB', { Item: item }, plain],
    ['DynamoDB', { Items: [item], Count: 1 }, plain],
  ])("is converted by the manual's jq command: %s (%#)", async (store, document, stored) => {
    const [, section = ''] = readFileSync('docs/import.md', 'utf8').split(`## From ${store}\n`);
    const [, flag = '', filter = '', key] = /^jq (-\w) '([^']+)'.*?(?:--key (\w+))?$/m.exec(section) ?? [];
    const lines = execFileSync('jq', [flag, filter], { input: JSON.stringify(document) });
    expect(await load(lines, key)).toEqual({ code: 0, stderr: '', stored });
  });

  it("keeps all attributes if the manual's command joins the keys of DynamoDB", async () => {
    const [, section = ''] = readFileSync('docs/import.md', 'utf8').split('## From DynamoDB\n');
    const [, filter = ''] = /^jq -r '([^']+)'/m.exec(section) ?? [];
    const [, step, place = '', key = ''] = /insert `(.+?)` before `(.+?)`.*`--key (\w+)`/.exec(section) ?? [];
    const convert = (Item: object) =>
      execFileSync('jq', ['-r', filter.replace(place, `${step} ${place}`)], {
        input: JSON.stringify({ Item }),
        stdio: 'pipe',
      });
    const keys = { pk: { S: 'a' }, sk: { N: '1' } };
    const { stored } = await load(convert({ ...keys, id: { S: 'own' } }), key);
    expect(JSON.parse(stored['a/1'] ?? '')).toMatchObject({ pk: 'a', sk: 1, id: 'own' });
    expect(() => convert({ ...keys, [key]: { S: 'own' } })).toThrow(`${key} exists`);
  });
});

it('names the array of an object whose rows are on lines of their own, and stores none of them', async () => {
  const stderr = expect.stringMatching(/^quorate: item 1: there is no field "id": the object has "total", "rows".*\n$/);
  expect(await load('{"total":2,"rows":[\n{"id":1},\n{"id":2}\n]}\n', 'id')).toEqual({ code: 1, stderr, stored: {} });
});

it.each(['{"id":1,', '{"id":1,"a":[2', '{"id":1,"a":"[', '{"id":'])('loses only the cut-off line %s', async (cut) => {
  expect(await load(`${cut}\n{"id":2}\n`, 'id')).toMatchObject({ code: 1, stored: { 2: '{"id":2}' } });
});

describe('an expiry time', () => {
  const lineOf = (key: string, expires: string) => `${JSON.stringify({ key, value: expires, expires })}\n`;

  it('that is ambiguous fails its line, and the key keeps its value', async () => {
    await load(lineOf('a', 'never'));
    const stderr = expect.stringContaining('line 1: expires: the day or the month may come first in "01/02/2020"');
    expect(await load(lineOf('a', '01/02/2020'))).toEqual({ code: 1, stderr, stored: { a: 'never' } });
  });

  it('that was never set fails its line, and does not delete the key', async () => {
    await load(lineOf('a', 'never'));
    const stderr = expect.stringContaining('line 1: expires: "0001-01-01T00:00:00Z" stands for a time that was never');
    expect(await load(lineOf('a', '0001-01-01T00:00:00Z'))).toEqual({ code: 1, stderr, stored: { a: 'never' } });
  });

  it.each(['2131-02-30T12:00:00Z', 'Fri, 30 Feb 2131 12:00:00 GMT', '+012131-02-30T12:00:00.000Z', '01/02/2131'])(
    '%s is refused over HTTP too',
    async (expires) => {
      const put = new QuorateClient([`127.0.0.1:${http.port}`]).put('b', 'a', 'v', { expires });
      await expect(put).rejects.toThrow('a time after 2001');
    },
  );
});
