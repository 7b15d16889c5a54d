/** Optimistic locking: whether a key was written since a read, even if it looks the same again (the ABA problem). */
import { type Dot, sameDot } from '../../../core/causality/dot.ts';

export interface KeyState {
  readonly hasValue: boolean;
  /** The write of the value, or the last write before it vanished. Undefined if the owners remember none. */
  readonly lastWrite: Dot | undefined;
}

export interface WatchedState extends KeyState {
  /**
   * From this time on (ms since 1970) the key counts as changed. A key without a value needs such a limit, because its
   * tombstone is purged (rule floor-before-forgetting).
   */
  readonly untilMs: number | undefined;
}

export function isUnchanged(watched: WatchedState, { hasValue, lastWrite }: KeyState, nowMs: number): boolean {
  if (hasValue !== watched.hasValue || nowMs >= (watched.untilMs ?? Number.POSITIVE_INFINITY)) return false;
  // The tombstone that the read saw may be purged by now. A later one cannot be.
  if (lastWrite === undefined) return true;
  return watched.lastWrite !== undefined && sameDot(lastWrite, watched.lastWrite);
}
