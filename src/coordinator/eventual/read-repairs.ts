import type { NodeId } from '../../core/ids.ts';
import type { Clock } from '../../ports.ts';
import type { ReplicateRequest } from '../../protocol.ts';
import { type ReplicateCallback, type ReplicateDeps, replicate } from '../../replica/replicate.ts';

export interface ReadRepairsDeps extends ReplicateDeps {
  readonly clock: Clock;
}

const RUNNING_MAX = 256;
const TIMEOUT_MS = 2000;

/**
 * Read repair: sends the merged result of a read to stale replicas. A repair is a merge, never an overwrite, and
 * carries the epoch of the read (H12). It spreads only durable writes, because replies to reads await durability (C7).
 */
export class ReadRepairs {
  private running = 0;
  private isStopped = false;
  private readonly counts = {
    sent: 0,
    failed: 0,
    /** Skipped, because too many were in flight. */
    dropped: 0,
    writtenBack: 0,
  };

  constructor(private readonly deps: ReadRepairsDeps) {}

  repairLater(owners: readonly NodeId[], update: ReplicateRequest): void {
    this.deps.clock.after(0, () => {
      if (!this.isStopped) for (const owner of owners) this.repair(owner, update);
    });
  }

  /** Call this before the store is closed. */
  stop(): void {
    this.isStopped = true;
  }

  /** Skips the repair if too many are in flight. The next read or anti-entropy will do it. */
  private repair(owner: NodeId, update: ReplicateRequest): void {
    if (this.running >= RUNNING_MAX) {
      this.counts.dropped++;
      return;
    }
    this.running++;
    this.counts.sent++;
    replicate(this.deps, owner, update, TIMEOUT_MS, (failure) => {
      this.running--;
      if (failure !== undefined) this.counts.failed++;
    });
  }

  /** Repairs an owner before the response (H11). For this node, `done` may be called synchronously. */
  writeBack(owner: NodeId, update: ReplicateRequest, timeoutMs: number, done: ReplicateCallback): void {
    this.counts.writtenBack++;
    replicate(this.deps, owner, { ...update, writeBack: true }, timeoutMs, done);
  }

  stats(): Readonly<ReadRepairs['counts']> {
    return { ...this.counts };
  }
}

export interface WriteBackTask {
  /** How many more owners must have the result. */
  readonly needed: number;
  /** The owners that lack the result. All of them are sent it. */
  readonly stale: readonly NodeId[];
  /** Owners that were not queried. Each can replace one that fails. */
  readonly spare: readonly NodeId[];
  /** Calls back once: with undefined if the owner has the result durably, otherwise with the reason. */
  readonly writeTo: (owner: NodeId, done: (failure: string | undefined) => void) => void;
}

/**
 * Sends a read's result to enough owners for every later quorum to include one of them (H11).
 *
 * Calls `done` once: with true when enough owners have it, with false as soon as that has become impossible.
 */
export function writeBack({ needed, stale, spare, writeTo }: WriteBackTask, done: (isEnough: boolean) => void): void {
  const next = spare.values();
  let missing = needed;
  let running = 0;
  let isDone = false;
  const settle = (): void => {
    if (isDone || (missing > 0 && running >= missing)) return;
    isDone = true;
    done(missing <= 0);
  };
  const send = (owner: NodeId): void => {
    running++;
    writeTo(owner, (failure) => {
      running--;
      if (failure === undefined) missing--;
      else if (!isDone) replace();
      settle();
    });
  };
  const replace = (): void => {
    const { value } = next.next();
    if (value !== undefined) send(value);
  };
  // This node may be among them and call back synchronously, so all count as in flight from the start.
  running = stale.length;
  for (const owner of stale) {
    running--;
    send(owner);
  }
  settle();
}
