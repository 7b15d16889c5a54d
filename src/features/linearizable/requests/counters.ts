/** Counters in linearizable buckets, at the node that receives their requests. */

import { sameDot } from '../../../core/causality/dot.ts';
import { type ObjectKey, objectKey } from '../../../core/ids.ts';
import type { Operate } from '../../../core/key-change.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { SiblingView, WriteRequest } from '../../../replication/coordinator/api.ts';
import { type CoordinatorDeps, requireView, ttlMsOf } from '../../../replication/coordinator/coordinator-deps.ts';
import {
  COUNTER_TYPE,
  countIn,
  type ExpiryRule,
  IncrementUpdate,
  type UpdateSettings,
} from '../paxos/increment-update.ts';
import { OutOfBounds } from './precondition-failed.ts';

const REFUSED = { outcome: 'not_applied', retryable: false } as const;

export interface CounterDeps extends CoordinatorDeps, Pick<UpdateSettings, 'checksum32'> {}

export const updateSettings = ({ checksum32, replicas }: CounterDeps, key: ObjectKey): UpdateSettings => ({
  checksum32,
  valueBytesMax: replicas.capacity.valueBytesOf(key),
});

/** Errors: wrong-type, for a set or map. */
export function incrementOf(deps: CounterDeps, request: WriteRequest, change: Operate): IncrementUpdate {
  const { bucket, key } = request;
  const { operation, bounds } = change;
  const [step] = operation.steps;
  if (operation.type !== 'counter' || step?.kind !== 'increment')
    throw new StoreError('wrong-type', `${bucket} is linearizable: sets and maps need another bucket`, REFUSED);
  const settings = updateSettings(deps, objectKey(bucket, key));
  return new IncrementUpdate(settings, step.by, bounds?.min, bounds?.max, expiryRuleOf(deps, request, change));
}

function expiryRuleOf(deps: CounterDeps, request: WriteRequest, { keepsTtl }: Operate): ExpiryRule {
  if (keepsTtl === true) return 'keepttl';
  return (request.ttlMs ?? ttlMsOf(requireView(deps), request)) === undefined ? 'keep' : 'set';
}

/**
 * The counter as an applied increment has left it, even if other writes have followed (rule atomic-updates). `written`
 * and `sum` are from its receipt. That has no expiry or metadata, so these are the current counter's.
 */
export function counterAfter(
  written: SiblingView,
  sum: number | undefined,
  current: SiblingView | undefined,
): SiblingView | undefined {
  const counter = current !== undefined && isLinearizableCounter(current) ? current : undefined;
  // Legacy: receipts before folder format 7 have no sum.
  if (sum === undefined) return counter && { ...counter, fencingToken: written.fencingToken };
  if (counter !== undefined && sameDot(counter.dot, written.dot)) return counter;
  const { contentType = COUNTER_TYPE, meta = [], expiresMs } = counter ?? {};
  return { ...written, value: Buffer.from(String(sum)), contentType, meta, expiresMs };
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
