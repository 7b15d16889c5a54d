/** Classifies a write to an eventual bucket once. The steps of the write ask its policy, and not its change. */

import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import { type Operation, onlyRemoves } from '../../../core/crdt/operation.ts';
import { isBelowMajority } from '../../../core/quorum/quorum-spec.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';

export interface WritePolicy {
  /**
   * The node that receives the write reads the key first, because the write replaces values that its client has not read
   * (rule read-before-write). Under LWW, a put does so by its timestamp alone, so it reads only if it may be a retry.
   */
  readonly readsFirst: boolean;
  /** That read must also find out whether the write was applied before (rule idempotent-retries). */
  readonly mayBeRetry: boolean;
  /**
   * The node that stores this operation on a CRDT first reads a majority for its receipt, and fixes its timestamp (rule
   * final-timestamps). Even a first attempt may begin after its retry, and would restore an earlier expiry or value.
   */
  readonly readsForReceipt: boolean;
  /** The write removes only what its read has found, so it has no effect unless that read reaches an owner. */
  readonly needsOwner: boolean;
  /**
   * The write may go to several coordinators (rule hedge-same-write). The late copy of an increment is subtracted again,
   * and that of a removal takes the same entries. That of a put would be a sibling, and could outlive a delete.
   */
  readonly isRepeatable: boolean;
  /** The write is a put that may leave siblings. Its rank decides its races (rule ranked-races). */
  readonly isRanked: boolean;
}

/** `keyed`: only if the write has an `Idempotency-Key`. */
type When = 'always' | 'keyed' | 'never';
type Row = readonly [readsFirst: When, readsForReceipt: When, needsOwner: When, isRepeatable: When, isRanked: When];

/** A *blind* write has no context. A *removal* only removes, and an *update* is any other operation on a set or map. */
// biome-ignore format: the columns are aligned
const TABLE = {
  //                            reads first  for receipt  needs owner  repeatable  ranked
  'blind put':                  ['always',   'never',     'never',     'never',    'always'],
  'put':                        ['never',    'never',     'never',     'never',    'always'],
  'blind delete':               ['always',   'never',     'always',    'always',   'never'],
  'delete or touch':            ['never',    'never',     'never',     'always',   'never'],
  'blind LWW delete':           ['always',   'never',     'never',     'always',   'never'],
  'LWW write':                  ['keyed',    'never',     'never',     'always',   'never'],
  'plain increment':            ['never',    'never',     'never',     'keyed',    'never'],
  'increment':                  ['never',    'keyed',     'never',     'keyed',    'never'],
  'blind removal':              ['always',   'keyed',     'always',    'keyed',    'never'],
  'removal':                    ['never',    'never',     'never',     'keyed',    'never'],
  'removal with a TTL':         ['never',    'keyed',     'never',     'keyed',    'never'],
  'blind update that removes':  ['always',   'keyed',     'always',    'never',    'never'],
  'blind update that assigns':  ['always',   'keyed',     'never',     'never',    'never'],
  'update':                     ['never',    'keyed',     'never',     'never',    'never'],
} as const satisfies Record<string, Row>;

type WriteKind = keyof typeof TABLE;

/** Writes of one kind get the same object, if both have an `Idempotency-Key` or both have none. */
export function policyOf(write: WriteToStore, isLww: boolean): WritePolicy {
  return (write.idempotencyKey === undefined ? UNKEYED : KEYED)[kindOf(write, isLww)];
}

function policyIn(row: Row, isKeyed: boolean): WritePolicy {
  const readsFirst = holds(row[0], isKeyed);
  return {
    readsFirst,
    mayBeRetry: readsFirst && isKeyed,
    readsForReceipt: holds(row[1], isKeyed),
    needsOwner: holds(row[2], isKeyed),
    isRepeatable: holds(row[3], isKeyed),
    isRanked: holds(row[4], isKeyed),
  };
}

const holds = (when: When, isKeyed: boolean): boolean => when === 'always' || (when === 'keyed' && isKeyed);

const policiesOf = (isKeyed: boolean) =>
  Object.fromEntries(Object.entries(TABLE).map(([kind, row]) => [kind, policyIn(row, isKeyed)])) as Record<
    WriteKind,
    WritePolicy
  >;
const [UNKEYED, KEYED] = [policiesOf(false), policiesOf(true)];

function kindOf(write: WriteToStore, isLww: boolean): WriteKind {
  const { change, context } = write;
  const isBlind = context === undefined;
  if (change.kind === 'operate') return kindOfOperation(change.operation, write);
  if (isLww) return isBlind && change.kind === 'delete' ? 'blind LWW delete' : 'LWW write';
  if (change.kind === 'put') return isBlind ? 'blind put' : 'put';
  return isBlind && change.kind === 'delete' ? 'blind delete' : 'delete or touch';
}

function kindOfOperation(operation: Operation, write: WriteToStore): WriteKind {
  const { context, ttlMs } = write;
  const { type, steps } = operation;
  if (onlyRemoves(operation)) {
    if (context === undefined) return 'blind removal';
    return ttlMs === undefined ? 'removal' : 'removal with a TTL';
  }
  if (type === 'counter') return ttlMs === undefined && prefersOneRoundTrip(write) ? 'plain increment' : 'increment';
  if (context !== undefined) return 'update';
  if (steps.some(({ kind }) => kind === 'remove')) return 'blind update that removes';
  return steps.some(({ kind }) => kind === 'assign') ? 'blind update that assigns' : 'update';
}

/**
 * Whether the increment is a first attempt, or its client has chosen latency and does not say that it retries. Without a
 * TTL, a duplicate loses nothing: its amount is subtracted. It can only restore a counter as 0.
 */
function prefersOneRoundTrip({ attempt, w }: WriteToStore): boolean {
  return attempt === 'first' || (attempt !== 'retry' && (w === 1 || w === 'one'));
}

/**
 * Whether a minority of the owners can acknowledge the write. It then gives no rank to a delete, and passes none on
 * (rule deletes-are-ranked): a later put could miss it, take an earlier timestamp from a slower clock, and be hidden.
 */
export const mayEndAtMinority = ({ n, members }: ClusterState, { w, sloppy }: WriteToStore): boolean =>
  isBelowMajority(w, n) || (sloppy && members.length > n);
