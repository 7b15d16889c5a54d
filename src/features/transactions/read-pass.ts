/** One pass of a transaction without writes over its keys, with a bound on the values that it holds. */

import { isPaged, totalsOfHead } from '../../core/pages/head.ts';
import { TRANSACTION_BYTES_MAX } from '../../core/transaction-limits.ts';
import { decodeVersion, encodeVersion, NO_CONTENT } from '../../core/versions/version.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { isSameWrite } from '../linearizable/paxos/linearizable-write.ts';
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
  /** A key was written since the earlier pass. Then the outcomes are incomplete. */
  readonly hasChanged: boolean;
}

interface PassOptions {
  readonly endMs: number;
  /** Otherwise it keeps only the heads of the versions. */
  readonly returnsValues: boolean;
  /** If this has found the keys small, they are all read at once. */
  readonly earlier?: ReadPass;
}

/**
 * Ends at the first failure or changed key, without waiting for the keys that are locked. Errors: those of a read;
 * value-too-large.
 */
export async function readPass(
  deps: LinearizableDeps,
  items: readonly Item[],
  { endMs, returnsValues, earlier }: PassOptions,
): Promise<ReadPass> {
  const outcomes: LinearizableOutcome[] = [];
  const unread = [...items.entries()];
  let [bytes, valueBytes] = [0, 0];
  const readOn = async (onChange: () => void): Promise<void> => {
    for (let next = unread.shift(); next !== undefined; next = unread.shift()) {
      const [at, item] = next;
      const outcome = await readKey(deps, item, endMs, !returnsValues).catch((error: unknown) =>
        Promise.reject(errorOf(item, error)),
      );
      bytes += outcome.current?.version.length ?? 0;
      if (returnsValues) valueBytes += valueBytesIn(outcome);
      requireWithinLimit(valueBytes);
      outcomes[at] = returnsValues ? outcome : withoutValue(outcome);
      if (earlier !== undefined && !isSameWrite(earlier.outcomes[at]?.current, outcomes[at].current)) onChange();
    }
  };
  const areSmall = earlier !== undefined && earlier.bytes <= TRANSACTION_BYTES_MAX;
  const hasChanged = await new Promise<boolean>((end, fail) => {
    const readers = items.slice(0, areSmall ? items.length : READS_MAX).map(() => readOn(() => end(true)));
    Promise.all(readers).then(() => end(false), fail);
  }).finally(() => unread.splice(0));
  return { outcomes, bytes, hasChanged };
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
