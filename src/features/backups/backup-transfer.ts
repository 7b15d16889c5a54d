import { DecodeError } from '../../core/bytes.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { MetaChange } from '../../platform/contracts/store-change.ts';
import { pack } from '../../platform/encoding/message-pack.ts';
import { CatchUp } from '../../replication/membership/joining/catch-up.ts';
import type { Checksum32, StateTable } from '../../storage/devices.ts';
import { BACKUP, storedIdentity } from '../../storage/folder-format/identity.ts';
import { BackupReader, damagedBackup, type VerifiedEntry } from './backup-reader.ts';
import {
  type BackupMetadata,
  type BackupTotals,
  brokenOff,
  decodeMetadata,
  encodeMetadata,
  endOf,
  framesIn,
} from './backup-stream.ts';
import { BackupTable, BackupVerifier } from './backup-table.ts';
import type { FoundBackup } from './restored-cluster.ts';

/** Awaited after each step, with the objects so far. It may report progress, yield, or abort by throwing. */
export type Step = (objects: number) => Promise<void>;

/** A node's data in a table that is not marked as a backup yet. */
export interface ReceivedCopy {
  readonly state: StateTable;
  readonly table: BackupTable;
  readonly checksum32: Checksum32;
  readonly metadata: BackupMetadata;
  /** The other records that make it a backup. A table with only some of them would pass for a data folder. */
  readonly marks: readonly MetaChange[];
}

/** Writes a node's stream to an empty table. Errors: FatalError. */
export async function receiveCopy(
  chunks: AsyncIterable<Uint8Array>,
  state: StateTable,
  checksum32: Checksum32,
  step: Step,
): Promise<ReceivedCopy> {
  const table = new BackupTable(state, checksum32);
  const marks = await received(chunks, table, checksum32, step);
  await table.flush();
  const metadata = decodeMetadata(marks.find(({ key }) => key === BACKUP)?.value ?? new Uint8Array(0));
  return { state, table, checksum32, metadata, marks: marks.filter(({ key }) => key !== BACKUP) };
}

/** Verifies the copy, and only then marks it as a backup. Errors: FatalError. */
export async function sealCopy(copy: ReceivedCopy, step: Step): Promise<BackupMetadata & BackupTotals> {
  const { objects, highestGrant } = await readThrough(BackupReader.ofTable(copy.state, copy.checksum32), step);
  const metadata = { ...copy.metadata, objects, highestGrant };
  copy.table.putMeta([...copy.marks, { key: BACKUP, value: encodeMetadata(metadata) }]);
  await copy.table.flush();
  return metadata;
}

/** Returns the final records of a complete stream, which are not written yet. */
async function received(
  chunks: AsyncIterable<Uint8Array>,
  table: BackupTable,
  checksum32: Checksum32,
  step: Step,
): Promise<readonly MetaChange[]> {
  let objects = 0;
  try {
    for await (const records of framesIn(chunks, checksum32)) {
      const end = endOf(records);
      if (end !== undefined) return end;
      await table.take(records);
      for (const { kind } of records) objects += Number(kind === 'object');
      await step(objects);
    }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new FatalError(`the copy has arrived damaged: ${error.message}`, 1, { cause: error });
  }
  throw brokenOff('the connection was closed');
}

/** Undefined if the copy is not a backup. Errors: FatalError (2), for one that this release cannot read. */
export function foundBackup(source: BackupReader): FoundBackup | undefined {
  const mark = source.meta(BACKUP);
  const identity = storedIdentity(source);
  if (mark === undefined || identity === undefined || RESTORED.equals(mark)) return undefined;
  const metadata = decodeMetadata(mark);
  // A folder from `restore --new-cluster` keeps the mark of its backup. Its new cluster id shows that it is not one.
  const { clusterId = metadata.state.clusterId } = identity;
  return clusterId === metadata.state.clusterId ? { identity, metadata } : undefined;
}

/** Replaces the metadata in the mark of a restored folder. A node only checks that there is a mark. */
const RESTORED = pack('restored');

/** Copies a backup to an empty table, and verifies every record on the way. Errors: FatalError, if it is damaged. */
export async function restoreBackup(
  source: BackupReader,
  backup: FoundBackup,
  state: StateTable,
  checksum32: Checksum32,
  step: Step,
): Promise<void> {
  const table = new BackupTable(state, checksum32);
  requireComplete(source, await readThrough(source, step, (entries) => table.takeEntries(entries)), backup);
  table.putMeta([{ key: BACKUP, value: RESTORED }, CatchUp.ofBackup(backup.metadata.copiedIn)]);
  await table.flush();
}

/** Compares the totals of reading the backup with its metadata. Errors: FatalError, if objects are missing. */
export function requireComplete({ name }: BackupReader, { objects }: BackupTotals, { metadata }: FoundBackup): void {
  if (objects !== metadata.objects)
    throw damagedBackup(name, `it has ${objects} objects, expected ${metadata.objects}`);
}

/** Verifies every record, and counts. Errors: FatalError. */
export async function readThrough(
  source: BackupReader,
  step: Step,
  take: (entries: readonly VerifiedEntry[]) => Promise<void> = () => Promise.resolve(),
): Promise<BackupTotals> {
  const check = new BackupVerifier(source.name);
  for (const entries of source.entries()) {
    await take(entries.filter((entry) => check.take(entry)));
    await step(check.objects);
  }
  return check;
}
