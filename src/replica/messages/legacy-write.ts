import { StoreError } from '../../contracts/errors.ts';
import { defineMethod } from '../../rpc/method.ts';

export const LEGACY_WRITE = defineMethod('write', 6, { batchId: 8, hasEpoch: true, hasDeadline: true });

/**
 * Legacy: a node of release 0.6.0 writes in the protocol of 0.5.0 while its folder has format 4, as a new one does at
 * first. `not-ready` tells it that nothing was stored. Can go once no member can run 0.6.0.
 */
export function rejectLegacyWrite(): never {
  const detail = 'a node of release 0.6.0 uses an unsupported write protocol until all members have started';
  throw new StoreError('not-ready', detail);
}
