import { ByteWriter } from '../../core/bytes.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import { PeriodicTask } from '../../periodic-task.ts';
import { METHOD } from '../../protocol.ts';
import type { CoordinatorDeps } from '../coordinator-deps.ts';

const RENEW_MS = 1000;
const HOLD_MS = 5000;
/** A client that reads slowly must not fill the disks. */
const READ_MS_MAX = 15 * 60_000;

/**
 * Lets long reads postpone the deletion of a key's old pages. This is best effort: a read that loses a page fails, and
 * never returns a wrong result.
 */
export class PageHolds {
  /** In the order of their ends. */
  private readonly untilMs = new Map<ObjectKey, number>();

  constructor(private readonly deps: Pick<CoordinatorDeps, 'self' | 'clock' | 'calls' | 'currentView'>) {}

  /** Holds the pages at all owners, until the returned function is called. Most reads end before the first notice. */
  hold(partition: Partition, key: ObjectKey): () => void {
    const { self, clock, calls, currentView } = this.deps;
    const endMs = clock.monotonicMs() + READ_MS_MAX;
    const renewal = new PeriodicTask(clock, () => {
      for (const { id } of currentView()?.holdersOf(partition) ?? [])
        if (id === self) this.onHold(key);
        else calls.notify(id, METHOD.holdPages, new ByteWriter().string(key).view());
      if (clock.monotonicMs() < endMs && !calls.isStopped) renewal.runAfter(RENEW_MS);
    });
    renewal.runAfter(RENEW_MS);
    return () => renewal.stop();
  }

  onHold(key: ObjectKey): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const [held, untilMs] of this.untilMs) {
      if (untilMs > nowMs) break;
      this.untilMs.delete(held);
    }
    this.untilMs.delete(key);
    this.untilMs.set(key, nowMs + HOLD_MS);
  }

  isHeld(key: ObjectKey): boolean {
    return (this.untilMs.get(key) ?? Number.NEGATIVE_INFINITY) > this.deps.clock.monotonicMs();
  }
}
