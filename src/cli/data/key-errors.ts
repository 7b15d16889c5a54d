import { ClientError } from '../../client/client-error.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import { say } from '../terminal.ts';

/** After this many errors, the whole input is probably wrong. */
const ERRORS_MAX = 100;

/** Reports the keys that have failed in a command on many keys. */
export class KeyErrors {
  count = 0;
  /** Those of {@link count} whose write may have been applied. */
  unknown = 0;

  get isAtLimit(): boolean {
    return this.count >= ERRORS_MAX;
  }

  report(name: string, error: unknown): void {
    if (mayBeApplied(error)) this.unknown++;
    if (this.count++ < ERRORS_MAX) say(`${name}: ${messageOf(error)}`);
  }

  checkLimit(): void {
    if (this.isAtLimit) throw new FatalError(`stopped after ${ERRORS_MAX} errors`);
  }
}

/** Whether the error, or one that has caused it, leaves the outcome of a write unknown. */
export function mayBeApplied(error: unknown): boolean {
  if (error instanceof ClientError) return error.outcome === 'unknown';
  if (error instanceof AggregateError) return error.errors.some(mayBeApplied);
  return error instanceof Error && mayBeApplied(error.cause);
}

export const reportDelay = (name: string, error: unknown): void => say(`${name} is delayed: ${messageOf(error)}`);
