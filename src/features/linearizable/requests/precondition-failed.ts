import { StoreError } from '../../../platform/contracts/errors.ts';
import type { SiblingView } from '../../../replication/coordinator/api.ts';

export class PreconditionFailed extends StoreError {
  constructor(
    detail: string,
    readonly current: SiblingView | undefined,
    /** Whether the client is to get the current value. */
    readonly returnsValue: boolean,
  ) {
    super('precondition-failed', detail, { outcome: 'not_applied', retryable: false });
  }
}

/** A counter would have left its bounds. Its value is so small that the client always gets it. */
export class OutOfBounds extends PreconditionFailed {
  constructor(detail: string, current: SiblingView | undefined) {
    super(detail, current, /* returnsValue */ true);
  }
}
