/** Writes that are applied once, however often the user repeats them. */

import { Problem, wordsOf } from '../api.ts';
import { storeUnsaved } from '../unsaved.ts';
import { type Address, newName, operate } from './key-client.ts';

/** A write that may have been applied. */
export interface Attempt {
  readonly idempotencyKey: string;
  readonly sentMs: number;
}

/** Where a change keeps its attempt: with the input that it came from, so that both last equally long. */
export interface AttemptRecord {
  readonly get: () => Attempt | undefined;
  readonly set: (attempt: Attempt | undefined) => void;
}

/** How long the cluster keeps a receipt, unless `timeouts.idempotency` is changed. */
const RECEIPTS_MS = 600_000;
/** The time that a retry may take to arrive. */
const MARGIN_MS = 30_000;

/** Whether the cluster may have dropped the receipt. Also if the clock was set back, which hides the age. */
export function isForgotten({ sentMs }: Attempt): boolean {
  const ageMs = Date.now() - sentMs;
  return ageMs < 0 || ageMs > RECEIPTS_MS - MARGIN_MS;
}

export class Forgotten extends Error {
  constructor() {
    super('The first attempt can no longer be recognised, so a second could count twice. Look at the value first.');
  }
}

/**
 * Sends an item of a batch, as a retry if the record has an attempt. A new attempt is recorded before it is sent, since
 * the page may be gone before the response. Errors: {@link Forgotten}; those of the write.
 */
export async function sendOnce({ bucket, key }: Address, item: object, record?: AttemptRecord): Promise<void> {
  const earlier = record?.get();
  if (earlier !== undefined && isForgotten(earlier)) throw new Forgotten();
  const attempt = earlier ?? { idempotencyKey: newName(), sentMs: Date.now() };
  record?.set(attempt);
  storeUnsaved();
  try {
    await operate(
      bucket,
      { ...item, key, idempotencyKey: attempt.idempotencyKey },
      [],
      '',
      earlier && ageHeaderOf(item, earlier),
    );
  } catch (error) {
    if (error instanceof Problem && error.code === 'quorum-not-met' && error.document.retryable === false)
      throw new Forgotten();
    if (!(error instanceof Problem) || mayBeApplied(error))
      throw new Error(`${wordsOf(error)} The change may have been applied. If you repeat it, it does not count twice.`);
    // A mismatch means that an earlier attempt was applied.
    if (error.code === 'idempotency-mismatch') return;
    // Other errors say nothing about earlier attempts. A condition is checked only if there is no receipt.
    if (earlier === undefined || error.status === 412) record?.set(undefined);
    throw error;
  }
}

/**
 * In an ordinary bucket, a busy key soon drops the receipt of a put or delete. Given the age, the owners recognise the
 * retry anyway, or refuse it. Other writes keep their receipts, and an age could only get them refused after a restart.
 */
function ageHeaderOf(item: object, { sentMs }: Attempt): Readonly<Record<string, string>> {
  if (['operation', 'ifMatch', 'ifNoneMatch'].some((field) => field in item)) return {};
  return { 'Idempotency-Age': String(Math.max(1, Date.now() - sentMs)) };
}

/** The error of a proxy has no outcome. */
function mayBeApplied({ status, document: { outcome } }: Problem): boolean {
  return outcome === undefined ? status >= 500 : outcome === 'unknown';
}
