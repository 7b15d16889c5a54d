/** The response to a batch that is sent whole. */

import { StoreError } from '../../../platform/contracts/errors.ts';
import { lastWriteWinsHeaders } from '../data/kv-response.ts';
import { batchBytesMax } from '../http-limits.ts';
import { prefersExactJson, siblingNeedsJson } from '../response/representations.ts';
import { type FlatHeaders, sendBytes } from '../response/response.ts';
import { type BatchFormat, JSON_FORMAT } from './batch-format.ts';
import type { BatchRunner } from './batch-runner.ts';
import { type ItemOutcome, itemResponse, quorumOf, redacted, valueBytesOf } from './item-outcome.ts';

/** The memory for the values of one response. */
export class ValueRoom {
  takenBytes = 0;

  constructor(private readonly runner: BatchRunner) {}

  /** Takes room for the outcome's values. Returns the error if they do not fit. */
  take(outcome: ItemOutcome): StoreError | undefined {
    const bytes = valueBytesOf(outcome);
    if (bytes === 0) return undefined;
    const { http, ctx } = this.runner;
    const bytesMax = batchBytesMax(http.options.limits);
    if (this.takenBytes > 0 && this.takenBytes + bytes > bytesMax)
      return new StoreError('overloaded', `the values of one response exceed ${bytesMax} bytes: request fewer`);
    try {
      http.budget.takeMore(ctx, bytes);
    } catch (error) {
      if (error instanceof StoreError) return error;
      throw error;
    }
    this.takenBytes += bytes;
    return undefined;
  }
}

const OMITTED = { omitted: true };

/** An item without an outcome is omitted. `ofBucket`: headers that were determined before the items ran. */
export function sendOutcomes(
  { http, ctx, bucket, parameters }: BatchRunner,
  requested: BatchFormat,
  done: readonly (ItemOutcome | undefined)[],
  ofBucket: FlatHeaders,
): void {
  const rejection = http.guard?.rejection(ctx);
  const outcomes = rejection === undefined ? done : done.map((outcome) => outcome && redacted(outcome, rejection));
  const { type, valueFields, write } = prefersExactJson(ctx.headers.accept, outcomes, needsJson)
    ? JSON_FORMAT
    : requested;
  const headers = [...http.newHeaders(), ...ofBucket, 'Content-Type', type];
  if (outcomes.some((outcome) => outcome?.kind === 'read')) headers.push(...lastWriteWinsHeaders(http, bucket));
  const epoch = epochOf(outcomes);
  if (epoch > 0) headers.push('Quorate-Epoch', String(epoch));
  const items = outcomes.map((outcome) => {
    if (outcome === undefined) return OMITTED;
    const item = itemResponse(outcome, valueFields);
    return parameters.isShared ? Object.assign(item, quorumOf(outcome)) : item;
  });
  sendBytes(ctx, 200, headers, write(items));
}

export const needsJson = (outcome: ItemOutcome | undefined): boolean =>
  outcome?.kind !== 'failed' && outcome?.result.siblings?.some(siblingNeedsJson) === true;

/** The latest epoch in which an item was served; 0 if none was. */
function epochOf(outcomes: readonly (ItemOutcome | undefined)[]): number {
  let latest = 0;
  for (const outcome of outcomes)
    if (outcome?.kind !== 'failed') latest = Math.max(latest, outcome?.result.quorum.epoch ?? 0);
  return latest;
}
