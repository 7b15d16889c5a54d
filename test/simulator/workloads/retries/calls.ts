/** The calls of clients that abandon attempts and retry them: what a plan says, and what a run records. */

import { formatDot } from '../../../../src/core/causality/dot.ts';
import type { Sibling } from '../../../../src/core/causality/sibling-list.ts';
import { timestampMs } from '../../../../src/core/causality/timestamp.ts';
import { decodeEntries } from '../../../../src/core/crdt/entries.ts';
import type { Step } from '../../../../src/core/crdt/operation.ts';
import type { QuorumLevel } from '../../../../src/core/quorum/quorum-spec.ts';
import type { CrdtType } from '../../../../src/core/versions/version.ts';
import type { Fields } from '../data-types.ts';

/** A call for a counter, set or map. It begins at `atMs`, or when the client's previous call for the key has ended. */
export interface RetriedOperation {
  readonly id: number;
  readonly atMs: number;
  readonly client: number;
  readonly type: CrdtType;
  readonly key: number;
  readonly kind: 'get' | 'change' | 'delete';
  readonly steps: readonly Step[];
  /** Left out: the call keeps the expiry. */
  readonly ttlMs?: number | 'never';
  /** `fresh`: the client reads first. `earlier`: it takes its latest read, if it has one. Left out: no context. */
  readonly context?: 'fresh' | 'earlier';
  /** The call is a get that waits for all owners. */
  readonly readsAll?: true;
  readonly level: QuorumLevel;
  readonly sloppy: boolean;
  /** Which of `Idempotency-Key` and `Idempotency-Age` the client sends. Without the former, it does not retry. */
  readonly headers: 'none' | 'key' | 'key and age';
  /** The node of each attempt. */
  readonly nodes: readonly number[];
  /** The client abandons its first attempt after so long. */
  readonly patienceMs: number;
  /** The network holds the first attempt for so long. */
  readonly heldMs?: number;
  /** The node that stores the first attempt is cut off for so long, before it has sent it on. */
  readonly cutsOffMs?: number;
}

/** A read that has succeeded. Times are those of the world. */
export interface Read {
  readonly name: string;
  readonly beganMs: number;
  readonly endedMs: number;
  /** `all`: the replicas have converged. */
  readonly reach: 'minority' | 'majority' | 'all';
  /** All owners have what it shows, though a fallback may have more. */
  readonly isOfAllOwners: boolean;
  readonly fields: Fields;
  /** By the clock of the world. Infinite: never. */
  readonly expiresMs: number;
  readonly context: string;
  /** Of the entries that it shows. */
  readonly dots: readonly string[];
}

/** An attempt that a node has stored. */
export interface Copy {
  readonly atMs: number;
  /** Its timestamp, and the beginning of its value, by the clock of its node. */
  readonly timestampMs: number;
  readonly sinceMs: number;
  /** It removes entries that its node has yet to receive. */
  readonly awaitsRemoved: boolean;
  /** The dots of the members and registers that it has added, and of those that it has replaced. */
  readonly added: readonly string[];
  readonly replaced: readonly string[];
}

/** A change or delete. Times that have not come are infinite. */
export interface Call {
  readonly operation: RetriedOperation;
  /** The read whose context it has. */
  readonly seen: Read | undefined;
  readonly beganMs: number;
  /** It began before all nodes had the latest folder format. */
  readonly isBeforeUpgrade: boolean;
  acknowledgedMs: number;
  majorityAcknowledgedMs: number;
  /** Empty without an `Idempotency-Key`, by which they are recognised. */
  readonly copies: Copy[];
}

export interface KeyHistory {
  readonly calls: Call[];
  readonly reads: Read[];
}

export function copyOf(atMs: number, added: readonly Sibling[], replaced: readonly Sibling[]): Copy {
  const { entries } = decodeEntries(added);
  return {
    atMs,
    timestampMs: Math.min(...entries.map(({ timestamp }) => timestampMs(timestamp))),
    sinceMs: Math.min(...entries.map(({ sinceMs }) => sinceMs)),
    awaitsRemoved: entries.some(({ entry }) => entry.kind === 'removal' || entry.kind === 'removed sums'),
    added: elementsIn(added),
    replaced: elementsIn(replaced),
  };
}

/** The dots of members and registers. */
const elementsIn = (siblings: readonly Sibling[]): readonly string[] =>
  decodeEntries(siblings).entries.flatMap(({ entry, sibling }) =>
    entry.kind === 'member' || entry.kind === 'register' ? formatDot(sibling.dot) : [],
  );

export const ttlMsOf = ({ ttlMs }: RetriedOperation): number | undefined =>
  ttlMs === 'never' ? Number.POSITIVE_INFINITY : ttlMs;

export function describeCall({ operation, seen }: Call): string {
  const { id, kind, steps, ttlMs, level, sloppy, headers } = operation;
  const what = kind === 'delete' ? ['delete'] : steps.slice(0, 3).map((step) => Object.values(step).join(' '));
  const traits = [ttlMs && `ttl ${ttlMs}`, seen && `after ${seen.name}`, `w=${level}`, sloppy && 'sloppy', headers];
  return `#${id} (${[...what, ...traits].filter(Boolean).join(', ')})`;
}
