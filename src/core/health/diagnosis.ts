/**
 * Finds the slow nodes and the faulty links of a cluster in the reports of its members. The result depends only on the
 * reports, so every node that has them gives the same one.
 *
 * A faulty link has two ends, and either may be the cause. So a node is named only if most of its links are faulty, and
 * more than those of the nodes at their other ends.
 */
import type { NodeId } from '../ids.ts';
import type { Cause, NodeReport } from './node-report.ts';
import { isPausing } from './symptoms.ts';

export interface ReportingNode {
  readonly id: NodeId;
  readonly zone: string;
  readonly report: NodeReport;
  /** Whether the report is so new that the node must still run. */
  readonly isCurrent: boolean;
}

type Pair = readonly [NodeId, NodeId];

export type Finding =
  | { readonly kind: Cause; readonly nodes: readonly [NodeId]; readonly report: NodeReport }
  | { readonly kind: 'slow-network'; readonly nodes: readonly [NodeId]; readonly roundTripMs: number }
  | { readonly kind: 'slow-link'; readonly nodes: Pair; readonly roundTripMs: number }
  | {
      readonly kind: 'slow-zones';
      readonly nodes: readonly NodeId[];
      readonly zones: readonly [string, string];
      readonly roundTripMs: number;
    }
  /** The node runs, but no other node's messages reach it, or its own reach no other node. */
  | { readonly kind: 'receives-nothing' | 'sends-nothing'; readonly nodes: readonly [NodeId] }
  /** Both nodes run. `one-way`: the messages of the first are lost. `cut`: those of both are. */
  | { readonly kind: 'one-way' | 'cut'; readonly nodes: Pair };

/** With a faulty switch there may be hundreds. */
const LINKS_MAX = 8;

/** `nodes`: in the order of the members, which the findings keep. */
export function diagnose(nodes: readonly ReportingNode[]): readonly Finding[] {
  const causes = nodes.flatMap(({ id, report }): readonly Finding[] =>
    report.cause === undefined ? [] : [{ kind: report.cause, nodes: [id], report }],
  );
  const running = nodes.filter(({ report }) => !isPausing(report.cause));
  return [
    ...losses(running.filter(({ isCurrent, report }) => isCurrent && report.isSettled)),
    ...causes,
    ...delays(running),
  ];
}

function losses(nodes: readonly ReportingNode[]): readonly Finding[] {
  const isLost = (from: ReportingNode, to: ReportingNode): boolean => to.report.unheard.includes(from.id);
  const withAll = (isFaulty: typeof isLost): readonly ReportingNode[] =>
    nodes.filter((node) => nodes.length > 2 && nodes.every((other) => other === node || isFaulty(node, other)));
  const deaf = withAll((node, other) => isLost(other, node));
  const mute = withAll(isLost);
  const isUnexplained: typeof isLost = (from, to) => isLost(from, to) && !deaf.includes(to) && !mute.includes(from);
  const links = pairsOf(nodes).flatMap(([a, b]): readonly Finding[] => {
    if (isUnexplained(a, b)) return [{ kind: isUnexplained(b, a) ? 'cut' : 'one-way', nodes: [a.id, b.id] }];
    return isUnexplained(b, a) ? [{ kind: 'one-way', nodes: [b.id, a.id] }] : [];
  });
  return [
    ...deaf.map(({ id }): Finding => ({ kind: 'receives-nothing', nodes: [id] })),
    ...mute.map(({ id }): Finding => ({ kind: 'sends-nothing', nodes: [id] })),
    ...links.slice(0, LINKS_MAX),
  ];
}

interface SlowLink {
  readonly ends: readonly [ReportingNode, ReportingNode];
  readonly roundTripMs: number;
}

function delays(nodes: readonly ReportingNode[]): readonly Finding[] {
  const measured = (at: ReportingNode, { id }: ReportingNode): number =>
    at.report.slowLinks.find(({ peer }) => peer === id)?.roundTripMs ?? 0;
  // One end is enough: a node whose links are all slow has no fast one to compare them with.
  let left: readonly SlowLink[] = pairsOf(nodes)
    .map(([a, b]): SlowLink => ({ ends: [a, b], roundTripMs: Math.max(measured(a, b), measured(b, a)) }))
    .filter(({ roundTripMs }) => roundTripMs > 0);
  const found: Finding[] = [];
  /** Takes the links as explained, and returns the slowest round trip. */
  const explain = (links: readonly SlowLink[]): number => {
    left = left.filter((link) => !links.includes(link));
    return Math.max(...links.map(({ roundTripMs }) => roundTripMs));
  };

  for (const zones of pairsOf([...new Set(nodes.map(({ zone }) => zone))])) {
    const [here = [], there = []] = zones.map((name) => nodes.filter(({ zone }) => zone === name));
    const links = left.filter(({ ends }) => zones.every((name) => ends.some(({ zone }) => zone === name)));
    if (here.length < 2 || there.length < 2 || links.length < here.length * there.length) continue;
    const ids = [...here, ...there].map(({ id }) => id);
    found.push({ kind: 'slow-zones', nodes: ids, zones, roundTripMs: explain(links) });
  }

  const linksOf = new Map(nodes.map((node) => [node, left.filter(({ ends }) => ends.includes(node))]));
  for (const [node, links] of linksOf) {
    const isMost = links.length > 1 && links.length > (nodes.length - 1) / 2;
    const hasFewer = ({ ends }: SlowLink): boolean =>
      ends.some((end) => (linksOf.get(end)?.length ?? 0) < links.length);
    if (isMost && links.some(hasFewer))
      found.push({ kind: 'slow-network', nodes: [node.id], roundTripMs: explain(links) });
  }

  for (const { ends, roundTripMs } of left.slice(0, LINKS_MAX))
    found.push({ kind: 'slow-link', nodes: [ends[0].id, ends[1].id], roundTripMs });
  return found;
}

function pairsOf<Item>(items: readonly Item[]): readonly (readonly [Item, Item])[] {
  return items.flatMap((first, index) => items.slice(index + 1).map((second) => [first, second] as const));
}
