import { setTimeout } from 'node:timers/promises';
import { timestampMs } from '../../../core/causality/timestamp.ts';
import { nodeId } from '../../../core/ids.ts';
import { FatalError } from '../../../platform/contracts/errors.ts';
import { isoDate } from '../../../platform/encoding/date-text.ts';
import { votesOf } from '../changes/votes.ts';
import { type DescribedCopy, ofCurrentMembers } from '../restored-cluster.ts';
import { type Description, type FolderReader, isOfItsNode, type NodeChain } from './follower-folder.ts';
import { isIn, type Span, type Stretch } from './stretches.ts';

export interface NodeStretch extends Stretch, Pick<DescribedCopy, 'identity'> {
  readonly chain: string;
  /** The node's next stretch, if that has timestamps, and follows without a gap. It may be in the next chain. */
  readonly next: NodeStretch | undefined;
  /** The last timestamp of those stretches, in ms. */
  readonly reachMs: number;
}

interface CoveredMoment {
  readonly atMs: number;
  readonly copies: readonly NodeStretch[];
}

/** A follower that runs is behind by less than this. */
export const FRESH_MS = 10_000;
/** Once a majority is there, the other nodes get this long to arrive. */
export const NEXT_POLL_MS = 2500;
const REREAD_MS = 250;
const INCOMPLETE = 9;

/** The moments that a follower's folder covers: those for which it has every write that a majority had acknowledged. */
export class Moments {
  /** Why chains end early. */
  readonly damage: readonly string[];
  /** Those of each node in the order in which they were recorded. */
  private readonly stretches: readonly NodeStretch[];
  /** The times at which the coverage can change, in order. */
  private readonly bounds: readonly number[];
  /** The newest moment that can be restored. */
  readonly latestMs: number | undefined;
  private allSpans: readonly Span[] | undefined;

  private constructor(
    readonly folder: string,
    readonly description: Description,
    /** The next reading of the folder changes their summaries. */
    readonly chains: readonly NodeChain[],
    /** When the reading began. */
    readonly readMs: number,
    private readonly wantedMs: number,
  ) {
    this.damage = chains.flatMap(({ summary }) => summary.damage ?? []);
    this.stretches = linked(chains.filter(isOfItsNode));
    this.bounds = boundsOf(this.stretches);
    this.latestMs = this.findLatest();
  }

  /** Waits if a running follower is about to cover `wantedMs`. Errors: FatalError. */
  static async read(reader: FolderReader, wantedMs = 0): Promise<Moments> {
    for (const endMs = Date.now() + FRESH_MS; ; await setTimeout(REREAD_MS)) {
      const startMs = Date.now();
      const { description, chains } = await reader.read();
      const moments = new Moments(reader.folder, description, chains, startMs, wantedMs);
      if (wantedMs > startMs || startMs >= endMs || !moments.isAboutToCover(wantedMs)) return moments;
    }
  }

  /** In order, with gaps between them. */
  get spans(): readonly Span[] {
    if (this.allSpans !== undefined) return this.allSpans;
    const spans: Span[] = [];
    for (const [index, toMs] of this.bounds.entries()) {
      const fromMs = this.bounds[index - 1];
      if (fromMs === undefined || this.copiesAt(toMs) === undefined) continue;
      spans.push({ fromMs: spans.at(-1)?.toMs === fromMs ? (spans.pop()?.fromMs ?? fromMs) : fromMs, toMs });
    }
    this.allSpans = spans;
    return spans;
  }

  /** Whether a follower has covered the last seconds. */
  get isCurrent(): boolean {
    return (this.latestMs ?? 0) > this.readMs - FRESH_MS;
  }

  /** The stretches that end after a moment. */
  after(atMs: number): readonly NodeStretch[] {
    return this.stretches.filter(({ toMs }) => toMs > atMs);
  }

  /** The nodes' copies of a moment; by default, of the latest. Errors: FatalError (9), if it is not covered. */
  require(atMs?: number): CoveredMoment {
    if (atMs === undefined) return this.requireLatest();
    const copies = this.copiesAt(atMs);
    if (copies !== undefined) return { atMs, copies };
    const before = this.spans.findLast(({ toMs }) => toMs < atMs);
    const after = this.spans.find(({ fromMs }) => fromMs >= atMs);
    const nearest = [before && lastMomentOf(before), after && firstMomentOf(after)].flatMap((one) => one ?? []);
    const advice = nearest.length === 0 ? 'It covers none yet' : `The nearest that it covers: ${nearest.join(' and ')}`;
    throw new FatalError(`${this.folder} does not cover ${isoDate(atMs)}. ${advice}`, INCOMPLETE);
  }

  /** If the reading has waited for a moment, more nodes may have that than the very latest. */
  private requireLatest(): CoveredMoment {
    const { latestMs = Number.NaN, wantedMs } = this;
    for (const atMs of [Math.min(wantedMs, latestMs), latestMs]) {
      const copies = this.latestCopiesAt(atMs);
      if (copies !== undefined) return { atMs, copies };
    }
    throw new FatalError(`${this.folder} covers no moment yet`, INCOMPLETE);
  }

  /** After the follower's clock was set back, the stretches of nodes that it has not heard since have later times. */
  private findLatest(): number | undefined {
    const ends = [...this.nodeEnds.values()];
    const fresh = ends.filter((toMs) => Math.abs(toMs - this.readMs) < FRESH_MS);
    const endMs = Math.max(...(fresh.length > 0 ? fresh : ends));
    return this.bounds.map(Math.floor).findLast((atMs) => atMs <= endMs && this.latestCopiesAt(atMs) !== undefined);
  }

  /** For each node, the end of the stretch that was recorded last. */
  private get nodeEnds(): ReadonlyMap<string, number> {
    return new Map(this.stretches.map(({ identity, toMs }) => [identity.node, toMs]));
  }

  private isAboutToCover(atMs: number): boolean {
    if ((this.latestMs ?? 0) < atMs && this.isCurrent) return true;
    const there = new Set<string>(reaching(this.stretchesAt(atMs), atMs).map(({ identity }) => identity.node));
    return [...this.nodeEnds].some(
      ([node, toMs]) => !there.has(node) && Math.max(this.readMs, toMs) < Math.min(toMs, atMs) + NEXT_POLL_MS,
    );
  }

  private stretchesAt(atMs: number): readonly NodeStretch[] {
    return this.stretches.filter((stretch) => isIn(stretch, atMs));
  }

  private copiesAt(atMs: number): readonly NodeStretch[] | undefined {
    const all = this.stretchesAt(atMs);
    // The follower's clock was set back, so this time names two moments.
    return lastOfEachNode(all).length < all.length ? undefined : covering(all, atMs);
  }

  /** Of two moments with this time, the later one. */
  private latestCopiesAt(atMs: number): readonly NodeStretch[] | undefined {
    return covering(lastOfEachNode(this.stretchesAt(atMs)), atMs);
  }
}

const lastOfEachNode = (stretches: readonly NodeStretch[]): readonly NodeStretch[] => [
  ...new Map(stretches.map((stretch) => [stretch.identity.node, stretch])).values(),
];

/** Undefined unless they have every write that a majority had acknowledged. */
function covering(stretches: readonly NodeStretch[], atMs: number): readonly NodeStretch[] | undefined {
  const copies = ofCurrentMembers(reaching(stretches, atMs));
  return copies.length > 0 && votesOf(copies).every((votes) => votes > 0) ? copies : undefined;
}

export const firstMomentOf = ({ fromMs }: Span): string => isoDate(Math.floor(fromMs) + 1);
export const lastMomentOf = ({ toMs }: Span): string => isoDate(Math.floor(toMs));

/** Leaves out the nodes whose changes may end before the moment's cut, as just before a crash. */
function reaching(stretches: readonly NodeStretch[], atMs: number): readonly NodeStretch[] {
  const leadMs = Math.max(...stretches.map(({ timestamps }) => timestamps?.leadMs ?? Number.NEGATIVE_INFINITY));
  return stretches.filter(({ reachMs }) => atMs <= reachMs - leadMs);
}

function linked(chains: readonly NodeChain[]): readonly NodeStretch[] {
  const all: NodeStretch[] = [];
  for (const { node, summary } of chains.toReversed()) {
    for (const stretch of summary.stretches.toReversed()) {
      const later = all.at(-1);
      const next =
        later?.identity.node === node && later.fromMs === stretch.toMs && later.timestamps ? later : undefined;
      const reachMs = stretch.timestamps ? (next?.reachMs ?? timestampMs(stretch.timestamps.last)) : Infinity;
      all.push({ ...stretch, identity: { node: nodeId(node) }, chain: summary.folder, next, reachMs });
    }
  }
  return all.reverse();
}

function boundsOf(stretches: readonly NodeStretch[]): readonly number[] {
  const bounds = new Set(stretches.flatMap(({ fromMs, toMs }) => [fromMs, toMs]));
  for (const reachMs of new Set(stretches.map((stretch) => stretch.reachMs))) {
    for (const stretch of stretches) {
      const lastMs = reachMs - (stretch.timestamps?.leadMs ?? Number.NaN);
      if (isIn(stretch, lastMs)) bounds.add(lastMs);
    }
  }
  return [...bounds].sort((a, b) => a - b);
}
