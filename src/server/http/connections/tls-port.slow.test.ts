import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { afterEach, describe, expect, it } from 'vitest';
import { connectTo, httpOptions, readResponses, requestBytes } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { LARGE_BYTES, LargeStore, WaitingStore } from '../../../../test/support/memory-node-apis.ts';
import { type Certificate, certificateAuthority } from '../../../platform/system/certificate-authority.ts';
import { SocketBacklog } from '../../serving/socket-backlog.ts';
import { createHttpServer, type HttpServer } from '../server.ts';
import { TlsPort } from './tls-port.ts';

const authority = certificateAuthority(Buffer.alloc(32, 1));
const issue = (): Certificate =>
  authority.issue('n1', ['127.0.0.1'], { fromMs: Date.now() - 60_000, untilMs: Date.now() + 3_600_000 });
const first = issue();

let stops: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  await Promise.all(stops.map((stop) => stop()));
  stops = [];
});

/** A node with one value, `x` under `b/k`. */
async function start(isClosed = false): Promise<{ readonly server: HttpServer; readonly port: number }> {
  const secure = { certificate: async () => first, rejectsPlain: () => isClosed };
  const server = createHttpServer(httpOptions(new MemoryNodeApi()), secure);
  const { port } = await server.listen('127.0.0.1', 0);
  stops.push(() => server.close());
  await readResponses(secured(port), requestBytes('PUT', '/v1/kv/b/k', [], 'x'));
  return { server, port };
}

const secured = (port: number, ca = authority.cert): TLSSocket =>
  connect({ host: '127.0.0.1', port, ca, ALPNProtocols: ['h2', 'http/1.1'] });
const get = requestBytes('GET', '/v1/kv/b/k');

describe('a port with a certificate', () => {
  it('serves HTTPS, and plain HTTP while the cluster is open', async () => {
    const { port } = await start();
    const responses = await Promise.all([secured(port), connectTo(port)].map((socket) => readResponses(socket, get)));
    expect(responses.map(([response]) => response?.text)).toEqual(['x', 'x']);
  });

  it('tells clients without TLS what to do once the cluster is closed, also those that send much', async () => {
    const { port } = await start(true);
    const put = requestBytes('PUT', '/v1/kv/b/k', [], Buffer.alloc(900_000));
    for (const request of [get, put]) {
      const [response] = await readResponses(connectTo(port), request);
      expect(response?.json()).toMatchObject({ status: 400, code: 'https-required', outcome: 'not_applied' });
    }
    expect((await readResponses(secured(port), get))[0]?.text).toBe('x');
  });

  it('serves a long pipeline of large requests and responses in order', async () => {
    const alive = ['Connection: keep-alive'];
    const values = Array.from({ length: 60 }, (_, i) => String(i % 10).repeat(1 + (i % 7) * 30_000));
    const requests = values.flatMap((value, i) => [
      requestBytes('PUT', `/v1/kv/b/${i}`, alive, value),
      requestBytes('GET', `/v1/kv/b/${i}`, alive),
    ]);
    for (const connected of [secured, connectTo]) {
      const { port } = await start();
      const responses = await readResponses(connected(port), Buffer.concat([...requests, get]));
      expect(responses.map(({ text }) => text)).toEqual([...values.flatMap((value) => ['', value]), 'x']);
    }
  });

  it('is not trusted by the clients of another cluster', async () => {
    const { port } = await start();
    const other = certificateAuthority(Buffer.alloc(32, 2));
    await expect(readResponses(secured(port, other.cert), get)).rejects.toThrow(/unable to verify/);
    expect((await readResponses(secured(port), get))[0]?.text).toBe('x');
  });

  it('counts both copies of an answer that nobody takes, the encrypted one as well', async () => {
    const secure = { certificate: async () => first, rejectsPlain: () => false };
    const server = createHttpServer(httpOptions(new LargeStore()), secure);
    const { port } = await server.listen('127.0.0.1', 0);
    stops.push(() => server.close());
    const client = secured(port).on('error', () => {});
    const begun = once(client, 'readable');
    client.write(requestBytes('GET', '/v1/kv/b/k', ['Connection: keep-alive']));
    await begun;
    const held = async (): Promise<number> => {
      const [response] = await readResponses(connectTo(port), requestBytes('GET', '/metrics'));
      return Number(/^quorate_http_body_bytes (\d+)$/m.exec(response?.text ?? '')?.[1]);
    };
    await expect.poll(held).toBeGreaterThan(1.5 * LARGE_BYTES);
    client.destroy();
    await expect.poll(held).toBe(0);
  });

  it('is closed although clients say nothing, or stop in the middle of the handshake', async () => {
    const { server, port } = await start();
    const [silent, halfway] = [connectTo(port), connectTo(port)];
    const ended = [silent, halfway].map((socket) => once(socket.on('error', () => {}).resume(), 'close'));
    // A record of 512 bytes, of which one is sent.
    halfway.write(Buffer.from([0x16, 3, 1, 2, 0, 1]));
    await readResponses(secured(port), get);
    await server.drain(600_000);
    await Promise.all(ended);
  });

  it('answers a client that goes on sending while the node stops, as a port without a certificate does', async () => {
    const store = new WaitingStore();
    const server = createHttpServer(httpOptions(store), { certificate: async () => first, rejectsPlain: () => false });
    const { port } = await server.listen('127.0.0.1', 0);
    const all: ReturnType<typeof readResponses>[] = [];
    for (const connected of [secured, connectTo]) {
      const arrived = store.reads(1);
      const socket = connected(port);
      all.push(readResponses(socket, requestBytes('GET', '/v1/kv/b/k', ['Connection: keep-alive'])));
      await arrived;
      const put = requestBytes('PUT', '/v1/kv/b/k', ['Connection: keep-alive'], 'x');
      const send = (): void => {
        if (!socket.readableEnded) socket.write(put, () => setImmediate(send));
      };
      send();
    }
    const drained = server.drain(10_000);
    store.letGo();
    await drained;
    const last = (await Promise.all(all)).map((responses) => responses.at(-1)?.headers.connection);
    expect(last).toEqual(['close', 'close']);
  });

  it('gives new connections the new certificate, while open ones go on', async () => {
    const second = issue();
    let certificate = first;
    const secure = { certificate: async () => certificate, rejectsPlain: () => false };
    const echo = (socket: Socket): void => void socket.pipe(socket);
    const { limits, logger } = httpOptions(new MemoryNodeApi());
    const port = new TlsPort(secure, limits, logger, new SocketBacklog(undefined), echo);
    const listener = createServer((socket) => port.take(socket));
    await port.reloadCertificate();
    await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve));
    const address = listener.address();
    const number = typeof address === 'object' ? (address?.port ?? 0) : 0;
    const response = async (socket: TLSSocket): Promise<string> => {
      socket.write('x');
      return String(await once(socket, 'data'));
    };
    const shown = async (socket: TLSSocket): Promise<string | undefined> => {
      await response(socket);
      return socket.getPeerX509Certificate()?.toString();
    };
    const old = secured(number);
    expect(await shown(old)).toBe(first.cert);
    certificate = second;
    await port.reloadCertificate();
    expect(await shown(secured(number))).toBe(second.cert);
    expect(await response(old)).toBe('x');
    port.closeAll();
    await new Promise((resolve) => listener.close(resolve));
  });
});
