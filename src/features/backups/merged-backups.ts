import { encodeContainer, isEmptyContainer } from '../../core/causality/container.ts';
import { type DotSet, EMPTY_DOTS, union } from '../../core/causality/dot-set.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import type { Hashes } from '../../platform/system/hash.ts';
import { decodeHint, encodeHint, HINTS, parseHintKey } from '../../replication/replica/hints/hint-format.ts';
import type { Checksum32, StateEntry, StateTable } from '../../storage/devices.ts';
import { clockValue, isBefore, parseStateKey, withChecksum } from '../../storage/state/state-format.ts';
import type { BackupReader } from './backup-reader.ts';
import { BackupTable, BackupVerifier } from './backup-table.ts';
import { requireComplete, type Step } from './backup-transfer.ts';
import { votesAmong } from './changes/votes.ts';
import { Contribution, type Copy, mergeCopies } from './merged-copies.ts';
import type { FoundBackup, RestoredCluster } from './restored-cluster.ts';
import { SplitPartitions } from './split-partitions.ts';

export interface RestoredFolder extends FoundBackup {
  readonly source: BackupReader;
  readonly target: StateTable;
}

export type RestoreHashes = Pick<Hashes, 'checksum32' | 'hash64'>;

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
  plan: RestoredCluster,
  { checksum32, hash64 }: RestoreHashes,
  step: Step,
): Promise<void> {
  const split = new SplitPartitions(plan.partitions, plan.splitFactor, hash64);
  const inputs = folders.map((folder) => new MergeInput(folder, plan, checksum32));
  /** For each partition, the dots that any of the backups has seen. */
  const clocks = new Map<Partition, DotSet>();
  const put = (receivers: readonly MergeInput[], key: Uint8Array, value: Uint8Array | undefined): void => {
    if (value === undefined) return;
    for (const entry of split.entriesFor({ key, value })) {
      const stored = withChecksum(entry.key, entry.value, checksum32);
      for (const { target } of receivers) target.putStored(entry.key, stored);
    }
  };
  const holders = (partition: Partition) => inputs.filter((input) => input.holds(partition));
  const votes = votesAmong(folders);
  let keys = 0;
  for (let key = firstKey(inputs); key !== undefined; key = firstKey(inputs)) {
    const parsed = parseStateKey(key);
    const values = inputs.map((input) => input.take(key));
    if (parsed.kind === 'meta') {
      for (const [i, input] of inputs.entries()) put([input], key, input.restoredRecord(parsed.key, values[i]));
    } else if (parsed.kind === 'clock') {
      const causalClock = inputs.map((input) => input.check.clockOf(parsed.partition)).reduce(union);
      clocks.set(parsed.partition, causalClock);
      put(holders(parsed.partition), key, clockValue(causalClock));
    } else if (parsed.kind === 'object') {
      const copies = inputs
        .map((input, i) => input.copyOf(parsed.partition, parsed.key, values[i]))
        .filter((copy) => copy !== undefined);
      const causalClock = clocks.get(parsed.partition) ?? EMPTY_DOTS;
      const merged = mergeCopies(plan.state, parsed.key, copies, causalClock, votes[parsed.partition]);
      if (!isEmptyContainer(merged)) put(holders(parsed.partition), key, encodeContainer(merged));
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
    if (next !== undefined && (first === undefined || isBefore(next.key, first))) first = next.key;
  return first;
}

function* eachEntryOf(source: BackupReader): Generator<StateEntry, undefined> {
  for (const entries of source.entries()) yield* entries;
}

/** One backup in the merge: a cursor over its entries, and the table to which it is restored. */
class MergeInput {
  readonly check: BackupVerifier;
  /** The next entry of the backup; undefined at its end. */
  next: StateEntry | undefined;
  readonly target: BackupTable;
  private readonly entries: Iterator<StateEntry, undefined>;
  private readonly contribution: Contribution;

  constructor(
    private readonly folder: RestoredFolder,
    private readonly plan: RestoredCluster,
    checksum32: Checksum32,
  ) {
    this.contribution = new Contribution(plan.state, folder.metadata.copiedIn);
    this.check = new BackupVerifier(folder.source.name);
    this.target = new BackupTable(folder.target, checksum32);
    this.entries = eachEntryOf(folder.source);
    this.next = this.entries.next().value;
  }

  /** Consumes the value of the key, which must not come after the next one. Undefined if there is no valid one. */
  take(key: Uint8Array): Uint8Array | undefined {
    const { next } = this;
    if (next === undefined || isBefore(key, next.key)) return undefined;
    this.next = this.entries.next().value;
    return this.check.take(next) ? next.value : undefined;
  }

  copyOf(partition: Partition, key: ObjectKey, value: Uint8Array | undefined): Copy | undefined {
    const causalClock = this.check.clockOf(partition);
    return this.contribution.hasCopyOf(partition, causalClock, key) ? { value, causalClock } : undefined;
  }

  /** A hint of a deleted bucket loses its values, but keeps its dots, or the owners' clocks would keep gaps. */
  restoredRecord(name: string, value: Uint8Array | undefined): Uint8Array | undefined {
    if (value === undefined || !name.startsWith(HINTS)) return value;
    if (this.contribution.keepsHintsOf(parseHintKey(name).key)) return value;
    const { writes, ...header } = decodeHint(value);
    const container = { ...writes.container, siblings: [] };
    return Uint8Array.from(encodeHint({ ...header, writes: { ...writes, container } }));
  }

  /** Whether the folder gets the partition. The node may own one that its backup lacks. */
  holds(partition: Partition): boolean {
    return this.check.clockOf(partition).length > 0 || this.plan.owns(this.folder.identity.node, partition);
  }

  async finish(): Promise<void> {
    requireComplete(this.folder.source, this.check, this.folder);
    this.target.putMeta(this.plan.changes.get(this.folder.identity.node) ?? []);
    await this.target.flush();
  }
}
