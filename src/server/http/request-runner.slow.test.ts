import { afterEach, describe, expect, test } from 'vitest';
import {
  connectTo,
  httpOptions,
  readResponses,
  requestBytes,
  startHttp,
  type TestServer,
} from '../../../test/support/http-server.ts';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { WaitingStore } from '../../../test/support/memory-node-apis.ts';
import type { GetRequest, GetResult } from '../../replication/coordinator/api.ts';
import { outcomeOf } from './request-runner.ts';
import { createHttpServer, type HttpServer } from './server.ts';

const edges: TestServer[] = [];
afterEach(async () => {
  await Promise.all(edges.splice(0).map((http) => http.server.close()));
});

class SlowStore extends MemoryNodeApi {
  letGo = (): void => {};

  override async get(request: GetRequest): Promise<GetResult> {
    await new Promise<void>((resolve) => {
      this.letGo = resolve;
    });
    return super.get(request);
  }
}

test('an answer tells what became of the request', () => {
  const statuses = [200, 300, 404, 412, 429, 500, 503, 504];
  const fates = ['served', 'served', 'served', 'served', 'missed', 'failed', 'failed', 'missed'];
  expect(statuses.map(outcomeOf)).toEqual(fates);
});

describe('requests that are refused at once', () => {
  test('however many of them wait behind one that is being served, do not end the process', async () => {
    const store = new SlowStore();
    const http = await startHttp(store);
    edges.push(http);
    // So short that thousands of them are parsed before reading stops.
    const rejected = Buffer.from('GET /v1/kv/ HTTP/1.1\r\n\r\n');
    const socket = connectTo(http.port);
    const responses = readResponses(
      socket,
      Buffer.concat([
        requestBytes('GET', '/v1/kv/b/k', ['Connection: keep-alive']),
        ...Array.from({ length: 3000 }, () => rejected),
        requestBytes('GET', '/healthz'),
      ]),
    );
    // Waits until the requests have arrived.
    for (let i = 0; i < 20; i++) await http.stillServes();
    store.letGo();
    const statuses = (await responses).map(({ status }) => status);
    expect(statuses.filter((status) => status === 400)).toHaveLength(3000);
    expect([statuses[0], statuses.at(-1)]).toEqual([404, 200]);
    expect(http.errors).toEqual([]);
  });
});

describe('requests that wait for their turn', () => {
  /** The number of requests that may begin at the same time. */
  const READS = 32;
  let server: HttpServer;
  afterEach(() => server.close());

  /** A server whose clock does not advance, so that no further request may begin before one has ended. */
  async function startFull(store: WaitingStore): Promise<number> {
    server = createHttpServer({ ...httpOptions(store), clock: new ManualClock() });
    const { port } = await server.listen('127.0.0.1', 0);
    const come = store.reads(READS);
    for (let i = 0; i < READS; i++) void readResponses(connectTo(port), requestBytes('GET', `/v1/kv/b/${i}`));
    await come;
    return port;
  }

  async function metricsOf(port: number): Promise<string> {
    const [respondWithError] = await readResponses(connectTo(port), requestBytes('GET', '/metrics'));
    return respondWithError?.text ?? '';
  }

  async function inFlight(port: number, count: number): Promise<void> {
    while (!(await metricsOf(port)).includes(`quorate_http_requests_in_flight ${count}\n`));
  }

  test('are served as others end, with their bodies', async () => {
    const store = new WaitingStore();
    const port = await startFull(store);
    const body = 'x'.repeat(100_000);
    const responses = readResponses(connectTo(port), requestBytes('PUT', '/v1/kv/b/late', [], body));
    await inFlight(port, READS + 2);
    expect(store.order).not.toContain('put late');
    store.letGo();
    expect((await responses).map(({ status }) => status)).toEqual([204]);
  });

  test('are answered at once if their body is not valid HTTP, and forgotten if their client goes', async () => {
    const store = new WaitingStore();
    const port = await startFull(store);
    const chunked = 'PUT /v1/kv/b/k HTTP/1.1\r\nHost: node\r\nTransfer-Encoding: chunked\r\n\r\n';
    const [respondWithError] = await readResponses(connectTo(port), `${chunked}no length\r\n`);
    expect(respondWithError?.json()).toMatchObject({ code: 'bad-body' });
    const gone = connectTo(port);
    gone.write(requestBytes('PUT', '/v1/kv/b/gone', [], 'value'));
    await inFlight(port, READS + 2);
    gone.resetAndDestroy();
    // The server notices it before it serves these.
    for (let i = 0; i < 5; i++) await metricsOf(port);
    store.letGo();
    await inFlight(port, 1);
    expect(await metricsOf(port)).toContain('quorate_http_requests_total{method="PUT",status="0"} 1');
  });
});
