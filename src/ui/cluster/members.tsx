import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterView, RingView } from '../../admin/api.ts';
import type { Trouble } from '../../admin/health/findings.ts';
import type { NodeState, NodesView } from '../../admin/node-states.ts';
import { byEntry } from '../../core/cluster/processes.ts';
import { describeRetention } from '../../core/health/retention-text.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import { count, digits, ms } from '../format.ts';
import { NodeLink } from '../node-link.tsx';
import { useOneStop } from '../one-stop.ts';
import { hrefTo } from '../route.ts';
import { Bar, Missing, Prose, Section } from '../shared.tsx';
import { usePoll } from '../use-poll.ts';

export interface MembersProps {
  readonly cluster: ClusterView;
  readonly ring: RingView | undefined;
}

type MemberView = ClusterView['members'][number];

/** Long, because the node asks all others for this. */
const LOAD_EVERY_MS = 4000;

export function Members({ cluster, ring }: MembersProps): VNode {
  const stops = useOneStop<HTMLTableSectionElement>();
  const nodes = usePoll<NodesView>('/v1/cluster/nodes', LOAD_EVERY_MS);
  const reports = new Map(nodes.data?.nodes.map((report) => [report.node, report]));
  const reportOf = ({ id }: MemberView): NodeState | undefined => {
    const found = reports.get(id);
    return found === undefined || 'failed' in found ? undefined : found;
  };
  const versions = new Set(nodes.data?.nodes.flatMap((report) => ('version' in report ? report.version : [])));
  const isEmpty = nodes.data?.nodes.every((report) => 'objects' in report && report.objects === 0) === true;
  const { n, partitions, settings, leader } = cluster;
  const sloppy = settings.sloppy === true ? ', sloppy=true' : '';
  const note = `${count(partitions, 'partition')}, ${count(n, 'copy', 'copies')} of each; r=${settings.r}, w=${settings.w}${sloppy}`;
  return (
    <Section title="Nodes" note={note}>
      <table class="reflow">
        <thead>
          <tr>
            <th>Node</th>
            <th>Zone</th>
            <th>State</th>
            <th class="figure">Requests</th>
            <th class="figure">CPU</th>
            <th class="figure">Memory</th>
            <th class="figure">Objects</th>
            <th>Disk</th>
            <th class="wide">Partitions it owns</th>
          </tr>
        </thead>
        <tbody ref={stops}>
          {byEntry(cluster.members).map((nodes) => {
            const rows = nodes.map((member) => (
              <Row
                key={member.id}
                name={
                  <>
                    {member.host === '' ? member.id : <NodeLink member={member} />}
                    {member.id === leader && <small> metadata leader</small>}
                  </>
                }
                nodes={[member]}
                state={<State member={member} report={reportOf(member)} hasSeveralVersions={versions.size > 1} />}
                report={reportOf(member)}
                ring={ring}
              />
            ));
            const reports = nodes.flatMap((member) => reportOf(member) ?? []);
            return nodes.length === 1 ? (
              rows
            ) : (
              <Machine key={nodes[0]?.id} nodes={nodes} report={together(reports)} ring={ring} rows={rows} />
            );
          })}
        </tbody>
      </table>
      {describeRetention(nodes.data?.nodes ?? [], readableSize, leader !== null).map((text) => (
        <p key={text} class="after">
          <Prose text={text} />
        </p>
      ))}
      {leader !== null && (
        <p class="soft after">
          The metadata leader orders changes of members, settings and tokens. Reads and writes have no leader.
        </p>
      )}
      {isEmpty && (
        <p class="after">
          Nothing is stored yet. <a href={hrefTo('keys')}>How to begin</a>
        </p>
      )}
      <Missing error={nodes.error} />
    </Section>
  );
}

interface MachineProps extends Pick<RowProps, 'nodes' | 'report' | 'ring'> {
  readonly rows: readonly VNode[];
}

function Machine({ nodes, rows, ...facts }: MachineProps): VNode {
  const [isOpen, setOpen] = useState(false);
  const up = nodes.filter(({ state, seenAs }) => state === 'active' && seenAs === 'up').length;
  const trouble = nodes.find((node) => node.trouble !== undefined)?.trouble;
  const name = (
    <>
      {nodes[0]?.id}{' '}
      <button type="button" class="quiet" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {nodes.length} processes
      </button>
    </>
  );
  const areAllUp = up === nodes.length;
  const state = (
    <>
      <span class={`state ${areAllUp ? 'up' : 'suspect'}`}>{areAllUp ? 'up' : `${up} of ${nodes.length} up`}</span>
      <TroubleNote trouble={trouble} />
    </>
  );
  return (
    <>
      <Row name={name} nodes={nodes} state={state} {...facts} />
      {isOpen && rows}
    </>
  );
}

/** The total usage of several processes of a machine. They share its disk. */
function together(reports: readonly NodeState[]): NodeState | undefined {
  const [first] = reports;
  if (first === undefined) return undefined;
  const sum = (read: (report: NodeState) => number | null): number =>
    reports.reduce((all, report) => all + (read(report) ?? 0), 0);
  return {
    ...first,
    requestsPerS: sum(({ requestsPerS }) => requestsPerS),
    cpu: sum(({ cpu }) => cpu),
    memoryBytes: sum(({ memoryBytes }) => memoryBytes),
    objects: sum(({ objects }) => objects),
    dataBytes: sum(({ dataBytes }) => dataBytes),
  };
}

interface RowProps {
  readonly name: ComponentChildren;
  readonly nodes: readonly MemberView[];
  readonly state: VNode;
  readonly report: NodeState | undefined;
  readonly ring: RingView | undefined;
}

function Row({ name, nodes, state, report, ring }: RowProps): VNode {
  const [first] = nodes;
  const members = nodes.filter(({ number }) => number !== null).map(({ id }) => id);
  return (
    <tr class={nodes.some(({ seenAs }) => seenAs === 'up') ? '' : 'away'}>
      <th scope="row">{name}</th>
      <td data-label="Zone">
        {first?.zone}
        {first?.weight !== 1 && <small> weight {first?.weight}</small>}
      </td>
      <td data-label="State">{state}</td>
      <td data-label="Requests" class="figure">
        {report && `${digits(report.requestsPerS)}/s`}
      </td>
      <td data-label="CPU" class="figure">
        {report && report.cpu !== null && `${Math.round(report.cpu * 100)} %`}
      </td>
      <td data-label="Memory" class="figure">
        {report && report.memoryBytes !== null && readableSize(report.memoryBytes)}
      </td>
      <td data-label="Objects" class="figure">
        {report?.objects.toLocaleString('en')}
      </td>
      <td data-label="Disk" class="broad">
        {report && <Disk {...report} />}
      </td>
      <td data-label="Partitions" class="all">
        {ring !== undefined && members.length > 0 && <PartitionStrip nodes={members} ring={ring} />}
      </td>
    </tr>
  );
}

/** The bar is the node's share of the space that it could use. Other files on the disk are in neither number. */
function Disk({ dataBytes, diskFreeBytes }: NodeState): VNode {
  if (diskFreeBytes === null) return <>{readableSize(dataBytes)}</>;
  return (
    <Bar share={dataBytes / (dataBytes + diskFreeBytes || 1)}>
      {readableSize(dataBytes)} used, {readableSize(diskFreeBytes)} free
    </Bar>
  );
}

const STATES = {
  active: 'up',
  joining: 'joins, and fetches its copies',
  leaving: 'leaves after moving its copies',
  down: 'removed as lost',
  waiting: 'waits to be admitted',
} as const;

const TROUBLES: Readonly<Record<Trouble, string>> = {
  paused: 'often paused',
  busy: 'often blocked',
  'slow-disk': 'slow disk',
  'slow-network': 'slow network',
  'receives-nothing': 'receives nothing',
  'sends-nothing': 'reaches no node',
};

function TroubleNote({ trouble }: { readonly trouble: Trouble | undefined }): ComponentChildren {
  return trouble !== undefined && <span class="state suspect"> {TROUBLES[trouble]}</span>;
}

interface StateProps {
  readonly member: MemberView;
  readonly report: NodeState | undefined;
  readonly hasSeveralVersions: boolean;
}

function State({ member, report, hasSeveralVersions }: StateProps): VNode {
  const { state, seenAs } = member;
  const own = seenAs === 'up' || state === 'down' ? STATES[state] : seenAs;
  const facts = [
    report !== undefined && hasSeveralVersions && `release ${report.version}`,
    report !== undefined && report.catchingUp > 0 && `catches up with ${count(report.catchingUp, 'partition')}`,
    report !== undefined && report.hints > 0 && `keeps ${count(report.hints, 'hint')}`,
    report !== undefined && report.uptimeS < 600 && `started ${ms(1000 * report.uptimeS)} ago`,
  ].filter((fact) => fact !== false);
  return (
    <>
      <span class={`state ${seenAs}`}>{own}</span>
      <TroubleNote trouble={member.trouble} />
      {facts.length > 0 && <small> {facts.join(', ')}</small>}
    </>
  );
}

/** With more partitions, the strip would consist mostly of gaps. */
const APART_MAX = 128;

/** A strip of all partitions, with marks for those of the nodes: pale if outgoing, low if incoming. */
function PartitionStrip({ nodes, ring }: { readonly nodes: readonly string[]; readonly ring: RingView }): VNode {
  const all = ring.partitions;
  const positions = (isMeant: (partition: RingView['partitions'][number]) => boolean): readonly number[] =>
    all.flatMap((partition, place) => (isMeant(partition) ? [place] : []));
  const has = (owners: readonly string[] | null): boolean => owners?.some((owner) => nodes.includes(owner)) === true;
  const stay = positions(({ owners, next }) => has(owners) && (next === null || has(next)));
  const go = positions(({ owners, next }) => has(owners) && next !== null && !has(next));
  const come = positions(({ owners, next }) => !has(owners) && has(next));
  const width = all.length > APART_MAX ? 1 : 0.75;
  const path = (marks: readonly number[], top: number): string =>
    marks.map((place) => `M${place} ${top}h${width}V1h${-width}z`).join('');
  const words = [
    `${stay.length + go.length} of ${all.length}`,
    go.length > 0 && `${go.length} to hand over`,
    come.length > 0 && `${come.length} to come`,
  ].filter((word) => word !== false);
  return (
    <span class="strip">
      <svg viewBox={`0 0 ${all.length} 1`} preserveAspectRatio="none" aria-hidden="true">
        <path class="rail" d={`M0 .9h${all.length}v.1h${-all.length}z`} />
        <path d={path(stay, 0)} />
        <path class="going" d={path(go, 0)} />
        <path class="coming" d={path(come, 0.5)} />
      </svg>
      <small title={count(stay.length + go.length, 'partition')}>{words.join(', ')}</small>
    </span>
  );
}
