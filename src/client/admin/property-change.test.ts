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

/** A node that does not confirm the first change in time, and then answers as told. */
async function lateNode(then: CannedAnswer): Promise<CannedServer> {
  let changes = 0;
  const server = await CannedServer.start(({ method }) => (method === 'PATCH' && changes++ > 0 ? then : LATE));
  onTestFinished(() => server.stop());
  return server;
}

const LATE = problem(504, 'deadline-exceeded', 'Deadline exceeded', 'not confirmed', { retryable: true });

it('repeats a change that was not confirmed in time, with a longer timeout', async () => {
  const server = await lateNode({ status: 204 });
  await new QuorateClient([server.address]).bucket('b').configure({ ttl: '1h' });
  const targets = server.requests.filter(({ method }) => method === 'PATCH').map(({ target }) => target);
  expect(targets).toEqual(['/v1/buckets/b', expect.stringMatching(/timeout=\d{5}/)]);
});

it('gives up at its deadline', async () => {
  const client = new QuorateClient([(await lateNode(LATE)).address], { deadlineMs: 1000 });
  await expect(client.bucket('b').configure({ ttl: '1h' })).rejects.toMatchObject({ outcome: 'unknown' });
});

it('the outcome stays unknown if the repeated change is refused', async () => {
  const server = await lateNode(problem(409, 'conflict', 'Conflict', 'it is being deleted'));
  const change = new QuorateClient([server.address]).bucket('b').configure({ ttl: '1h' });
  await expect(change).rejects.toMatchObject({ code: 'conflict', outcome: 'unknown' });
});

it('does not take a bucket for one without properties if a proxy has dropped their header', async () => {
  const server = await CannedServer.start(() => ({ status: 200, body: '{}' }));
  onTestFinished(() => server.stop());
  await expect(new QuorateClient([server.address]).bucket('b').ownProperties()).rejects.toThrow('Quorate-Properties');
});

it.each([Number.NaN, Number.POSITIVE_INFINITY])('does not reset a property that is given as %d', async (quotaBytes) => {
  const bucket = new QuorateClient([await leaderless('n1', 3, {})]).bucket('b');
  await expect(bucket.configure({ quotaBytes })).rejects.toThrow('quotaBytes: expected a finite number');
});
