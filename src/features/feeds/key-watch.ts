import { ByteWriter } from '../../core/bytes.ts';
import { type ObjectKey, objectKey } from '../../core/ids.ts';
import type { Timer } from '../../platform/contracts/ports.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { type ChangeSignal, WATCH_CHANGES, WATCH_MS } from './change-signal.ts';

/** The watch is renewed before owners forget it. */
const RENEW_MS = WATCH_MS / 3;

/**
 * Watches single keys. An owner learns of each change by itself, at the latest from anti-entropy. Any other node
 * subscribes to all owners, and counts each renewal as a change, since notifications may be lost.
 *
 * An owner subscribes too while another one is slow or unreachable. If only their link is bad, that one may still
 * coordinate the writes of other nodes.
 */
export class KeyWatch {
  constructor(
    private readonly deps: Pick<CoordinatorDeps, 'self' | 'clock' | 'calls' | 'hedges' | 'currentView' | 'partitionOf'>,
    private readonly signal: ChangeSignal,
  ) {}

  /** Calls `wake` whenever the key may have changed. Returns a function that ends the watch. */
  follow(bucket: string, key: string, wake: () => void): () => void {
    const object = objectKey(bucket, key);
    const unfollow = this.signal.follow(object, wake);
    let timer: Timer | undefined;
    const renew = (isFirst: boolean): void => {
      timer = this.deps.clock.after(RENEW_MS, () => renew(false));
      if (this.subscribe(object) && !isFirst) wake();
    };
    renew(true);
    return () => {
      unfollow();
      timer?.cancel();
    };
  }

  /** Returns false if this node needs no notifications. */
  private subscribe(object: ObjectKey): boolean {
    const { self, clock, calls, hedges, currentView, partitionOf } = this.deps;
    const view = currentView();
    const partition = view && partitionOf(object);
    if (view === undefined || partition === undefined) return false;
    const others = view.allOwnersOf(partition).filter(({ id }) => id !== self);
    const nowMs = clock.monotonicMs();
    if (view.owns(self, partition) && !others.some(({ id }) => hedges.isSlow(id, nowMs))) return false;
    const message = new ByteWriter().string(object).copy();
    for (const { id } of others) calls.notify(id, WATCH_CHANGES, message);
    return true;
  }
}
