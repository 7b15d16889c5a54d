/** Tests `quorate dump` with a collection whose stream fails, against a server with scripted responses. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { QuorateClient } from '../../client/quorate-client.ts';
import { withPieces } from './dump-pieces.ts';
import { clusterSource } from './dump-source.ts';

const linesOf = (documents: readonly object[]): string => documents.map((one) => `${JSON.stringify(one)}\n`).join('');
const OTHER = { key: 'a', context: undefined, siblings: [{ type: 'map', operation: { x: 1, tooLarge: { y: 1 } } }] };
const LISTED = [OTHER, { key: 'b', context: undefined, siblings: [{ dot: '1', tooLarge: { members: 3 } }] }, OTHER];
const BEGUN = [{ contentType: 'list' }, { piece: ['1'] }, { piece: ['2'] }];
const WHOLE = [...BEGUN, { complete: true }];
const lineOf = (piece: number, last?: true) => {
  return { key: 'b', piece, last, contentType: 'list', expires: 'never', json: [String(piece)] };
};

let server: Server;
afterEach(() => {
  server.closeAllConnections();
  server.close();
});

/** Each read gets the next stream, and 404 after the last. */
async function dumped(...streams: (readonly object[])[]): Promise<string> {
  server = createServer(({ url }, response) => {
    const lines = url?.startsWith('/v1/collections/') ? streams.shift() : [];
    if (lines === undefined) response.writeHead(404, { 'content-type': 'application/problem+json' });
    response.end(linesOf(lines ?? [{ code: 'not-found', epoch: 1 }]));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = new QuorateClient([`127.0.0.1:${(server.address() as AddressInfo).port}`]);
  let text = '';
  for await (const lines of withPieces(clusterSource(client, 'bucket', undefined), LISTED)) text += linesOf(lines);
  return text;
}

it.each([
  ['is cut off', BEGUN],
  ['ends with an error', [...BEGUN, { error: { code: 'quorum-impossible', status: 503 } }]],
])('starts over if the stream %s', async (_, failing) => {
  expect(await dumped(failing, WHOLE)).toBe(linesOf([OTHER, lineOf(1), lineOf(1), lineOf(2, true), OTHER]));
});

it('omits a collection that was deleted since the listing, unless it has written a piece', async () => {
  expect(await dumped()).toBe(linesOf([OTHER, OTHER]));
  server.close();
  await expect(dumped(BEGUN)).rejects.toThrow('"b" was replaced or deleted while it was read');
});
