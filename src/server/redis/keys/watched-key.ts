import type { Dot } from '../../../core/causality/dot.ts';
import type { Condition } from '../../../core/condition.ts';
import { isUnchanged, type KeyState, type WatchedState } from '../../../core/condition.ts';
import type { Epoch } from '../../../core/ids.ts';
import { TIMEOUT_MS_MAX } from '../../../core/timeout.ts';
import { typeOf, valueIn } from '../../../features/collections/types/stored-value.ts';
import type { GetResult } from '../../../replication/coordinator/api.ts';

/** The owners remember a delete for this long, plus the maximum clock skew (rule floor-before-forgetting). */
const MISSING_KEY_MS_MAX = TIMEOUT_MS_MAX;

/** What `WATCH` has seen of a key. `EXEC` sends it to the coordinator as the condition of its write. */
export class WatchedKey {
  /** If the read fails, the key counts as changed. */
  private state: WatchedState = { hasValue: false, lastWrite: undefined, untilMs: 0 };
  /**
   * The epoch of the read, if it found no value. The deletion of a bucket leaves no tombstones, so after one such a key
   * counts as changed. A value needs no epoch: no write to a later bucket has its dot.
   */
  missingIn: Epoch | undefined;

  /** `readMs`: when the read began, in ms since 1970. Errors: MissingPages. */
  record(found: GetResult, readMs: number): void {
    const state = stateOf(found);
    const untilMs = state.hasValue ? nextFieldExpiryMs(found, readMs) : Math.floor(readMs) + MISSING_KEY_MS_MAX;
    this.state = { ...state, untilMs };
    this.missingIn = state.hasValue ? undefined : found.quorum.epoch;
  }

  isUnchanged(found: GetResult, nowMs: number): boolean {
    return isUnchanged(this.state, stateOf(found), nowMs);
  }

  /** Returns the condition for the transaction's write, or undefined if it can no longer hold. */
  condition(nowMs: number): Condition | undefined {
    const { state } = this;
    return isUnchanged(state, state, nowMs) ? { kind: 'unchanged', ...state } : undefined;
  }
}

export const sameValue = (dot: Dot | undefined): Condition =>
  dot === undefined ? { kind: 'absent' } : { kind: 'written-by', dots: [dot] };

const stateOf = ({ siblings: [current], lastWrite }: GetResult): KeyState => ({
  hasValue: current !== undefined,
  lastWrite: current?.dot ?? lastWrite,
});

/** The expiry of a field changes a hash without a write. */
function nextFieldExpiryMs({ siblings: [current] }: GetResult, afterMs: number): number | undefined {
  const value =
    current !== undefined && typeOf(current.contentType) === 'hash' ? valueIn(current, current.pages) : undefined;
  const expiries = value?.type === 'hash' ? value.expiries : undefined;
  const expired = expiries?.countThrough(afterMs) ?? 0;
  const nextMs = expiries?.slice(expired, expired + 1)[0]?.[1] ?? Number.POSITIVE_INFINITY;
  return nextMs >= Number.MAX_SAFE_INTEGER ? undefined : Math.floor(nextMs);
}
