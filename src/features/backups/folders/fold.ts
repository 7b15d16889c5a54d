import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { CatchUp } from '../../../replication/membership/joining/catch-up.ts';
import { foundersRecord } from '../../../replication/membership/joining/data-folder.ts';
import { BackupReader } from '../backup-reader.ts';
import type { ReceivedCopy, Step } from '../backup-transfer.ts';
import { backupMetadataOf } from '../changes/metadata-history.ts';
import { ChainCursor } from './chain-cursor.ts';
import { ReplayLayer } from './replay-layer.ts';

/**
 * Brings the copy of a node to a cut, in place. `chain` has the node's changes from before the copy began, until after
 * the cut. The copy must have been complete before the cut. Errors: FatalError, if a file is damaged.
 */
export async function foldChanges(
  copy: ReceivedCopy,
  chain: string,
  { timestamp, takenMs }: { readonly timestamp: Timestamp; readonly takenMs: number },
  step: Step,
): Promise<ReceivedCopy> {
  const cursor = new ChainCursor(chain, copy.checksum32);
  try {
    const node = await cursor.advance(ReplayLayer.into(copy), { kind: 'cut', timestamp }, step);
    const metadata = { ...backupMetadataOf(node.metadata, takenMs), gaps: copy.metadata.gaps, cut: timestamp };
    const folded = BackupReader.ofTable(copy.state, copy.checksum32);
    const unchanged = copy.marks.filter(({ key }) => folded.meta(key) === undefined);
    const atCut = [foundersRecord(metadata.state.members), CatchUp.ofBackup(metadata.copiedIn)];
    const marks = [...unchanged.filter(({ key }) => !atCut.some((one) => one.key === key)), ...atCut];
    return { ...copy, metadata, marks };
  } finally {
    await cursor.close();
  }
}
