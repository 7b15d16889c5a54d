import type { StateWrite } from '../devices.ts';

/**
 * Tells whether the writes of one transaction that have `onMissing` have found their keys.
 *
 * Asking LMDB about a key takes a second search and a promise, as much as the write itself. So if most writes have
 * `onMissing`, only the others are probed. These tell how the number of entries must change, and each write that
 * misses its key adds one more.
 */
export class MissingKeys {
  /** The number of entries before the transaction, if it is needed. */
  private readonly entriesBefore: number | undefined;

  /** Call it just before the transaction. */
  constructor(
    private readonly batch: readonly StateWrite[],
    private readonly table: { readonly entries: number },
  ) {
    let expected = 0;
    for (const { onMissing } of batch) if (onMissing !== undefined) expected++;
    this.entriesBefore = 2 * expected > batch.length ? table.entries : undefined;
  }

  /** Whether the transaction must check, just before this write, if the key is missing. */
  needsProbe({ onMissing }: StateWrite): boolean {
    return (onMissing === undefined) === (this.entriesBefore !== undefined);
  }

  /** The writes that may have missed their keys; none unless one has. `areMissing`: the results of the probes. */
  suspects(areMissing: readonly boolean[]): readonly StateWrite[] {
    const { batch, entriesBefore } = this;
    if (entriesBefore === undefined)
      return areMissing.includes(true)
        ? batch.filter((one) => this.needsProbe(one)).filter((_, i) => areMissing[i])
        : [];
    let entries = entriesBefore;
    let probe = 0;
    for (const write of batch) {
      if (this.needsProbe(write) && areMissing[probe++]) entries++;
      if (write.value === undefined) entries--;
    }
    return this.table.entries === entries ? [] : batch;
  }
}
