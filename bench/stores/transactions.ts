/** Stores whose every write is a transaction. */
import { randomInt } from 'node:crypto';
import { batchKeys, inBatches } from './batches.ts';
import { openTransfers } from './etcd.ts';
import { openHttpSession } from './http.ts';
import type { HttpDialect, SessionOptions, Store } from './store.ts';

/** Accounts begin at 0, so a transfer checks a credit limit. No run reaches it. */
const BALANCE_MIN = -1e9;

/** The same store, which puts `size` of its `keys` in each transaction. */
export function inTransactions(store: Store, size: number, keys: number): Store {
  if (store.name === 'etcd') return inBatches(store, 'a transaction', size, keys);
  return ofQuorate(store, (first, { nextValue }) =>
    batchKeys(first, size, keys).map((key) => ({ op: 'put', key, valueBase64: nextValue().base64 })),
  );
}

/** The same store, whose write moves 1 from the key's account: to a random one of `accounts`, or always to the same. */
export function inTransfers(store: Store, accounts: number, to: 'any' | 'one'): Store {
  const accountsOf = (key: string): readonly [from: string, to: string] => {
    const from = Number(key.slice('key-'.length));
    return [`account-${from}`, to === 'one' ? 'busy-account' : `account-${(from + randomInt(1, accounts)) % accounts}`];
  };
  if (store.name === 'etcd')
    return { ...store, open: (address, options) => openTransfers(address, options, accountsOf, BALANCE_MIN) };
  return ofQuorate(store, (first) =>
    accountsOf(first).map((key, index) => {
      const operation = index === 0 ? { increment: -1, min: BALANCE_MIN } : { increment: 1 };
      return { op: 'update', key, type: 'counter', operation };
    }),
  );
}

function ofQuorate(store: Store, itemsOf: (key: string, options: SessionOptions) => readonly object[]): Store {
  const { bucket } = store;
  const dialect = (options: SessionOptions): HttpDialect => ({
    write: (key) => ({
      method: 'POST',
      path: `/v1/transaction?timeout=${options.timeoutMs}ms`,
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify({ items: itemsOf(key, options).map((item) => ({ bucket, ...item })) }),
    }),
    read: onlyWrites,
    readBeforeWrite: onlyWrites,
    writeAfter: onlyWrites,
    failureOf: (_, { status }) => (status === 200 ? undefined : `${status}`),
  });
  return {
    ...store,
    dialect: undefined,
    open: (address, options) => openHttpSession(address, dialect(options), options),
  };
}

function onlyWrites(): never {
  throw new Error('these transactions only write');
}
