import { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { connectTo, readResponses, requestBytes, startHttp } from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { AcceptQueue } from './accept-queue.ts';

function start() {
  const clock = new ManualClock();
  const events: string[] = [];
  const queue = new AcceptQueue(clock, { hold: () => events.push('hold'), resume: () => events.push('resume') });
  /** Ticks of 50 ms, each of which accepts a connection. */
  const acceptFor = async (ticks: number): Promise<void> => {
    for (let i = 0; i < ticks; i++) {
      queue.accepted();
      await nextTick();
      clock.advance(50);
    }
  };
  const request = (path: string, isClosed = false): void => {
    const socket = Object.defineProperty(new PassThrough(), 'readableEnded', { value: isClosed }) as unknown as Socket;
    const first = Buffer.from(`GET ${path} HTTP/1.1`);
    queue.whenDue(
      { socket, defer() {} },
      first,
      () => events.push(path),
      () => events.push(`429 ${path}`),
    );
  };
  return { events, acceptFor, request };
}

test('a few new connections delay nothing, even if they are half-closed', async () => {
  const { events, acceptFor, request } = start();
  await acceptFor(3);
  request('/v1/kv/b/k', true);
  await nextTick();
  expect(events).toEqual(['/v1/kv/b/k']);
});

test('a long queue is emptied first; then the newest requests are served, unless their clients have left', async () => {
  const { events, acceptFor, request } = start();
  await acceptFor(6);
  request('/v1/kv/b/old', true);
  request('/v1/kv/b/new');
  request('/readyz', true);
  await nextTick();
  expect(events).toEqual(['hold', '/readyz', 'resume', '/v1/kv/b/new', '429 /v1/kv/b/old']);
});

test('a request is served even if the queue never empties', async () => {
  const { events, acceptFor, request } = start();
  await acceptFor(6);
  request('/v1/kv/b/k');
  await acceptFor(11);
  expect(events).toEqual(['hold', '/v1/kv/b/k']);
});

test('a deferred write keeps its deadline, and one whose client has closed is not begun', async () => {
  const clock = new ManualClock();
  const http = await startHttp(undefined, {}, { clock });
  onTestFinished(() => http.server.close());
  const put = (target: string) => requestBytes('PUT', `/v1/kv/b/${target}`, [], 'v');
  const [patient, hasty, closed] = [connectTo(http.port), connectTo(http.port), connectTo(http.port)];
  await http.stillServes();
  const acceptFor = async (ticks: number): Promise<void> => {
    for (let i = 0; i < ticks; i++) {
      http.server.take(new Socket());
      await nextTick();
      clock.advance(20);
    }
  };
  await acceptFor(15);
  const responses = [
    readResponses(patient, put('a')),
    readResponses(hasty, put('b?timeout=100ms')),
    readResponses(closed, put('c')),
  ];
  closed.end();
  await acceptFor(20);
  expect((await Promise.all(responses)).flat().map(({ status }) => status)).toEqual([204, 503, 429]);
});
