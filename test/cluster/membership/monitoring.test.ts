/** What operators and web pages see of real nodes: the metrics over UDP, the log of slow requests, CORS. */
import { createSocket } from 'node:dgram';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { headerOf, RawConnection, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const APP = 'https://app.example';
const TRACEPARENT = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';

const statsd = createSocket('udp4');
const datagrams: Buffer[] = [];
let cluster: RealCluster;

beforeAll(async () => {
  statsd.on('message', (datagram) => datagrams.push(datagram));
  await new Promise<void>((resolve) => statsd.bind(0, '127.0.0.1', resolve));
  const settings = [`statsd: 127.0.0.1:${statsd.address().port}`, `origins: [${APP}]`];
  cluster = await RealCluster.create({ settings: settings.join('\n'), timeouts: { slow: '100ms' } });
  await cluster.start();
});
afterAll(async () => {
  // The nodes first: nothing may be sent to the port once it is free.
  await cluster.remove();
  statsd.close();
});

describe('the StatsD receiver', () => {
  it('gets the metrics of every node', async () => {
    expect((await send(cluster.httpPort('n1'), '/v1/kv/b/k', { method: 'PUT', body: 'x' })).status).toBe(204);
    const lines = (): readonly string[] => datagrams.flatMap((datagram) => datagram.toString().split('\n'));
    const wanted = [
      /^quorate_http_requests_total:\d+\|c\|#node:n1,method:PUT,status:204$/,
      /^quorate_http_request_seconds_p99:[\d.]+\|g\|#node:n1,method:PUT$/,
      ...cluster.ids.map((id) => new RegExp(`^quorate_ready:1\\|g\\|#node:${id}$`)),
    ];
    while (!wanted.every((pattern) => lines().some((line) => pattern.test(line))))
      await new Promise((resolve) => statsd.once('message', resolve));
    for (const line of lines()) expect(line).toMatch(/^[\w.]+:-?\d+(\.\d+)?\|[cg]\|#node:n\d(,\w+:[\w./-]*)*$/);
    expect(Math.max(...datagrams.map(({ length }) => length))).toBeLessThanOrEqual(1432);
  });
});

describe('a web page', () => {
  it('of an origin that is listed may write and read, after the preflight of its browser', async () => {
    const port = cluster.httpPort('n2');
    const preflight = [
      'OPTIONS /v1/kv/b/page HTTP/1.1',
      `Host: 127.0.0.1:${port}`,
      'Connection: close',
      'Accept: */*',
      'Access-Control-Request-Method: PUT',
      'Access-Control-Request-Headers: causal-context,content-type,quorate-meta-author',
      `Origin: ${APP}`,
      'Sec-Fetch-Mode: cors',
    ];
    const answer = await new RawConnection(port).write(`${preflight.join('\r\n')}\r\n\r\n`).whole();
    expect(answer).toMatch(/^HTTP\/1\.1 204 /);
    expect(answer).toContain(`\r\nAccess-Control-Allow-Origin: ${APP}\r\n`);
    expect(answer).toContain('\r\nAccess-Control-Allow-Headers: causal-context, content-type, quorate-meta-author\r\n');
    const headers = { Origin: APP, 'Quorate-Meta-Author': 'ann' };
    expect((await send(port, '/v1/kv/b/page', { method: 'PUT', body: 'x', headers })).status).toBe(204);
    const read = await send(port, '/v1/kv/b/page', { headers: { Origin: APP } });
    expect([read.status, headerOf(read, 'access-control-allow-origin')]).toEqual([200, APP]);
    const exposed = headerOf(read, 'access-control-expose-headers').split(', ');
    const wanted = ['Causal-Context', 'ETag', 'Quorate-Quorum', 'Quorate-Meta-author', 'Server-Timing'];
    expect(exposed).toEqual(expect.arrayContaining(wanted));
  });

  it('of any other origin may not', async () => {
    const answer = await send(cluster.httpPort('n2'), '/v1/kv/b/page', {
      headers: { Origin: 'https://other.example' },
    });
    expect(answer.status).toBe(403);
    expect(answer.headers).not.toHaveProperty('access-control-allow-origin');
  });
});

describe('a slow request', () => {
  it('is logged with the times of its replicas and its trace', async () => {
    cluster.freeze('n3');
    const path = '/v1/kv/b/slow%0A%22key%22?r=all&timeout=300ms';
    const answer = await send(cluster.httpPort('n1'), path, { headers: { traceparent: TRACEPARENT } });
    cluster.thaw('n3');
    expect(answer.status).toBe(504);
    const [line] = await cluster.says(cluster.process('n1'), /^.*"traceparent".*"msg":"slow request".*$/m);
    const { explain, ...facts } = JSON.parse(line);
    expect(facts).toMatchObject({
      level: 'warn',
      node: 'n1',
      bucket: 'b',
      key: 'slow\n"key"',
      traceparent: TRACEPARENT,
      tookMs: expect.any(Number),
      code: 'deadline-exceeded',
    });
    expect(explain).toMatchObject({ kind: 'read', coordinator: 'n1', required: 3 });
    expect(explain.replicas.map(({ node }: { node: string }) => node).sort()).toEqual(['n1', 'n2', 'n3']);
  });
});
