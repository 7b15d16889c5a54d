/** Circuit breaker: nodes that have failed are tried last until they are ready again. */

import { backoffMs, jitteredBackoffMs } from '../../core/backoff.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import { systemClock } from '../../platform/system/system-clock.ts';
import { ConnectionPool } from '../http/connection-pool.ts';
import { getInBackground } from '../http/get-in-background.ts';
import type { Credentials } from '../requests/credentials.ts';

export type ReadyCheck = (url: string) => Promise<boolean>;

/** The delay from a failure to the first check, and between two checks. */
const BACKOFF = { firstMs: 5000, maxMs: 80_000, jitter: [0.5, 1] } as const;

interface Failure {
  /** How often in a row the node has failed again soon after it was ready. Each time doubles the delay. */
  readonly relapses: number;
  /** When the next check is due. Infinite during one. */
  checkMs: number;
  /** Undefined until the node is back. */
  backMs: number | undefined;
}

/**
 * Checks in the background, and only while there are requests. So no request waits for a node that is still down, or is
 * overtaken by a later one. Clients that have lost a node together return to it one after another, since their delays
 * have jitter.
 */
export class FailedNodes {
  private readonly failures = new Map<string, Failure>();

  constructor(
    private readonly isReady: ReadyCheck,
    private readonly clock: Pick<Clock, 'monotonicMs'> = systemClock,
  ) {}

  add(url: string): void {
    const before = this.failures.get(url);
    if (before !== undefined && before.backMs === undefined) return;
    const nowMs = this.clock.monotonicMs();
    const isSoon = before?.backMs !== undefined && nowMs - before.backMs < backoffMs(BACKOFF, before.relapses);
    const relapses = isSoon ? before.relapses + 1 : 0;
    this.failures.set(url, { relapses, checkMs: nowMs + checkDelayMs(relapses), backMs: undefined });
  }

  remove(url: string): void {
    const failure = this.failures.get(url);
    if (failure !== undefined) failure.backMs ??= this.clock.monotonicMs();
  }

  has(url: string): boolean {
    const failure = this.failures.get(url);
    return failure !== undefined && failure.backMs === undefined;
  }

  without(urls: readonly string[]): readonly string[] {
    return this.failures.size === 0 ? urls : urls.filter((url) => !this.has(url));
  }

  last(urls: readonly string[]): readonly string[] {
    const failed = this.failures.size === 0 ? [] : urls.filter((url) => this.has(url));
    if (failed.length === 0 || failed.length === urls.length) return urls;
    for (const url of failed) void this.check(url);
    return [...urls.filter((url) => !failed.includes(url)), ...failed];
  }

  private async check(url: string): Promise<void> {
    const failure = this.failures.get(url);
    if (failure === undefined || this.clock.monotonicMs() < failure.checkMs) return;
    failure.checkMs = Number.POSITIVE_INFINITY;
    const isReady = await this.isReady(url);
    const nowMs = this.clock.monotonicMs();
    if (isReady) failure.backMs ??= nowMs;
    failure.checkMs = nowMs + checkDelayMs(failure.relapses);
  }
}

const checkDelayMs = (relapses: number): number => jitteredBackoffMs(BACKOFF, relapses, Math.random());

const TIMEOUT_MS = 5000;

/** Checks that the node is ready, and not cut off. Only a server error means no: a proxy may reserve this path. */
export function readyCheck(credentials?: Credentials): ReadyCheck {
  return async (url) => {
    try {
      const { status } = await getInBackground(new ConnectionPool(url, credentials), '/readyz?quorum=true', TIMEOUT_MS);
      return status < 500;
    } catch {
      return false;
    }
  };
}
