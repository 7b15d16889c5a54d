import { DecodeError } from '../../../core/bytes.ts';
import { type Container, decodeContainer } from '../../../core/causality/container.ts';
import type { Partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';

/**
 * Damage is an error, never an absence (rule loss-is-noticed). `bytes`: undefined if unreadable. Errors:
 * storage-failed.
 */
export function decodeStored(partition: Partition, bytes: Uint8Array | undefined): Container {
  try {
    if (bytes === undefined) throw new DecodeError('an unreadable record');
    return decodeContainer(bytes);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new StoreError('storage-failed', `a damaged record in partition ${partition}`, {}, { cause: error });
  }
}

/**
 * Returns the failure of work on stored records, and rethrows a bug. {@link decodeStored} leaves versions encoded, so a
 * malformed one shows only when it is used. That must fail the work on its key, and not end the node.
 */
export function storeErrorOf(error: unknown): StoreError {
  rethrowIfBug(error);
  if (error instanceof StoreError) return error;
  return new StoreError('storage-failed', `a malformed record: ${error.message}`, {}, { cause: error });
}

export function rethrowIfBug(error: unknown): asserts error is StoreError | DecodeError {
  if (!(error instanceof StoreError || error instanceof DecodeError)) throw error;
}

export function tryRead<T>(read: () => T): T | StoreError {
  try {
    return read();
  } catch (error) {
    return storeErrorOf(error);
  }
}
