/** Expands an entry with several `processes` into that many nodes, which other code treats like any others. */
import { processName } from '../../core/cluster/processes.ts';
import { type NodeId, nodeId } from '../../core/ids.ts';
import { LIMIT_SETTINGS, type Limits, SHARED_LIMITS } from './settings.ts';

export interface ProcessSettings {
  readonly id: NodeId;
  readonly http: number;
  readonly rpc: number;
  readonly data: string;
}

/** The entry that a node shares with others: one machine, one address. */
export interface ProcessGroup {
  /** The id of the entry and of its first process. */
  readonly id: NodeId;
  /** The shared port, at which clients reach any process that is ready. */
  readonly http: number;
  readonly processes: number;
}

/**
 * The ids, ports and folders of an entry's processes. The first one keeps the entry's id, folder and `rpc` port, so
 * that it remains the same node when their number changes. The others are numbered: `n1`, `n1.2`, `n1.3`. The entry's
 * `http` port is shared, and the ports after it belong to the processes.
 */
export function expandProcesses(
  { id, http, rpc, data }: ProcessSettings,
  processes: number,
): readonly ProcessSettings[] {
  if (processes === 1) return [{ id, http, rpc, data }];
  return Array.from({ length: processes }, (_, index) => {
    const name = (first: string): string => processName(first, index + 1);
    return { id: nodeId(name(id)), http: http + 1 + index, rpc: rpc + index, data: name(data) };
  });
}

/** Round-robin over the entries, so that the first nodes, which bootstrap the cluster, are on different machines. */
export function interleaved<Node>(entries: readonly (readonly Node[])[]): readonly Node[] {
  const longest = Math.max(0, ...entries.map(({ length }) => length));
  return Array.from({ length: longest }, (_, index) =>
    entries.flatMap((nodes) => nodes.slice(index, index + 1)),
  ).flat();
}

/** Divides the memory limits among the processes, but each can still hold the largest object. */
export function shareOfLimits(limits: Limits, processes: number): Limits {
  const shares = SHARED_LIMITS.map((name) => {
    const least = Math.max(LIMIT_SETTINGS[name].min, limits.objectBytes, limits.valueBytes);
    return [name, Math.min(limits[name], Math.max(least, Math.floor(limits[name] / processes)))];
  });
  return { ...limits, ...Object.fromEntries(shares) };
}
