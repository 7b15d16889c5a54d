import type { Partition } from '../../../core/ids.ts';
import { keyOrder } from '../../../core/key-order.ts';
import type { KeyRange } from '../../../core/key-range.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { ListKeysRequest } from '../../../replication/coordinator/api.ts';
import type { MembershipView } from '../../../replication/membership/membership-view.ts';
import type { ListingDeps } from '../key-search.ts';
import { partitionsFrom } from '../partition-groups.ts';
import { ByKey } from './by-key.ts';
import { ByPartition, type PartitionSpan } from './by-partition.ts';
import { PartitionWindow } from './partition-window.ts';
import type { Traversal } from './traversal.ts';

/** `only`: the partition of all keys in the range, if they share a partition key. Errors: bad-parameter. */
export function chooseTraversal(
  deps: ListingDeps,
  { state }: MembershipView,
  request: ListKeysRequest,
  range: KeyRange,
  only: Partition | undefined,
): Traversal {
  const total = state.ownership.length;
  const named = namedSpan(request, total);
  const possible = only === undefined ? undefined : { first: only, end: only + 1 };
  if (request.order !== 'partition') {
    const span = named ?? possible;
    const partitions = span && partitionsFrom(span.first, span.end - span.first);
    return new ByKey(range, keyOrder(request.reverse), partitions, partitions?.length ?? total);
  }
  if (request.reverse) throw badParameter('reverse', 'not supported with order=partition');
  const first = Math.max(named?.first ?? 0, possible?.first ?? 0);
  const end = Math.min(named?.end ?? total, possible?.end ?? total);
  return new ByPartition(deps, range, { first, end }, new PartitionWindow(deps, request, range));
}

function namedSpan({ partition: first, partitionCount }: ListKeysRequest, total: number): PartitionSpan | undefined {
  if (first === undefined && partitionCount !== undefined) throw badParameter('partitions', 'needs `partition`');
  if (first === undefined) return undefined;
  if (first >= total) throw badParameter('partition', `expected 0..${total - 1}`);
  const end = first + (partitionCount ?? 1);
  if (end > total) throw badParameter('partitions', `expected 1..${total - first}`);
  return { first, end };
}

const badParameter = (field: string, reason: string): StoreError =>
  new StoreError('bad-parameter', `${field}: ${reason}`, { field });
