import { expect, it, onTestFinished } from 'vitest';
import { type CannedAnswer, CannedServer, problem } from '../../../test/support/canned-server.ts';
import { QuorateClient } from '../quorate-client.ts';

/** A node without a leader, in whose state of this epoch the bucket `b` has these properties. */
async function leaderless(id: string, epoch: number, properties: object, more: object = {}): Promise<string> {
  const json = (body: object) => ({ status: 200, headers: { 'quorate-node': id }, body: JSON.stringify(body) });
  const server = await CannedServer.start(({ method, target }): CannedAnswer => {
    if (method === 'PATCH') return problem(503, 'no-leader', 'No metadata leader', 'no majority');
    if (target === '/v1/buckets') return json({ buckets: [{ bucket: 'b', properties }], ...more });
    return json({ epoch, leader: null, members: [{ id: 'n1' }, { id: 'n2' }] });
  });
  onTestFinished(() => server.stop());
  return server.address;
}

it('without a leader, the node with the latest state decides whether the properties hold', async () => {
  const urls = [await leaderless('n1', 3, { ttl: '1h' }), await leaderless('n2', 4, { ttl: '2h' })];
  const bucket = new QuorateClient(urls).bucket('b');
  await expect(bucket.configure({ ttl: '1h' })).rejects.toMatchObject({ code: 'no-leader' });
  const unconfirmed: string[] = [];
  await bucket.configure({ ttl: '2h' }, { onUnconfirmed: (members) => unconfirmed.push(...members) });
  expect(unconfirmed).toEqual(['n1']);
});

it.each(['converting', 'deleting'])('the properties of a bucket that is %s do not hold', async (state) => {
  const client = new QuorateClient([await leaderless('n1', 3, { conflict: 'refuse' }, { [state]: ['b'] })]);
  await expect(client.bucket('b').configure({ conflict: 'linearizable' })).rejects.toMatchObject({ code: 'no-leader' });
});

it('replaces all properties at a node that cannot merge them, and keeps those that are not named', async () => {
  let sent: unknown;
  const server = await CannedServer.start(({ method, body }): CannedAnswer => {
    if (method === 'PATCH') return problem(405, 'method-not-allowed', 'Method not allowed', 'expected GET, PUT');
    if (method === 'GET') return { status: 200, headers: { 'quorate-properties': '{"r":1,"w":1}' }, body: '{}' };
    sent = JSON.parse(`${body}`);
    return { status: 204 };
  });
  onTestFinished(() => server.stop());
  await new QuorateClient([server.address]).bucket('b').configure({ ttl: '1h', w: null, r: undefined });
  expect(sent).toEqual({ r: 1, ttl: '1h' });
});

it('replaces no properties that it cannot read, at a node that cannot merge them', async () => {
  const server = await CannedServer.start(({ method }): CannedAnswer => {
    if (method === 'PATCH') return problem(405, 'method-not-allowed', 'Method not allowed', 'expected GET, PUT');
    return method === 'GET' ? { status: 200, body: '{}' } : { status: 204 };
  });
  onTestFinished(() => server.stop());
  const change = new QuorateClient([server.address]).bucket('b').configure({ ttl: '1h' });
  await expect(change).rejects.toThrow('no Quorate-Properties');
  expect(server.requests.map(({ method }) => method)).not.toContain('PUT');
});

it.each([Number.NaN, Number.POSITIVE_INFINITY])('does not reset a property that is given as %d', async (quotaBytes) => {
  const bucket = new QuorateClient([await leaderless('n1', 3, {})]).bucket('b');
  await expect(bucket.configure({ quotaBytes })).rejects.toThrow('quotaBytes: expected a finite number');
});
