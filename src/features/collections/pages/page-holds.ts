import { type ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { decodedObjectKey, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { BackgroundJob, DONE, idle } from '../../../platform/scheduling/background-job.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import { referencesOfHead } from '../tree/page-format.ts';

/** A notice without reply: a key, and the head whose pages are being read. */
export const HOLD_PAGES = defineMethod('holdPages', 43);

const RENEW_MS = 1000;
const HOLD_MS = 5000;
/** Held pages cannot be swept, so without this limit a client that reads slowly could fill the disks. */
const READ_MS_MAX = 15 * 60_000;

export interface Hold {
  /** The head that is being read. */
  readonly head: Uint8Array;
  untilMs: number;
}

/**
 * Lets long reads postpone the deletion of their version's pages. This is best effort: a read that loses a page fails,
 * and never returns a wrong result.
 */
export class PageHolds {
  /** The holds of each key, by the names of their roots. Keys are in the order of their last renewal. */
  private readonly holds = new Map<ObjectKey, Map<string, Hold>>();

  constructor(private readonly deps: Pick<CoordinatorDeps, 'self' | 'clock' | 'calls' | 'currentView'>) {}

  /** Holds the pages at all owners, until the returned function is called. Most reads end before the first notice. */
  hold(partition: Partition, key: ObjectKey, head: Uint8Array): () => void {
    const { self, clock, calls, currentView } = this.deps;
    const endMs = clock.monotonicMs() + READ_MS_MAX;
    const renewal = new BackgroundJob(clock, () => {
      for (const { id } of currentView()?.holdersOf(partition) ?? [])
        if (id === self) this.renew(key, head);
        else calls.notify(id, HOLD_PAGES, new ByteWriter().string(key).raw(head).view());
      return clock.monotonicMs() < endMs && !calls.isStopped ? idle(RENEW_MS) : DONE;
    });
    renewal.wake(RENEW_MS);
    return () => renewal.stop();
  }

  /** Errors: DecodeError. */
  onNotice(body: ByteReader): void {
    const key = decodedObjectKey(body.string());
    this.renew(key, new Uint8Array(body.rest()));
  }

  /** The key's unexpired holds. A hold stays the same object while it is renewed. */
  of(key: ObjectKey): readonly Hold[] {
    return [...this.pruned(key).values()];
  }

  private renew(key: ObjectKey, head: Uint8Array): void {
    const roots = referencesOfHead(head)
      .map(({ name }) => name)
      .join();
    for (const held of this.holds.keys()) {
      if (this.pruned(held).size > 0) break;
      this.holds.delete(held);
    }
    const holds = this.pruned(key);
    const hold = holds.get(roots) ?? { head, untilMs: 0 };
    hold.untilMs = this.deps.clock.monotonicMs() + HOLD_MS;
    this.holds.delete(key);
    this.holds.set(key, holds.set(roots, hold));
  }

  private pruned(key: ObjectKey): Map<string, Hold> {
    const nowMs = this.deps.clock.monotonicMs();
    const holds = this.holds.get(key) ?? new Map<string, Hold>();
    for (const [roots, { untilMs }] of holds) if (untilMs <= nowMs) holds.delete(roots);
    return holds;
  }
}
