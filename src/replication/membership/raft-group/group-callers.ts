import type { CommandResult } from '../../../core/cluster/cluster-state.ts';
import type { Command } from '../../../core/cluster/command.ts';
import type { LogIndex, NodeId } from '../../../core/ids.ts';
import type { ConfirmedRead } from '../../../core/raft/read-rounds.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Random } from '../../../platform/contracts/ports.ts';
import { encodeCommand } from './command-codec.ts';

const PROPOSE_RETRY_MS = 1000;
/** Shorter, since a proposal may have to follow within the same timeout, and a repeated read adds no entry. */
const READ_RETRY_MS = 300;

interface Waiter {
  readonly command: Command;
  readonly bytes: Uint8Array;
  readonly resolve: (result: CommandResult) => void;
  readonly reject: (error: Error) => void;
  readonly deadlineMs: number;
  proposedMs: number;
}

/**
 * This node's own proposals, until they are applied or time out. They are retried, since one can be lost with the
 * leader or on the way to it; the cluster state applies each only once (rule apply-commands-once).
 *
 * Only the oldest is in flight. The state accepts a node's proposals in ascending order: if two were in flight and the
 * first got lost, the second would be applied, and the retry of the first rejected, although it never took effect.
 */
export class ProposalQueue {
  private readonly waiters = new Set<Waiter>();

  constructor(private readonly clock: Clock) {}

  get isEmpty(): boolean {
    return this.waiters.size === 0;
  }

  /** Resolves once the command is applied. Errors: no-leader on a timeout; it may still be applied later. */
  add(command: Command, timeoutMs: number): Promise<CommandResult> {
    return new Promise((resolve, reject) => {
      const deadlineMs = this.clock.monotonicMs() + timeoutMs;
      const bytes = encodeCommand(command);
      this.waiters.add({ command, bytes, resolve, reject, deadlineMs, proposedMs: Number.NEGATIVE_INFINITY });
    });
  }

  get leftMs(): number {
    const [first] = this.waiters;
    return first === undefined ? 0 : Math.max(0, first.deadlineMs - this.clock.monotonicMs());
  }

  /** Retries the oldest proposal once a second until it times out. `propose` returns whether it was accepted. */
  proposeDue(propose: (bytes: Uint8Array) => boolean): void {
    const [first] = this.waiters;
    const nowMs = this.clock.monotonicMs();
    if (first === undefined || nowMs >= first.deadlineMs || nowMs - first.proposedMs < PROPOSE_RETRY_MS) return;
    if (propose(first.bytes)) first.proposedMs = nowMs;
  }

  /** Resolves the callers of an applied command, whoever proposed it. */
  applied(command: Command, result: CommandResult): void {
    for (const waiter of this.waiters) {
      if (!isSame(waiter.command, command)) continue;
      this.waiters.delete(waiter);
      waiter.resolve(result);
    }
  }

  expire(reason: string): void {
    const nowMs = this.clock.monotonicMs();
    this.fail(({ deadlineMs }) => nowMs >= deadlineMs, reason);
  }

  stop(): void {
    this.fail(() => true, 'this node is stopping');
  }

  private fail(which: (waiter: Waiter) => boolean, reason: string): void {
    for (const waiter of this.waiters) {
      if (!which(waiter)) continue;
      this.waiters.delete(waiter);
      waiter.reject(new StoreError('no-leader', reason, { retryable: true, retryAfterS: 1 }));
    }
  }
}

function isSame(mine: Command, applied: Command): boolean {
  if (mine.kind === 'grant')
    return applied.kind === 'grant' && mine.member === applied.member && mine.start === applied.start;
  if (mine.kind === 'readmit')
    return applied.kind === 'readmit' && mine.member === applied.member && mine.store === applied.store;
  if (mine.kind === 'introduce')
    return applied.kind === 'introduce' && mine.node.id === applied.node.id && mine.node.store === applied.node.store;
  if (!('origin' in mine && 'origin' in applied)) return false;
  const { member, start, sequence } = mine.origin;
  const other = applied.origin;
  return member === other.member && start === other.start && sequence === other.sequence;
}

/** Linearizable reads: callers that wait until this node has applied everything that was committed when they asked. */
export class ReadIndexWaiters {
  private readonly waiting = new Map<string, (isFresh: boolean) => void>();
  /** Confirmed reads whose index this node has not applied yet. */
  private early: readonly ConfirmedRead[] = [];
  private count = 0;

  constructor(private readonly deps: { readonly self: NodeId; readonly clock: Clock; readonly random: Random }) {}

  /**
   * `readIndex` sends Raft's request and returns whether it could. The request is repeated, since it can be lost with
   * the leader or on the way to it. Resolves with false on a timeout, or at once if no leader is known.
   */
  begin(readIndex: (token: string) => boolean, timeoutMs: number): Promise<boolean> {
    const { self, clock, random } = this.deps;
    // Random, so that a late reply to an earlier run of this process does not confirm a read of this one.
    const token = `${self}/${this.count++}/${Math.floor(random.next() * 2 ** 48)}`;
    return new Promise((resolve) => {
      const timer = clock.after(timeoutMs, () => this.settle(token, false));
      const repeat = (): void => {
        retry = clock.after(READ_RETRY_MS, repeat);
        readIndex(token);
      };
      let retry = clock.after(READ_RETRY_MS, repeat);
      this.waiting.set(token, (isFresh) => {
        timer.cancel();
        retry.cancel();
        resolve(isFresh);
      });
      if (!readIndex(token)) this.settle(token, false);
    });
  }

  /** Resolves confirmed reads, as soon as the entries up to their index are applied. */
  confirmed(reads: readonly ConfirmedRead[], applied: LogIndex): void {
    const all = [...this.early, ...reads];
    this.early = all.filter(({ index }) => index > applied);
    for (const { token, index } of all) if (index <= applied) this.settle(token, true);
  }

  stop(): void {
    for (const settle of this.waiting.values()) settle(false);
    this.waiting.clear();
  }

  private settle(token: string, isFresh: boolean): void {
    this.waiting.get(token)?.(isFresh);
    this.waiting.delete(token);
  }
}
