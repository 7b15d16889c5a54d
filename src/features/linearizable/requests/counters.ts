/** Counters in linearizable buckets, at the node that receives their requests. */

import { StoreError } from '../../../contracts/errors.ts';
import type { SiblingView } from '../../../coordinator/api.ts';
import { membersBefore } from '../../../core/cluster/member-status.ts';
import type { Operate } from '../../../core/key-change.ts';
import type { MembershipView } from '../../../membership/membership-view.ts';
import { countIn, IncrementUpdate } from '../paxos/increment-update.ts';
import { OutOfBounds } from './precondition-failed.ts';

/** The first protocol version whose proposers can compute an increment. */
const INCREMENTS_FROM = 20;
const REFUSED = { outcome: 'not_applied', retryable: false } as const;

/** Errors: wrong-type, for a set or map; conflict, during an upgrade. */
export function incrementOf(
  checksum32: (bytes: Uint8Array) => number,
  valueBytesMax: number,
  { state }: MembershipView,
  bucket: string,
  { operation, bounds }: Operate,
): IncrementUpdate {
  const [step] = operation.steps;
  if (operation.type !== 'counter' || step?.kind !== 'increment')
    throw new StoreError('wrong-type', `${bucket} is linearizable: sets and maps need another bucket`, REFUSED);
  const older = membersBefore(state, INCREMENTS_FROM);
  if (older.length === 0) return new IncrementUpdate(checksum32, valueBytesMax, step.by, bounds?.min, bounds?.max);
  throw new StoreError('conflict', `upgrade ${older.join(', ')} to use counters in linearizable buckets`, REFUSED);
}

/** Why the increment has left this value unchanged. */
export function refusalOf(increment: IncrementUpdate, current: SiblingView | undefined): StoreError {
  const count = countIn(current);
  if (count === undefined)
    return new StoreError('wrong-type', 'the key holds no counter: expected only the digits of an integer', REFUSED);
  const violation = increment.violationAt(count);
  if (violation !== undefined) return new OutOfBounds(violation, current);
  return new StoreError('value-too-large', 'the counter would be longer than valueBytes allows', REFUSED);
}

/** Whether it is a value of a linearizable bucket that increments accept. */
export const isLinearizableCounter = (value: SiblingView): boolean =>
  value.fencingToken !== undefined && countIn(value) !== undefined;
