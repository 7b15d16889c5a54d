/** Streamed batches behind the manual's nginx. */
import { expect, it, onTestFinished } from 'vitest';
import { startHttp } from '../../support/http-server.ts';
import { MemoryNodeApi } from '../../support/memory-node-api.ts';
import { hasNginx, startDocumentedNginx } from '../support/nginx.ts';

it.skipIf(!hasNginx)('a response that is cut off does not look complete, since its lines were applied', async () => {
  const node = await startHttp(new MemoryNodeApi());
  await node.request('PUT', '/v1/kv/b/k', [], 'v'.repeat(1_000_000));
  const port = await startDocumentedNginx([node.port]);
  // The results exceed the buffers of the network.
  const body = `${'{"op":"get","key":"k"}\n'.repeat(50)}{"op":"delete","key":"other"}\n`;
  const headers = { 'content-type': 'application/x-ndjson' };
  const response = await fetch(`http://127.0.0.1:${port}/v1/batch/b`, { method: 'POST', headers, body });
  await node.server.close();
  expect(response.status).toBe(200);
  await expect(response.text().then(({ length }) => length)).rejects.toThrow('terminated');
});

it.skipIf(!hasNginx)('every line of a long stream gets its result', async () => {
  const node = await startHttp(new MemoryNodeApi());
  onTestFinished(() => node.server.close());
  const port = await startDocumentedNginx([node.port]);
  const body = `{"op":"put","key":"k","value":"${'v'.repeat(1000)}"}\n`.repeat(10_000);
  const headers = { 'content-type': 'application/x-ndjson' };
  const response = await fetch(`http://127.0.0.1:${port}/v1/batch/b`, { method: 'POST', headers, body });
  expect((await response.text()).match(/"status":204/g)?.length).toBe(10_000);
});
