/** Commands for many keys continue at other members, however early the node of `--url` dies. Real processes. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import type { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { quorate } from '../../support/command-line.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

/** More than one page of a listing. */
const KEYS = 1200;
const LINES = Array.from({ length: KEYS }, (_, i) => `{"key":"k${i}","value":"v"}\n`).join('');

let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await sharedCluster();
  for (const bucket of ['outlasting', 'outlasting-deleted'])
    expect(await quorate(['load', bucket, '--url', cluster.url('n1')], LINES)).toMatchObject({ code: 0 });
});

/** An address of n1 that is closed for good by the first request for data. */
async function dyingAddress(): Promise<string> {
  const sockets: Socket[] = [];
  const die = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  const server = createServer((client) => {
    const node = connect(cluster.httpPort('n1'), '127.0.0.1');
    for (const socket of [client, node]) sockets.push(socket.on('error', () => {}));
    client.on('data', (request) => (/^\w+ \/v1\/(kv|batch)\//.test(`${request}`) ? die() : node.write(request)));
    node.pipe(client);
  });
  onTestFinished(die);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it.each([
  [['dump', 'outlasting'], KEYS],
  [['dump', 'outlasting', '--csv'], KEYS + 1],
  [['load', 'outlasting-copy'], 1],
  [['delete', 'outlasting-deleted', '--prefix', 'k', '--yes'], 1],
])('%j completes', async (args, lines) => {
  const { code, stdout, stderr } = await quorate([...args, '--url', await dyingAddress()], LINES);
  expect([code, stdout.toString().split('\n').length - 1], stderr).toEqual([0, lines]);
});

it('a scan of a client that knows the ring completes', async () => {
  const client = new QuorateClient([await dyingAddress()], { ringAware: true });
  await expect.poll(() => client.nodeOf('outlasting', 'k1')).toBeDefined();
  let count = 0;
  for await (const { keys } of client.scan('outlasting', { r: 'quorum' })) count += keys.length;
  expect(count).toBe(KEYS);
});
