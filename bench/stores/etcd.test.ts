/** The bytes that etcd is sent, and what its responses mean. They are written out, so as not to trust the encoder. */
import { expect, it, onTestFinished } from 'vitest';
import { inBatches } from './batches.ts';
import { ETCD } from './etcd.ts';
import { newValue, type Operation, type Store, wayOf } from './store.ts';
import { testGrpcServer } from './test-grpc-server.ts';

const hex = (text: string): string => Buffer.from(text, 'latin1').toString('hex');
const keyField = (key: string): string => `0a0b${hex(`bench/${key}`)}`;
const KEY = keyField('key-1');
const VALUE = `1203${hex('bar')}`;
const HEADER = '0a021809';
/** One pair, and their count. */
const FOUND = `${HEADER}120218072001`;
const [RANGE, PUT, TXN] = ['Range', 'Put', 'Txn'].map((method) => `/etcdserverpb.KV/${method}`);

async function run(store: Store, operation: Operation, responses: (string | number)[]) {
  const { address, calls } = await testGrpcServer(() => responses.shift());
  const session = await store.open(address, {
    read: wayOf(store.reads, 'quorum'),
    write: wayOf(store.writes, 'quorum'),
    nextValue: () => newValue(Buffer.from('bar')),
    timeoutMs: 20_000,
  });
  onTestFinished(session.close);
  return { failure: await session.run(operation), calls };
}

const key = 'key-1';

it.each([
  ['update', PUT, KEY + VALUE],
  ['read', RANGE, KEY],
  ['scan', RANGE, `${KEY}120b${hex('bench/key-2')}18e807`],
] as const)('sends a single %s', async (kind, path, message) => {
  const found = await run(ETCD, { kind, key, end: 'key-2', limit: 1000 }, [FOUND]);
  expect(found).toEqual({ failure: undefined, calls: [[path, message]] });
});

it.each([
  ['read', [HEADER], 'not-found'],
  ['scan', [HEADER], 'not-found'],
  ['update', [14], 'grpc-status 14'],
] as const)('fails a %s that gets %j with %s', async (kind, responses, failure) => {
  expect((await run(ETCD, { kind, key, end: 'key-2' }, [...responses])).failure).toBe(failure);
});

it.each([
  ['read', (one: string) => `120f0a0d${keyField(one)}`, `1a0c0a0a${FOUND}`, `1a060a04${HEADER}`],
  ['update', (one: string) => `12141212${keyField(one)}${VALUE}`, `1a061204${HEADER}`, ''],
] as const)(
  'sends a batch to %s as a transaction, in which every key must succeed',
  async (kind, op, served, missed) => {
    const store = inBatches(ETCD, 'a transaction', 2, 4);
    const calls = [[TXN, op('key-1') + op('key-3')]];
    expect(await run(store, { kind, key }, [served + served])).toEqual({ failure: undefined, calls });
    expect((await run(store, { kind, key }, [served + missed])).failure).toBe('item failed');
  },
);
