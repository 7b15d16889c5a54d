import { type Actor, type Dot, sameDot } from '../../../core/causality/dot.ts';
import type { Epoch, ObjectKey } from '../../../core/ids.ts';
import { type CacheEntry, SecondChanceCache } from '../../../core/second-chance-cache.ts';

const KEYS = { sizeMax: 65_536, evictedSize: 4096 };

interface OwnVersion extends CacheEntry {
  actor: Actor;
  counter: number;
}

/** The chosen versions that this node has proposed lately. The next write to such a key skips phase 1. */
export class OwnVersions {
  private latest = new SecondChanceCache<ObjectKey, OwnVersion>(KEYS);
  private epoch: Epoch | undefined;

  onChosen(key: ObjectKey, { actor, counter }: Dot, epoch: Epoch): void {
    // Another epoch may have new owners, which have not promised the next ballot.
    if (epoch !== this.epoch) this.latest = new SecondChanceCache(KEYS);
    this.epoch = epoch;
    const known = this.latest.get(key);
    if (known !== undefined) {
      known.actor = actor;
      known.counter = counter;
      known.wasUsed = true;
      return;
    }
    this.latest.add(key, { actor, counter, size: 1, wasUsed: false });
  }

  has(key: ObjectKey, version: Dot, epoch: Epoch): boolean {
    const latest = this.latest.get(key);
    return latest !== undefined && epoch === this.epoch && sameDot(latest, version);
  }
}
