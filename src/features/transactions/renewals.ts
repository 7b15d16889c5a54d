/** How a coordinator tells the owners of its keys that an attempt is still making progress (rule bounded-locks). */

import { ByteWriter } from '../../core/bytes.ts';
import type { Partition } from '../../core/ids.ts';
import type { Timer } from '../../platform/contracts/ports.ts';
import type { NoticeHandler } from '../../platform/rpc/incoming.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import type { LinearizableDeps } from '../linearizable/requests/requests.ts';

/** A notice with the key of a record: the patience of its locks begins anew. */
export const RENEW_LOCKS = defineMethod('renewLocks', 72);

/** So one may be lost or late. An attempt of usual speed ends before the first. */
const RENEWALS_PER_PATIENCE = 3;

/**
 * The renewals of one attempt. They pause unless it reports progress. Otherwise a coordinator that is
 * stuck on a key without a majority would hold all its other keys until its timeout.
 */
export class Renewals {
  private endMs = 0;
  private timer: Timer | undefined;

  constructor(
    private readonly deps: LinearizableDeps,
    private readonly record: string,
    private readonly partitions: readonly Partition[],
    private readonly patienceMs: number,
  ) {}

  continueFor(ms: number): void {
    const nowMs = this.deps.clock.monotonicMs();
    if (this.timer === undefined) this.schedule();
    // After a pause of the renewals, the patience may end before the next one is due.
    else if (nowMs > this.endMs) this.send();
    this.endMs = nowMs + ms;
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = undefined;
  }

  private schedule(): void {
    const { clock } = this.deps;
    this.timer = clock.after(this.patienceMs / RENEWALS_PER_PATIENCE, () => {
      if (clock.monotonicMs() <= this.endMs) this.send();
      this.schedule();
    });
  }

  /** Requests may wait at any owner. */
  private send(): void {
    const { self, calls, currentView, lockQueues } = this.deps;
    const view = currentView();
    const owners = this.partitions.flatMap((partition) => view?.servingOwnersOf(partition) ?? []);
    const body = new ByteWriter().string(this.record).view();
    for (const owner of new Set(owners.map(({ id }) => id)))
      if (owner === self) lockQueues.renew(this.record);
      else calls.notify(owner, RENEW_LOCKS, body);
  }
}

export function renewalHandler({ lockQueues }: LinearizableDeps): NoticeHandler {
  return (_, body) => lockQueues.renew(body.string());
}
