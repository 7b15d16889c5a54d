import type { Epoch, NodeId } from '../../core/ids.ts';

/**
 * `owner`: from the beginning; `hedge`: because others were slow; `replacement`: because one failed; `fallback`: for
 * its hints.
 */
export type AskedAs = 'owner' | 'hedge' | 'replacement' | 'fallback';

export interface ReadExplanation {
  readonly kind: 'read';
  readonly coordinator: NodeId;
  readonly epoch: Epoch;
  readonly required: number;
  /** In the order in which they were asked. */
  readonly replicas: readonly AskedReplica[];
  /** When enough had responded. */
  readonly quorumMs?: number;
  /** The dots of the merged siblings that are returned. */
  readonly merged?: readonly string[];
  /** Owners that were sent the result before the response, because too few had it. */
  readonly writtenBack: readonly WriteBackStep[];
  /** Owners that are sent the result after the response (read repair). */
  readonly repaired: readonly NodeId[];
}

/** A replica that has neither responded nor failed was silent until the request ended. */
export interface AskedReplica {
  readonly node: NodeId;
  readonly askedAs: AskedAs;
  /** The owner that a fallback replaces. */
  readonly standsInFor?: NodeId;
  /** Missing if the node was not asked, because it was known to be down. */
  readonly askedMs?: number;
  readonly answeredMs?: number;
  /** The dots of the siblings that it held when it was last asked. Empty if it has no value for the key. */
  readonly siblings?: readonly string[];
  /** The replica omitted its values, because they are large. */
  readonly digest?: true;
  /** When it sent them after all, because no other node could. */
  readonly fetchedMs?: number;
  readonly failed?: string;
}

export interface WriteBackStep {
  readonly node: NodeId;
  readonly askedMs: number;
  readonly durableMs?: number;
  readonly failed?: string;
}

export interface WriteExplanation {
  readonly kind: 'write';
  readonly epoch: Epoch;
  readonly required: number;
  /** The nodes that were asked what the write must replace, in order. Empty if it had no need to read. */
  readonly read: readonly AskedForSummary[];
  /** The nodes that were asked to coordinate the write, in order. One without `endedMs` was silent. */
  readonly coordinators: readonly AskedCoordinator[];
  /** The write's own dot, once it was acknowledged. */
  readonly dot?: string;
  /** The owners, then the fallbacks that have kept the write or failed to. */
  readonly replicas: readonly WrittenReplica[];
}

export type AskedForSummary = Pick<AskedReplica, 'node' | 'askedMs' | 'answeredMs' | 'failed'>;

export interface AskedCoordinator {
  readonly node: NodeId;
  readonly askedMs: number;
  readonly endedMs?: number;
  /** Why the next one was asked. */
  readonly refused?: string;
}

/** A replica without any of the outcomes below was silent until the request ended. */
export interface WrittenReplica {
  readonly node: string;
  /** The node replaced an unreachable owner. */
  readonly fallback?: true;
  /** When it acknowledged, in ms since the coordinator started. */
  readonly durableMs?: number;
  /** Set instead of `durableMs` if the node acknowledged a write that missed its quorum. */
  readonly acked?: true;
  /** The write was refused first, or the owner was skipped. Skips are known only if the write was not forwarded. */
  readonly notAsked?: true;
  readonly failed?: string;
}

export interface ListExplanation {
  readonly kind: 'list';
  readonly coordinator: NodeId;
  readonly epoch: Epoch;
  /** How many partitions were asked. */
  readonly partitions: number;
  /** The owners whose replies have counted. */
  readonly responded: readonly NodeId[];
}

export function roundedMs(ms: number): number {
  return Math.round(ms * 1000) / 1000;
}
