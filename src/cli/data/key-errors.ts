import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import { say } from '../terminal.ts';

/** After this many errors, the whole input is probably wrong. */
const ERRORS_MAX = 100;

/** Reports the keys that have failed in a command on many keys. */
export class KeyErrors {
  count = 0;

  get isAtLimit(): boolean {
    return this.count >= ERRORS_MAX;
  }

  report(name: string, error: unknown): void {
    if (this.count++ < ERRORS_MAX) say(`${name}: ${messageOf(error)}`);
  }

  checkLimit(): void {
    if (this.isAtLimit) throw new FatalError(`stopped after ${ERRORS_MAX} errors`);
  }
}

export const reportDelay = (name: string, error: unknown): void => say(`${name} is delayed: ${messageOf(error)}`);
