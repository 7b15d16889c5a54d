import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { expect, it, onTestFinished } from 'vitest';
import { memoryLogger } from '../../../../test/support/rpc-ports.ts';
import {
  freePort,
  HOST,
  peersAt,
  silent,
  type TcpNodeOptions,
  tcpTransport,
} from '../../../../test/support/tcp-cluster.ts';
import { nodeId } from '../../../core/ids.ts';
import { certificateAuthority } from '../../system/certificate-authority.ts';
import { clusterSecret, newSecret } from '../../system/cluster-secret.ts';
import { ownCertificate } from '../../system/node-certificate.ts';
import { systemClock } from '../../system/system-clock.ts';
import type { TcpTransport } from './tcp-transport.ts';

async function start(node: string, options: Partial<TcpNodeOptions> = {}): Promise<TcpTransport> {
  const transport = tcpTransport(node, { port: 0, ...options });
  await transport.start(silent);
  onTestFinished(() => transport.stop());
  return transport;
}

const secured = () => ({ secret: clusterSecret(newSecret(), 'test') });
const found = (isMisconfigured: boolean, text: string) => ({ isMisconfigured, advice: expect.stringContaining(text) });
const diagnosisOfB = (a: TcpTransport) => expect.poll(() => a.diagnose(nodeId('b')), { timeout: 20_000 });

it('names the address of a peer that may be stopped, until it connects', async () => {
  const [a, port] = [await start('a'), await freePort()];
  a.setPeers(peersAt({ b: port }));
  await diagnosisOfB(a).toEqual(found(false, `Nothing listens at ${HOST}:${port}: start b`));
  await start('b', { port });
  await diagnosisOfB(a).toBeUndefined();
});

it('knows that a peer runs if it has dialed', async () => {
  const [a, b] = [await start('a'), await start('b', { reachedAt: '127.0.0.2' })];
  a.setPeers(peersAt({ b: await freePort() }));
  b.setPeers(peersAt({ a: a.port }));
  await diagnosisOfB(a).toEqual(found(true, 'b runs, but does not listen at'));
});

it.each([
  ['has another secret', secured(), secured()],
  ['has no secret', secured(), {}],
  ['nodes need its secret', {}, secured()],
  ['b belongs to cluster other', {}, { cluster: 'other' }],
])('names what keeps two running nodes apart: %s', async (cause, ofA, ofB) => {
  const [a, b] = [await start('a', ofA), await start('b', ofB)];
  a.setPeers(peersAt({ b: b.port }));
  b.setPeers(peersAt({ a: a.port }));
  await diagnosisOfB(a).toEqual(found(true, cause));
});

async function httpsServer() {
  const authority = certificateAuthority(secured().secret.authoritySeeds[0]);
  return createHttpsServer(await ownCertificate(() => authority, 'b', [HOST], systemClock)());
}

it.each([
  ['without TLS, to a node without a secret', async () => createServer(), {}],
  ['without TLS, to a node with a secret', async () => createServer(), secured()],
  ['with TLS', httpsServer, secured()],
])('names a port for clients, of a peer and under `join`: %s', async (_, create, options) => {
  const logger = memoryLogger();
  const [a, port] = [await start('a', { ...options, logger }), await freePort()];
  const server = (await create()).listen(port, HOST);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const advice = 'this may be a port for clients). Check that this is the `rpc` port';
  await a.identify({ host: HOST, port });
  expect(a.diagnose({ host: HOST, port })).toEqual(found(true, advice));
  expect(logger.lines.at(-1)?.fields.reason).toContain('a port for clients');
  a.setPeers(peersAt({ b: port }));
  await diagnosisOfB(a).toEqual(found(true, advice));
});

it('names the loopback address to which its own name resolves, until another host reaches it', async () => {
  // Only the resolver takes this for an address.
  const logger = memoryLogger();
  const a = await start('a', { host: '127.1', logger });
  a.setPeers(peersAt({ b: await freePort() }));
  const advice = 'resolves to the loopback address 127.0.0.1';
  await diagnosisOfB(a).toEqual(found(true, advice));
  expect(JSON.stringify(logger.lines)).toContain(advice);
  (await start('c')).setPeers(peersAt({ a: a.port }));
  await diagnosisOfB(a).toEqual(found(false, 'start b'));
});
