/** How the requests of transactions reach the proposers of their keys, and of their records. */

import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { DELETE } from '../../core/key-change.ts';
import type { QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { GENERATED_PREFIX } from '../../core/versions/receipt.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { GetRequest, NamedKey, WriteRequest } from '../../replication/coordinator/api.ts';
import { requireView } from '../../replication/coordinator/coordinator-deps.ts';
import { RestartableRequest } from '../../replication/coordinator/restartable-request.ts';
import { requireQuorum } from '../../replication/coordinator/routing/request-plan.ts';
import type { LinearizableWrite } from '../linearizable/paxos/linearizable-write.ts';
import type { LockStep } from '../linearizable/paxos/lock-steps.ts';
import type { LinearizableOutcome } from '../linearizable/proposer/key-queues.ts';
import { coordinate, type KeyRead, type LinearizableDeps, requireServing } from '../linearizable/requests/requests.ts';

export interface StepRequest extends NamedKey {
  readonly step: LockStep;
  /** What a lock is to evaluate, or whose receipt a recall seeks. */
  readonly write?: LinearizableWrite;
  /** When the client first sent the transaction, if that is known. */
  readonly sent?: Timestamp;
  /** Default: a majority. */
  readonly level?: QuorumLevel;
  /** How many steps are sent together. Default: it goes alone. */
  readonly batchSize?: number;
  /** Whether it waits for a locked key. Otherwise it gets the verdict `locked`. */
  readonly waits?: boolean;
  readonly returnValue?: boolean;
}

/** The write of a step that concerns no client's value. */
export const NO_WRITE: LinearizableWrite = {
  change: DELETE,
  condition: undefined,
  ttlMs: undefined,
  idempotencyKey: GENERATED_PREFIX,
  tag: 0,
};

/** `endMs`: by the monotonic clock. Errors: those of a write; conflict if the bucket is not linearizable any more. */
export async function takeStep(
  deps: LinearizableDeps,
  { bucket, key, step, write = NO_WRITE, sent = NO_TIMESTAMP, level = 'quorum', ...options }: StepRequest,
  endMs: number,
): Promise<LinearizableOutcome> {
  const { batchSize = 0, waits = false, returnValue = false } = options;
  const timeoutMs = msUntil(deps, endMs);
  const request: WriteRequest = { bucket, key, change: write.change, context: undefined, returnValue, timeoutMs };
  return restartable(deps, request, (rest) =>
    coordinate(deps, rest, level, { ...write, step }, batchSize, sent, waits),
  );
}

/** Waits while the key is locked. Errors: as {@link takeStep}. */
export async function readKey(deps: LinearizableDeps, { bucket, key }: NamedKey, endMs: number, isHeadEnough: boolean) {
  const request: KeyRead = { bucket, key, timeoutMs: msUntil(deps, endMs), isHeadEnough };
  return restartable(deps, request, (rest) => coordinate(deps, rest, levelOf(deps, 'r', bucket)));
}

/** Begins a step for each, so that they share their messages. */
export function together<T, Result>(
  deps: LinearizableDeps,
  all: readonly T[],
  begin: (one: T, batchSize: number) => Promise<Result>,
): readonly Promise<Result>[] {
  const results = all.map((one) => begin(one, all.length));
  // A batch gets one reply, so the steps of another transaction must not join it.
  deps.forwards.sendAll();
  return results;
}

export const levelOf = (deps: LinearizableDeps, kind: 'r' | 'w', bucket: string): QuorumLevel =>
  requireQuorum(requireView(deps), kind, bucket, undefined).total;

/** Errors: quorum-impossible, once that time has passed. */
export function msUntil({ clock }: LinearizableDeps, endMs: number): number {
  const leftMs = Math.floor(endMs - clock.monotonicMs());
  if (leftMs >= 1) return leftMs;
  const details = { outcome: 'not_applied', retryable: true } as const;
  throw new StoreError('quorum-impossible', 'the transaction has not ended in time', details);
}

/**
 * Whether a bucket that was linearizable has been deleted. Only a node with an incarnation can tell: the state of any
 * other may be older than the bucket.
 */
export function isDeleted({ currentView, servingState }: LinearizableDeps, bucket: string): boolean {
  const state = servingState.actor === undefined ? undefined : currentView()?.state;
  const consistency = state && consistencyOf(state, bucket);
  return consistency === 'eventual' || consistency === 'deleting';
}

export const deletedMeanwhile = (bucket: string): StoreError =>
  new StoreError('conflict', `${bucket} was deleted meanwhile`, { outcome: 'not_applied', retryable: false });

/** For work that no client awaits. What it leaves undone is settled later (rule bounded-locks). */
export function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof StoreError)) throw error;
}

function restartable<Request extends GetRequest | WriteRequest>(
  deps: LinearizableDeps,
  request: Request,
  run: (request: Request) => Promise<LinearizableOutcome>,
): Promise<LinearizableOutcome> {
  const start = async (rest: Request): Promise<LinearizableOutcome> => {
    requireServing(deps, request.bucket);
    if (isDeleted(deps, request.bucket)) throw deletedMeanwhile(request.bucket);
    return run(rest);
  };
  const startedMs = deps.clock.monotonicMs();
  const recovery = new RestartableRequest(deps, request, start);
  return start(request).catch((error: unknown) => recovery.recover(error, startedMs));
}
