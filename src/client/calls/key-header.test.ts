import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { listenAlone } from '../../../test/support/canned-server.ts';
import { startHttp } from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { QuorateClient } from '../quorate-client.ts';

/** A client behind a proxy that rewrites paths. */
async function behind(rewrite: (path: string) => string): Promise<QuorateClient> {
  const { port, server } = await startHttp(new MemoryNodeApi());
  const proxy = createServer((incoming, outgoing) => {
    const { method, headers, url = '' } = incoming;
    const sent = request({ host: '127.0.0.1', port, method, headers, path: rewrite(url), agent: false }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers)),
    );
    incoming.pipe(sent);
  });
  await listenAlone(proxy);
  onTestFinished(() => {
    proxy.close().closeAllConnections();
    return server.close();
  });
  return new QuorateClient([`127.0.0.1:${(proxy.address() as AddressInfo).port}`]);
}

const mergeSlashes = (path: string): string => path.replace(/\/+/g, '/');

it.each([
  ['/etc/x', 'etc/x', mergeSlashes],
  ['a//b', 'a/b', mergeSlashes],
  ['d/', 'd', (path: string) => path.replace(/\/(?=\?|$)/, '')],
  ['%41', 'A', (path: string) => path.replace('%25', '%')],
])('every call for %s fails if a proxy turns it into %s', async (key, other, rewrite) => {
  const client = await behind(rewrite);
  await client.put('b', other, 'untouched');
  for (const call of [
    () => client.put('b', key, 'v'),
    () => client.get('b', key),
    () => client.delete('b', key),
    () => client.touch('b', key, { ttl: '1s' }),
    () => client.merge('b', key, {}),
    () => client.counter('b', key).increment(),
    () => client.collection('b', key).pieces().next(),
  ])
    await expect(call()).rejects.toMatchObject({ code: 'bad-key', message: expect.stringContaining('proxy') });
  expect(await client.get('b', other)).toMatchObject({ value: new TextEncoder().encode('untouched') });
});

it('a proxy may change how a key is encoded', async () => {
  const client = await behind((path) => path.replace('%3A', ':').replace('%C3%A9', '%c3%a9'));
  await client.put('b', 'https://é/', 'v');
  expect((await client.list('b')).keys).toEqual(['https://é/']);
});
