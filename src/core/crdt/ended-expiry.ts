/**
 * Keeps the `ttl` of an abandoned attempt from passing to the next value of a deleted key (rule attempts-end-together).
 *
 * A delete takes the expiry that a retry has set. The first attempt may arrive afterwards, with an expiry of its own.
 * Reads hide what it has added, but a new value would keep its expiry. So the operation that begins the new value sets
 * "never", at a timestamp of the old one: that overrides the attempt, and loses to every `ttl` since the delete.
 */

import type { Dot } from '../causality/dot.ts';
import { type DotSet, hasDot } from '../causality/dot-set.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import type { CrdtType } from '../versions/version.ts';
import { type DecodedEntries, type DecodedEntry, latestSetterOf, type ReceiptPage } from './entries.ts';
import { hiddenEntries } from './hidden-entries.ts';
import { attemptRecordIn, type OperationReceipt } from './receipt-list.ts';

/**
 * A timestamp up to which all expiries have ended with their value. Undefined if the key has a value, or if no receipt
 * tells of an earlier one. `value` has the entries of values of the type.
 */
export function expiriesEndedBy(type: CrdtType, value: DecodedEntries, causalClock: DotSet): Timestamp | undefined {
  if (value.entries.length > 0) return afterAbandonedSetter(value, causalClock);
  let latest = 0;
  for (const page of value.receipts)
    for (let at = 0; at < page.list.length; at++) {
      const receipt = page.list.at(at);
      if (hasArrived(page, receipt, causalClock)) latest = Math.max(latest, timeOfAddition(type, page, receipt) ?? 0);
    }
  return latest === 0 ? undefined : (latest as Timestamp);
}

/** Undefined for a removal, which may have followed a setter that this owner has missed. */
function timeOfAddition(type: CrdtType, page: ReceiptPage, receipt: OperationReceipt): Timestamp | undefined {
  const { since = 0, counter, dots } = receipt;
  if (since <= 0) return attemptRecordIn(receipt)?.timestamp;
  // An increment has only the timestamp of its page, to which a map's removals contribute too.
  return type === 'counter' || counter + dots === page.sibling.dot.counter ? page.timestamp : undefined;
}

/** The abandoned attempt is here already: it decides the expiry, that of a later twin is gone, and nothing is shown. */
function afterAbandonedSetter(value: DecodedEntries, causalClock: DotSet): Timestamp | undefined {
  const { entries, receipts } = value;
  const setter = receipts.length < 2 ? undefined : latestSetterOf(entries.filter(isForExpiry));
  if (setter?.expiresMs === undefined) return undefined;
  const { dot } = setter.sibling;
  const ownPage = receipts.find(({ sibling }) => sibling.dot.actor === dot.actor && sibling.dot.counter > dot.counter);
  const [own] = ownPage?.list.ofWrite(dot.counter) ?? [];
  if (own === undefined) return undefined;
  const hasEnded = (page: ReceiptPage, twin: OperationReceipt): boolean =>
    twin.digest === own.digest &&
    (attemptRecordIn(twin)?.timestamp ?? page.timestamp) > setter.timestamp &&
    hasArrived(page, twin, causalClock) &&
    !entries.some((one) => isForExpiry(one) && isOfWrite(one.sibling.dot, page, twin));
  if (!receipts.some((page) => page.list.with(own.fingerprint).some((twin) => hasEnded(page, twin)))) return undefined;
  const hidden = hiddenEntries(value);
  const isEmpty = entries.every((one) => isForExpiry(one) || hidden.has(one.sibling));
  return isEmpty ? ((setter.timestamp + 1) as Timestamp) : undefined;
}

const isForExpiry = ({ entry }: DecodedEntry): boolean => entry.kind === 'expiry';

/** A hint may bring a receipt before its entries. */
const hasArrived = ({ sibling }: ReceiptPage, { counter, dots }: OperationReceipt, causalClock: DotSet): boolean =>
  [counter, counter + dots - 1].every((one) => hasDot(causalClock, { actor: sibling.dot.actor, counter: one }));

const isOfWrite = (dot: Dot, { sibling }: ReceiptPage, { counter, dots }: OperationReceipt): boolean =>
  dot.actor === sibling.dot.actor && dot.counter >= counter && dot.counter < counter + dots;
