import { hasSibling } from '../../../core/causality/container.ts';
import type { Actor, Dot } from '../../../core/causality/dot.ts';
import type { Siblings } from '../../../core/causality/sibling-list.ts';
import { timestampMs } from '../../../core/causality/timestamp.ts';
import { HAS_RECEIPTS, hasAnyFlag } from '../../../core/causality/version-flags.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import { epoch, type ObjectKey } from '../../../core/ids.ts';
import { isLinearizable } from '../../../core/versions/encoded-version.ts';
import { valuesIn } from '../../../core/versions/sibling-stats.ts';
import { headWithReceipts, ownReceipt } from '../../../core/versions/version.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { mayBeDeleted } from '../deleted-buckets.ts';
import type { NewVersions } from './new-versions.ts';

export interface ReceiptTableDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly nowMs: () => number;
  readonly currentView: () => MembershipView | undefined;
  readonly versions: Pick<NewVersions, 'fingerprint'>;
}

/** The numbers of a row, beside its fingerprint. `NOTED_MS` is on the monotonic clock. */
const [ACTOR, COUNTER, TAG, EPOCH, NOTED_MS, ROW_LENGTH] = [0, 1, 2, 3, 4, 5];

/**
 * The receipts of the latest puts and deletes that this process has stored or merged as an owner, of all keys. A busy
 * key forgets a receipt within milliseconds, and this table still recognises its retry (rule retries-are-recognised).
 *
 * It is a ring without an index: every keyed write adds a row, and only a retry searches them, in a tenth of a millisecond.
 */
export class ReceiptTable {
  /** When the latest receipt came that has no row any more, or else when the table was created. */
  private forgottenMs: number;
  /** For each row, a hash of key and `Idempotency-Key`. */
  private fingerprints = new Float64Array(1);
  private rows = new Float64Array(ROW_LENGTH);
  /** Of all rows that were ever added. */
  private count = 0;

  /** By default, the rows take up to 12 MiB, and reach back 26 s at 10,000 writes with an `Idempotency-Key` a second. */
  constructor(
    private readonly deps: ReceiptTableDeps,
    private readonly rowsMax: number,
  ) {
    this.forgottenMs = deps.clock.monotonicMs();
  }

  /** On the monotonic clock. The table knows every receipt that has come since. */
  get completeSinceMs(): number {
    return Math.max(this.forgottenMs, this.deps.clock.monotonicMs() - RECEIPTS_MS);
  }

  /** Notes the writes among `arrived` that the key did not have `before`, also those that a later one has replaced. */
  note(key: ObjectKey, arrived: Siblings, before: Siblings): void {
    for (const { dot, version } of valuesIn(arrived)) {
      if (!hasAnyFlag(version, HAS_RECEIPTS) || isLinearizable(version) || hasSibling({ siblings: before }, dot))
        continue;
      const receipt = ownReceipt(headWithReceipts(version, 1), dot);
      // A transfer of old keys must not displace the recent receipts.
      if (receipt === undefined || timestampMs(receipt.timestamp) + RECEIPTS_MS < this.deps.nowMs()) continue;
      this.add(this.fingerprintOf(key, receipt.idempotencyKey), dot, receipt.tag);
    }
  }

  /** The dot and the tag of a receipt with this name. */
  find(key: ObjectKey, idempotencyKey: string): { readonly dot: Dot; readonly tag: number } | undefined {
    const [fingerprints, wanted] = [this.fingerprints.subarray(0, this.count), this.fingerprintOf(key, idempotencyKey)];
    for (let row = fingerprints.indexOf(wanted); row >= 0; row = fingerprints.indexOf(wanted, row + 1)) {
      const [actor = 0, counter = 0, tag = 0, sent = 0, notedMs = 0] = this.rows.subarray(row * ROW_LENGTH);
      // A name may be used again after its time, or in a bucket that was deleted and has begun anew.
      if (notedMs < this.completeSinceMs || mayBeDeleted(this.deps.currentView(), { key, epoch: epoch(sent) }))
        continue;
      return { dot: { actor: actor as Actor, counter }, tag };
    }
    return undefined;
  }

  private fingerprintOf(key: ObjectKey, idempotencyKey: string): number {
    return this.deps.versions.fingerprint(`${idempotencyKey.length}:${idempotencyKey}${key}`);
  }

  private add(fingerprint: number, { actor, counter }: Dot, tag: number): void {
    const { clock, currentView } = this.deps;
    if (this.count === this.fingerprints.length && this.count < this.rowsMax) this.grow();
    const row = this.count % this.fingerprints.length;
    const { rows } = this;
    const at = row * ROW_LENGTH;
    if (this.count++ > row) this.forgottenMs = rows[at + NOTED_MS] ?? 0;
    this.fingerprints[row] = fingerprint;
    rows[at + ACTOR] = actor;
    rows[at + COUNTER] = counter;
    rows[at + TAG] = tag;
    rows[at + EPOCH] = currentView()?.epoch ?? 0;
    rows[at + NOTED_MS] = clock.monotonicMs();
  }

  private grow(): void {
    const count = Math.min(2 * this.count, this.rowsMax);
    this.fingerprints = enlarged(this.fingerprints, count);
    this.rows = enlarged(this.rows, count * ROW_LENGTH);
  }
}

function enlarged(numbers: Float64Array, length: number): Float64Array<ArrayBuffer> {
  const larger = new Float64Array(length);
  larger.set(numbers);
  return larger;
}
