import { type Actor, type Dot, sameDot } from '../../../core/causality/dot.ts';
import type { Epoch, ObjectKey } from '../../../core/ids.ts';

const KEYS_MAX = 65_536;
const KEYS_EVICTED = KEYS_MAX / 16;

interface OwnVersion {
  actor: Actor;
  counter: number;
  wasUsed: boolean;
}

/** The chosen versions that this node has proposed lately. The next write to such a key skips phase 1. */
export class OwnVersions {
  private readonly latest = new Map<ObjectKey, OwnVersion>();
  private epoch: Epoch | undefined;

  onChosen(key: ObjectKey, { actor, counter }: Dot, epoch: Epoch): void {
    // New owners have promised nothing.
    if (epoch !== this.epoch) this.latest.clear();
    this.epoch = epoch;
    const known = this.latest.get(key);
    if (known !== undefined) {
      known.actor = actor;
      known.counter = counter;
      known.wasUsed = true;
      return;
    }
    this.latest.set(key, { actor, counter, wasUsed: false });
    if (this.latest.size > KEYS_MAX) this.evict();
  }

  has(key: ObjectKey, version: Dot, epoch: Epoch): boolean {
    const latest = this.latest.get(key);
    return latest !== undefined && epoch === this.epoch && sameDot(latest, version);
  }

  /** Second-chance eviction, which costs less per write than LRU order. */
  private evict(): void {
    for (const [key, latest] of this.latest) {
      if (this.latest.size <= KEYS_MAX - KEYS_EVICTED) return;
      this.latest.delete(key);
      if (latest.wasUsed) this.latest.set(key, latest);
      latest.wasUsed = false;
    }
  }
}
