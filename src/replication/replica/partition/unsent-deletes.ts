import type { Dot } from '../../../core/causality/dot.ts';
import type { ObjectKey } from '../../../core/ids.ts';

const DOTS_MAX = 256;
const NO_DOTS: readonly Dot[] = [];

/**
 * The dots of the writes with which this owner has deleted the losers of races. Each is a gap in the other owners'
 * clocks, so it travels with the next write to the same key, or else `DeletePush` sends it. A sync brings it too, so it
 * may be forgotten at any time.
 */
export class UnsentDeletes {
  private byKey: Map<ObjectKey, Dot[]> | undefined;
  private size = 0;

  add(key: ObjectKey, dots: readonly Dot[]): void {
    if (this.byKey === undefined || this.size >= DOTS_MAX) [this.byKey, this.size] = [new Map(), 0];
    this.size += dots.length;
    const known = this.byKey.get(key);
    if (known === undefined) this.byKey.set(key, [...dots]);
    else known.push(...dots);
  }

  take(key: ObjectKey): readonly Dot[] {
    const dots = this.byKey?.get(key);
    if (dots === undefined) return NO_DOTS;
    this.byKey?.delete(key);
    this.size -= dots.length;
    return dots;
  }
}
