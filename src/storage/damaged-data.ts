import { type ErrorDetails, StoreError } from '../platform/contracts/errors.ts';

/** The disk works, but what it holds is not what was stored. Unlike after other failures, a restart does not help. */
export class DamagedData extends StoreError {
  constructor(message: string, details?: ErrorDetails, options?: ErrorOptions) {
    super('storage-failed', message, details, options);
  }
}
