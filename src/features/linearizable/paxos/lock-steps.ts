/**
 * What transactions do to one key (`src/features/transactions/`). A step travels and is ordered like a write, but has
 * no receipt of its own: each is idempotent, and harmless if it comes late (rule record-decides).
 */
import { type ByteReader, type ByteWriter, DecodeError } from '../../../core/bytes.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { writtenTimestampOf } from '../../../core/versions/encoded-version.ts';
import { type Commit, hasLock, type Lock, lockOf, readCommit, writeCommit } from '../../../core/versions/lock.ts';
import { receiptsIn } from './linearizable-receipts.ts';

export type LockStep = TakeLock | Unlock | Claim | Recall;

/** Evaluates the write like any other, but stores its result in a lock. */
export interface TakeLock {
  readonly kind: 'lock';
  readonly record: string;
  /** The time that the transaction has left. */
  readonly lifeMs: number;
  readonly patienceMs: number;
  /** When the transaction began. The oldest gets a busy key first. */
  readonly since: Timestamp;
  /** False for a check or a read: then only the condition counts. */
  readonly isWrite: boolean;
  /** The attempt may hold other keys meanwhile, so it must not wait for an older transaction. */
  readonly holdsOthers: boolean;
}

interface Unlock {
  readonly kind: 'unlock';
  readonly record: string;
  /** Undefined drops any lock of the record. Only a coordinator that will never commit may send that. */
  readonly id: Timestamp | undefined;
  readonly isApplied: boolean;
}

/** Decides a record, unless an earlier claim has. Without `commit`, it aborts. */
export interface Claim {
  readonly kind: 'claim';
  readonly record: string;
  readonly lifeMs: number;
  /** For an abort, that of the lock which it is to settle. For a commit, the earliest of all its locks. */
  readonly stamp: Timestamp;
  readonly commit: Commit | undefined;
}

/** Only looks for the write's receipt, and waits for a lock that may yet leave one. */
interface Recall {
  readonly kind: 'recall';
}

/** `done`: there is nothing left to do. Undefined if the step is evaluated like a write. */
export function verdictOnStep(step: LockStep, current: Sibling | undefined): 'change' | 'done' | undefined {
  if (step.kind === 'recall') return undefined;
  if (step.kind === 'claim') return receiptsIn(current).length === 0 || isLaterAbort(step, current) ? 'change' : 'done';
  const lock = lockOf(current);
  if (step.kind === 'lock') return lock?.record === step.record ? 'done' : undefined;
  return lock?.record === step.record && (step.id ?? lock.id) === lock.id ? 'change' : 'done';
}

/** A coordinator may lock keys after its record was aborted. The tombstone must pass those too (rule aborts-stay). */
function isLaterAbort({ commit, stamp }: Claim, current: Sibling | undefined): boolean {
  if (commit !== undefined || current === undefined || hasLock(current)) return false;
  return writtenTimestampOf(current.version) <= stamp;
}

/**
 * The order of the requests in a round. Unlocks go first and locks last, so that other requests pass between two
 * transactions. The oldest transaction gets the lock.
 */
export function turnOf(step: LockStep | undefined): number {
  if (step?.kind === 'lock') return step.since;
  return step?.kind === 'unlock' ? 0 : 1;
}

/**
 * Whether the step's attempt must release its keys before it waits for this lock. So whoever holds a key waits only for
 * younger transactions, and there are no deadlocks (*wait-die*: Rosenkrantz, Stearns and Lewis, TODS 1978).
 */
export function mustGiveWay(step: LockStep | undefined, lock: Lock | undefined): boolean {
  if (step?.kind !== 'lock' || !step.holdsOthers || lock === undefined) return false;
  return lock.since === step.since ? lock.record < step.record : lock.since < step.since;
}

/** The index of a kind is its number in messages between nodes. */
const KINDS = ['none', 'lock', 'unlock', 'claim', 'recall'] as const;

export function writeStep(out: ByteWriter, step: LockStep | undefined): void {
  out.u8(KINDS.indexOf(step?.kind ?? 'none'));
  if (step === undefined || step.kind === 'recall') return;
  out.string(step.record);
  if (step.kind === 'unlock') out.varint(step.id ?? 0).u8(Number(step.isApplied));
  else if (step.kind === 'lock') {
    out.varint(step.lifeMs).varint(step.patienceMs).varint(step.since);
    out.u8(Number(step.isWrite)).u8(Number(step.holdsOthers));
  } else {
    out.varint(step.lifeMs).varint(step.stamp);
    out.u8(Number(step.commit !== undefined));
    if (step.commit !== undefined) writeCommit(out, step.commit);
  }
}

/** Errors: DecodeError. */
export function readStep(source: ByteReader): LockStep | undefined {
  const kind = KINDS[source.u8()];
  if (kind === undefined) throw new DecodeError('an unknown step of a transaction');
  if (kind === 'none') return undefined;
  if (kind === 'recall') return { kind };
  const record = source.string();
  const timestamp = () => source.varint() as Timestamp;
  const flag = () => source.u8() === 1;
  if (kind === 'unlock') return { kind, record, id: timestamp() || undefined, isApplied: flag() };
  const lifeMs = source.varint();
  if (kind === 'lock')
    return {
      kind,
      record,
      lifeMs,
      patienceMs: source.varint(),
      since: timestamp(),
      isWrite: flag(),
      holdsOthers: flag(),
    };
  return { kind, record, lifeMs, stamp: timestamp(), commit: flag() ? readCommit(source) : undefined };
}
