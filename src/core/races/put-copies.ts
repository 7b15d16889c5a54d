/** A retry or a hedge can store one put under two dots. */
import { tryDecode } from '../bytes.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { decodeVersion, ownReceipt } from '../versions/version.ts';

/** Copies have the same receipt. Those of a forwarded LWW put have none, but the same timestamp. */
export function isCopyOf(one: Sibling, other: Sibling, isLww: boolean): boolean {
  const [a, b] = [one, other].map(({ version }) => tryDecode(() => decodeVersion(version)));
  if (a === undefined || b === undefined) return false;
  if (!a.isTombstone && Buffer.compare(a.value, b.value) !== 0) return false;
  const [mine, its] = [ownReceipt(a, one.dot), ownReceipt(b, other.dot)];
  if (mine === undefined || its === undefined) return isLww && mine === its && a.timestamp === b.timestamp;
  return mine.idempotencyKey === its.idempotencyKey && mine.tag === its.tag;
}
