import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { KeyPlacement } from '../../admin/api.ts';
import { formatList } from '../../core/lists.ts';
import { count } from '../format.ts';
import { type Arcs, pathOf, pointAt } from './arcs.ts';

export interface RingNode {
  readonly id: string;
  readonly arcs: Arcs;
  readonly isUp: boolean;
}

export interface RingFigureProps {
  /** One track for each, from the outside in. At most {@link TRACKS_MAX}. */
  readonly nodes: readonly RingNode[];
  readonly partitions: number;
  readonly placement: KeyPlacement | undefined;
}

/** More tracks would leave no room for their names on a phone. */
export const TRACKS_MAX = 6;
const OUTER_RADIUS = 160;
const TRACK_PITCH = 19;
/** The characters that fit into the gap of the outer track. Each inner one has one fewer. */
const NAME_MAX = 14;

const radiusOf = (track: number): number => OUTER_RADIUS - track * TRACK_PITCH;

/** Keeps the end, which tells most names of nodes apart. */
const shortened = (name: string, length: number): string =>
  name.length > length ? `…${name.slice(1 - length)}` : name;

/** The hash space as a circle, with a named track for each node. Nodes differ by position, never by colour. */
export function RingFigure({ nodes, partitions, placement }: RingFigureProps): VNode {
  const key = placement && `; the key is in partition ${placement.partition}, on ${formatList(placement.owners)}`;
  const label = `The partitions of ${formatList(nodes.map(({ id }) => id))}${key ?? ''}`;
  // The quarters, as far as the ring has boundaries there.
  const marks = [0, 0.25, 0.5, 0.75].filter((share) => Number.isInteger(share * partitions));
  return (
    <svg class="ring" viewBox="-194 -178 388 370" role="img" aria-label={label}>
      {marks.map((share) => (
        <text key={share} class="mark-number" {...pointAt(share, OUTER_RADIUS + 22)}>
          {share * partitions}
        </text>
      ))}
      {nodes.map(({ id, arcs, isUp }, track) => (
        <g key={id} class={isUp ? '' : 'away'}>
          <title>{id}</title>
          <Track arcs={arcs} partitions={partitions} radius={radiusOf(track)} />
          <text y={pointAt(0, radiusOf(track)).y - 3}>{shortened(id, NAME_MAX - track)}</text>
        </g>
      ))}
      {placement !== undefined && <KeyMarks nodes={nodes} partitions={partitions} placement={placement} />}
      <text class="centre">{placement ? `partition ${placement.partition}` : count(partitions, 'partition')}</text>
    </svg>
  );
}

/** One node's track alone, for a list of nodes. */
export function SmallRing({ arcs, partitions }: Omit<TrackProps, 'radius'>): VNode {
  const path = useMemo(() => pathOf(arcs.owned, partitions, 16), [arcs, partitions]);
  return (
    <svg class="small-ring" viewBox="-20 -20 40 40" aria-hidden="true">
      <path class="rail" d={pathOf([[0, 1]], 1, 16)} />
      <path class="owned" d={path} />
    </svg>
  );
}

interface TrackProps {
  readonly arcs: Arcs;
  readonly partitions: number;
  readonly radius: number;
}

function Track({ arcs, partitions, radius }: TrackProps): VNode {
  const paths = useMemo(
    () =>
      Object.entries(arcs).map(([kind, runs]) => <path key={kind} class={kind} d={pathOf(runs, partitions, radius)} />),
    [arcs, partitions, radius],
  );
  return (
    <>
      <path class="rail" d={pathOf([[0, 1]], 1, radius)} />
      {paths}
    </>
  );
}

/** A line across the tracks at the key's partition, with each owner's position in the preference list. */
function KeyMarks({ nodes, partitions, placement }: RingFigureProps & { readonly placement: KeyPlacement }): VNode {
  const share = (placement.partition + 0.5) / partitions;
  const [from, to] = [pointAt(share, 56), pointAt(share, OUTER_RADIUS + 12)];
  const owners: readonly string[] = placement.owners;
  return (
    <g class="key-marks">
      <line x1={from.x} y1={from.y} x2={to.x} y2={to.y} />
      {nodes.map(({ id }, track) => {
        const { x, y } = pointAt(share, radiusOf(track));
        return (
          owners.includes(id) && (
            <g key={id}>
              <circle cx={x} cy={y} r={9} />
              <text x={x} y={y}>
                {owners.indexOf(id) + 1}
              </text>
            </g>
          )
        );
      })}
    </g>
  );
}
