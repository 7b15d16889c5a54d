import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { nodeId } from '../../core/ids.ts';
import { named } from '../../features/backups/backup-reader.ts';
import { votesOf } from '../../features/backups/changes/votes.ts';
import type { DescribedCopy } from '../../features/backups/restored-cluster.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { isoDate } from '../../platform/encoding/date-text.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { ofCurrentMembers } from '../backup/backup-coverage.ts';
import { EXIT } from '../exit-codes.ts';
import { say } from '../terminal.ts';
import { isIn, type Span, type Stretch, summarize } from './chain-summary.ts';
import { chainsIn, describeFolder, nodesIn } from './follower-folder.ts';

export type NodeStretch = Stretch & DescribedCopy;

/** A follower that runs is behind by less than this. */
const FRESH_MS = 10_000;
/** Once a majority is there, the other nodes get this long to arrive. */
const NEXT_POLL_MS = 2500;
const REREAD_MS = 250;

/** The moments that a follower's folder covers: those for which it has every write that a majority had acknowledged. */
export class Moments {
  /** In order, with gaps between them. */
  readonly spans: Span[] = [];

  private constructor(
    readonly folder: string,
    /** When the reading began. */
    readonly readMs: number,
    private readonly stretches: readonly NodeStretch[],
  ) {
    const bounds = [...new Set(stretches.flatMap(({ fromMs, toMs }) => [fromMs, toMs]))].sort((a, b) => a - b);
    for (const [index, toMs] of bounds.entries()) {
      const [fromMs, last] = [bounds[index - 1], this.spans.at(-1)];
      if (fromMs === undefined || this.copiesAt(toMs) === undefined) continue;
      if (last?.toMs === fromMs) last.toMs = toMs;
      else this.spans.push({ fromMs, toMs });
    }
  }

  /** Reports damage. Waits if a running follower is about to cover `wantedMs`. Errors: FatalError. */
  static async read(folder: string, checksum32: Checksum32, wantedMs = 0): Promise<Moments> {
    for (const endMs = Date.now() + FRESH_MS; ; await setTimeout(REREAD_MS)) {
      const startMs = Date.now();
      const { stretches, damage } = await chainsOf(folder, checksum32).catch((error: unknown) => {
        throw named(folder, error);
      });
      const moments = new Moments(folder, startMs, stretches);
      const { latestMs = 0 } = moments;
      const nodeEnds = new Map(stretches.map(({ identity, toMs }) => [identity.node, toMs])).values();
      const isComing =
        (latestMs < wantedMs && startMs < latestMs + FRESH_MS) ||
        [...nodeEnds].some((toMs) => toMs < wantedMs && startMs < toMs + NEXT_POLL_MS);
      if (isComing && wantedMs <= startMs && startMs < endMs) continue;
      for (const text of damage) say(`${text}. The moments after that place are lost for its node`);
      return moments;
    }
  }

  get latestMs(): number | undefined {
    const last = this.spans.at(-1);
    return last && Math.floor(last.toMs);
  }

  /** Whether every moment from this one on is covered, and the follower still runs. */
  isCurrentSince(atMs: number): boolean {
    const last = this.spans.at(-1);
    return last !== undefined && last.fromMs < atMs && last.toMs > this.readMs - FRESH_MS;
  }

  /** The stretches that end after a moment. */
  after(atMs: number): readonly NodeStretch[] {
    return this.stretches.filter(({ toMs }) => toMs > atMs);
  }

  /** The nodes' copies of a moment; by default, of the latest. Errors: FatalError (9), if it is not covered. */
  require(atMs = this.latestMs): { readonly atMs: number; readonly copies: readonly NodeStretch[] } {
    if (atMs === undefined) throw new FatalError(`${this.folder} covers no moment yet`, EXIT.incomplete);
    const copies = this.copiesAt(atMs);
    if (copies !== undefined) return { atMs, copies };
    const before = this.spans.findLast(({ toMs }) => toMs < atMs);
    const after = this.spans.find(({ fromMs }) => fromMs >= atMs);
    const nearest = [before && lastMomentOf(before), after && firstMomentOf(after)].flatMap((one) => one ?? []);
    const advice = nearest.length === 0 ? 'It covers none yet' : `The nearest that it covers: ${nearest.join(' and ')}`;
    throw new FatalError(`${this.folder} does not cover ${isoDate(atMs)}. ${advice}`, EXIT.incomplete);
  }

  private copiesAt(atMs: number): readonly NodeStretch[] | undefined {
    const all = this.stretches.filter((stretch) => isIn(stretch, atMs));
    // The follower's clock was set back, so this time names two moments.
    if (new Set(all.map(({ identity }) => identity.node)).size < all.length) return undefined;
    const copies = ofCurrentMembers(all);
    return copies.length > 0 && votesOf(copies).every((votes) => votes > 0) ? copies : undefined;
  }
}

export const firstMomentOf = ({ fromMs }: Span): string => isoDate(Math.floor(fromMs) + 1);
export const lastMomentOf = ({ toMs }: Span): string => isoDate(Math.floor(toMs));

async function chainsOf(folder: string, checksum32: Checksum32) {
  await describeFolder(folder);
  const found = { stretches: [] as NodeStretch[], damage: [] as string[] };
  for (const node of await nodesIn(folder)) {
    for (const chain of await chainsIn(join(folder, node))) {
      const { stretches, damage } = await summarize(chain, checksum32);
      for (const stretch of stretches) found.stretches.push({ ...stretch, identity: { node: nodeId(node) } });
      if (damage !== undefined) found.damage.push(damage);
    }
  }
  return found;
}
