/**
 * A moment is named by the follower's clock, but ends at one timestamp on all nodes: the highest that any had recorded
 * by then. So it has all that they had then, and no effect without its cause (rule backups-are-cuts). Times alone would
 * not do, since each has an error. Timestamps alone would not either: they need not be near the time.
 */
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { Checksum32 } from '../../../storage/devices.ts';
import { damagedBackup, named } from '../backup-reader.ts';
import type { ReplayEnd } from './chain-cursor.ts';
import { blocksOf } from './chain-files.ts';
import type { NodeStretch } from './moments.ts';
import { isIn } from './stretches.ts';

export interface Cut {
  readonly end: ReplayEnd;
  /** For each node, the stretch in which it ends. */
  readonly copies: readonly NodeStretch[];
}

/** `copies`: the stretches that have the moment. Errors: FatalError, if a file is damaged. */
export async function cutAt(atMs: number, copies: readonly NodeStretch[], checksum32: Checksum32): Promise<Cut> {
  let highest = 0;
  for (const copy of copies) {
    if (copy.timestamps === undefined) return { end: { kind: 'time', atMs }, copies };
    const recorded = await recordedBy(atMs, copy, copy.timestamps.first, checksum32).catch((error: unknown) =>
      Promise.reject(named(copy.chain, error)),
    );
    highest = Math.max(highest, recorded);
  }
  const timestamp = highest as Timestamp;
  return { end: { kind: 'cut', timestamp }, copies: copies.map((copy) => stretchWith(timestamp, copy)) };
}

async function recordedBy(atMs: number, { chain, start }: NodeStretch, first: Timestamp, checksum32: Checksum32) {
  let before = first;
  for await (const { entry, read } of blocksOf(chain, checksum32, start)) {
    if (isIn(entry, atMs)) return (await read()).findLast(({ ms }) => entry.startMs + ms <= atMs)?.timestamp ?? before;
    before = entry.timestamp ?? before;
  }
  throw damagedBackup(chain, 'it has become shorter');
}

function stretchWith(timestamp: Timestamp, first: NodeStretch): NodeStretch {
  let stretch = first;
  while (stretch.next !== undefined && (stretch.timestamps?.last ?? 0) <= timestamp) stretch = stretch.next;
  return stretch;
}
