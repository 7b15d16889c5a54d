import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { KeyRange } from '../../core/key-range.ts';
import { formatList } from '../../core/lists.ts';
import { BackupReader, damagedBackup, named } from '../../features/backups/backup-reader.ts';
import { latestStateOf } from '../../features/backups/restored-cluster.ts';
import { isoDate } from '../../platform/encoding/date-text.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { storedIdentity } from '../../storage/folder-format/identity.ts';
import { StateFileReader } from '../../storage/state/pages/state-file-reader.ts';
import { makeStateFolders } from '../../storage/state/state-folders.ts';
import { membersWithData } from '../backup/backup-coverage.ts';
import { type OpenBackup, openBackup, type ReadableBackup, stateFileOf } from '../backup/open-backups.ts';
import { interruptible, type TrackProgress } from '../interruptible.ts';
import { say } from '../terminal.ts';
import { baseOf, blocksOf, covers, type ReadBlock } from './chain-files.ts';
import { isIn } from './chain-summary.ts';
import { layered } from './layered-entries.ts';
import type { Moments, NodeStretch } from './moments.ts';
import { ReplayLayer } from './replay-layer.ts';

/**
 * Makes a backup of each node for a moment: its base, under a temporary table with the changes up to then. Moments must
 * be opened in the order of time. Each change is read once.
 */
export class Replay {
  private readonly chains = new Map<string, ChainReplay>();

  /** With `range`, the backups are right only for its keys. */
  constructor(
    private readonly moments: Moments,
    private readonly checksum32: Checksum32,
    private readonly range?: KeyRange,
  ) {}

  /**
   * Default: the latest moment. The backups' totals are unknown, and 0.
   * Errors: FatalError (9), if it is not covered; FatalError, if a file is damaged.
   */
  async open(wantedMs?: number): Promise<readonly ReadableBackup[]> {
    const { atMs, copies } = this.moments.require(wantedMs);
    const backups: ReadableBackup[] = [];
    let errorMs = 0;
    await interruptible(async (_, track) => {
      for (const copy of copies) {
        const chain = await this.chainOf(copy);
        errorMs = Math.max(errorMs, await chain.advance(copy, atMs, track));
        const metadata = { ...copy.metadata, takenMs: atMs, objects: 0, highestGrant: 0 };
        const identity = storedIdentity(chain.source) ?? chain.base.identity;
        backups.push({ identity, metadata, source: chain.source, isMoment: true });
      }
    });
    say(`reading ${isoDate(atMs)}, to within ${Math.ceil(errorMs)} ms`);
    const members = membersWithData(latestStateOf(copies).members).map(({ id }) => id);
    const absent = members.filter((id) => !copies.some(({ identity }) => identity.node === id));
    if (absent.length > 0)
      say(`warning: this moment lacks ${formatList(absent)}: writes with w=1, or with a fallback, may be missing`);
    return backups;
  }

  async close(): Promise<void> {
    for (const chain of this.chains.values()) await chain.close();
  }

  private async chainOf({ chain: folder }: NodeStretch): Promise<ChainReplay> {
    const { chains, checksum32, range } = this;
    const chain =
      chains.get(folder) ?? new ChainReplay(folder, await openBackup(baseOf(folder), checksum32), checksum32, range);
    chains.set(folder, chain);
    return chain;
  }
}

class ChainReplay {
  /** The node at the latest moment to which this has advanced. */
  source: BackupReader;
  private readonly layers: StateFileReader[] = [];
  private readonly blocks: AsyncGenerator<ReadBlock, void>;
  /** What that moment has left of its block. */
  private rest: ReadBlock | undefined;

  constructor(
    private readonly folder: string,
    readonly base: OpenBackup,
    private readonly checksum32: Checksum32,
    private readonly range: KeyRange | undefined,
  ) {
    this.source = base.source;
    this.blocks = blocksOf(folder, checksum32);
  }

  /** Returns the error of the time, in ms. */
  async advance({ identity, bytes }: NodeStretch, atMs: number, track: TrackProgress): Promise<number> {
    const temporary = await mkdtemp(join(tmpdir(), 'quorate-'));
    const step = track(`${identity.node}: bytes of changes read`, bytes);
    try {
      const errorMs = await makeStateFolders([temporary], async ([state]) => {
        if (state === undefined) return 0;
        return this.fill(new ReplayLayer(state, this.source, this.checksum32, this.range), atMs, step);
      });
      // The file is read after its removal, so that not even a killed process leaves it behind.
      const layer = StateFileReader.open(stateFileOf(temporary));
      this.layers.push(layer);
      this.source = new BackupReader(layered(layer, this.source.stored), this.checksum32, `the backup ${this.folder}`);
      return errorMs;
    } finally {
      await rm(temporary, { recursive: true, force: true });
    }
  }

  async close(): Promise<void> {
    await this.blocks.return();
    for (const one of [this.base, ...this.layers]) one.close();
  }

  private async fill(layer: ReplayLayer, atMs: number, step: (done: number) => Promise<void>): Promise<number> {
    for (let block = this.rest ?? (await this.nextBlock()); ; block = await this.nextBlock()) {
      const { entry, changes } = block;
      const isLast = covers(entry) && isIn(entry, atMs);
      const count = isLast ? changes.findLastIndex(({ ms }) => entry.startMs + ms <= atMs) + 1 : changes.length;
      for (const { change } of changes.slice(0, count)) if (change.kind !== 'delete-request') layer.take(change);
      if (isLast) {
        this.rest = { entry, changes: changes.slice(count) };
        await layer.finish();
        return entry.errorMs;
      }
      await layer.flushIfFull();
      if (count > 0) await step(entry.changesEnd);
    }
  }

  private async nextBlock(): Promise<ReadBlock> {
    const { value } = await this.blocks.next().catch((error: unknown) => Promise.reject(named(this.folder, error)));
    if (value === undefined) throw damagedBackup(this.folder, 'it has become shorter');
    return value;
  }
}
