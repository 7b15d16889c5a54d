/**
 * Finds the partitions in which the folder may lack a write that a majority has acknowledged.
 *
 * Positions show whether a node has a gap: a chain has none, and a new chain repeats blocks of the one before, unless
 * the node has lost its backlog. Times only show whether the gaps of different nodes coincide.
 */
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { type Partition, partition as partitionAt } from '../../core/ids.ts';
import { type Entry, entriesOf, isMissing } from '../../features/backups/folders/chain-files.ts';
import type { ChainSummary } from '../../features/backups/folders/chain-summary.ts';
import { isOfItsNode, type NodeChain } from '../../features/backups/folders/follower-folder.ts';
import type { Span, Stretch } from '../../features/backups/folders/stretches.ts';
import type { Checksum32 } from '../../storage/devices.ts';

/** By node. */
export type Gaps = ReadonlyMap<string, readonly Span[]>;

/** The owners do not store a write at the same time. */
const SPREAD_MS = 500;

/** A node whose blocks end before `freshMs` has a gap from there on. Errors: FatalError, if a timeline is damaged. */
export async function gapsIn(chains: readonly NodeChain[], freshMs: number, checksum32: Checksum32): Promise<Gaps> {
  const gaps = new Map<string, Span[]>();
  const lasts = new Map<string, Entry>();
  for (const { node, summary } of chains.filter(isOfItsNode)) {
    const { first, isContinued } = await headOf(summary, lasts.get(node), checksum32);
    if (first === undefined || summary.last === undefined) continue;
    const endMs = lasts.get(node)?.toMs ?? Number.NEGATIVE_INFINITY;
    const gap = { fromMs: Math.min(endMs, first.fromMs), toMs: Math.max(endMs, first.fromMs) };
    gaps.set(node, [...(gaps.get(node) ?? []), ...(isContinued ? [] : [gap])]);
    lasts.set(node, summary.last);
  }
  for (const [node, { toMs }] of lasts) if (toMs < freshMs) gaps.get(node)?.push({ fromMs: toMs, toMs: Infinity });
  return gaps;
}

/** `last`: the end of the chain before. That goes on until this one has its base. */
async function headOf({ folder }: ChainSummary, last: Entry | undefined, checksum32: Checksum32) {
  let first: Entry | undefined;
  try {
    for await (const entry of entriesOf(folder, checksum32)) {
      first ??= entry;
      if (last === undefined || entry.hasBase) break;
      if (entry.position === last.position || (entry.run === last.run && entry.nodeMs <= last.nodeMs))
        return { first, isContinued: true };
    }
  } catch (error) {
    if (first === undefined && !isMissing(error)) throw error;
  }
  return { first, isContinued: false };
}

type Period = Pick<Stretch, 'fromMs' | 'toMs' | 'metadata'>;

/** Those of which a majority of the owners had a gap at one time since `sinceMs`. `stretches` tell the owners. */
export function partitionsWithGaps(gaps: Gaps, stretches: readonly Period[], sinceMs: number): ReadonlySet<Partition> {
  const later = new Map([...gaps].map(([node, spans]) => [node, spans.filter(({ toMs }) => toMs > sinceMs)]));
  const beginnings = [...[...later.values()].flat(), ...stretches].map(({ fromMs }) => Math.max(fromMs, sinceMs));
  const found = new Set<Partition>();
  for (const atMs of new Set(beginnings)) {
    const hasGap = (node: string): boolean =>
      later.get(node)?.some(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs + SPREAD_MS) ?? true;
    for (const { members, ownership } of statesAt(stretches, atMs)) {
      const lacking = new Set(members.filter(({ id }) => hasGap(id)).map(({ number }) => number));
      for (const [index, { owners }] of lacking.size === 0 ? [] : ownership.entries())
        if (2 * owners.filter((owner) => lacking.has(owner)).length > owners.length) found.add(partitionAt(index));
    }
  }
  return found;
}

/** If no node is covered at that time, the last state before it. */
function statesAt(stretches: readonly Period[], atMs: number): readonly ClusterState[] {
  const begun = stretches.filter(({ fromMs }) => fromMs <= atMs);
  const endMs = Math.min(atMs, Math.max(...begun.map(({ toMs }) => toMs)));
  return begun.filter(({ toMs }) => toMs >= endMs).map(({ metadata }) => metadata.state);
}
