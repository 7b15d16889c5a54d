import { z } from 'zod';
import type { ClusterState, Member, PartitionOwners } from '../../core/cluster/cluster-state.ts';
import { lacksMajority, standbysOf } from '../../core/cluster/ownership-change.ts';
import { type MemberNumber, type NodeId, nodeId, type Partition, partition as partitionAt } from '../../core/ids.ts';
import type { Store } from '../../platform/contracts/ports.ts';
import { pack, unpackAs } from '../../platform/encoding/message-pack.ts';
import type { RequestHandler } from '../../platform/rpc/incoming.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { queryMembers } from '../../replication/membership/query-members.ts';
import type { OwnershipSteps } from '../../replication/repair/rebalancing/ownership-steps.ts';
import type { RepairDeps } from '../../replication/repair/repair-deps.ts';
import type { Transfer } from '../api.ts';

/** Asks for the sizes of a node's partitions, and its transfers. */
export const REPORT_TRANSFERS = defineMethod('report', 25);

/** A partition that this node fetches to become its owner. */
export interface IncomingTransfer extends Pick<Transfer, 'partition' | 'waitsFor'> {
  /** Null while no node is sending. */
  readonly from: NodeId | null;
  readonly receivedBytes: number;
  /** The average since the transfer started. */
  readonly bytesPerSecond: number;
}

interface IncomingTransfersDeps
  extends RepairDeps<'self' | 'clock' | 'store' | 'replicas' | 'detector' | 'currentView'> {
  readonly steps: Pick<OwnershipSteps, 'waitsFor'>;
}

export function incomingTransfers(deps: IncomingTransfersDeps): readonly IncomingTransfer[] {
  const { self, store, currentView } = deps;
  const view = currentView();
  if (view === undefined) return [];
  const bytes = store.partitionBytes();
  return view.partitionsHeldBy(self).flatMap((partition) => {
    if (!view.isFetching(self, partition)) return [];
    return [{ partition, receivedBytes: bytes.get(partition) ?? 0, ...progressHere(deps, view, partition) }];
  });
}

function progressHere(
  { self, clock, store, replicas, detector, steps }: IncomingTransfersDeps,
  view: MembershipView,
  partition: Partition,
): Pick<IncomingTransfer, 'from' | 'bytesPerSecond' | 'waitsFor'> {
  if (!store.hasSpaceFor(1, view.mayPostponeFetch(self, partition) ? 'moving' : 'growing'))
    return { from: null, bytesPerSecond: 0, waitsFor: `free space on the disk of ${self}` };
  const nowMs = clock.monotonicMs();
  const { pull } = replicas.of(partition).sync;
  if (pull !== undefined) {
    const bytesPerSecond = Math.round((1000 * pull.receivedBytes) / Math.max(1, nowMs - pull.begunMs));
    return { from: pull.peer, bytesPerSecond, waitsFor: null };
  }
  const unavailable = steps.waitsFor(view, partition).find(({ id }) => !detector.isUp(id, nowMs));
  const waitsFor = unavailable === undefined ? null : `${unavailable.id}, which is down`;
  return { from: null, bytesPerSecond: 0, waitsFor };
}

export interface NodeReport {
  /** The approximate size of each partition on the node's disk. Partitions without objects may be missing. */
  readonly bytes: ReadonlyMap<Partition, number>;
  readonly incoming: readonly IncomingTransfer[];
  /** As in the store's statistics. Absent if they are unknown. */
  readonly diskBytes?: number | undefined;
  readonly bytesForMoves?: number | undefined;
}

export type NodeReports = ReadonlyMap<NodeId, NodeReport>;

const natural = z.int().min(0);
const REPORT = z.object({
  bytes: z.array(z.tuple([natural.transform(partitionAt), natural])).transform((all) => new Map(all)),
  incoming: z.array(
    z.object({
      partition: natural.transform(partitionAt),
      from: z.string().transform(nodeId).nullable(),
      receivedBytes: z.number(),
      bytesPerSecond: z.number(),
      waitsFor: z.string().nullable(),
    }),
  ),
  diskBytes: z.number().optional(),
  bytesForMoves: z.number().optional(),
});

export interface ReportOptions {
  readonly store: Store;
  readonly incoming: () => readonly IncomingTransfer[];
}

export function reportHandler(options: ReportOptions): RequestHandler {
  return (_body, request) => {
    const { bytes, ...rest } = ownReport(options);
    request.reply(pack({ bytes: [...bytes], ...rest }));
  };
}

/** Members that do not answer within a second are omitted. */
export async function queryReports(
  options: ReportOptions & Pick<CoordinatorDeps, 'self' | 'calls'>,
  members: readonly Member[],
): Promise<NodeReports> {
  const replies = await queryMembers(options, members, {
    method: REPORT_TRANSFERS,
    withinMs: 1000,
    own: () => ownReport(options),
    read: (body) => unpackAs(REPORT, body),
  });
  return new Map(replies.flatMap((one) => ('reply' in one ? [[one.node, one.reply] as const] : [])));
}

function ownReport({ store, incoming }: ReportOptions): NodeReport {
  const { diskBytes, bytesForMoves } = store.stats();
  return { bytes: store.partitionBytes(), incoming: incoming(), diskBytes, bytesForMoves };
}

export function sizesIn(state: ClusterState, reports: NodeReports): (partition: Partition) => number | undefined {
  const ids = new Map(state.members.map(({ number, id }) => [number, id]));
  return (partition) => {
    const sizes = (state.ownership[partition]?.owners ?? []).flatMap((owner) => {
      const report = reports.get(ids.get(owner) ?? ('' as NodeId));
      return report === undefined ? [] : [report.bytes.get(partition) ?? 0];
    });
    return sizes.length === 0 ? undefined : Math.max(...sizes);
  };
}

const NAMED_MAX = 2;

/** `bytesOf`: the size of one replica, or undefined if it is unknown. */
export function transfersOf(
  state: ClusterState,
  reports: NodeReports,
  bytesOf: (partition: Partition) => number | undefined,
): readonly Transfer[] {
  const ids = new Map(state.members.map(({ number, id }) => [number, id]));
  const named = (members: readonly MemberNumber[]): readonly NodeId[] => members.flatMap((one) => ids.get(one) ?? []);
  const lost = state.members.filter((member) => member.state === 'down').map(({ number }) => number);
  return state.ownership.flatMap((owners, index) => {
    const partition = partitionAt(index);
    const bytes = bytesOf(partition) ?? null;
    const idle = { partition, from: null, to: null, bytes, doneBytes: 0, bytesPerSecond: 0, waitsFor: null };
    const wanted = owners.change === undefined ? state.target?.ownership[index] : undefined;
    return [
      ...copying(owners, lost, named, idle, reports),
      ...(wanted === undefined ? [] : waiting(state, owners, wanted, named, idle, reports)),
      ...named(owners.former ?? []).map((from) => {
        return { ...idle, from, bytes: 0, waitsFor: `${from}, which drops its copy once the owners have all of it` };
      }),
    ];
  });
}

/** The ownership change that has yet to begin, or is suspended. */
function waiting(
  state: ClusterState,
  partition: PartitionOwners,
  wanted: readonly MemberNumber[],
  named: (members: readonly MemberNumber[]) => readonly NodeId[],
  idle: Transfer,
  reports: NodeReports,
): readonly Transfer[] {
  const { owners, suspended } = partition;
  const obstacle = (): string | undefined => {
    if (lacksMajority(state, wanted))
      return `${nodesText(named(state.unreachable?.filter((member) => wanted.includes(member)) ?? []))} to return`;
    if (suspended === undefined) return undefined;
    const late = without(standbysOf(partition), suspended.done);
    const lost = state.members.filter((member) => member.state === 'down').map(({ number }) => number);
    return confirmationOf(named(late), named(without([...owners, ...late], lost)), reports);
  };
  const waitsFor = obstacle();
  const [fetching, leaving] = [named(without(wanted, owners)), named(without(owners, wanted))];
  if (fetching.length === 0)
    return waitsFor === undefined || leaving[0] === undefined
      ? []
      : [{ ...idle, from: leaving[0], bytes: 0, waitsFor }];
  const isAbsent = (id: NodeId): boolean =>
    state.members.some((member) => member.id === id && member.state === 'joining' && member.grant === 0);
  return fetching.map((to) => ({
    ...idle,
    to,
    waitsFor: isAbsent(to) ? `${to} to start` : (waitsFor ?? 'other transfers to finish'),
  }));
}

/** A node confirms the change only once it has heard from all `involved` ones. So a silent one is named as the cause. */
function confirmationOf(late: readonly NodeId[], involved: readonly NodeId[], reports: NodeReports): string {
  const silent = involved.filter((id) => !reports.has(id));
  return silent.length === 0
    ? `${nodesText(late)} to confirm the change`
    : `${nodesText(silent)}, which does not answer`;
}

/** Many nodes are only counted: `quorate status` groups transfers by this text, which would differ for each partition. */
const nodesText = (ids: readonly NodeId[]): string => (ids.length > NAMED_MAX ? `${ids.length} nodes` : ids.join(', '));

/** The ownership change in progress. If no replica has to be fetched, it still has one entry until it is complete. */
function copying(
  { owners, change }: PartitionOwners,
  lost: readonly MemberNumber[],
  named: (members: readonly MemberNumber[]) => readonly NodeId[],
  idle: Transfer,
  reports: NodeReports,
): readonly Transfer[] {
  if (change === undefined) return [];
  const { stage, others, done } = change;
  const isCopied = stage === 'switched';
  const next = isCopied ? owners : others;
  const previous = isCopied ? others : owners;
  const needed = isCopied ? [...new Set([...owners, ...others])] : others;
  const late = named(without(needed, [...done, ...lost]).toSorted((a, b) => a - b));
  const open = without([...new Set([...owners, ...others])], [...done, ...lost]);
  const rest = late.length === 0 ? null : confirmationOf(late, named(open), reports);
  const fetching = without(next, previous);
  if (fetching.length === 0)
    return [{ ...idle, from: named(without(previous, next))[0] ?? null, bytes: 0, waitsFor: rest }];
  const confirmed = named(fetching.filter((member) => isCopied || done.includes(member)));
  return named(fetching).map((to) => {
    if (confirmed.includes(to)) return { ...idle, to, doneBytes: idle.bytes ?? 0, waitsFor: rest };
    return { ...idle, to, ...progressOf(to, idle, reports) };
  });
}

function progressOf(to: NodeId, { partition, bytes }: Transfer, reports: NodeReports): Partial<Transfer> {
  const report = reports.get(to);
  if (report === undefined) return { waitsFor: `${to}, which does not answer` };
  const incoming = report.incoming.find((one) => one.partition === partition);
  if (incoming === undefined) return { waitsFor: `${to} to begin` };
  const { from, receivedBytes, bytesPerSecond, waitsFor } = incoming;
  // The size is an estimate.
  const known = bytes === null ? null : Math.max(bytes, receivedBytes);
  return { from, bytes: known, doneBytes: receivedBytes, bytesPerSecond, waitsFor };
}

const without = (members: readonly MemberNumber[], others: readonly MemberNumber[]): readonly MemberNumber[] =>
  members.filter((member) => !others.includes(member));
