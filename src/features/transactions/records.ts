/** Decides the records of transactions, and carries their decisions out. Any node may do that, at any time. */

import type { Timestamp } from '../../core/causality/timestamp.ts';
import { bucketOf, keyOf, type ObjectKey } from '../../core/ids.ts';
import type { QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { isRecordKey, RECORDS_BUCKET } from '../../core/ring/record-keys.ts';
import { type Commit, isCommitted, type Lock, lockOf } from '../../core/versions/lock.ts';
import type { NamedKey } from '../../replication/coordinator/api.ts';
import type { LinearizableOutcome } from '../linearizable/proposer/key-queues.ts';
import type { LinearizableDeps } from '../linearizable/requests/requests.ts';
import { ignoreFailure, isDeleted, msUntil, takeStep, together } from './steps.ts';

export interface TransactionDeps extends LinearizableDeps {
  /** The default timeout of requests. */
  readonly requestMs: number;
}

export interface Unlock extends NamedKey {
  /** Undefined for whatever lock of the record the key may have. */
  readonly id: Timestamp | undefined;
  readonly isApplied: boolean;
  readonly level?: QuorumLevel;
}

/** The deadline of work that no client awaits. */
export const backgroundEndMs = ({ clock, requestMs }: TransactionDeps): number => clock.monotonicMs() + requestMs;

/**
 * Commits, or aborts without `commit`, unless an earlier claim has decided. Returns the record's lock if it is
 * committed. Otherwise it is aborted, or else finished: then none of the locks that it has listed is left.
 */
export async function claim(
  deps: TransactionDeps,
  { record, stamp }: Pick<Lock, 'record' | 'stamp'>,
  commit: Commit | undefined,
  endMs: number,
): Promise<Lock | undefined> {
  const step = { kind: 'claim', record, stamp, commit, lifeMs: msUntil(deps, endMs) } as const;
  const { current } = await takeStep(deps, { bucket: RECORDS_BUCKET, key: record, step }, endMs);
  return lockOf(current);
}

/** The outcome is undefined for a key whose bucket was deleted: its lock has gone with that. */
export function unlockAll(
  deps: TransactionDeps,
  record: string,
  unlocks: readonly Unlock[],
  endMs: number,
): readonly Promise<LinearizableOutcome | undefined>[] {
  return together(deps, unlocks, ({ bucket, key, id, isApplied, level = 'quorum' }, batchSize) =>
    takeStep(deps, { bucket, key, step: { kind: 'unlock', record, id, isApplied }, level, batchSize }, endMs).catch(
      (error: unknown) => {
        if (isDeleted(deps, bucket)) return ignoreFailure(error);
        throw error;
      },
    ),
  );
}

/** Call it only once no lock that the record lists is left (rule record-ends-last). It never fails. */
export async function unlockRecord(deps: TransactionDeps, { record, id }: Lock): Promise<void> {
  const unlock = { bucket: RECORDS_BUCKET, key: record, id, isApplied: false };
  await Promise.all(unlockAll(deps, record, [unlock], backgroundEndMs(deps))).catch(ignoreFailure);
}

/** Applies all locks that a committed record lists, and then unlocks it. */
export async function finish(deps: TransactionDeps, ofRecord: Lock, endMs: number): Promise<void> {
  const unlocks = ofRecord.commit?.members.map((member) => ({ ...member, isApplied: true })) ?? [];
  await Promise.all(unlockAll(deps, ofRecord.record, unlocks, endMs));
  await unlockRecord(deps, ofRecord);
}

/**
 * Aborts the lock's attempt unless that has committed, and unlocks the key accordingly. A locked record is claimed too,
 * since the caller may have seen a commit that only a minority has.
 */
export async function settle(deps: TransactionDeps, stored: ObjectKey, lock: Lock): Promise<void> {
  const endMs = backgroundEndMs(deps);
  const ofRecord = await claim(deps, lock, undefined, endMs);
  if (isRecordKey(stored)) return ofRecord && finish(deps, ofRecord, endMs);
  const named = { bucket: bucketOf(stored), key: keyOf(stored) };
  const unlock = { ...named, id: lock.id, isApplied: isCommitted(ofRecord, named, lock) };
  await Promise.all(unlockAll(deps, lock.record, [unlock], endMs));
}
