/** Writes through proxies that do not support `Expect: 100-continue`. */
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { FACTS, listenAlone } from '../../../test/support/canned-server.ts';
import { QuorateClient } from '../quorate-client.ts';

type Respond = (outgoing: ServerResponse) => void;

const stores: Respond = (outgoing) => outgoing.writeHead(204, FACTS).end();
const rejectsWith =
  (status: number): RequestListener =>
  (_, outgoing) =>
    outgoing.writeHead(status).end();

/** A client of two proxies. `onExpect` defaults to reading the body without a 100. `log`: the bodies that they got. */
async function behindProxies(onExpect: RequestListener | undefined, respond: Respond = stores) {
  const log: string[] = [];
  async function serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    if (incoming.method === 'GET') return void outgoing.end('{}');
    const body = await text(incoming).catch(() => undefined);
    if (body === undefined) return;
    log.push(incoming.headers.expect === undefined ? body : `${body} with Expect`);
    respond(outgoing);
  }
  const proxies = [0, 1].map(() => createServer(serve).on('checkContinue', onExpect ?? serve));
  for (const proxy of proxies) {
    await listenAlone(proxy);
    onTestFinished(() => proxy.close().closeAllConnections());
  }
  const urls = proxies.map((proxy) => `127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  return { log, client: new QuorateClient(urls, { deadlineMs: 3000 }) };
}

describe('a proxy that sends no 100 Continue', () => {
  it('gets the body after a wait, and later writes without Expect', async () => {
    const { log, client } = await behindProxies(undefined);
    for (const value of ['a', 'b', 'c', 'd']) await client.put('b', 'k', value);
    expect(log.map((line) => line[0])).toEqual(['a', 'b', 'c', 'd']);
    expect([log[0], log[3]]).toEqual(['a with Expect', 'd']);
  });

  it.each<[string, Respond]>([
    ['closes the connection', (outgoing) => outgoing.destroy()],
    ['responds with 502', (outgoing) => outgoing.writeHead(502).end()],
    ['responds with 417', (outgoing) => outgoing.writeHead(417).end()],
  ])('and %s once it has the body leaves the outcome unknown, and gets no second copy', async (_, respond) => {
    const { log, client } = await behindProxies(undefined, respond);
    await expect(client.put('b', 'k', 'a')).rejects.toMatchObject({ outcome: 'unknown' });
    expect(log).toHaveLength(1);
  });
});

describe('a proxy that responds before it has the body', () => {
  it('with 417 gets the write again without Expect, and no further Expect', async () => {
    let rejected = 0;
    const { log, client } = await behindProxies((incoming, outgoing) => {
      rejected++;
      rejectsWith(417)(incoming, outgoing);
    });
    for (const value of ['a', 'b', 'c', 'd']) await client.put('b', 'k', value);
    expect(log).toEqual(['a', 'b', 'c', 'd']);
    expect(rejected).toBeLessThanOrEqual(2);
  });

  it('with 403 cannot have forwarded the write', async () => {
    const { log, client } = await behindProxies(rejectsWith(403));
    await expect(client.put('b', 'k', 'a')).rejects.toMatchObject({ code: 'bad-answer', outcome: 'not_applied' });
    expect(log).toEqual([]);
  });

  it('with 502 leaves the write to the next URL', async () => {
    const { log, client } = await behindProxies(rejectsWith(502));
    await client.put('b', 'k', 'a');
    expect(log).toEqual(['a']);
  });
});
