/**
 * What the store's HTTP server does without a store: `node server.js sockets|http|memory PORT`.
 *
 * `sockets` answers whatever comes with the same, and reads nothing of it: no parser, however fast, could take less.
 * `http` does so with `node:http`. `memory` is the store's own HTTP server, which answers from memory.
 */
import { createServer as createNodeServer } from 'node:http';
import { createServer } from 'node:net';
import { Registry } from 'prom-client';
import { pinoLogger } from '../src/platform/system/pino-logger.ts';
import { systemClock } from '../src/platform/system/system-clock.ts';
import { systemRandom } from '../src/platform/system/system-random.ts';
import { DEFAULT_HTTP_LIMITS } from '../src/server/http/http-limits.ts';
import { createHttpServer } from '../src/server/http/server.ts';
import { MemoryNodeApi } from '../src/testing/memory-node-api.ts';

/** Those of an answer to a GET, of their usual length. */
const HEADERS = [
  ...['Quorate-Node', 'n1', 'Cache-Control', 'no-cache', 'X-Content-Type-Options', 'nosniff'],
  ...['Causal-Context', 'A'.repeat(40), 'Quorate-Quorum', 'r=1/1; owners=1; fallbacks=0; hedged=0'],
  ...['Quorate-Epoch', '1', 'Server-Timing', 'n1;dur=0', 'ETag', '"1.1.1"'],
  ...['Last-Modified', 'Thu, 01 Jan 1970 00:00:00 GMT', 'Content-Type', 'application/octet-stream'],
  ...['Content-Length', '100'],
];
const BODY = 'x'.repeat(100);

async function listen(what: string | undefined, port: number): Promise<void> {
  if (what === 'memory') {
    const api = new MemoryNodeApi();
    const ports = { clock: systemClock, random: systemRandom(), logger: pinoLogger(api.node, 'warn') };
    const options = { api, node: api.node, limits: DEFAULT_HTTP_LIMITS, version: 'bench', metrics: new Registry() };
    await createHttpServer({ ...options, ...ports }).listen('127.0.0.1', port);
    return;
  }
  const lines = HEADERS.flatMap((name, i) => (i % 2 === 0 ? [`${name}: ${HEADERS[i + 1]}`] : []));
  const answer = `HTTP/1.1 200 OK\r\n${lines.join('\r\n')}\r\n\r\n${BODY}`;
  const server =
    what === 'http'
      ? createNodeServer({ noDelay: true, keepAliveTimeout: 0 }, (_request, response) =>
          response.writeHead(200, HEADERS).end(BODY, 'latin1'),
        )
      : createServer({ noDelay: true }, (socket) => {
          socket.on('data', () => socket.write(answer, 'latin1'));
          socket.on('error', () => socket.destroy());
        });
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
}

const [what, port] = process.argv.slice(2);
await listen(what, Number(port));
process.stdout.write(`ready ${what} ${port}\n`);
process.on('SIGTERM', () => process.exit(0));
// The benchmark that started it has ended, in whatever way.
process.on('disconnect', () => process.exit(0));
