/** The outcome of a batch's item, and its form in a response. */

import { stringifyExact } from '../../../core/text/exact-json.ts';
import { OutOfBounds, PreconditionFailed } from '../../../features/linearizable/requests/precondition-failed.ts';
import { siblingFields, type ValueFields, versionFields } from '../../../keys/sibling-json.ts';
import type { StoreError } from '../../../platform/contracts/errors.ts';
import { isoDate } from '../../../platform/encoding/date-text.ts';
import { jsonValue } from '../../../platform/encoding/json-value.ts';
import type { GetResult, SiblingView, WriteResult } from '../../../replication/coordinator/api.ts';
import { readReport, writeReport } from '../data/kv-response.ts';
import { etagOf } from '../response/representations.ts';
import { PROBLEMS, problemFields, retryAfterS } from '../response/response.ts';

export type ItemOutcome = (
  | { readonly kind: 'read'; readonly result: GetResult }
  | { readonly kind: 'written'; readonly result: WriteResult }
  | { readonly kind: 'failed'; readonly error: StoreError }
) & {
  /** The ETag and fencing token of a value in a linearizable bucket. */
  readonly fencing?: { readonly etag: string; readonly fence: number } | undefined;
};

const NO_SIBLINGS: readonly never[] = [];
const NOT_FOUND = { code: 'not-found', detail: 'the key does not exist' };

export function withFencing(outcome: ItemOutcome, creation: string): ItemOutcome {
  const value = linearizableValue(outcome);
  if (value?.fencingToken === undefined) return outcome;
  return { ...outcome, fencing: { etag: etagOf(creation, [value], 'value'), fence: value.fencingToken } };
}

function linearizableValue(outcome: ItemOutcome): SiblingView | undefined {
  if (outcome.kind === 'failed') return outcome.error instanceof PreconditionFailed ? outcome.error.current : undefined;
  const first = outcome.result.siblings?.[0];
  return outcome.kind === 'written' ? (outcome.result.written ?? first) : first;
}

export function lineOf(outcome: ItemOutcome): string {
  return `${stringifyExact(itemResponse(outcome, jsonValue))}\n`;
}

export function valueBytesOf(outcome: ItemOutcome): number {
  let bytes = 0;
  if (outcome.kind !== 'failed') for (const { value } of outcome.result.siblings ?? NO_SIBLINGS) bytes += value.length;
  return bytes;
}

/** Drops values that cannot be sent. A read then fails; a write was applied, so it still succeeds. */
export function withoutValues(outcome: ItemOutcome, error: StoreError): ItemOutcome {
  return outcome.kind === 'written' ? withoutSiblings(outcome) : { kind: 'failed', error };
}

export function withoutSiblings(outcome: Extract<ItemOutcome, { kind: 'written' }>): ItemOutcome {
  return { ...outcome, result: { ...outcome.result, siblings: [] } };
}

/** Whether the outcome shows something that was read. */
export function hasData(outcome: ItemOutcome): boolean {
  if (outcome.kind === 'failed') return outcome.error instanceof OutOfBounds;
  return outcome.kind === 'read' || (outcome.result.siblings?.length ?? 0) > 0;
}

/** Removes what was read for a client that has lost its permission since. */
export function redacted(outcome: ItemOutcome, rejection: StoreError): ItemOutcome {
  return hasData(outcome) ? withoutValues(outcome, rejection) : outcome;
}

/** An item's response, with the status of an equivalent single request. */
export function itemResponse(outcome: ItemOutcome, valueFields: ValueFields): object {
  if (outcome.kind === 'failed')
    return { status: PROBLEMS[outcome.error.code].status, ...outcome.fencing, error: itemError(outcome.error) };
  const { siblings = NO_SIBLINGS, explanation: explain } = outcome.result;
  // Most items end here, before any spread.
  if (outcome.kind === 'written' && siblings.length === 0 && explain === undefined && outcome.result.context !== '')
    return { status: 204, context: outcome.result.context };
  const [first] = siblings;
  const context = outcome.result.context === '' ? outcome.fencing : { context: outcome.result.context };
  if (first === undefined && outcome.kind === 'read') {
    const { keptExpiresMs } = outcome.result;
    const expiry = keptExpiresMs === undefined ? undefined : { expires: isoDate(keptExpiresMs) };
    return { status: 404, ...context, ...expiry, error: explain === undefined ? NOT_FOUND : { ...NOT_FOUND, explain } };
  }
  if (explain !== undefined) return { status: 200, ...context, explain };
  if (outcome.kind === 'written' && outcome.result.isValueLost) return { status: 204, ...context, valueLost: true };
  if (first === undefined) return { status: 204, ...context };
  if (siblings.length === 1) return { status: 200, ...context, ...versionFields(first, valueFields) };
  return { status: 300, ...context, siblings: siblings.map((sibling) => siblingFields(sibling, valueFields)) };
}

/** The fields of a single request's problem document, and its `Retry-After`. */
function itemError(error: StoreError): object {
  const counter = error instanceof OutOfBounds ? error.current : undefined;
  const present = counter && versionFields(counter, jsonValue);
  const fields = { ...problemFields(error), present, retryAfter: retryAfterS(error) };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

/** What `Quorate-Quorum` would say in the response to a single request. */
export function quorumOf(outcome: ItemOutcome): { readonly quorum: string } | undefined {
  if (outcome.kind === 'failed') return undefined;
  return { quorum: outcome.kind === 'read' ? readReport(outcome.result) : writeReport(outcome.result) };
}
