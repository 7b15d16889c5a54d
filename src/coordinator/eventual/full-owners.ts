import { DELETE } from '../../core/key-change.ts';
import { StoreError } from '../../errors.ts';
import { acceptsReducingWrites } from '../../replica/legacy-full-disk.ts';
import { notApplied, Rejection } from '../../rpc/rejection.ts';
import { isOwner, NO_SPACE } from '../request-plan.ts';
import type { WriteDeps, WriteTask } from './write-operation.ts';

/**
 * Plans a write like a delete if it adds no data to this node's copy, so that it also goes to owners with a full disk.
 * Errors: Refusal if this node is full too and the write would add data, since another owner may have more of the key;
 * those of `Replica.coordinate`.
 */
export function withFullOwners({ permissions, replicas, store, plans }: WriteDeps, task: WriteTask): WriteTask {
  const { view, write, plan } = task;
  if (!plan.skipped.some(({ status }) => status === NO_SPACE)) return task;
  const actor = permissions.actorOf(write.partition);
  if (plan.local === undefined || !isOwner(plan.local) || actor === undefined) return task;
  const wouldAccept = plan.skipped.every(({ status, owner }) => status !== NO_SPACE || acceptsReducingWrites(owner));
  try {
    replicas.ownership.check({ epoch: view.epoch, partition: write.partition });
    if (wouldAccept && !replicas.wouldGrow(write, actor))
      return { ...task, plan: plans.plan(view, write.partition, write.sloppy, { ...write, change: DELETE }) };
  } catch (error) {
    throw error instanceof StoreError ? notApplied(error) : error;
  }
  if (store.hasSpaceFor(1)) return task;
  throw new Rejection('disk-full', NO_SPACE);
}
