/** Keeps the cluster's record of a node in line with its configuration: its machine, and its address for clients. */
import type { NodeConfig } from '../config/cluster-config.ts';
import { isSameAnnouncement } from '../core/cluster/announcement.ts';
import type { Announcement, ClusterState, Origin } from '../core/cluster/cluster-state.ts';
import type { Command } from '../core/cluster/command.ts';

/**
 * The next command that the node must propose, if any. `hasSharedPort`: a supervisor listens on the port of the node's
 * group, which it does not if the process was started alone.
 */
export function dueReport(
  state: ClusterState,
  { id, machine, announce, group }: NodeConfig,
  hasSharedPort: boolean,
): ((origin: Origin) => Command) | undefined {
  const member = state.members.find((one) => one.id === id);
  if (member === undefined) return undefined;
  if (member.machine !== machine)
    return (origin) => ({ kind: 'locate', origin, ...(machine !== undefined && { machine }) });
  const announcement: Announcement = {
    ...(announce && { announced: { host: announce.host, http: announce.port } }),
    ...(group && hasSharedPort && { sharedPort: group.http }),
  };
  if (isSameAnnouncement(member, announcement)) return undefined;
  return (origin) => ({ kind: 'announce', origin, announcement });
}
