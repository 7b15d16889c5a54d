/** The disk space that a plan needs on each node, and the warnings if it is not there. */

import type { Member } from '../../core/cluster/cluster-state.ts';
import { locationOf } from '../../core/cluster/member-location.ts';
import type { NodeId } from '../../core/ids.ts';
import { formatList, groupsBy, sum } from '../../core/lists.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import type { PlanSpace, PlanView, PlanWarning } from '../api.ts';
import type { NodeReports } from './transfers.ts';

interface Receiver extends PlanSpace {
  readonly id: NodeId;
  /** Nodes of one machine whose disks have the same size probably share one. */
  readonly disk: string;
}

/** Replicas that a node drops are not subtracted: they may go only after it has fetched all others. */
export function planSpace(
  members: readonly Member[],
  moves: PlanView['moves'],
  reports: NodeReports,
): Required<Pick<PlanView, 'space' | 'warnings'>> {
  const receivers = members.flatMap((member): readonly Receiver[] => {
    const { id } = member;
    const report = reports.get(id);
    // An earlier plan may have brought a part of the replica.
    const missing = moves
      .filter(({ to }) => to.includes(id))
      .map(({ partition, to, bytes }) => Math.max(0, (bytes ?? 0) / to.length - (report?.bytes.get(partition) ?? 0)));
    if (missing.length === 0) return [];
    const disk = `${locationOf(member).machine} ${report?.diskBytes ?? id}`;
    return [{ id, disk, neededBytes: sum(missing), availableBytes: report?.bytesForMoves ?? null }];
  });
  return {
    space: Object.fromEntries(receivers.map(({ id, disk: _, ...space }) => [id, space])),
    warnings: groupsBy(receivers, ({ disk }) => disk).flatMap((sharing) => {
      const certain = sharing.flatMap((one) => shortageOf([one]));
      return certain.length > 0 ? certain : shortageOf(sharing);
    }),
  };
}

function shortageOf(sharing: readonly Receiver[]): readonly PlanWarning[] {
  const needed = sum(sharing.map(({ neededBytes }) => neededBytes));
  const available = Math.max(...sharing.map(({ availableBytes }) => availableBytes ?? Infinity));
  if (needed < available) return [];
  const names = formatList(sharing.map(({ id }) => id));
  const who = sharing.length === 1 ? `${names} needs` : `if ${names} share a disk, they need`;
  const sizes = `about ${readableSize(needed)} of disk space, but only ${readableSize(available)} is available`;
  return [
    { code: 'disk-space', detail: `${who} ${sizes}: the other copies may have to wait for space`, prevents: false },
  ];
}
