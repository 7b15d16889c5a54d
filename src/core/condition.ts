import { type Dot, sameDot } from './causality/dot.ts';

/** What a compare-and-set requires of its key. */
export type Condition =
  | { readonly kind: 'absent' }
  | { readonly kind: 'present' }
  /** The current value was written by one of these writes. */
  | { readonly kind: 'written-by'; readonly dots: readonly Dot[] }
  /** The key was not written since it had this state. */
  | ({ readonly kind: 'unchanged' } & WatchedState);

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

/** For optimistic locking: a key that was written has changed, even if it looks the same again (the ABA problem). */
export function isUnchanged(watched: WatchedState, { hasValue, lastWrite }: KeyState, nowMs: number): boolean {
  if (hasValue !== watched.hasValue || nowMs >= (watched.untilMs ?? Number.POSITIVE_INFINITY)) return false;
  // The tombstone that the read saw may be purged by now. A later one cannot be.
  if (lastWrite === undefined) return true;
  return watched.lastWrite !== undefined && sameDot(lastWrite, watched.lastWrite);
}
