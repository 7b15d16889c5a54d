import {
  decodeContainer,
  EMPTY_CONTAINER,
  encodeContainer,
  fill,
  isEmptyContainer,
  merge,
  strip,
} from '../core/causality/container.ts';
import { type DotSet, EMPTY_DOTS, union } from '../core/causality/dot-set.ts';
import type { Partition } from '../core/ids.ts';
import type { Checksum32, StateTable } from '../storage/devices.ts';
import { clockValue, parseStateKey } from '../storage/state-format.ts';
import { type BackupEntry, BackupTable, BackupVerifier } from './backup-table.ts';
import { requireComplete, type Step } from './backup-transfer.ts';
import type { FoundBackup, RestoredCluster } from './restored-cluster.ts';
import { SplitPartitions } from './split-partitions.ts';

export interface RestoredFolder extends FoundBackup {
  readonly source: BackupTable;
  readonly target: StateTable;
}

type RestorePlan = Pick<RestoredCluster, 'changes' | 'owns' | 'partitions' | 'splitFactor'>;

export interface RestoreHashes {
  readonly checksum32: Checksum32;
  readonly hash64: (text: string) => bigint;
}

const KEYS_PER_STEP = 500;

/**
 * Restores the backups of several nodes to empty tables, and merges the partitions that they share.
 *
 * Backups of a running cluster differ by the writes that arrived between them. Each table gets the state to which
 * anti-entropy would bring the owners: for every key the merge of the filled containers, and for every partition the
 * union of the clocks. So the restored owners are in sync before they serve.
 *
 * This is a k-way merge: all backups are read side by side in key order, each entry once. Errors: FatalError, if one of
 * them is damaged.
 */
export async function mergeBackups(
  folders: readonly RestoredFolder[],
  plan: RestorePlan,
  { checksum32, hash64 }: RestoreHashes,
  step: Step,
): Promise<void> {
  const split = new SplitPartitions(plan.partitions, plan.splitFactor, hash64);
  const inputs = folders.map((folder) => new MergeInput(folder, plan, split, checksum32));
  /** For each partition, the dots that any of the backups has seen. */
  const clocks = new Map<Partition, DotSet>();
  let keys = 0;
  for (let key = firstKey(inputs); key !== undefined; key = firstKey(inputs)) {
    const parsed = parseStateKey(key);
    const values = inputs.map((input) => input.take(key));
    if (parsed.kind === 'own' || parsed.kind === 'meta') {
      for (const [i, input] of inputs.entries()) input.put(key, values[i]);
    } else {
      const { partition } = parsed;
      if (parsed.kind === 'clock') clocks.set(partition, inputs.map((input) => input.clockOf(partition)).reduce(union));
      const causalClock = clocks.get(partition) ?? EMPTY_DOTS;
      const value = parsed.kind === 'clock' ? clockValue(causalClock) : merged(inputs, partition, values, causalClock);
      for (const input of inputs) if (input.holds(partition)) input.put(key, value);
    }
    const full = inputs.filter(({ target }) => target.isFull);
    if (full.length > 0) await Promise.all(full.map(({ target }) => target.flush()));
    if (++keys % KEYS_PER_STEP === 0 || full.length > 0)
      await step(Math.max(...inputs.map(({ check }) => check.objects)));
  }
  for (const input of inputs) await input.finish();
}

function firstKey(inputs: readonly MergeInput[]): Uint8Array | undefined {
  let first: Uint8Array | undefined;
  for (const { next } of inputs)
    if (next !== undefined && (first === undefined || Buffer.compare(next.key, first) < 0)) first = next.key;
  return first;
}

/**
 * Merges the values that the copies have for one key. Undefined if none is left, because one of the copies has seen a
 * delete. A copy without a clock has no replica of the partition, and is ignored.
 */
function merged(
  inputs: readonly MergeInput[],
  partition: Partition,
  values: readonly (Uint8Array | undefined)[],
  causalClock: DotSet,
): Uint8Array | undefined {
  const held = inputs.flatMap((input, i) => {
    const own = input.clockOf(partition);
    return own.length === 0 ? [] : [{ own, value: values[i] }];
  });
  const first = held[0]?.value;
  if (first !== undefined && held.every(({ value }) => value !== undefined && Buffer.compare(value, first) === 0))
    return first;
  const filled = held.map(({ own, value }) => fill(value ? decodeContainer(value) : EMPTY_CONTAINER, own));
  const stored = strip(filled.reduce(merge, EMPTY_CONTAINER), causalClock);
  return isEmptyContainer(stored) ? undefined : Uint8Array.from(encodeContainer(stored));
}

class MergeInput {
  readonly check = new BackupVerifier();
  /** The next entry of the backup; undefined at its end. */
  next: BackupEntry | undefined;
  readonly target: BackupTable;
  private readonly steps: Iterator<readonly BackupEntry[], void>;
  private read: readonly BackupEntry[] = [];
  private position = 0;

  constructor(
    private readonly folder: RestoredFolder,
    private readonly plan: RestorePlan,
    private readonly split: SplitPartitions,
    checksum32: Checksum32,
  ) {
    this.target = new BackupTable(folder.target, checksum32);
    this.steps = folder.source.entries();
    this.advance();
  }

  /** Consumes the value of the key, which must not come after the next one. Undefined if there is no valid one. */
  take(key: Uint8Array): Uint8Array | undefined {
    const { next } = this;
    if (next === undefined || Buffer.compare(next.key, key) !== 0) return undefined;
    this.advance();
    return this.check.take(next) ? next.value : undefined;
  }

  clockOf(partition: Partition): DotSet {
    return this.check.clockOf(partition);
  }

  /** Whether the folder gets the partition. The node may own one that its backup lacks. */
  holds(partition: Partition): boolean {
    return this.clockOf(partition).length > 0 || this.plan.owns(this.folder.identity.node, partition);
  }

  put(key: Uint8Array, value: Uint8Array | undefined): void {
    if (value === undefined) return;
    for (const entry of this.split.entriesFor({ key, value })) this.target.takeEntry(entry.key, entry.value);
  }

  async finish(): Promise<void> {
    requireComplete(this.check, this.folder);
    this.target.putMeta(this.plan.changes.get(this.folder.identity.node) ?? []);
    await this.target.flush();
  }

  private advance(): void {
    if (this.position === this.read.length) {
      this.read = this.steps.next().value ?? [];
      this.position = 0;
    }
    this.next = this.read[this.position++];
  }
}
