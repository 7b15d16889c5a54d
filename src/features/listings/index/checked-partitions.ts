import type { Epoch } from '../../../core/ids.ts';
import { type CoordinatorDeps, requireView } from '../../../replication/coordinator/coordinator-deps.ts';
import type { MembershipView } from '../../../replication/membership/membership-view.ts';

/**
 * Remembers which partitions of an index were found listable and complete, so that no page checks them again. That holds
 * until the view changes or any read of this node fails. Nothing is remembered while a partition resyncs or is damaged.
 */
export class CheckedPartitions {
  private last: { readonly view: MembershipView; readonly faults: number; readonly marks: Float64Array } | undefined;

  /**
   * A mark for each partition, which is 0 until the caller sets it. It is the same array as long as the marks hold.
   * Undefined if each partition of a request with this epoch must be checked.
   */
  marksFor(deps: CoordinatorDeps, epoch: Epoch): Float64Array | undefined {
    const view = requireView(deps);
    const { damaged } = deps.replicas;
    const faults = damaged.failedReads + damaged.lostKeys.detected;
    if (!deps.servingState.isAllReadable || damaged.count > 0) this.last = undefined;
    else if (this.last?.view !== view || this.last.faults !== faults)
      this.last = { view, faults, marks: new Float64Array(view.state.ownership.length) };
    return epoch === view.epoch ? this.last?.marks : undefined;
  }
}
