/** Names of the processes of one entry of cluster.yaml: `n1` is all of them, and `n1.2` the second. */

import type { NodeId } from '../ids.ts';
import { groupedBy } from '../lists.ts';
import type { Member } from './cluster-state.ts';
import { canonicalHost, locationOf } from './member-location.ts';

type Named = Pick<Member, 'id' | 'zone' | 'host' | 'rpc'> & { readonly machine?: string | undefined };

export const processName = (entry: string, number: number): string => (number === 1 ? entry : `${entry}.${number}`);

function parseName(id: NodeId): readonly [entry: string, number: number] {
  const [, entry = id, number = '1'] = /^(.+)\.([1-9]\d?)$/.exec(id) ?? [];
  return [entry, Number(number)];
}

/**
 * The nodes that an operator means by a name: an entry's processes, one node, or all nodes of a machine. An entry's
 * processes are recognised by their common machine and consecutive RPC ports.
 */
export function nodesNamed<Node extends Named>(nodes: readonly Node[], name: string): readonly Node[] {
  const first = nodes.find(({ id }) => id === name);
  if (first !== undefined) return nodes.filter((one) => one === first || isProcessOf(one, first));
  // A machine may have any name, but only an IPv6 address is normalized if it has colons.
  const host = name.includes(':') && !URL.canParse(`http://[${name}]`) ? name : canonicalHost(name);
  return nodes.filter((node) => [name, host].includes(locationOf(node).machine));
}

function isProcessOf(node: Named, first: Named): boolean {
  const [entry, number] = parseName(node.id);
  const isBeside = locationOf(node).machine === locationOf(first).machine;
  return entry === first.id && number > 1 && isBeside && node.rpc === first.rpc + number - 1;
}

/** Groups nodes by entry, the first process first. A process whose first one is missing stands alone. */
export function byEntry<Node extends Named>(nodes: readonly Node[]): readonly (readonly Node[])[] {
  const known = new Map<string, Node>(nodes.map((node) => [node.id, node]));
  const firstOf = (node: Node): Node => {
    const first = known.get(parseName(node.id)[0]);
    return first !== undefined && isProcessOf(node, first) ? first : node;
  };
  return Array.from(groupedBy(nodes, firstOf), ([first, all]) => [first, ...all.filter((node) => node !== first)]);
}

export function describeNodes(nodes: readonly Named[]): string {
  return byEntry(nodes)
    .map(([first, ...others]) => `${first?.id}${others.length === 0 ? '' : ` with ${others.length + 1} processes`}`)
    .join(', ');
}
