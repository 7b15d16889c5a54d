/** Batches against real nodes, in each format. */
import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { createInterface } from 'node:readline';
import { pack, unpack } from 'msgpackr';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { benchmarked } from '../../support/benchmarked.ts';
import { eventually } from '../../support/eventually.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await RealCluster.create();
  await cluster.start();
});
afterAll(() => cluster.remove());

interface ItemAnswer {
  readonly status: number;
  readonly context?: string;
  readonly value?: unknown;
  readonly error?: { readonly code: string; readonly outcome?: string };
}

const FORMATS = {
  'application/json': {
    write: (batch: object) => Buffer.from(JSON.stringify(batch)),
    read: (body: Buffer): unknown => JSON.parse(body.toString()),
  },
  'application/msgpack': { write: (batch: object) => pack(batch), read: (body: Buffer): unknown => unpack(body) },
};

async function ask(
  node: string,
  items: readonly object[],
  query = '',
  type: keyof typeof FORMATS = 'application/json',
): Promise<readonly ItemAnswer[]> {
  const { write, read } = FORMATS[type];
  const sent = { method: 'POST', headers: { 'Content-Type': type }, body: write({ items }) };
  const answer = await send(cluster.httpPort(node), `/v1/batch/b${query}`, sent);
  expect(answer).toMatchObject({ status: 200, headers: { 'content-type': type } });
  return (read(answer.body) as { items: readonly ItemAnswer[] }).items;
}

const statuses = (answers: readonly ItemAnswer[]): readonly number[] => answers.map(({ status }) => status);

describe.each(['application/json', 'application/msgpack'] as const)('in %s', (type) => {
  it('operations of each kind are mixed, and what one node wrote another reads', async () => {
    const key = (i: number): string => `${type}/${i}`;
    const puts = Array.from({ length: 300 }, (_, i) => ({ op: 'put', key: key(i), value: `${i}` }));
    expect(new Set(statuses(await ask('n1', puts, '?w=2', type)))).toEqual(new Set([204]));
    const mixed = [
      { op: 'get', key: key(7) },
      { op: 'delete', key: key(7) },
      { op: 'get', key: key(7) },
      { op: 'put', key: key(7), value: 'new' },
      { op: 'get', key: key(7) },
      { op: 'get', key: key(8) },
    ];
    const answers = await ask('n2', mixed, '?r=2&w=2', type);
    expect(statuses(answers)).toEqual([200, 204, 404, 204, 200, 200]);
    expect([0, 4, 5].map((i) => String(answers[i]?.value))).toEqual(['7', 'new', '8']);
  });

  it('each item has its own error', async () => {
    const [written] = await ask('n1', [{ op: 'put', key: 'own', value: 'v' }], '?w=3', type);
    const items = ['own', 'other'].map((key) => ({ op: 'put', key, value: 'w', context: written?.context }));
    const answers = await ask('n3', items, '', type);
    expect(answers).toMatchObject([{ status: 204 }, { status: 400, error: { code: 'bad-context' } }]);
  });
});

it('a field of a map may be named __proto__', async () => {
  const client = new QuorateClient([cluster.url('n1')]);
  const update = JSON.parse('{"__proto__":{"assign":{"__proto__":1}}}');
  await client.batch('b', [{ op: 'update', key: 'odd-names', type: 'map', operation: { update } }], { w: 'all' });
  const [read] = await client.batch('b', [{ op: 'get', key: 'odd-names' }]);
  expect(read?.kind === 'value' && read.text()).toBe('{"__proto__":{"__proto__":1}}');
  const sent = { method: 'POST', headers: { 'Content-Type': 'application/msgpack' } };
  const body = pack({ items: [{ op: 'get', key: 'odd-names' }] });
  const packed = (await send(cluster.httpPort('n1'), '/v1/batch/b', { ...sent, body })).body;
  // The value has the name twice, and so has its operation.
  expect(packed.toString('latin1').match(/__proto_+/g)).toEqual(Array(4).fill('__proto__'));
});

it('a bad item is named, and nothing is done', async () => {
  const items = [
    { op: 'put', key: 'untouched', value: 'v' },
    { op: 'put', key: 'a/..', value: 'v' },
  ];
  const sent = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ items }) };
  const answer = await send(cluster.httpPort('n1'), '/v1/batch/b', sent);
  expect(jsonOf(answer)).toMatchObject({ status: 400, code: 'bad-key', field: 'items.1.key' });
  expect((await send(cluster.httpPort('n1'), '/v1/kv/b/untouched?r=3')).status).toBe(404);
});

/** Lines out and lines in, at the same time. */
function stream(node: string, query = '') {
  const headers = { 'Content-Type': 'application/x-ndjson' };
  const target = { host: '127.0.0.1', port: cluster.httpPort(node), path: `/v1/batch/b${query}` };
  const outgoing: ClientRequest = request({ ...target, method: 'POST', headers });
  const answered = new Promise<IncomingMessage>((resolve, reject) => {
    outgoing.once('response', resolve);
    outgoing.once('error', reject);
  });
  outgoing.flushHeaders();
  return { outgoing, answered };
}

async function residentBytes(node: string): Promise<number> {
  const metrics = (await send(cluster.httpPort(node), '/metrics')).body.toString();
  return Number(/^process_resident_memory_bytes (\S+)$/m.exec(metrics)?.[1]);
}

it('100,000 lines are answered in order while they arrive', async () => {
  const lines = 100_000;
  const value = 'v'.repeat(1000);
  const { outgoing, answered } = stream('n1', '?w=1&timeout=60s');
  const sendAll = async (): Promise<void> => {
    for (let i = 0; i < lines; i++) {
      // Each value is read back by the lines after it. Few keys, so that what the node stores does not count.
      const key = `stream-${Math.floor(i / 10) % 100}`;
      const item = i % 10 === 0 ? { op: 'put', key, value } : { op: 'get', key, ...(i % 1000 === 1 && { bad: i }) };
      if (!outgoing.write(`${JSON.stringify(item)}\n`)) await new Promise((resolve) => outgoing.once('drain', resolve));
    }
    outgoing.end();
  };
  const sent = sendAll();
  const answer = await answered;
  expect(answer.statusCode).toBe(200);
  let count = 0;
  let early = 0;
  let most = 0;
  const wrong: string[] = [];
  for await (const line of createInterface({ input: answer })) {
    const expected = count % 10 === 0 ? 204 : count % 1000 === 1 ? 400 : 200;
    if (!line.startsWith(`{"status":${expected},`)) wrong.push(`${count}: ${line.slice(0, 200)}`);
    count++;
    if (count % 10_000 === 0) {
      const bytes = await residentBytes('n1');
      if (count <= 30_000) early = Math.max(early, bytes);
      most = Math.max(most, bytes);
    }
  }
  await sent;
  expect(wrong).toEqual([]);
  expect(count).toBe(lines);
  benchmarked('growth of memory during a batch of 100,000 lines, in MiB', (most - early) / 2 ** 20, 100);
});

it('while a node dies every item is answered, and what was acknowledged is there', async () => {
  const client = new QuorateClient(
    ['n1', 'n2'].map((id) => cluster.url(id)),
    { batch: true },
  );
  const acknowledged: string[] = [];
  const round = async (number: number): Promise<void> => {
    const items = Array.from({ length: 200 }, (_, i) => ({ op: 'put', key: `dying-${number}-${i}`, value: 'v' }));
    const answers = await ask('n1', items, '?w=2');
    expect(answers).toHaveLength(items.length);
    for (const [i, { status, error }] of answers.entries()) {
      if (status === 204) acknowledged.push(items[i]?.key ?? '');
      else expect(error?.outcome).toBe(status === 503 ? 'not_applied' : 'unknown');
    }
  };
  const rounds = (async () => {
    for (let number = 0; number < 10; number++) await round(number);
  })();
  await eventually(async () => acknowledged.length > 0);
  await cluster.kill(['n3']);
  await rounds;
  await eventually(async () => (await ask('n1', [{ op: 'put', key: 'k', value: '' }]))[0]?.status === 204);
  const read = await Promise.all(acknowledged.map((key) => client.get('b', key, { r: 1 })));
  const missing = acknowledged.filter((_, i) => read[i]?.kind !== 'value');
  expect(missing).toEqual([]);
});
