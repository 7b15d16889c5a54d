/** Writes and reads through the Node client of each store, with its default options, as a program makes them. */
import { randomInt } from 'node:crypto';
import { ClientError } from '../../src/client/client-error.ts';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import type { Runner, Side } from '../command/runner.ts';
import type { Target } from '../command/target.ts';
import { GET, keyName, PUT } from '../load/operations.ts';
import { expectValid, tallyOf } from '../report/validity.ts';
import { PREFIX } from '../stores/etcd.ts';
import { BUCKET } from '../stores/quorate.ts';
import { CONNECTION, type Failure, NOT_FOUND, randomValues } from '../stores/store.ts';
import { VALUE_BYTES } from './traffic.ts';

export type Etcd3Package = typeof import('etcd3');

interface KeyClient {
  readonly target: Target;
  put(key: string, value: Buffer): Promise<unknown>;
  /** Whether the key has a value. */
  get(key: string): Promise<boolean>;
}

/** Quorate does not depend on this package, so only those who measure it need it. */
export function loadEtcd3(): Promise<Etcd3Package> {
  return import('etcd3').catch((cause: unknown) => {
    throw new Error("--clients: expected etcd's Node client beside Quorate: run `npm install etcd3`", { cause });
  });
}

/** Returns the pairs of Quorate's and etcd's series. */
export async function measureNodeClients(runner: Runner, own: Target, etcd: Target, etcd3: Etcd3Package) {
  const clients = [quorateClient(own), etcdClient(runner, etcd, etcd3)];
  const nextKey = (): string => keyName(randomInt(runner.options.keys));
  const nextValue = randomValues(VALUE_BYTES);
  const put = (client: KeyClient) => client.put(nextKey(), nextValue().bytes).then(() => undefined);
  const get = (client: KeyClient) => client.get(nextKey()).then((isFound) => (isFound ? undefined : NOT_FOUND));
  const sides = (mix: Side['mix'], name: string, call: typeof get): readonly Side[] =>
    clients.map((client) => ({
      ...{ target: client.target, mix, workload: `${name} through Node clients` },
      call: () => call(client).catch(failureOf),
    }));
  // The nodes are warm, and a client serves all of them.
  const pace = { warmupRequests: (runner.options.warmupRequests ?? 0) / 3 };
  const pairs = [await runner.run(sides(PUT, 'writes', put), pace), await runner.run(sides(GET, 'reads', get), pace)];
  expectValid(pairs.flat().map(tallyOf));
  return pairs;
}

const failureOf = (error: unknown): Failure => (error instanceof ClientError ? error.code : CONNECTION);

function quorateClient(target: Target): KeyClient {
  const client = new QuorateClient(target.addresses());
  return {
    target,
    put: (key, value) => client.put(BUCKET, key, value),
    get: async (key) => (await client.get(BUCKET, key)).kind !== 'missing',
  };
}

function etcdClient(runner: Runner, target: Target, { Etcd3 }: Etcd3Package): KeyClient {
  const client = new Etcd3({ hosts: [...target.addresses()] });
  runner.defer(async () => client.close());
  return {
    target,
    put: (key, value) =>
      client
        .put(PREFIX + key)
        .value(value)
        .exec(),
    get: async (key) => (await client.get(PREFIX + key).buffer()) !== null,
  };
}
