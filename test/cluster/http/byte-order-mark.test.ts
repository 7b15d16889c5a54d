/** Windows tools begin the JSON that they write with a byte order mark. */
import { createRequire } from 'node:module';
import { beforeAll, expect, it } from 'vitest';
import { CONTENT_TYPES } from '../../../src/features/collections/types/json-form.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const BOM = '\uFEFF';
/** Its number makes the node parse the text a second time. */
const OPERATION = '{"update":{"price":19.90}}';
const update = (key: string): string => `{"op":"update","key":"${key}","type":"map","operation":${OPERATION}}`;

let url: string;

beforeAll(async () => {
  url = `${(await sharedCluster()).url('n1')}/v1`;
  await send('PUT', 'buckets/marked-documents', '{"conflict":"linearizable"}');
});

/** Sends the text after a mark, and returns the body of the successful response. */
async function send(method: string, path: string, text: string, type = 'application/json'): Promise<string> {
  const response = await fetch(`${url}/${path}`, { method, headers: { 'content-type': type }, body: BOM + text });
  const body = await response.text();
  expect(response.ok, body).toBe(true);
  return body;
}

/** `Response.text` would drop a mark. */
const read = async (path: string) => Buffer.from(await (await fetch(`${url}/${path}`)).arrayBuffer()).toString();

it('the properties of a bucket may have one', async () => {
  await send('PUT', 'buckets/marked-sessions', '{"ttl":"12h"}');
  expect(await read('buckets/marked-sessions')).toContain('"ttl":"12h"');
});

it('an operation and a batch may have one', async () => {
  await send('POST', 'types/map/marked/single', OPERATION);
  await send('POST', 'batch/marked', `{"items":[${update('batched')}]}`);
  for (const key of ['single', 'batched']) expect(await read(`kv/marked/${key}`)).toContain('"price":19.90');
});

it('a stream may have one for each file that it was joined from, even an empty one', async () => {
  const lines = `${update('first')}\r\n${BOM}\r\n${BOM}${update('second')}\r\n${BOM}`;
  const results = await send('POST', 'batch/marked', lines, 'application/x-ndjson');
  expect(results.match(/(?<="status":)\d/g)).toEqual(['2', '2']);
  for (const key of ['first', 'second']) expect(await read(`kv/marked/${key}`)).toContain('"price":19.90');
});

it('a patch may have one', async () => {
  const path = 'kv/marked-documents/patched';
  await fetch(`${url}/${path}`, { method: 'PUT', body: '{}' });
  await send('PATCH', path, '{"a":1}', 'application/merge-patch+json');
  await send('PATCH', path, '[{"op":"add","path":"/b","value":2}]', 'application/json-patch+json');
  const item = { op: 'merge', key: 'patched', patch: `${BOM}{"c":3}` };
  await send('POST', 'batch/marked-documents', JSON.stringify({ items: [item] }));
  expect(await read(path)).toBe('{"a":1,"b":2,"c":3}');
});

it('a piece of a collection may have one', async () => {
  await send('PUT', 'collections/marked-documents/list', '["a"]', CONTENT_TYPES.list);
  await send('POST', 'collections/marked-documents/list', '["b"]', CONTENT_TYPES.list);
  expect(await read('kv/marked-documents/list')).toBe('["a","b"]');
});

it('a stored value keeps it', async () => {
  await send('PUT', 'kv/marked/put', '{}');
  await send('POST', 'batch/marked', JSON.stringify({ items: [{ op: 'put', key: 'item', value: `${BOM}{}` }] }));
  for (const key of ['put', 'item']) expect(await read(`kv/marked/${key}`)).toBe(`${BOM}{}`);
});

it('texts that begin with one reach a client exactly, even if msgpackr lacks its native helper', async () => {
  const commonJs: typeof import('../../../src/quorate.ts') = createRequire(import.meta.url)(
    '../../../dist/cjs/quorate.js',
  );
  const client = new commonJs.QuorateClient([new URL(url).origin]);
  // Shorter texts take another path through msgpackr.
  const text = `${BOM}${'x'.repeat(70)}`;
  const written = {
    key: () => client.put('marked-key', text, 'v'),
    meta: () => client.put('marked-meta', 'k', 'v', { meta: { title: text } }),
    member: () => client.set('marked-member', 'k').add(text),
  };
  for (const [part, write] of Object.entries(written)) {
    await write();
    const listed = [];
    for await (const entry of client.entries(`marked-${part}`)) listed.push(entry);
    expect.soft(JSON.stringify(listed), part).toContain(`"${text}"`);
  }
  expect(await client.batch('marked-meta', [{ op: 'get', key: 'k' }])).toMatchObject([{ meta: { title: text } }]);
});
