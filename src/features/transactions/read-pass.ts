/** One pass of a transaction without writes over its keys, with a bound on the values that it holds. */

import { isPaged, totalsOfHead } from '../../core/pages/head.ts';
import { TRANSACTION_BYTES_MAX } from '../../core/transaction-limits.ts';
import { decodeVersion, encodeVersion, NO_CONTENT } from '../../core/versions/version.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { LinearizableOutcome } from '../linearizable/proposer/key-queues.ts';
import { type LinearizableDeps, valueIn } from '../linearizable/requests/requests.ts';
import { errorOf, type Item } from './items.ts';
import { readKey } from './steps.ts';

/** Maximum number of concurrent reads of keys that may be large. */
const READS_MAX = 32;

export interface ReadPass {
  /** In the order of the items. */
  readonly outcomes: readonly LinearizableOutcome[];
  /** The size of the versions as they have arrived. */
  readonly bytes: number;
}

interface PassOptions {
  readonly endMs: number;
  /** Otherwise it keeps only the heads of the versions. */
  readonly returnsValues: boolean;
  /** If this has found the keys small, they are all read at once. */
  readonly earlier?: ReadPass;
}

/** Begins no read after a failure. Errors: those of a read; value-too-large. */
export async function readPass(
  deps: LinearizableDeps,
  items: readonly Item[],
  { endMs, returnsValues, earlier }: PassOptions,
): Promise<ReadPass> {
  const outcomes: LinearizableOutcome[] = [];
  const unread = [...items.entries()];
  let [bytes, valueBytes] = [0, 0];
  const readOn = async (): Promise<void> => {
    for (let next = unread.shift(); next !== undefined; next = unread.shift()) {
      const [at, item] = next;
      const outcome = await readKey(deps, item, endMs, !returnsValues).catch((error: unknown) =>
        Promise.reject(errorOf(item, error)),
      );
      bytes += outcome.current?.version.length ?? 0;
      if (returnsValues) valueBytes += valueBytesIn(outcome);
      requireWithinLimit(valueBytes);
      outcomes[at] = returnsValues ? outcome : withoutValue(outcome);
    }
  };
  const areSmall = earlier !== undefined && earlier.bytes <= TRANSACTION_BYTES_MAX;
  const readers = items.slice(0, areSmall ? items.length : READS_MAX).map(readOn);
  await Promise.all(readers).finally(() => unread.splice(0));
  return { outcomes, bytes };
}

/** Errors: value-too-large. */
export function requireWithinLimit(valueBytes: number): void {
  if (valueBytes <= TRANSACTION_BYTES_MAX) return;
  const detail = `the values have at least ${valueBytes} bytes together: expected at most ${TRANSACTION_BYTES_MAX}`;
  throw new StoreError('value-too-large', detail, { retryable: false });
}

export function valueBytesIn({ current }: LinearizableOutcome): number {
  const found = valueIn(current);
  if (found === undefined) return 0;
  return isPaged(found) ? totalsOfHead(found.value).contentBytes : found.value.length;
}

/** A key that this node owns is read with its value. The latest receipt stays, since it names the write. */
function withoutValue(outcome: LinearizableOutcome): LinearizableOutcome {
  const { current } = outcome;
  if (current === undefined) return outcome;
  const version = encodeVersion({ ...decodeVersion(current.version, 1), value: NO_CONTENT.value });
  return { ...outcome, current: { dot: current.dot, version } };
}
