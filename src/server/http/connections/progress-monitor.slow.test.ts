import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { connect as connectEncrypted, createServer as createTlsServer } from 'node:tls';
import { afterEach, describe, expect, test } from 'vitest';
import { certificateAuthority } from '../../../platform/system/certificate-authority.ts';
import { DEFAULT_HTTP_LIMITS } from '../http-limits.ts';
import { type Phase, ProgressMonitor } from './progress-monitor.ts';

const ends: { destroy(): void }[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end.destroy();
});

/** Both ends of a connection, with one check of the client per virtual second. */
async function connection() {
  const server = createServer({ pauseOnConnect: true });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const port = typeof address === 'object' ? (address?.port ?? 0) : 0;
  const accepted = new Promise<Socket>((resolve) => server.once('connection', resolve));
  const client = connect(port, '127.0.0.1');
  const socket = await accepted;
  server.close();
  ends.push(socket, client);
  const pace = new ProgressMonitor(socket, DEFAULT_HTTP_LIMITS);
  const request = {};
  const tick = (phase: Phase, about: object = request): boolean => pace.tick(phase, about, 1000);
  /** Seconds until the client is disconnected, at most `most`. */
  const secondsLeft = (phase: Phase, most = 1000): number => {
    let seconds = 0;
    while (seconds < most && tick(phase)) seconds++;
    return seconds;
  };
  return { socket, client, tick, secondsLeft };
}

/** Resolves once all bytes have arrived at the other end. */
async function move(from: Socket, to: Socket, bytes: number): Promise<void> {
  const expected = to.bytesRead + bytes;
  to.resume();
  from.write(Buffer.alloc(bytes));
  while (to.bytesRead < expected) await new Promise((resolve) => setImmediate(resolve));
}

describe('an upload', () => {
  test('may take as long as it likes at 1 KiB a second', async () => {
    const { socket, client, tick } = await connection();
    for (let second = 0; second < 200; second++) {
      expect(tick('body')).toBe(true);
      await move(client, socket, 1024);
    }
  });

  test('at half of that is given up, but not at once', async () => {
    const { socket, client, tick } = await connection();
    let seconds = 0;
    for (; seconds < 100 && tick('body'); seconds++) await move(client, socket, 512);
    expect(seconds).toBe(20);
  });

  test('that stands still is given up after 10 s, and the next request begins anew', async () => {
    const { tick, secondsLeft } = await connection();
    expect(secondsLeft('body', 9)).toBe(9);
    expect(tick('body', {})).toBe(true);
    expect(secondsLeft('body')).toBe(10);
  });
});

describe('an answer', () => {
  test('that is not made yet costs the client nothing', async () => {
    expect((await connection()).secondsLeft('handling')).toBe(1000);
  });

  test('may leave in large steps that are far apart', async () => {
    const { socket, client, secondsLeft } = await connection();
    for (let step = 0; step < 20; step++) {
      await move(socket, client, 1_400_000);
      expect(secondsLeft('sending', 15)).toBe(15);
    }
  });

  test('that nobody takes is given up after 2 min, though most of it has not left the process', async () => {
    const { socket, client, secondsLeft } = await connection();
    client.pause();
    socket.write(Buffer.alloc(64 * 1024 * 1024));
    expect(secondsLeft('sending')).toBe(120);
  });
});

test('a connection without a request is closed after 2 min', async () => {
  expect((await connection()).secondsLeft('next request')).toBe(120);
});

test('a client that takes a large answer slowly is seen to do so over TLS, too', async () => {
  const validity = { fromMs: Date.now() - 60_000, untilMs: Date.now() + 3_600_000 };
  const server = createTlsServer(certificateAuthority(Buffer.alloc(32, 1)).issue('n1', ['127.0.0.1'], validity));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const client = connectEncrypted({ host: '127.0.0.1', port, rejectUnauthorized: false }).on('error', () => {});
  const [socket]: Socket[] = await once(server, 'secureConnection');
  server.close();
  if (socket === undefined) throw new Error('no connection');
  ends.push(
    socket.on('error', () => {}),
    client,
  );
  const pace = new ProgressMonitor(socket, DEFAULT_HTTP_LIMITS);
  const request = {};
  const step = 256 * 1024;
  socket.write(Buffer.alloc(200 * step));
  for (let second = 1, taken = 0; second <= 200; second++) {
    while (taken < second * step) {
      const chunk: Buffer | null = client.read();
      if (chunk === null) await once(client, 'readable');
      else taken += chunk.length;
    }
    expect(pace.tick('sending', request, 1000)).toBe(true);
  }
});
