import { expect, test } from 'vitest';
import { startHttp } from '../../../test/support/http-server.ts';
import { RecordingStore } from '../../../test/support/memory-node-apis.ts';
import { QuorateClient } from '../../client/quorate-client.ts';
import { headerBytes, headerText } from './header-text.ts';

test.each([
  ['plain text', 'text/plain', 'text/plain'],
  ['UTF-8', 'caf\u00c3\u00a9 \u00e2\u0082\u00ac', 'caf\u00e9 \u20ac'],
  ['Latin-1', 'caf\u00e9', 'caf\u00e9'],
])('%s in a header is read as it was meant', (_what, header, text) => {
  expect(headerText(header)).toBe(text);
});

test('text comes back as it was sent', () => {
  for (const text of ['plain', 'caf\u00e9', '\u20ac 5', '\u{1f600}']) expect(headerText(headerBytes(text))).toBe(text);
});

test('a write has one name, be it sent alone or in a batch', async () => {
  const store = new RecordingStore();
  const { server, port } = await startHttp(store);
  const names: unknown[] = [];
  for (const batch of [false, true]) {
    const client = new QuorateClient([`127.0.0.1:${port}`], { batch });
    const put = (key: string) => client.put('b', key, 'v', { idempotencyKey: 'caf\u00e9 \u20ac' });
    await Promise.all([put('first'), put('second')]);
    names.push(store.asked && 'idempotencyKey' in store.asked && store.asked.idempotencyKey);
  }
  expect(names).toEqual(['caf\u00c3\u00a9 \u00e2\u0082\u00ac', 'caf\u00c3\u00a9 \u00e2\u0082\u00ac']);
  await server.close();
});

test('the client and a node agree on it, for single values and for siblings', async () => {
  const { server, port } = await startHttp();
  const client = new QuorateClient([`http://127.0.0.1:${port}`]);
  const described = { contentType: 'text/plain; name="Zo\u00eb"', meta: { price: '5 \u20ac' } };
  await client.put('b', 'k', 'one', described);
  expect(await client.get('b', 'k')).toMatchObject(described);
  await client.put('b', 'k', 'two', { ...described, context: '0' });
  expect(await client.get('b', 'k')).toMatchObject({ siblings: [described, described] });
  await server.close();
});
