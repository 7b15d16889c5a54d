/** The `explain=true` report. Times are in ms since the request began. Dots have the format of a 300 response. */
import { type Dot, formatDot } from '../core/causality/dot.ts';
import type { Epoch, NodeId } from '../core/ids.ts';
import { StoreError } from '../errors.ts';
import type { Clock } from '../ports.ts';

/**
 * `owner`: asked from the beginning; `hedge`: asked because the others were slow; `replacement`: asked in place of one
 * that failed; `fallback`: asked for the hints that it keeps for an unreachable owner.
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
  /** The nodes that were asked to coordinate the write, in order. The last one applied it, or failed to. */
  readonly coordinators: readonly AskedCoordinator[];
  /** The write's own dot, once it was acknowledged. */
  readonly dot?: string;
  /** The owners, then the fallbacks that have kept the write or failed to. */
  readonly replicas: readonly WrittenReplica[];
}

export interface AskedCoordinator {
  readonly node: NodeId;
  readonly askedMs: number;
  readonly endedMs?: number;
  /** Why the next one was asked. */
  readonly refused?: string;
}

/** A replica that has neither acknowledged nor failed was silent until the request ended. */
export interface WrittenReplica {
  readonly node: string;
  /** The node replaced an unreachable owner. */
  readonly fallback?: true;
  /** When it acknowledged, in ms since the coordinator started. */
  readonly durableMs?: number;
  /** Set instead of `durableMs` if the node acknowledged a write that missed its quorum. */
  readonly acked?: true;
  readonly failed?: string;
}

type Writable<T> = { -readonly [K in keyof T]: T[K] };

function stopwatch(clock: Clock, startedMs: number): () => number {
  return () => roundedMs(clock.monotonicMs() - startedMs);
}

export function roundedMs(ms: number): number {
  return Math.round(ms * 1000) / 1000;
}

export interface WriteFacts {
  readonly dot?: Dot;
  readonly timings?: readonly { readonly node: string; readonly ms: number }[];
  readonly acked?: readonly string[];
  readonly failed?: readonly { readonly node: string; readonly reason: string }[];
}

export class WriteTimeline {
  private readonly ms: () => number;
  private readonly coordinators: Writable<AskedCoordinator>[] = [];

  constructor(
    clock: Clock,
    startedMs: number,
    private readonly head: Pick<WriteExplanation, 'epoch' | 'required'>,
    private readonly owners: readonly string[],
  ) {
    this.ms = stopwatch(clock, startedMs);
  }

  onCandidate(node: NodeId, askedMs = this.ms()): void {
    this.coordinators.push({ node, askedMs });
  }

  /** Ends the last candidate's attempt. `reason` is set if it declined or was lost. */
  ended(reason?: string): void {
    const last = this.coordinators.at(-1);
    if (last === undefined || last.endedMs !== undefined) return;
    last.endedMs = this.ms();
    if (reason !== undefined) last.refused = reason;
  }

  explanation({ dot, timings = [], acked = [], failed = [] }: WriteFacts): WriteExplanation {
    const replicas = new Map<string, Writable<WrittenReplica>>(this.owners.map((node) => [node, { node }]));
    const replicaOf = (node: string): Writable<WrittenReplica> => {
      const replica = replicas.get(node) ?? { node, fallback: true };
      replicas.set(node, replica);
      return replica;
    };
    for (const { node, ms } of timings) replicaOf(node).durableMs = roundedMs(ms);
    for (const node of acked) replicaOf(node).acked = true;
    for (const { node, reason } of failed) replicaOf(node).failed = reason;
    const report = { ...this.head, coordinators: this.coordinators, replicas: [...replicas.values()] };
    return { kind: 'write', ...report, ...(dot !== undefined && { dot: formatDot(dot) }) };
  }
}

/** Adds the explanation to the details of a StoreError. Returns any other error unchanged. */
export function explained(error: unknown, explain: ReadExplanation | WriteExplanation): unknown {
  if (!(error instanceof StoreError)) return error;
  return new StoreError(error.code, error.message, { ...error.details, explain }, { cause: error });
}
