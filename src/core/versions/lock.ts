/**
 * A transaction's *lock* is a field of a linearizable version, beside the old value. A hidden key, the *record* of the
 * transaction's attempt, decides what becomes of it (rule record-decides). The record is locked too while it is
 * committed, and that lock lists those of the writes.
 *
 * ```
 * lock   = [dueMs][content, with its length][record][id][stamp][since][patienceMs][u8 flags][write][commit]
 * write  = [name][u32 tag][sum][ttlMs]
 * commit = [name][count]{[bucket][key][id]}
 * ```
 */
import { ByteReader, ByteWriter } from '../bytes.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { expiryTimeMs, type Timestamp } from '../causality/timestamp.ts';
import { isLocked } from './encoded-version.ts';
import { decodeVersion, encodeVersion, headOf, NO_CONTENT } from './version.ts';

/** The first folder format with locks. */
export const FIRST_WITH_LOCKS = 11;

export interface Lock {
  /** The key of the attempt's record, in the hidden bucket (`../ring/record-keys.ts`). */
  readonly record: string;
  /** The timestamp of the ballot that has placed the lock. No other lock of the key is chosen with it. */
  readonly id: Timestamp;
  /** An abort for this lock leaves a later timestamp, which outlasts its tombstone (rule aborts-stay). */
  readonly stamp: Timestamp;
  /** When the transaction began. A younger one gives way to it. */
  readonly since: Timestamp;
  /** The transaction's deadline, in ms since 1970. From then on the lock is settled even if it blocks nobody. */
  readonly dueMs: number;
  /** How long it may block a request without a renewal by its coordinator, before it is settled. */
  readonly patienceMs: number;
  /** What a commit does to the key. Undefined for a check, a read, and a record. */
  readonly write?: LockedWrite | undefined;
  /** Only in a record. */
  readonly commit?: Commit | undefined;
}

type Content = typeof NO_CONTENT;

export interface LockedWrite {
  /** Undefined for a delete. */
  readonly content: Content | undefined;
  /** The TTL or expiry time, as in a write request. */
  readonly ttlMs: number | undefined;
  /** These three go into the write's receipt. All writes of a transaction have the same name and tag. */
  readonly name: string;
  readonly tag: number;
  readonly sum: number | undefined;
}

export interface Commit {
  /** The name in the receipts of the transaction's writes. */
  readonly name: string;
  readonly members: readonly Member[];
}

/** A key that a transaction writes, with the id of its lock. */
export interface Member {
  readonly bucket: string;
  readonly key: string;
  readonly id: Timestamp;
}

export const hasLock = (sibling: Sibling | undefined): boolean => sibling !== undefined && isLocked(sibling.version);

/** Its value is a view into the version. Errors: DecodeError. */
export function lockOf(sibling: Sibling | undefined): Lock | undefined {
  const bytes = sibling !== undefined && isLocked(sibling.version) ? headOf(sibling.version).lock : undefined;
  return bytes && readLock(new ByteReader(bytes));
}

/** The same version with another lock, or with none. Its value, `ETag` and fencing token stay. */
export function withLock({ dot, version }: Sibling, lock: Lock | undefined): Sibling {
  return { dot, version: encodeVersion({ ...decodeVersion(version), lock: lock && encodeLock(lock) }) };
}

/** Whether the key's lock is to be applied. `ofRecord`: the lock of its record, if that has one. */
export function isCommitted(ofRecord: Lock | undefined, named: Pick<Member, 'bucket' | 'key'>, lock: Lock): boolean {
  const isListed = ({ bucket, key, id }: Member) => id === lock.id && key === named.key && bucket === named.bucket;
  return ofRecord?.commit?.members.some(isListed) === true;
}

/**
 * The value that the key would have if its lock were applied, without the lock. It is for sizes and for readers of
 * backups, and not to be stored: it lacks the write's receipt, and so has the old `ETag`. Errors: DecodeError.
 */
export function asIfApplied(sibling: Sibling): Sibling {
  const lock = lockOf(sibling);
  if (lock === undefined) return sibling;
  if (lock.write === undefined) return withLock(sibling, undefined);
  const { content, ttlMs } = lock.write;
  const expiresMs = ttlMs === undefined ? undefined : expiryTimeMs(lock.stamp, 0, ttlMs);
  const applied = { ...(content ?? NO_CONTENT), isTombstone: content === undefined, expiresMs, lock: undefined };
  return { dot: sibling.dot, version: encodeVersion({ ...decodeVersion(sibling.version), ...applied }) };
}

const HAS_WRITE = 1;
const HAS_SUM = 2;
const HAS_TTL = 4;
const HAS_COMMIT = 8;

const scratch = new ByteWriter();

/** The result is valid until the next call. */
function encodeLock({ record, id, stamp, since, dueMs, patienceMs, write, commit }: Lock): Uint8Array {
  const out = scratch.reset().varint(dueMs);
  const start = out.beginBytes();
  if (write?.content !== undefined) writeContent(out, write.content);
  out.endBytes(start).string(record).varint(id).varint(stamp).varint(since).varint(patienceMs);
  out.u8(
    (write === undefined ? 0 : HAS_WRITE) |
      (write?.sum === undefined ? 0 : HAS_SUM) |
      (write?.ttlMs === undefined ? 0 : HAS_TTL) |
      (commit === undefined ? 0 : HAS_COMMIT),
  );
  if (write !== undefined) out.string(write.name).u32(write.tag);
  if (write?.sum !== undefined) out.signed(write.sum);
  if (write?.ttlMs !== undefined) out.varint(write.ttlMs);
  if (commit !== undefined) writeCommit(out, commit);
  return out.view();
}

function readLock(source: ByteReader): Lock {
  const [dueMs, body, record] = [source.varint(), source.bytes(), source.string()];
  const timestamp = () => source.varint() as Timestamp;
  const [id, stamp, since, patienceMs] = [timestamp(), timestamp(), timestamp(), source.varint()];
  const flags = source.u8();
  const write = (flags & HAS_WRITE) === 0 ? undefined : readWrite(source, flags, body);
  const commit = (flags & HAS_COMMIT) === 0 ? undefined : readCommit(source);
  source.end();
  return { record, id, stamp, since, dueMs, patienceMs, write, commit };
}

function readWrite(source: ByteReader, flags: number, body: Uint8Array): LockedWrite {
  const [name, tag] = [source.string(), source.u32()];
  const sum = (flags & HAS_SUM) === 0 ? undefined : source.signed();
  const ttlMs = (flags & HAS_TTL) === 0 ? undefined : source.varint();
  return { content: body.length === 0 ? undefined : readContent(new ByteReader(body)), ttlMs, name, tag, sum };
}

function writeContent(out: ByteWriter, { contentType, meta, value }: Content): void {
  out.string(contentType).varint(meta.length);
  for (const [name, text] of meta) out.string(name).string(text);
  out.raw(value);
}

function readContent(source: ByteReader): Content {
  const contentType = source.string();
  const meta = Array.from({ length: source.count('metadata') }, () => [source.string(), source.string()] as const);
  return { contentType, meta, value: source.rest() };
}

export function writeCommit(out: ByteWriter, { name, members }: Commit): void {
  out.string(name).varint(members.length);
  for (const { bucket, key, id } of members) out.string(bucket).string(key).varint(id);
}

/** Errors: DecodeError. */
export function readCommit(source: ByteReader): Commit {
  const name = source.string();
  const members = Array.from({ length: source.count('members') }, () => ({
    bucket: source.string(),
    key: source.string(),
    id: source.varint() as Timestamp,
  }));
  return { name, members };
}
