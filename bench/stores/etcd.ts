/** etcd 3.4 and later, through gRPC. The messages and their field numbers are those of its `rpc.proto`. */
import { z } from 'zod';
import { requestJson } from '../cluster/request.ts';
import { connectGrpc, type GrpcCaller } from './grpc.ts';
import { bytesField, fieldAt, fieldsOf, integerField } from './protobuf.ts';
import {
  CONFLICT,
  type Failure,
  ITEM_FAILED,
  NOT_FOUND,
  type Operation,
  type Session,
  type SessionOptions,
  type Store,
  type Value,
  type Way,
} from './store.ts';

const KV = { range: '/etcdserverpb.KV/Range', put: '/etcdserverpb.KV/Put', txn: '/etcdserverpb.KV/Txn' };
const RANGE = { key: 1, rangeEnd: 2, limit: 3, serializable: 7 };
const RANGE_RESPONSE = { kvs: 2 };
const KEY_VALUE = { modRevision: 3 };
const PUT = { key: 1, value: 2 };
const TXN = { compare: 1, success: 2 };
const TXN_RESPONSE = { succeeded: 2, responses: 3 };
/** Both `RequestOp` and `ResponseOp`. */
const OP = { range: 1, put: 2 };
/** The default result of a comparison is "equal". */
const COMPARE = { target: 2, key: 3, modRevision: 6 };
const TARGET_MOD = 2;

/** Keeps the benchmark's keys apart from whatever else the store has. */
const PREFIX = 'bench/';

export const ETCD: Store = {
  name: 'etcd',
  reads: [
    { label: 'linearizable range', parameter: '', strength: 'quorum' },
    { label: 'serializable range', parameter: integerField(RANGE.serializable, 1), strength: 'one' },
  ],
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
  const { read, nextValue } = options;
  return openSession(address, options, async (caller, { kind, key }) => {
    const isRead = kind === 'read';
    const operations = keysOf(key).map((one) =>
      onSuccess(isRead ? OP.range : OP.put, isRead ? rangeOf(one, read) : putOf(one, nextValue())),
    );
    const response = await caller.call(KV.txn, operations.join(''));
    if (typeof response === 'string') return response;
    const results = fieldsOf(response, TXN_RESPONSE.responses);
    const served = isRead ? results.filter((one) => fieldAt(one, OP.range, RANGE_RESPONSE.kvs)) : results;
    return served.length === operations.length ? undefined : ITEM_FAILED;
  });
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

/** Read-modify-write is a transaction that compares the key's revision with the one that was read. */
async function run(caller: GrpcCaller, operation: Operation, { read, nextValue }: SessionOptions) {
  const { kind, key } = operation;
  if (kind === 'delete') throw new Error('this store cannot delete');
  if (kind === 'update' || kind === 'insert') {
    const response = await caller.call(KV.put, putOf(key, nextValue()));
    return typeof response === 'string' ? response : undefined;
  }
  const range = await caller.call(KV.range, kind === 'scan' ? scanOf(operation, read) : rangeOf(key, read));
  if (typeof range === 'string') return range;
  const revision = fieldAt(range, RANGE_RESPONSE.kvs, KEY_VALUE.modRevision);
  if (revision === undefined) return NOT_FOUND;
  if (kind !== 'read-modify-write') return undefined;
  const response = await caller.call(KV.txn, ifUnchanged(key, revision) + onSuccess(OP.put, putOf(key, nextValue())));
  if (typeof response === 'string') return response;
  return fieldAt(response, TXN_RESPONSE.succeeded) === undefined ? CONFLICT : undefined;
}

const rangeOf = (key: string, { parameter }: Way): string => bytesField(RANGE.key, PREFIX + key) + parameter;

/** The message of a scan. It needs an end, because etcd counts all keys of a range, whatever the limit. */
export function scanOf({ key, end, limit = 1 }: Operation, read: Way): string {
  if (end === undefined) throw new Error('a scan of etcd needs an end');
  return rangeOf(key, read) + bytesField(RANGE.rangeEnd, PREFIX + end) + integerField(RANGE.limit, limit);
}

const putOf = (key: string, { bytes }: Value): string =>
  bytesField(PUT.key, PREFIX + key) + bytesField(PUT.value, bytes.toString('latin1'));

const onSuccess = (op: number, request: string): string => bytesField(TXN.success, bytesField(op, request));

function ifUnchanged(key: string, revision: Buffer): string {
  const subject = integerField(COMPARE.target, TARGET_MOD) + bytesField(COMPARE.key, PREFIX + key);
  return bytesField(TXN.compare, subject + integerField(COMPARE.modRevision, revision));
}

const Version = z.object({ etcdserver: z.string() });
