/** Patches of JSON values, at the node that receives their requests. */

import { sameDot } from '../../../core/causality/dot.ts';
import { type ObjectKey, objectKey } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import type { Patch } from '../../../core/patches/patch.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { SiblingView, WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';
import { type PatchSettings, PatchUpdate, readRefusal } from '../paxos/patch-update.ts';
import type { LinearizableOutcome } from '../proposer/key-queues.ts';
import { type CounterDeps, updateSettings } from './counters.ts';

const REFUSED = { outcome: 'not_applied', retryable: false } as const;

export interface PatchDeps extends CounterDeps {
  readonly collections: Pick<PatchSettings, 'typeOf'>;
}

export const patchSettings = (deps: PatchDeps, key: ObjectKey): PatchSettings => ({
  ...updateSettings(deps, key),
  typeOf: deps.collections.typeOf,
});

export const patchOf = (deps: PatchDeps, { bucket, key, ttlMs }: WriteRequest, patch: Patch): PatchUpdate =>
  new PatchUpdate(patchSettings(deps, objectKey(bucket, key)), patch, ttlMs === undefined);

/** `found` may be the value of a later write, which the client must not take for its own. */
export function withPatchedValue(result: WriteResult, found: SiblingView | undefined): WriteResult {
  const { written } = result;
  const isOwn = found !== undefined && written !== undefined && sameDot(found.dot, written.dot);
  return isOwn ? { ...result, written: found, siblings: [found] } : { ...result, isValueLost: true };
}

/** The error of a patch that has changed nothing. */
export function patchRefusal({ reply, quorum }: LinearizableOutcome): StoreError {
  invariant(reply !== undefined, 'a patch that changes nothing says why');
  const { code, reason, operation } = readRefusal(reply);
  const details = { ...REFUSED, epoch: quorum.epoch };
  if (operation === undefined) return new StoreError(code, reason, details);
  return new StoreError(code, `operation ${operation}: ${reason}`, { ...details, operation });
}
