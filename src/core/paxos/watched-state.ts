/** Optimistic locking: whether a key was written since a read, even if it looks the same again (the ABA problem). */
import { type Dot, sameDot } from '../causality/dot.ts';

export interface KeyState {
  readonly hasValue: boolean;
  /** The write that made the value, or the last one before the key lost it. Undefined if the owners remember none. */
  readonly lastWrite: Dot | undefined;
}

export interface WatchedState extends KeyState {
  /**
   * From this time on, in ms since 1970, the key counts as changed. A key without a value needs such a limit, because
   * the owners forget a delete (rule L6), and with it that the key was written.
   */
  readonly untilMs: number | undefined;
}

export function isUnchanged(watched: WatchedState, { hasValue, lastWrite }: KeyState, nowMs: number): boolean {
  if (hasValue !== watched.hasValue || nowMs >= (watched.untilMs ?? Number.POSITIVE_INFINITY)) return false;
  // The delete that the read has seen may be forgotten by now. A later one is not.
  if (lastWrite === undefined) return true;
  return watched.lastWrite !== undefined && sameDot(lastWrite, watched.lastWrite);
}
