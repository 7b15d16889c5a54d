/** The siblings of a key as clients see them. */
import type { Container } from '../../core/causality/container.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import { timestampMs } from '../../core/causality/timestamp.ts';
import { sealContext, visibleReceipts } from '../../core/contexts/context-token.ts';
import { type MergedValue, mergedValues } from '../../core/crdt/merged-value.ts';
import { NO_STATES } from '../../core/crdt/sum-states.ts';
import type { ObjectKey } from '../../core/ids.ts';
import { valuesIn } from '../../core/versions/sibling-stats.ts';
import { decodeVersion, dotOfWrite } from '../../core/versions/version.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { SiblingView } from './api.ts';
import type { CoordinatorDeps, StorageDeps } from './coordinator-deps.ts';

export function contextOfRead(
  { hlc, tokenMac, replicas }: Pick<CoordinatorDeps, 'hlc' | 'tokenMac' | 'replicas'>,
  view: MembershipView,
  key: ObjectKey,
  container: Container,
  returned: readonly SiblingView[],
): string {
  const { siblings, context } = replicas.seenByRead(key, container);
  const sums = returned.some(isMerged) ? returned.flatMap(({ merged }) => merged?.sums ?? []) : NO_STATES;
  const facts = { receipts: visibleReceipts(siblings), sums };
  return sealContext(key, context, hlc.last, siblings, tokenMac(view), facts);
}

export function visibleSiblings(
  { replicas }: StorageDeps,
  key: ObjectKey,
  siblings: readonly Sibling[],
): readonly SiblingView[] {
  return viewsOf(replicas.visible(key, siblings));
}

/** One view for each value, and one for each CRDT, whatever the number of its entries. */
export function viewsOf(visible: readonly Sibling[]): readonly SiblingView[] {
  const values = valuesIn(visible).map(siblingView);
  return values.length === visible.length ? values : [...values, ...mergedValues(visible).map(mergedView)];
}

const isMerged = ({ merged }: SiblingView): boolean => merged !== undefined;

function mergedView({ type, json, operation, latest, expiresMs, dots, sums }: MergedValue): SiblingView {
  const { sibling, timestamp } = latest;
  return {
    dot: sibling.dot,
    value: Buffer.from(json),
    contentType: 'application/json',
    meta: [],
    timestampMs: timestampMs(timestamp),
    expiresMs,
    merged: { type, operation, dots, sums },
  };
}

export function siblingView(sibling: Sibling): SiblingView {
  const version = decodeVersion(sibling.version, 1);
  const { value, contentType, meta, timestamp, written, expiresMs, touch } = version;
  if (written === undefined) {
    const touchedAt = touch?.timestamp;
    return { dot: sibling.dot, value, contentType, meta, timestampMs: timestampMs(timestamp), expiresMs, touchedAt };
  }
  const dot = dotOfWrite(sibling.dot, version);
  return { dot, value, contentType, meta, timestampMs: timestampMs(written), expiresMs, fencingToken: written };
}
