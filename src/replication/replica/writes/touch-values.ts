import { type Container, hasSeen } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { type DotSet, dotsIn, EMPTY_DOTS, hasDot } from '../../../core/causality/dot-set.ts';
import type { Sibling, Siblings } from '../../../core/causality/sibling-list.ts';
import { expiryTimeMs } from '../../../core/causality/timestamp.ts';
import { compareTouches, type Touch } from '../../../core/causality/touch.ts';
import { NO_STATES } from '../../../core/crdt/sum-states.ts';
import { invariant } from '../../../core/invariant.ts';
import { decodeVersion, encodeVersion } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { declined } from '../../../platform/rpc/transport/rejection.ts';
import type { ClientWrite, NewWrite } from './client-write.ts';

/** A key at the owner that coordinates a touch. */
interface TouchedKey {
  readonly container: Container;
  readonly visible: Siblings;
  readonly causalClock: DotSet;
  readonly nowMs: number;
}

/**
 * The container after a touch (rule latest-touch-wins), whose context has the dots of the values that it has read. It
 * skips those that were replaced since, and so takes effect just before that write.
 *
 * Errors: Rejection if this owner lacks one of the values, or finds it expired: it may have missed a write. not-found
 * if no value is left; not-supported.
 */
export function touchValues(write: ClientWrite, dot: Dot, key: TouchedKey): NewWrite {
  const { context: read, timestamp, ttlMs } = write;
  const { container, visible, causalClock, nowMs } = key;
  invariant(read !== undefined && timestamp !== undefined, 'a touch follows a read');
  const isRead = (sibling: Sibling): boolean => hasDot(read, sibling.dot);
  const lacksValue = [...dotsIn(read)].some((one) => !hasSeen(container, causalClock, one));
  if (lacksValue || container.siblings.some((one) => isRead(one) && !visible.includes(one)))
    throw declined('this node lacks the value that was read');
  if (visible.length === 0) throw new StoreError('not-found', 'the key does not exist');
  const expiresMs = ttlMs === undefined ? undefined : expiryTimeMs(timestamp, nowMs, ttlMs);
  const siblings = container.siblings.map((one) => (isRead(one) ? touched(one, { timestamp, dot }, expiresMs) : one));
  const stored = { siblings, context: container.context };
  return { stored, covered: EMPTY_DOTS, dots: [dot], visibleDots: [dot], sums: NO_STATES, timestamp };
}

function touched(sibling: Sibling, touch: Touch, expiresMs: number | undefined): Sibling {
  const version = decodeVersion(sibling.version);
  // Legacy: its timestamp may contradict causality, which no later format can express.
  if (!version.isOrdered)
    throw new StoreError('not-supported', 'release 0.1.0 wrote this value: write it again to change its expiry');
  if (compareTouches(touch, version.touch) < 0) return sibling;
  return { dot: sibling.dot, version: encodeVersion({ ...version, touch, expiresMs }) };
}
