/** Rule no-late-writes for the first request of a connection, in each protocol and at each stage of its opening. */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { connectTo, requestBytes } from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { encoded, startRedis } from '../../../../test/support/redis-server.ts';
import { certificateAuthority } from '../../../platform/system/certificate-authority.ts';
import { PauseDetector } from '../../../replication/membership/failure-detection/heartbeats.ts';
import { DEFAULT_HTTP_LIMITS } from '../http-limits.ts';
import type { HttpServer } from '../server.ts';

const TOO_LONG_MS = DEFAULT_HTTP_LIMITS.requestTimeoutMs + 1;
const authority = certificateAuthority(Buffer.alloc(32, 1));
const certificate = authority.issue('n1', ['127.0.0.1'], {
  fromMs: Date.now() - 60_000,
  untilMs: Date.now() + 3_600_000,
});
const encrypted = (socket: Duplex): Duplex => connect({ socket, host: '127.0.0.1', ca: authority.cert });

const PROTOCOLS = {
  HTTP: {
    write: requestBytes('PUT', '/v1/kv/b/k', [], 'v'),
    acknowledged: /^HTTP\/1.1 204/,
    refused: /^HTTP\/1.1 503/,
  },
  Redis: { write: encoded('SET k v'), acknowledged: /^\+OK/, refused: /^-/ },
};

let clock: ManualClock;
let pause: PauseDetector;
let server: HttpServer;
let port: number;

beforeEach(async () => {
  clock = new ManualClock();
  pause = new PauseDetector(clock);
  const tls = { certificate: async () => certificate, rejectsPlain: () => false };
  ({ server, port } = await startRedis(undefined, {}, { clock, pause }, tls));
  return () => server.close();
});

/** Connects through a listener that passes its connection to the server, as a supervisor does. */
async function passedOn(waitedMs: number): Promise<Socket> {
  const take = (socket: Socket): void => server.take(socket, clock.monotonicMs() - waitedMs);
  const listener = createServer({ allowHalfOpen: true }, take).listen(0, '127.0.0.1');
  onTestFinished(() => void listener.close());
  await once(listener, 'listening');
  const address = listener.address();
  return connectTo(typeof address === 'object' ? (address?.port ?? 0) : 0);
}

describe.each(['HTTP', 'Redis'] as const)('a write over %s', (protocol) => {
  const { write, acknowledged, refused } = PROTOCOLS[protocol];

  async function replyOn(socket: Duplex): Promise<string> {
    socket.write(write);
    const reply = String(await once(socket, 'data'));
    socket.destroy();
    return reply;
  }

  describe.each([
    ['without TLS', (socket: Duplex) => socket],
    ['with TLS', encrypted],
  ])('%s', (_, wrap) => {
    it('is refused if its connection waited to be accepted during a pause, and a later one is not', async () => {
      clock.advance(TOO_LONG_MS);
      expect(await replyOn(wrap(connectTo(port)))).toMatch(refused);
      await expect.poll(() => replyOn(wrap(connectTo(port)))).toMatch(acknowledged);
    });

    it('is refused if its connection waited too long elsewhere', async () => {
      expect(await replyOn(wrap(await passedOn(TOO_LONG_MS)))).toMatch(refused);
    });

    it('is begun if its connection was passed on in time, even just after a pause', async () => {
      clock.advance(TOO_LONG_MS);
      expect(await replyOn(wrap(await passedOn(TOO_LONG_MS / 2)))).toMatch(acknowledged);
    });
  });

  it('is refused if the pause began between the accept and the first byte', async () => {
    const silent = connectTo(port);
    await once(silent, 'connect');
    // Connections are accepted in order.
    expect(await replyOn(connectTo(port))).toMatch(acknowledged);
    clock.advance(TOO_LONG_MS);
    expect(await replyOn(silent)).toMatch(refused);
  });

  it('is refused if the pause began during the TLS handshake', async () => {
    const socket = connectTo(port);
    onTestFinished(() => void socket.destroy());
    socket.once('data', () => clock.advance(TOO_LONG_MS));
    // Given a socket, TLS would read from its handle directly, and the listener above would not be called.
    const stream = new Duplex({ read() {}, write: (bytes, _, done) => socket.write(bytes, done) });
    socket.on('data', (bytes) => stream.push(bytes));
    expect(await replyOn(encrypted(stream))).toMatch(refused);
  });
});

it.runIf(process.platform === 'linux')('no write is begun on any connection of a full listen queue', async () => {
  clock.advance(TOO_LONG_MS);
  pause.check();
  // All of them connect before the server's next tick. Linux queues one more than the backlog of 511.
  const sockets = Array.from({ length: 512 }, () => connectTo(port));
  for (const socket of sockets) socket.write(PROTOCOLS.HTTP.write);
  const replies = await Promise.all(sockets.map(async (socket) => String(await once(socket, 'data'))));
  for (const socket of sockets) socket.destroy();
  expect(replies.filter((reply) => !PROTOCOLS.HTTP.refused.test(reply))).toEqual([]);
});
