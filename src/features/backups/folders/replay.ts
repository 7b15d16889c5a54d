import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ClusterAccess, withoutRevoked } from '../../../core/cluster/access.ts';
import { invariant } from '../../../core/invariant.ts';
import { type KeyRange, keyRange } from '../../../core/key-range.ts';
import { RECORDS_BUCKET } from '../../../core/ring/record-keys.ts';
import type { Checksum32 } from '../../../storage/devices.ts';
import { storedIdentity } from '../../../storage/folder-format/identity.ts';
import { StateFileReader } from '../../../storage/state/pages/state-file-reader.ts';
import { makeStateFolders } from '../../../storage/state/state-folders.ts';
import { BackupReader } from '../backup-reader.ts';
import type { Step } from '../backup-transfer.ts';
import { backupMetadataOf } from '../changes/metadata-history.ts';
import { ChainCursor, type ReplayEnd, type ReplayedNode } from './chain-cursor.ts';
import { baseOf } from './chain-files.ts';
import { cutAt } from './cut.ts';
import { layered } from './layered-entries.ts';
import type { Moments } from './moments.ts';
import { type OpenBackup, openBackup, type ReadableBackup, stateFileOf } from './open-backups.ts';
import { ReplayLayer } from './replay-layer.ts';

export interface Moment {
  readonly atMs: number;
  /** It has what the nodes had this long before, and nothing that they got more than this later. */
  readonly errorMs: number;
  /** Their totals are unknown, and 0. */
  readonly backups: readonly ReadableBackup[];
}

/** Returns a step that gets the bytes of a node's changes that were read so far. */
export type TrackReplay = (node: string, bytes: number) => Step;

/**
 * Makes a backup of each node for a moment: its base, under a temporary table with the changes up to then. Moments must
 * be opened in the order of time. Each change is read once.
 */
export class Replay {
  private readonly chains = new Map<string, ChainReplay>();
  private readonly latestAccess: ClusterAccess | undefined;
  private readonly ranges: readonly KeyRange[] | undefined;

  /** With `ranges`, the backups are right only for their keys. */
  constructor(
    private readonly moments: Moments,
    private readonly checksum32: Checksum32,
    ranges?: readonly KeyRange[],
  ) {
    // The records of transactions decide what their locked keys have.
    this.ranges = ranges && [...ranges, keyRange(RECORDS_BUCKET, {})];
    const indexOf = ({ summary }: Moments['chains'][number]): number => summary.outline?.appliedIndex ?? -1;
    const latest = moments.chains.toSorted((a, b) => indexOf(a) - indexOf(b)).at(-1);
    this.latestAccess = latest?.summary.metadata?.state.access;
  }

  /** Default: the latest moment. Errors: FatalError (9), if it is not covered; FatalError, if a file is damaged. */
  async open(wantedMs: number | undefined, track: TrackReplay): Promise<Moment> {
    const { moments, checksum32, latestAccess } = this;
    const { atMs, copies: covering } = moments.require(wantedMs);
    const { end, copies } = await cutAt(atMs, covering, checksum32);
    const cut = end.kind === 'cut' ? end.timestamp : undefined;
    const backups: ReadableBackup[] = [];
    let errorMs = 0;
    for (const copy of copies) {
      const chain = await this.chainOf(copy.chain);
      const node = await chain.advance(end, track(copy.identity.node, copy.end.changesEnd));
      errorMs = Math.max(errorMs, node.errorMs + Math.max(0, node.latestMs - atMs));
      const { access } = node.metadata.state;
      const state = {
        ...node.metadata.state,
        access: withoutRevoked(access, latestAccess ?? access),
        follower: moments.description.follower,
      };
      const metadata = { ...backupMetadataOf({ ...node.metadata, state }, atMs), cut, objects: 0, highestGrant: 0 };
      const identity = storedIdentity(chain.source) ?? chain.base.identity;
      backups.push({ identity, metadata, source: chain.source, isMoment: true });
    }
    return { atMs, errorMs, backups };
  }

  async close(): Promise<void> {
    for (const chain of this.chains.values()) await chain.close();
  }

  private async chainOf(folder: string): Promise<ChainReplay> {
    const { chains, checksum32, ranges } = this;
    const chain =
      chains.get(folder) ?? new ChainReplay(folder, await openBackup(baseOf(folder), checksum32), checksum32, ranges);
    chains.set(folder, chain);
    return chain;
  }
}

class ChainReplay {
  /** The node at the latest moment to which this has advanced. */
  source: BackupReader;
  private readonly layers: StateFileReader[] = [];
  private readonly cursor: ChainCursor;

  constructor(
    private readonly folder: string,
    readonly base: OpenBackup,
    private readonly checksum32: Checksum32,
    private readonly ranges: readonly KeyRange[] | undefined,
  ) {
    this.source = base.source;
    this.cursor = new ChainCursor(folder, checksum32);
  }

  async advance(end: ReplayEnd, step: Step): Promise<ReplayedNode> {
    const temporary = await mkdtemp(join(tmpdir(), 'quorate-'));
    try {
      const node = await makeStateFolders([temporary], ([state]) => {
        invariant(state !== undefined, 'a table for each folder');
        return this.cursor.advance(ReplayLayer.over(this.source, state, this.checksum32, this.ranges), end, step);
      });
      // The file is read after its removal, so that not even a killed process leaves it behind.
      const layer = StateFileReader.open(stateFileOf(temporary));
      this.layers.push(layer);
      this.source = new BackupReader(layered(layer, this.source.stored), this.checksum32, `the backup ${this.folder}`);
      return node;
    } finally {
      await rm(temporary, { recursive: true, force: true });
    }
  }

  async close(): Promise<void> {
    await this.cursor.close();
    for (const one of [this.base, ...this.layers]) one.close();
  }
}
