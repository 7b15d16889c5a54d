import { compareDots } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { ballotTimestampOf, isLinearizable, isLocked, isTombstone } from '../versions/encoded-version.ts';
import type { SiblingKind } from '../versions/kind.ts';
import { headOf, isExpired, lockDueMsOf } from '../versions/version.ts';
import { valueKind } from './value.ts';

/** Versions that Paxos has accepted, in linearizable buckets. The highest ballot wins. */
export const linearizableKind: SiblingKind = {
  reduce: (siblings) => [latestOf(siblings)],
  visible: (siblings, lwwUntil, nowMs) => valueKind.visible([latestOf(siblings)], lwwUntil, nowMs),
  permanent: valueKind.permanent,
  /**
   * An expired value stays until Paxos has chosen its delete. A tombstone goes once every owner has it. A locked version
   * stays until its unlock (rule only-unlock-changes).
   */
  withoutExpired: (siblings, _lwwUntil, nowMs, isStable) => {
    const sibling = latestOf(siblings);
    if (isLocked(sibling.version)) {
      const dueMs = lockDueMsOf(sibling.version);
      return { siblings: [sibling], blockedSinceMs: dueMs <= nowMs ? dueMs : undefined };
    }
    const head = headOf(sibling.version);
    if (!isExpired(head, nowMs)) return { siblings: [sibling], blockedSinceMs: undefined };
    if (head.isTombstone && isStable(head.timestamp, sibling.dot)) return { siblings: [], blockedSinceMs: undefined };
    return { siblings: [sibling], blockedSinceMs: head.expiresMs };
  },
  masksOlder: isAbsent,
};

/**
 * The version that an acceptor with these siblings has accepted. It stores only that one, but a folder that release
 * 0.6.0 has restored may have several, or values of an earlier bucket.
 */
export function acceptedIn(siblings: Siblings): Sibling | undefined {
  let accepted: Sibling | undefined;
  for (const one of siblings)
    if (isLinearizable(one.version) && (accepted === undefined || isLater(one, accepted))) accepted = one;
  return accepted;
}

const latestOf = (siblings: Siblings): Sibling =>
  siblings.reduce((latest, one) => (isLater(one, latest) ? one : latest));

const isLater = (one: Sibling, other: Sibling): boolean =>
  (ballotTimestampOf(one.version) - ballotTimestampOf(other.version) || compareDots(one.dot, other.dot)) > 0;

/** Whether the key has no value: it has no version, or a tombstone. */
export function isAbsent(sibling: Sibling | undefined): boolean {
  return sibling === undefined || isTombstone(sibling.version);
}

export function areLinearizable(siblings: Siblings): boolean {
  return siblings.length > 0 && siblings.every(({ version }) => isLinearizable(version));
}
