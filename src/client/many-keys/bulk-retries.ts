import { setTimeout } from 'node:timers/promises';
import { jitteredBackoffMs } from '../../core/backoff.ts';
import type { BatchOptions } from '../calls/call-options.ts';
import { ClientError, withOutcome } from '../client-error.ts';
import { NODE_FAILED } from '../requests/round.ts';

/** The minimum number of attempts, and the minimum time to retry: as long as a node may take to restart. */
const ATTEMPTS_MIN = 10;
const RESTART_MS = 60_000;
/** Failures that pass sooner are not reported. */
const SILENT_ATTEMPTS = 3;
const BACKOFF = { firstMs: 100, maxMs: 1000, jitter: [1, 2] } as const;
export const TRANSIENT: ReadonlySet<string> = new Set([...NODE_FAILED, 'quorum-not-met', 'deadline-exceeded']);
/** The maximum timeout of a request, since no user is waiting for a single one. */
export const BULK_TIMEOUT_MS = 60_000;

/**
 * The `r` of bulk writes: a majority, unless one is given. With the bucket's `r` or `writeR`, a key could be reported as
 * replaced or deleted although a value that one owner had missed is still there.
 */
export const bulkWriteR = ({ r, w }: BatchOptions): BatchOptions['r'] => r ?? (w === 'all' ? 'all' : 'quorum');

/** Retries the idempotent writes of one job on many keys, with backoff, while nodes temporarily cannot accept them. */
export class BulkRetries {
  private pausing: Promise<void> | undefined;
  private hasWaited = false;
  private progressMs = performance.now();

  /** `onDelay` is called only once, because the other keys wait for the same reason. */
  constructor(private readonly onDelay: (name: string, error: ClientError) => void = () => {}) {}

  /** `name`: for `onDelay`. */
  async run<Result>(name: string, write: () => Promise<Result>): Promise<Result> {
    const beganMs = performance.now();
    let mayBeApplied = false;
    for (let attempt = 1; ; attempt++) {
      try {
        const result = await write();
        this.progressMs = performance.now();
        return result;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        // That a later attempt was not applied says nothing about the earlier ones.
        mayBeApplied ||= error.outcome === 'unknown';
        if (!this.isTransient(error, attempt, beganMs)) throw mayBeApplied ? withOutcome(error, 'unknown') : error;
        if (attempt >= SILENT_ATTEMPTS && !this.hasWaited) {
          this.hasWaited = true;
          this.onDelay(name, error);
        }
        const { retryAfterS = 0 } = error.problem;
        await this.pause(jitteredBackoffMs({ ...BACKOFF, minMs: retryAfterS * 1000 }, attempt - 1, Math.random()));
      }
    }
  }

  private isTransient(error: ClientError, attempt: number, beganMs: number): boolean {
    if (!TRANSIENT.has(error.code)) return false;
    // Overloaded nodes are retried for as long as there is any progress.
    const sinceMs = error.code === 'overloaded' ? Math.max(beganMs, this.progressMs) : beganMs;
    return attempt < ATTEMPTS_MIN || performance.now() < sinceMs + RESTART_MS;
  }

  /** Keys that were rejected together are retried together, to share requests again. */
  private pause(ms: number): Promise<void> {
    this.pausing ??= setTimeout(ms).then(() => {
      this.pausing = undefined;
    });
    return this.pausing;
  }
}
