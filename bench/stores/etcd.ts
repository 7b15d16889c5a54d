/** etcd 3.4 and later, through gRPC. The messages and their field numbers are those of its `rpc.proto`. */
import { z } from 'zod';
import { requestJson } from '../cluster/request.ts';
import { connectGrpc, type GrpcCaller } from './grpc.ts';
import { bytesField, fieldAt, fieldsOf, integerField } from './protobuf.ts';
import {
  type Failure,
  ITEM_FAILED,
  NOT_FOUND,
  type Operation,
  type Session,
  type SessionOptions,
  type Store,
  TIMEOUT,
  type Value,
} from './store.ts';

const KV = { range: '/etcdserverpb.KV/Range', put: '/etcdserverpb.KV/Put', txn: '/etcdserverpb.KV/Txn' };
const RANGE = { key: 1, rangeEnd: 2, limit: 3 };
const RANGE_RESPONSE = { kvs: 2 };
const PUT = { key: 1, value: 2 };
const KEY_VALUE = { modRevision: 3, value: 5 };
const TXN = { compare: 1, success: 2, failure: 3 };
const TXN_RESPONSE = { succeeded: 2, responses: 3 };
/** Its default `result` is "equal". */
const COMPARE = { target: 2, key: 3, modRevision: 6 };
const TARGET_MOD_REVISION = 2;
/** Both `RequestOp` and `ResponseOp`. */
const OP = { range: 1, put: 2 };

/** Keeps the benchmark's keys apart from whatever else the store has. */
export const PREFIX = 'bench/';

export const ETCD: Store = {
  name: 'etcd',
  reads: [{ label: 'linearizable range', parameter: '', strength: 'quorum' }],
  writes: [{ label: 'put', parameter: '', strength: 'quorum' }],
  dialect: undefined,
  open: (address, options) => openSession(address, options, (caller, operation) => run(caller, operation, options)),
  versionOf: async (address) => Version.parse(await requestJson(`${address}/version`)).etcdserver,
  // It does not tell, and can be told otherwise (--unsafe-no-fsync).
  durabilityOf: async () => 'by default: fsync by a majority',
};

/**
 * Opens a session that reads or writes all `keysOf` an operation's key in one transaction. etcd refuses one that writes
 * a key twice, or has more operations than its `--max-txn-ops`.
 */
export function openTransactions(address: string, options: SessionOptions, keysOf: (key: string) => readonly string[]) {
  const { nextValue } = options;
  return openSession(address, options, async (caller, { kind, key }) => {
    const isRead = kind === 'read';
    const operations = keysOf(key).map((one) =>
      onSuccess(isRead ? OP.range : OP.put, isRead ? rangeOf(one) : putOf(one, nextValue())),
    );
    const response = await caller.call(KV.txn, operations.join(''));
    if (typeof response === 'string') return response;
    const results = fieldsOf(response, TXN_RESPONSE.responses);
    const served = isRead ? results.filter((one) => fieldAt(one, OP.range, RANGE_RESPONSE.kvs)) : results;
    return served.length === operations.length ? undefined : ITEM_FAILED;
  });
}

/**
 * Opens a session that moves 1 between the two `accountsOf` an operation's key. etcd cannot add, so this reads both, and
 * writes them if neither has changed. Otherwise it gets their new values with the refusal, and tries again at once.
 */
export function openTransfers(
  address: string,
  options: SessionOptions,
  accountsOf: (key: string) => readonly [from: string, to: string],
  balanceMin: number,
) {
  return openSession(address, options, async (caller, { key }) => {
    const endMs = performance.now() + options.timeoutMs;
    const accounts = accountsOf(key);
    const reads = (branch: number) =>
      accounts.map((one) => bytesField(branch, bytesField(OP.range, rangeOf(one)))).join('');
    let response = await caller.call(KV.txn, reads(TXN.success));
    while (typeof response !== 'string' && performance.now() < endMs) {
      const found = fieldsOf(response, TXN_RESPONSE.responses).map(accountIn);
      if (found.length !== accounts.length || Number(found[0]?.balance) <= balanceMin) return ITEM_FAILED;
      const writes = found.map(({ balance, revision }, index) =>
        putIfAt(accounts[index] ?? '', revision, balance + (index === 0 ? -1 : 1)),
      );
      response = await caller.call(KV.txn, writes.join('') + reads(TXN.failure));
      if (typeof response !== 'string' && fieldAt(response, TXN_RESPONSE.succeeded) !== undefined) return undefined;
    }
    return typeof response === 'string' ? response : TIMEOUT;
  });
}

/** A missing key has the revision 0. */
function accountIn(result: Buffer) {
  const field = (number: number) => fieldAt(result, OP.range, RANGE_RESPONSE.kvs, number);
  return { balance: Number(field(KEY_VALUE.value) ?? 0), revision: field(KEY_VALUE.modRevision) ?? 0 };
}

function putIfAt(key: string, revision: number | Buffer, balance: number): string {
  const target = integerField(COMPARE.target, TARGET_MOD_REVISION) + bytesField(COMPARE.key, PREFIX + key);
  const compare = bytesField(TXN.compare, target + integerField(COMPARE.modRevision, revision));
  return compare + onSuccess(OP.put, putOf(key, { bytes: Buffer.from(String(balance)) }));
}

async function openSession(
  address: string,
  { timeoutMs }: SessionOptions,
  send: (caller: GrpcCaller, operation: Operation) => Promise<Failure | undefined>,
): Promise<Session> {
  const caller = await connectGrpc(address, timeoutMs);
  return {
    get isOpen() {
      return caller.isOpen();
    },
    run: (operation) => send(caller, operation),
    close: caller.close,
  };
}

async function run(caller: GrpcCaller, operation: Operation, { nextValue }: SessionOptions) {
  const { kind, key } = operation;
  if (kind === 'update' || kind === 'insert') {
    const response = await caller.call(KV.put, putOf(key, nextValue()));
    return typeof response === 'string' ? response : undefined;
  }
  if (kind !== 'read' && kind !== 'scan') throw new Error(`this store cannot ${kind}`);
  const range = await caller.call(KV.range, kind === 'scan' ? scanOf(operation) : rangeOf(key));
  if (typeof range === 'string') return range;
  return fieldAt(range, RANGE_RESPONSE.kvs) === undefined ? NOT_FOUND : undefined;
}

const rangeOf = (key: string): string => bytesField(RANGE.key, PREFIX + key);

/** The message of a scan. It needs an end, because etcd counts all keys of a range, whatever the limit. */
export function scanOf({ key, end, limit = 1 }: Operation): string {
  if (end === undefined) throw new Error('a scan of etcd needs an end');
  return rangeOf(key) + bytesField(RANGE.rangeEnd, PREFIX + end) + integerField(RANGE.limit, limit);
}

const putOf = (key: string, { bytes }: Pick<Value, 'bytes'>): string =>
  bytesField(PUT.key, PREFIX + key) + bytesField(PUT.value, bytes.toString('latin1'));

const onSuccess = (op: number, request: string): string => bytesField(TXN.success, bytesField(op, request));

const Version = z.object({ etcdserver: z.string() });
