import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { MemberNumber, ObjectKey, Partition } from '../../../core/ids.ts';
import { sum } from '../../../core/lists.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { LostKeys } from '../../../platform/contracts/ports.ts';

/** A key that was found unreadable. If it is written and then damaged again, that is a new finding. */
export interface DamagedKey {
  readonly partition: Partition;
  readonly key: ObjectKey;
  /** When its repair was last tried, on the monotonic clock. */
  triedMs: number;
  /** Since when the other nodes cannot provide everything that it had. */
  incompleteSinceMs: number | undefined;
}

/** The maximum number of findings. More are found once these are repaired. */
const KEYS_MAX = 10_000;

/** The damage in all partitions of a node. */
export class DamageTotals {
  findings = 0;
  /** The sum of {@link DamagedKeys.failedReads}. */
  failedReads = 0;
  /** Owners that an operator has declared lost, so repair does not wait for them. Reset once nothing is damaged. */
  readonly excepted = new Set<MemberNumber>();

  constructor(readonly lostKeys: Pick<LostKeys, 'byPartition' | 'detected'>) {}

  /** The number of damaged or lost records, at least: a lost one is also a finding once its key is known. */
  get count(): number {
    return Math.max(this.findings, sum(Array.from(this.lostKeys.byPartition.values(), ({ size }) => size)));
  }

  /** Whether the member was declared lost: for good, or only so that damaged records stop waiting for it. */
  isDeclaredLost({ number, state }: Member): boolean {
    return state === 'down' || this.excepted.has(number);
  }

  /** Call it after each repair. */
  onRepaired(): void {
    if (this.count === 0) this.excepted.clear();
  }
}

/**
 * Keys of a partition with unreadable records. Every use fails until they are restored from the other owners. The other
 * keys are still served (rule isolate-damage): a catch-up would stop them all for as long as any owner is down.
 */
export class DamagedKeys {
  /** Allocated lazily, since every write checks the size. */
  private findings: Map<ObjectKey, DamagedKey> | undefined;
  /** Counts every failed read, even one beyond the limit of findings. A repair does not reset it. */
  failedReads = 0;

  constructor(
    private readonly partition: Partition,
    private readonly totals: DamageTotals,
  ) {}

  get size(): number {
    return this.findings?.size ?? 0;
  }

  /** Whether no record is known to be damaged or lost. */
  get isIntact(): boolean {
    return this.size === 0 && !this.totals.lostKeys.byPartition.has(this.partition);
  }

  /** Runs a read of the key, and notes the key as damaged if that fails. */
  track<T>(key: ObjectKey, read: () => T): T {
    try {
      return read();
    } catch (error) {
      throw this.noted(key, error);
    }
  }

  /** Notes the key as damaged if the error of its read says so. Returns the error. */
  noted(key: ObjectKey, error: unknown): unknown {
    if (error instanceof StoreError) this.note(key);
    return error;
  }

  note(key: ObjectKey): void {
    this.failedReads++;
    this.totals.failedReads++;
    if (this.has(key) || this.totals.findings >= KEYS_MAX) return;
    this.findings ??= new Map();
    this.findings.set(key, { partition: this.partition, key, triedMs: 0, incompleteSinceMs: undefined });
    this.totals.findings++;
  }

  has(key: ObjectKey): boolean {
    return this.findings?.has(key) === true;
  }

  isCurrent(finding: DamagedKey): boolean {
    return this.findings?.get(finding.key) === finding;
  }

  /** Whether it was damaged. */
  markRepaired(key: ObjectKey): boolean {
    if (this.findings?.delete(key) !== true) return false;
    this.totals.findings--;
    this.totals.onRepaired();
    return true;
  }

  list(): Iterable<DamagedKey> {
    return this.findings?.values() ?? [];
  }

  /** Call it when the replica is dropped: nothing needs to be restored. */
  clear(): void {
    for (const key of this.findings?.keys() ?? []) this.markRepaired(key);
  }
}
