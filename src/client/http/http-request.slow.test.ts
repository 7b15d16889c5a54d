/** The client's connections, to servers that close them, respond early, or send too much. */
import { createHook } from 'node:async_hooks';
import http from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { createServer as createSecureServer } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { closedAddress, listenAlone } from '../../../test/support/canned-server.ts';
import { certificateAuthority } from '../../platform/system/certificate-authority.ts';
import { QuorateClient } from '../quorate-client.ts';
import { openStream } from '../requests/open-stream.ts';

const OK = 'HTTP/1.1 200 OK\r\nCausal-Context: c\r\n';
const ok = (lines = ''): string => `${OK}${lines}Content-Length: 1\r\n\r\nv`;
const PROBLEM = '{"code":"value-too-large","outcome":"not_applied"}';
const TOO_LARGE = `HTTP/1.1 413 X\r\nContent-Type: application/problem+json\r\nContent-Length: ${PROBLEM.length}\r\n\r\n${PROBLEM}`;

async function listening(server: Server): Promise<number> {
  server.on('connection', (socket) => socket.on('error', () => {}).unref());
  await listenAlone(server);
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Calls `respond` at the beginning of each request except probes. `sockets` has the connection of each. */
async function aNode(respond: (socket: Socket, text: string) => void) {
  const sockets: Socket[] = [];
  const server = createServer((socket) =>
    socket.setEncoding('latin1').on('data', (text: string) => {
      if (text.startsWith('GET /healthz')) socket.end(ok('Connection: close\r\n'));
      else if (/^[A-Z]+ \//.test(text)) {
        sockets.push(socket);
        respond(socket, text);
      }
    }),
  );
  const url = `http://127.0.0.1:${await listening(server)}`;
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
  });
  const closed = () =>
    Promise.all(sockets.map((socket) => socket.closed || new Promise((resolve) => socket.on('close', resolve))));
  return { url, sockets, closed, client: new QuorateClient([url]) };
}

/** The handles of the sockets that are opened from now on. The process may still have those of other test files. */
function newSocketHandles(): readonly { hasRef(): boolean }[] {
  const handles: { hasRef(): boolean }[] = [];
  const hook = createHook({
    init: (_id, type, _trigger, handle) => type === 'TCPWRAP' && handles.push(handle as { hasRef(): boolean }),
  }).enable();
  onTestFinished(() => void hook.disable());
  return handles;
}

describe('a connection', () => {
  it.each([
    ['is reused', ok(), 1],
    ['is not reused if the server will close it', ok('Connection: close\r\n'), 2],
    ['is not reused near the timeout that the server announces', ok('Keep-Alive: timeout=1\r\n'), 2],
    ['is not reused after excess bytes', ok() + ok(), 2],
  ])('%s', async (_what, response, connections) => {
    const { client, sockets } = await aNode((socket) => socket.write(response));
    await client.put('b', 'k', 'v');
    await client.put('b', 'k', 'v');
    expect(new Set(sockets).size).toBe(connections);
  });

  it('is replaced if the server closes it while it is idle', async () => {
    const { client, sockets, closed } = await aNode((socket) => socket.write(ok()));
    await client.put('b', 'k', 'v');
    for (const socket of sockets) socket.end();
    await closed();
    await expect(client.put('b', 'k', 'v')).resolves.toMatchObject({ context: 'c' });
  });

  it('is not reused after the process was suspended, although no timer has fired yet', async () => {
    const { client, sockets } = await aNode((socket) => socket.write(ok()));
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    await client.put('b', 'k', 'v');
    vi.advanceTimersByTime(60_000);
    await client.put('b', 'k', 'v');
    expect(new Set(sockets).size).toBe(2);
  });

  it('does not keep the process alive while it is idle, and is closed in the end', async () => {
    const { client, closed } = await aNode((socket) => socket.write(ok('Keep-Alive: timeout=2\r\n')));
    const handles = newSocketHandles();
    await client.get('b', 'k');
    expect(handles).not.toHaveLength(0);
    expect(handles.filter((handle) => handle.hasRef())).toHaveLength(0);
    await closed();
  });

  it('names its host to TLS, and resumes the session of an earlier one', async () => {
    const authority = certificateAuthority(Buffer.alloc(32, 1));
    const certificate = authority.issue('n', ['localhost'], { fromMs: Date.now() - 1e6, untilMs: Date.now() + 1e6 });
    const seen: unknown[] = [];
    const server = createSecureServer(certificate, (socket) => {
      seen.push(socket.isSessionReused() ? 'resumed' : Reflect.get(socket, 'servername'));
      socket.on('error', () => {}).once('data', () => socket.end(ok('Connection: close\r\n')));
    });
    const port = await listening(server);
    const client = new QuorateClient([`localhost:${port}`], { ca: authority.cert });
    await client.get('b', 'k');
    await client.get('b', 'k');
    expect([seen[0], seen.at(-1)]).toEqual(['localhost', 'resumed']);
    // Its second round must not get past the check of the name by resuming the session of its first.
    const misnamed = new QuorateClient([`127.0.0.1:${port}`], { ca: authority.cert });
    await expect(misnamed.put('b', 'k', 'v')).rejects.toMatchObject({ code: 'unreachable', outcome: 'not_applied' });
  });
});

it('a tool that wraps http.request sees each request, and may change its agent and head', async () => {
  const { url } = await aNode((socket) => socket.write(ok()));
  const client = new QuorateClient([url, await closedAddress()]);
  const { request } = http;
  const seen: unknown[] = [];
  const wrapped = (options: http.RequestOptions) => {
    if (options.path === '/v1/kv/b/traced') seen.push(options.method);
    return request({ ...options, agent: new http.Agent() }).setHeader('via', 'proxy');
  };
  Object.assign(http, { request: wrapped });
  onTestFinished(() => void Object.assign(http, { request }));
  await client.put('b', 'traced', 'v');
  await client.get('b', 'traced');
  expect(seen).toEqual(['PUT', 'GET']);
});

it.each([false, true])('calls end while the global timers are stopped (batch: %s)', async (batch) => {
  const { url } = await aNode((socket) => socket.write(ok()));
  const client = new QuorateClient([url], { batch });
  for (const name of ['queueMicrotask', 'setImmediate']) vi.stubGlobal(name, () => {});
  onTestFinished(() => void vi.unstubAllGlobals());
  await client.put('b', 'k', 'v');
  expect(await client.get('b', 'k')).toMatchObject({ kind: 'value' });
});

it('a stream sends the user and password of its URL', async () => {
  const { url } = await aNode((socket, text) => socket.end(`${OK}\r\n${text}`));
  const { body } = await openStream(url.replace('//', '//a:b@'), '/', new AbortController().signal);
  expect(String(await buffer(body))).toContain('authorization: Basic YTpi\r\n');
});

describe('a write', () => {
  it('has an unknown outcome, and is not repeated, if it races with the closing of its connection', async () => {
    const { client, sockets } = await aNode((socket, text) =>
      text.startsWith('GET') ? socket.write(ok()) : socket.end(),
    );
    await client.get('b', 'k');
    await expect(client.put('b', 'k', 'v')).rejects.toMatchObject({
      outcome: 'unknown',
      cause: { code: 'ECONNRESET' },
    });
    expect(sockets).toHaveLength(2);
  });

  it('is not sent if it is aborted in the same tick', async () => {
    const { client, sockets } = await aNode((socket) => socket.write(ok()));
    await client.get('b', 'k');
    const aborting = new AbortController();
    const deleted = client.delete('b', 'k', { signal: aborting.signal });
    aborting.abort();
    await expect(deleted).rejects.toMatchObject({ code: 'aborted', outcome: 'not_applied' });
    await client.get('b', 'k');
    expect(sockets).toHaveLength(2);
  });

  it.each(['handshake', 'body'])('gives up its connection if it is rejected during its %s', async (step) => {
    const { url, sockets } = await aNode((socket) => socket.pause().write(TOO_LARGE));
    const client = new QuorateClient(step === 'body' ? [url] : [url, await closedAddress()]);
    for (let i = 0; i < 2; i++)
      await expect(client.put('b', 'k', new Uint8Array(2 ** 25))).rejects.toMatchObject({ code: 'value-too-large' });
    expect(new Set(sockets).size).toBe(2);
  });

  it('encodes its metadata once, also in a handshake', async () => {
    const { url } = await aNode((socket, text) =>
      socket.write(ok(`Quorate-Node: ${text.match(/meta-a.*/)}\r\n`), 'latin1'),
    );
    const { facts } = await new QuorateClient([url, await closedAddress()]).put('b', 'k', 'v', { meta: { a: 'é' } });
    expect(facts.node).toBe('meta-a: \xc3\xa9');
  });

  it('is not sent with a line break in a header', async () => {
    const { client, sockets } = await aNode((socket) => socket.write(ok()));
    await expect(client.put('b', 'k', 'v', { contentType: 'a\r\n' })).rejects.toMatchObject({ outcome: 'not_applied' });
    expect(sockets).toEqual([]);
  });
});

describe('a response', () => {
  it('may have large headers, and end with its connection', async () => {
    const a = 'a'.repeat(100_000);
    const { client } = await aNode((socket) => socket.end(`${OK}Quorate-Meta-A: ${a}\r\n\r\n\x01`));
    expect(await client.get('b', 'k')).toMatchObject({ meta: { a }, value: Uint8Array.of(1) });
  });

  it.each(['Content-Length: 2\r\n\r\nv', 'Transfer-Encoding: chunked\r\n\r\n1\r\nv\r\n'])(
    'fails if it is cut off: %j',
    async (rest) => {
      const { client, url } = await aNode((socket) => socket.end(OK + rest));
      await expect(client.put('b', 'k', 'v')).rejects.toMatchObject({ code: 'no-answer', outcome: 'unknown' });
      const { body } = await openStream(url, '/', new AbortController().signal);
      await expect(buffer(body)).rejects.toMatchObject({ code: 'ECONNRESET' });
    },
  );

  it.each(['SSH-2.0\r\n', 'HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n'])(
    'fails if it is of another protocol: %j',
    async (text) => {
      const { client } = await aNode((socket) => socket.write(text));
      await expect(client.put('b', 'k', 'v')).rejects.toMatchObject({ code: 'no-answer', outcome: 'unknown' });
    },
  );

  it('is streamed no faster than it is read', async () => {
    const bytes = 2 ** 25;
    const { url, sockets } = await aNode((socket) => socket.end(`${OK}\r\n${'v'.repeat(bytes)}`));
    const { body } = await openStream(url, '/', new AbortController().signal);
    for (let turn = 0; turn < 1000; turn++) await new Promise(setImmediate);
    expect(sockets[0]?.writableLength).toBeGreaterThan(0);
    expect((await buffer(body)).length).toBe(bytes);
  });

  it('is closed when its reader leaves', async () => {
    const { url, closed } = await aNode((socket) => socket.write(`${OK}\r\nv`));
    const { body } = await openStream(url, '/', new AbortController().signal);
    for await (const _ of body) break;
    await closed();
  });
});
