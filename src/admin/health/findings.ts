/** Slow nodes and faulty links as problems for operators, and the problems that are merely their consequences. */

import { diagnose, type Finding, type ReportingNode } from '../../core/health/diagnosis.ts';
import type { NodeId } from '../../core/ids.ts';
import { readableDuration } from '../../core/text/readable-duration.ts';
import type { SeenMember } from '../seen-members.ts';
import { joinEffects, type Problem } from './problem-text.ts';

/** A disk whose flushes take less than this is reported as slow, even though it counts as stalled during each one. */
const HANGS_MS = 5000;
const LOSSES: readonly Finding['kind'][] = ['receives-nothing', 'sends-nothing', 'one-way', 'cut'];

/** The kinds of findings that are about one node. */
export type Trouble = 'paused' | 'busy' | 'slow-disk' | 'slow-network' | 'receives-nothing' | 'sends-nothing';

/** The slow nodes and faulty links that the members' reports reveal, as one node sees them. */
export class Findings {
  readonly all: readonly Finding[];
  private readonly unheard: readonly NodeId[];

  /** `members`: those that were not removed as lost. */
  constructor(
    private readonly self: NodeId,
    members: readonly SeenMember[],
    reports: readonly ReportingNode[],
  ) {
    const report = reports.find(({ id }) => id === self)?.report;
    this.unheard = report?.isSettled ? report.unheard : [];
    const nodes = members.flatMap((one) => reports.find(({ id }) => id === one.member.id) ?? []);
    const found = diagnose(nodes).filter((finding) => !hasWorseDisk(finding, members));
    // A node that receives nothing gets no reports, so `diagnose` cannot find that fault. It shows in that all peers
    // are unheard, and several fell silent while their connections stayed open.
    const hasFallenSilent = members.filter(({ seen, wasHeard }) => seen === 'suspect' && wasHeard);
    const isDeaf = hasFallenSilent.length > 1 && this.unheard.length === members.length - 1;
    this.all = isDeaf ? [{ kind: 'receives-nothing', nodes: [self] }, ...found] : found;
  }

  /** The finding that is about this node alone. */
  about(id: NodeId): Trouble | undefined {
    return this.all.filter(isOfOneNode).find(({ nodes }) => nodes[0] === id)?.kind;
  }

  /** Whether a finding is the reason why the member seems down, silent or stalled. */
  explains({ member: { id }, seen, condition }: SeenMember): boolean {
    const naming = this.all.filter(({ nodes }) => nodes.some((node) => node === id)).map(({ kind }) => kind);
    const own = this.about(this.self);
    if (condition.isStalled === true && seen === 'stalled') return naming.includes('slow-disk');
    if (seen === 'stalled') return naming.length > 0 || (own !== undefined && own !== 'slow-disk');
    if (naming.some((kind) => LOSSES.includes(kind))) return true;
    if (seen !== 'suspect') return false;
    if (own === 'receives-nothing' || naming.includes('paused') || naming.includes('busy')) return true;
    return (own === 'paused' || own === 'busy') && !this.unheard.includes(id);
  }
}

const isOfOneNode = (finding: Finding): finding is Extract<Finding, { readonly kind: Trouble }> =>
  finding.nodes.length === 1;

function hasWorseDisk(finding: Finding, members: readonly SeenMember[]): boolean {
  if (finding.kind !== 'slow-disk') return false;
  const condition = members.find(({ member }) => member.id === finding.nodes[0])?.condition;
  return condition?.isFull === true || (condition?.isStalled === true && finding.report.flushMs >= HANGS_MS);
}

export function findingProblem(finding: Finding): Problem {
  const [problem, detail, action] = textsOf(finding);
  return { ids: finding.nodes, problem, effect: (requests) => joinEffects(requests, detail), action };
}

const NO_RESTART = 'A restart does not help';
const SET_ZONES = 'Nodes in different data centres need different zones';

function textsOf(finding: Finding): readonly [problem: string, detail: string, action: string] {
  const [id, other] = finding.nodes;
  switch (finding.kind) {
    case 'paused': {
      const { pausedPercent, pauseMs } = finding.report;
      const share = pausedPercent > 0 ? ` ${Math.round(pausedPercent)} % of the time,` : '';
      return [
        `${id} gets too little processor time`,
        `its own clients wait, because it is paused${share} for about ${readableDuration(pauseMs)} at a time`,
        `See what else runs on the machine of ${id}, whether a CPU limit throttles it, and whether its memory is full`,
      ];
    }
    case 'busy':
      return [
        `${id} is blocked by its own work`,
        `its own clients wait, for about ${readableDuration(finding.report.pauseMs)} at a time`,
        `Look for large values and long scripts in \`/v1/cluster/requests\` of ${id}. Have clients use all nodes, or add a node`,
      ];
    case 'slow-disk':
      return [
        `the disk of ${id} is slow`,
        `a flush takes about ${readableDuration(finding.report.flushMs)} there`,
        `See what else uses the disk of ${id}, or move its data folder to a faster one`,
      ];
    case 'slow-network':
      return [
        `the network of ${id} is slow`,
        `a round trip to ${id} takes about ${readableDuration(finding.roundTripMs)}`,
        `Check the network interface of ${id} and its switch port for overload and packet loss. ${SET_ZONES}`,
      ];
    case 'slow-link':
      return [
        `the link between ${id} and ${other} is slow`,
        `a round trip takes about ${readableDuration(finding.roundTripMs)}`,
        `Check the route between ${id} and ${other} for overload and packet loss. ${SET_ZONES}`,
      ];
    case 'slow-zones':
      return [
        `the link between the zones ${finding.zones.join(' and ')} is slower than usual`,
        `a round trip takes about ${readableDuration(finding.roundTripMs)}`,
        'Check the route between these zones for overload and packet loss',
      ];
    case 'receives-nothing':
      return [
        `${id} receives no messages from other nodes`,
        'either its network fails, or the other nodes hang',
        `Check the firewall and the network of ${id}. Restart other nodes only if they do not respond to \`quorate status --node ID\``,
      ];
    case 'sends-nothing':
      return [
        `the messages of ${id} reach no other node`,
        `the other nodes consider ${id} down`,
        `Check the firewall and the network of ${id}. ${NO_RESTART}`,
      ];
    case 'one-way':
      return [
        `the messages of ${id} do not reach ${other}`,
        'both nodes run, and the other direction works',
        `Check the firewalls and the route from ${id} to ${other}. ${NO_RESTART}`,
      ];
    case 'cut':
      return [
        `${id} and ${other} cannot reach each other`,
        'both nodes run',
        `Check the firewalls and the route between ${id} and ${other}, and their addresses. ${NO_RESTART}`,
      ];
  }
}
