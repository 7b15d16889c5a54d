import { createServer, type Http2Session, type OutgoingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { buffer } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { portOf } from './test-server.ts';

/** A message in hexadecimal with the status OK, a status without a message, or a message with these trailers. */
type Response = string | number | { readonly message: string; readonly trailers: OutgoingHttpHeaders };
/** Undefined sends nothing. */
type Handler = (request: Buffer, stream: ServerHttp2Stream) => Response | undefined;

const OK = { 'grpc-status': 0 };

/** A gRPC server on Node's own HTTP/2, until the test ends. It notes each call's path and its message in hexadecimal. */
export async function testGrpcServer(handle: Handler) {
  const calls: (readonly [string | undefined, string])[] = [];
  const connections: Http2Session[] = [];
  const server = createServer().on('session', (connection) => connections.push(connection));
  server.on('stream', async (stream: ServerHttp2Stream, headers) => {
    const data = await buffer(stream.on('error', () => {}).iterator({ destroyOnReturn: false })).catch(() => undefined);
    if (data === undefined || stream.closed) return;
    calls.push([headers[':path'], data.toString('hex', 5)]);
    const response = handle(data.subarray(5), stream);
    if (response === undefined) return;
    if (typeof response === 'number') return stream.respond({ 'grpc-status': response }, { endStream: true });
    const { message, trailers } = typeof response === 'string' ? { message: response, trailers: OK } : response;
    stream.respond({}, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers(trailers));
    stream.end(Buffer.from((message.length / 2).toString(16).padStart(10, '0') + message, 'hex'));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    for (const connection of connections) connection.destroy();
    server.close();
  });
  return { address: `http://127.0.0.1:${portOf(server.address())}`, calls, connections };
}
