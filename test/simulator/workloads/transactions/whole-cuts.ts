/**
 * Checks that `dump --from` shows each transaction of a cut whole, or not at all. A cut is no read in the history: it
 * may lack one transaction and have a later one, if no message between nodes has ordered them.
 */
import { keyOf } from '../../../../src/core/ids.ts';
import type { KeyRange } from '../../../../src/core/key-range.ts';
import type { Simulation } from '../../simulation.ts';
import type { RecordedCut } from '../backups/cut-recorder.ts';

/** What the client of a write knows in the end. */
export interface Outcome {
  readonly id: number;
  /** The number of its *witnesses*: keys that it puts, and that nothing else writes. */
  readonly witnesses: number;
  /** When it was told that the write is applied, or that its last attempt is not applied either. Otherwise infinite. */
  readonly committedMs: number;
  readonly failedMs: number;
}

/** The increments of a key add up to less than half of this. */
const VALUES_APART = 1000;

export const witnessOf = (id: number): string => `w${id}`;
/** What a put or a patch of this write stores. */
export const valueOfWrite = (id: number): number => VALUES_APART * (id + 1);

export function checkCut(
  simulation: Simulation,
  { name, keys, completeMs }: RecordedCut,
  ranges: readonly KeyRange[],
  outcomes: readonly Outcome[],
): void {
  const shown = ranges
    .flatMap((range) => [...keys.keysIn(range)])
    .map(({ key, siblings: [first] }) => ({
      key: keyOf(key),
      writer: Math.round(Number(Buffer.from(first?.value ?? [])) / VALUES_APART) - 1,
    }));
  simulation.tally.judged('cuts');
  for (const { id, witnesses, committedMs, failedMs } of outcomes) {
    const own = shown.filter(({ writer }) => writer === id).map(({ key }) => key);
    const found = own.filter((key) => key === witnessOf(id)).length;
    const violated = (what: string) => simulation.violated('cuts', `${name} has [${own}] of #${id}, ${what}`);
    if (found > 0) simulation.tally.note('a cut had a transaction');
    // Until its client is told, a commit that only a minority has accepted may still be chosen.
    if (own.length > 0 && failedMs < completeMs) violated('which had failed');
    else if (found < witnesses && own.length > 0) violated('but not all its witnesses');
    else if (found < witnesses && committedMs < completeMs) violated('which was committed');
  }
}
