/**
 * Optimistic concurrency control for one key: each write first reads what others have done. A change between the two
 * requests becomes a sibling, or makes the write fail in a linearizable bucket; it is lost only with last write wins.
 */

import type { EffectiveProperties } from '../../admin/api.ts';
import type { CrdtType } from '../../core/versions/version.ts';
import { getJson, Problem } from '../api.ts';
import { rights } from '../rights.ts';
import { type AttemptRecord, Forgotten, isForgotten, sendOnce } from './attempts.ts';
import { type Draft, fieldsOf, isHeldBy, withPresentExpiry } from './draft.ts';
import { type Address, conditionOf, exists, inspectKey, isSameValue, type Seen } from './key-client.ts';
import type { Operation } from './value-text.ts';

/** Reads from a single replica may miss the latest write. */
const QUORUM = '?r=quorum';

export interface Replacement {
  readonly seen: Seen;
  readonly draft: Draft;
  /** The draft of an unconfirmed write. If the key holds it, that may be the user's own change. */
  readonly sent: Draft | undefined;
}

/** Replaces `seen` by the draft. If others have changed the key since, writes nothing, and returns the current state. */
export async function replaceValue(
  address: Address,
  { seen, draft, sent }: Replacement,
  record: AttemptRecord,
): Promise<Seen | undefined> {
  const current = await inspectKey(address, QUORUM);
  const put = (replaced: Seen): Promise<Seen | undefined> => {
    const fields = fieldsOf(withPresentExpiry(draft, seen.versions, replaced.versions));
    return writeIf(address, { op: 'put', ...fields, ...conditionOf(replaced) }, record);
  };
  // It is not enough that the key holds the draft: two increments of one number look alike.
  if (isSameValue(current, seen) || [seen, current].every(({ versions }) => isHeldBy(versions, draft)))
    return put(current);
  const attempt = record.get();
  // Only the receipt tells whose write that is. Without one, a retry of the first state fails, or becomes a sibling.
  if (sent !== undefined && isHeldBy(current.versions, sent)) return put(attempt === undefined ? current : seen);
  // With its outdated ETag, a retry stores nothing, but succeeds if the first attempt has. A context would store it.
  return attempt !== undefined && !isForgotten(attempt) && current.context === undefined ? put(seen) : current;
}

/** Deletes `seen`, or without it whatever the key holds. Returns the current state instead, as {@link replaceValue}. */
export async function deleteKey(
  address: Address,
  seen: Seen | undefined,
  record: AttemptRecord,
): Promise<Seen | undefined> {
  if (seen === undefined) return writeIf(address, { op: 'delete' }, record);
  const current = await inspectKey(address, QUORUM);
  if (!exists(current)) return undefined;
  // Increments are no conflict: a counter that is in use never stays as the user saw it.
  if (isCounter(seen) && isCounter(current)) return deleteKey(address, undefined, record);
  if (!isSameValue(current, seen)) return current;
  // No attempt has deleted this value. The receipt of one that has deleted its predecessor must not pass for that.
  record.set(undefined);
  return writeIf(address, { op: 'delete', ...conditionOf(current) }, record);
}

const isCounter = ({ versions }: Seen): boolean => versions.length === 1 && versions[0]?.type === 'counter';

/** Returns the current state if the item's condition does not hold. */
async function writeIf(address: Address, item: object, record: AttemptRecord): Promise<Seen | undefined> {
  try {
    await sendOnce(address, item, record);
    return undefined;
  } catch (error) {
    if (error instanceof Problem && error.status === 412) return inspectKey(address);
    // The user has been told, and decides anew.
    if (error instanceof Forgotten) record.set(undefined);
    throw error;
  }
}

export interface Update {
  readonly type: CrdtType;
  readonly operation: Operation;
  /** What the user saw. Elements that its context does not cover are not removed. */
  readonly seen: Seen;
  /** May reject by throwing, based on the operation that would create the current value. */
  readonly check?: ((current: Operation) => void) | undefined;
}

/** Applies an operation to a CRDT, and keeps its expiry time. */
export async function updateCrdt(address: Address, update: Update, record?: AttemptRecord): Promise<void> {
  const { type, operation, seen, check } = update;
  const [{ versions }, isRenewed] = await Promise.all([
    inspectKey(address, QUORUM),
    mayRenewExpiry(address).catch(() => true),
  ]);
  const [current, shown] = [versions, seen.versions].map((some) => some.find((one) => one.type === type));
  if (current === undefined && shown?.expires !== undefined && Date.parse(shown.expires) <= Date.now())
    throw new Error('Meanwhile it has expired. Nothing was changed.');
  check?.(current?.operation ?? {});
  // An expiry that is sent needlessly would undo one that another client sets at this moment. A set or map without
  // members reads as missing, and continues as the user saw it.
  const kept = current === undefined ? shown : isRenewed ? current : undefined;
  const expiry = kept && { expires: kept.expires ?? 'never' };
  const { context } = seen;
  await sendOnce(address, { op: 'update', type, operation, ...(context && { context }), ...expiry }, record);
}

/** Whether an operation without an expiry may get that of the bucket. Only administrators can read its properties. */
async function mayRenewExpiry({ bucket }: Address): Promise<boolean> {
  if (rights.value?.admin === false) return true;
  const { ttl } = await getJson<EffectiveProperties>(`/v1/buckets/${encodeURIComponent(bucket)}`);
  return ttl !== undefined;
}
