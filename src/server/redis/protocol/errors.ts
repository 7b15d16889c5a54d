import { type ErrorCode, StoreError } from '../../../platform/contracts/errors.ts';
import { Failure } from './reply.ts';

/**
 * Maps errors to the error codes of Redis, on which libraries act. Some retry automatically after `TRYAGAIN` and
 * `LOADING`, so a write that may have been applied never gets one of these.
 */
export function failureOf(error: StoreError, isWrite: boolean): Failure {
  const { code, message, details } = error;
  const { outcome = MAY_HAVE_BEGUN.includes(code) ? 'unknown' : 'not_applied' } = details;
  const isUnknown = isWrite && outcome === 'unknown';
  const { failed = [] } = details;
  const reasons = failed.map(({ node, reason }) => `${node}: ${reason}`).join('; ');
  // A bucket cannot be created while a node is silent.
  const word = code === 'conflict' && details.retryable === true ? 'TRYAGAIN' : (WORDS[code] ?? 'ERR');
  return new Failure(`${isUnknown ? 'ERR' : word} ${message}${reasons && ` (${reasons})`}`);
}

/** For a command that has failed on some keys only. The code of `text`, such as `TRYAGAIN`, would deny any change. */
export const partlyApplied = (text: string): Failure =>
  new Failure(`ERR some of the keys may have been changed: ${text.trim().replace(/^ERR /, '')}`);

/** Error codes that leave the outcome open. */
const MAY_HAVE_BEGUN: readonly ErrorCode[] = ['quorum-not-met', 'deadline-exceeded', 'storage-failed', 'internal'];

const WORDS: Partial<Record<ErrorCode, string>> = {
  unauthorized: 'NOAUTH',
  forbidden: 'NOPERM',
  'wrong-type': 'WRONGTYPE',
  overloaded: 'TRYAGAIN',
  'quorum-impossible': 'TRYAGAIN',
  'deadline-exceeded': 'TRYAGAIN',
  'no-leader': 'TRYAGAIN',
  'clock-skew': 'TRYAGAIN',
  'not-ready': 'LOADING',
  'disk-full': 'OOM',
  'quota-exceeded': 'OOM',
};

export const wrongBucket = (bucket: string, why: string): StoreError =>
  new StoreError(
    'conflict',
    `the bucket ${bucket} is not for Redis clients, since ${why}: use another database or user name`,
    {
      outcome: 'not_applied',
      retryable: false,
    },
  );
