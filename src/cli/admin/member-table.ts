import type { ClusterView } from '../../admin/api.ts';
import { canonicalHost } from '../../core/cluster/member-location.ts';
import { byEntry } from '../../core/cluster/processes.ts';
import { groupsBy } from '../../core/lists.ts';
import { table } from '../terminal.ts';

type Member = ClusterView['members'][number];

/** A row per node, or per group of an entry's processes in one state. Shows machines only if nodes specify them. */
export function memberTable(seen: readonly Member[]): string {
  const members = seen.map((member) => ({ ...member, ...member.internal }));
  const announces = members.some(({ announced }) => announced !== undefined);
  const namesMachines = members.some(({ host, machine }) => host !== '' && machine !== canonicalHost(host));
  const groups = byEntry(members).flatMap(inSameState);
  const hasProcesses = groups.some(({ length }) => length > 1);
  const rows = groups.flatMap((nodes) => {
    const [first] = nodes;
    if (first === undefined) return [];
    const { id, number, zone, machine, weight = 1, host, state, seenAs } = first;
    const location = namesMachines ? [zone, machine] : [zone];
    const ports = [span(nodes.map(({ http }) => http)), span(nodes.map(({ rpc }) => rpc))];
    const announced = announces ? [announcedAddress(nodes)] : [];
    const count = hasProcesses ? [nodes.length] : [];
    // The address of a restored cluster's member is unknown until it starts.
    return [[id, ...count, number ?? '-', ...location, weight, host || '-', ...ports, ...announced, state, seenAs]];
  });
  const head = ['ID', ...(hasProcesses ? ['PROCESSES'] : []), 'NUMBER', 'ZONE', ...(namesMachines ? ['MACHINE'] : [])];
  const addresses = ['HOST', 'HTTP', 'RPC', ...(announces ? ['ANNOUNCED'] : [])];
  return table([[...head, 'WEIGHT', ...addresses, 'STATE', 'SEEN AS'], ...rows]);
}

function announcedAddress(nodes: readonly Member[]): string {
  const addresses = nodes.flatMap(({ announced }) => announced ?? []);
  const host = addresses[0]?.host;
  if (host === undefined) return '-';
  return `${host.includes(':') ? `[${host}]` : host}:${span(addresses.map(({ http }) => http))}`;
}

const inSameState = (nodes: readonly Member[]) =>
  groupsBy(nodes, ({ zone, weight, state, seenAs }) => JSON.stringify([zone, weight, state, seenAs]));

function span(ports: readonly number[]): string {
  const [first, last] = [Math.min(...ports), Math.max(...ports)];
  return first === last ? String(first || '-') : `${first}-${last}`;
}
