/** The benchmark's requests to a real etcd. */
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { requestJson } from '../../../bench/cluster/request.ts';
import { DEFAULT_LOAD } from '../../../bench/command/options.ts';
import { Runner } from '../../../bench/command/runner.ts';
import { ownTarget } from '../../../bench/command/target.ts';
import { openEtcd } from '../../../bench/etcd/etcd-subject.ts';
import { listingsOf } from '../../../bench/etcd/listings.ts';
import { keyName } from '../../../bench/load/operations.ts';
import { configureBucket } from '../../../bench/stores/configure-bucket.ts';
import { ETCD, openTransactions, scanOf } from '../../../bench/stores/etcd.ts';
import { connectGrpc } from '../../../bench/stores/grpc.ts';
import { requestOf } from '../../../bench/stores/http.ts';
import { fieldAt, fieldsOf } from '../../../bench/stores/protobuf.ts';
import { quorate } from '../../../bench/stores/quorate.ts';
import {
  newValue,
  type Operation,
  randomValues,
  type SessionOptions,
  type Store,
  wayOf,
} from '../../../bench/stores/store.ts';
import { inTransfers } from '../../../bench/stores/transactions.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';

const hasEtcd = spawnSync('etcd', ['--version']).status === 0;

const optionsFor = ({ reads, writes }: Store, nextValue = randomValues(10)): SessionOptions => ({
  read: wayOf(reads, 'quorum'),
  write: wayOf(writes, 'quorum'),
  nextValue,
  timeoutMs: 20_000,
});

function withEtcd(use: (address: string, runner: Runner) => Promise<void>): Promise<void> {
  const runner = new Runner(DEFAULT_LOAD, () => {});
  return runner.scope(async () => use((await openEtcd(runner, 'etcd')).addresses()[0] ?? '', runner));
}

/** Gives each key a value that names it. */
async function writeKeys(store: Store, address: string, keys: readonly string[]): Promise<void> {
  const values = keys.map((key) => newValue(Buffer.from(`value of ${key}`)));
  const session = await store.open(
    address,
    optionsFor(store, () => values.shift() ?? expect.fail('no value is left')),
  );
  for (const key of keys) expect(await session.run({ kind: 'update', key })).toBeUndefined();
  session.close();
}

async function listEtcd(address: string, scan: Operation) {
  const caller = await connectGrpc(address, 20_000);
  const response = await caller.call('/etcdserverpb.KV/Range', scanOf(scan)).finally(caller.close);
  if (typeof response === 'string') throw new Error(response);
  // The fields `kvs`, their `value`, and `count`: how many keys etcd has walked over.
  return { values: fieldsOf(response, 2).map((pair) => `${fieldAt(pair, 5)}`), count: fieldAt(response, 4)?.[0] };
}

const Page = z.object({ items: z.array(z.object({ siblings: z.array(z.object({ value: z.string() })) })) });

async function listQuorate(store: Store, address: string, scan: Operation) {
  const [, { path }] = requestOf(store.dialect ?? expect.fail('no dialect'), scan, optionsFor(store));
  const { items } = Page.parse(await requestJson(address + path));
  return items.flatMap(({ siblings }) => siblings.map(({ value }) => value));
}

describe.runIf(hasEtcd)('etcd', () => {
  it('refuses a transaction with too many operations, and the failure names its status', () =>
    withEtcd(async (address) => {
      const keysOf = (size: string) => Array.from({ length: Number(size) }, (_, i) => `many-${i}`);
      const session = await openTransactions(address, optionsFor(ETCD), keysOf);
      const failures = [];
      for (const key of ['1001', '1000', '1001', '1']) failures.push(await session.run({ kind: 'update', key }));
      session.close();
      // 3 is INVALID_ARGUMENT.
      expect(failures).toEqual(['grpc-status 3', undefined, 'grpc-status 3', undefined]);
    }));

  it('and Quorate apply each of many concurrent transfers to one account', () =>
    withEtcd(async (address, runner) => {
      const { cluster } = await runner.open(ownTarget({ nodes: 1 }));
      const client = new QuorateClient(cluster.urls);
      await configureBucket(client, 'bank', { conflict: 'linearizable' });
      const pay = async (store: Store, at: string, from: number): Promise<void> => {
        const session = await inTransfers(store, 8, 'one').open(at, optionsFor(store));
        for (let i = 0; i < 5; i++) expect(await session.run({ kind: 'update', key: keyName(from) })).toBeUndefined();
        session.close();
      };
      const payers = Array.from({ length: 8 }, (_, i) => i);
      await Promise.all(payers.flatMap((i) => [pay(ETCD, address, i), pay(quorate(1, 'bank'), cluster.url('n1'), i)]));
      const scan = { kind: 'scan', key: 'account-', end: 'c', limit: 100 } as const;
      const balances = [...payers.map(() => '-5'), '40'];
      expect((await listEtcd(address, scan)).values).toEqual(balances);
      expect(await listQuorate(quorate(1, 'bank'), cluster.url('n1'), scan)).toEqual(balances);
    }));

  it('and Quorate return the same 50 values for a listing, and their range holds no others', () =>
    withEtcd(async (address, runner) => {
      const { store, cluster } = await runner.open(ownTarget({ nodes: 1 }));
      const keys = Array.from({ length: 120 }, (_, i) => keyName(i));
      await Promise.all([writeKeys(ETCD, address, keys), writeKeys(store, cluster.url('n1'), keys)]);
      for (const scan of [0, 33, 69, 70, 119].map(listingsOf(keys.length))) {
        const values = keys
          .filter((key) => key >= scan.key)
          .sort()
          .slice(0, 50)
          .map((key) => `value of ${key}`);
        expect(values).toHaveLength(50);
        for (const one of [scan, { ...scan, limit: 1000 }]) {
          expect(await listEtcd(address, one)).toEqual({ values, count: 50 });
          expect(await listQuorate(store, cluster.url('n1'), one)).toEqual(values);
        }
      }
    }));
});
