import { pack } from '../../src/platform/encoding/message-pack.ts';
import { openTransactions } from './etcd.ts';
import { openHttpSession } from './http.ts';
import { BUCKET } from './quorate.ts';
import { type HttpDialect, ITEM_FAILED, type Store, type Value, type Way } from './store.ts';

/** Transactions are etcd's batches. */
export type BatchFormat = keyof typeof FORMATS | 'a transaction';

interface Item {
  readonly key: string;
  readonly value: Value;
}

const batchPath = ({ parameter }: Way): string => `/v1/batch/${BUCKET}?${parameter}`;

/** How a batch is written, and the bytes that each item's success has in the answer. */
const FORMATS = {
  JSON: {
    type: 'application/json',
    body: (items: readonly Item[]): Buffer => {
      const texts = items.map(({ key, value }) => `{"op":"put","key":"${key}","valueBase64":"${value.base64}"}`);
      return Buffer.from(`{"items":[${texts.join()}]}`, 'latin1');
    },
    written: Buffer.from('"status":204'),
  },
  MessagePack: {
    type: 'application/msgpack',
    body: (items: readonly Item[]): Buffer =>
      pack({ items: items.map(({ key, value }) => ({ op: 'put', key, value: value.bytes })) }),
    written: Buffer.concat([pack('status'), pack(204)]),
  },
} as const;

/** Returns `key`, and others far from it among the `keys` that were written: `size` in all. */
export function batchKeys(key: string, size: number, keys: number): readonly string[] {
  const [first, step] = [Number(key.slice('key-'.length)), Math.max(1, Math.floor(keys / size))];
  return Array.from({ length: size }, (_, i) => `key-${(first + i * step) % keys}`);
}

/** The same store, which writes `size` keys in each request. */
export function inBatches(store: Store, format: BatchFormat, size: number, keys: number): Store {
  if (format === 'a transaction') {
    const keysOf = (key: string) => batchKeys(key, size, keys);
    return { ...store, open: (address, options) => openTransactions(address, options, keysOf) };
  }
  const { type, body, written } = FORMATS[format];
  const dialect = (nextValue: () => Value): HttpDialect => ({
    write(key, value, way) {
      const items = batchKeys(key, size, keys).map((one) => ({ key: one, value: one === key ? value : nextValue() }));
      return { method: 'POST', path: batchPath(way), headers: { 'Content-Type': type }, body: body(items) };
    },
    read: notInBatches,
    readBeforeWrite: notInBatches,
    writeAfter: notInBatches,
    failureOf: (_, answer) => {
      if (answer.status !== 200) return `${answer.status}`;
      return countOf(answer.body, written) === size ? undefined : ITEM_FAILED;
    },
  });
  return {
    ...store,
    dialect: undefined,
    open: (address, options) => openHttpSession(address, dialect(options.nextValue), options),
  };
}

function countOf(body: Buffer, part: Buffer): number {
  let found = 0;
  for (let at = body.indexOf(part); at >= 0; at = body.indexOf(part, at + part.length)) found++;
  return found;
}

function notInBatches(): never {
  throw new Error('these batches only write');
}
