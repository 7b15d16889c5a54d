import { formatList } from '../../core/lists.ts';
import './ring.css';
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { ClusterView, KeyPlacement, RingView } from '../../admin/api.ts';
import { count } from '../format.ts';
import { useOneStop } from '../one-stop.ts';
import type { Overview } from '../overview.ts';
import { go, hrefTo, route } from '../route.ts';
import { Form, Missing, Section, Text } from '../shared.tsx';
import { useSignal } from '../signal.ts';
import { RING_EVERY_MS, usePoll } from '../use-poll.ts';
import { arcsByNode, lengthOf, noArcs } from './arcs.ts';
import { RingFigure, type RingNode, SmallRing, TRACKS_MAX } from './ring-figure.tsx';

const FALLBACKS_SHOWN = 3;

export function RingPage({ cluster: { data: view, error } }: Pick<Overview, 'cluster'>): VNode {
  const { given } = useSignal(route);
  const [bucket, key] = [given.get('bucket') ?? '', given.get('key') ?? ''];
  const [chosen, choose] = useState<string | undefined>(undefined);
  const ring = usePoll<RingView>('/v1/cluster/ring', RING_EVERY_MS, view?.epoch);
  const query = `bucket=${encodeURIComponent(bucket)}&key=${encodeURIComponent(key)}`;
  const placement = usePoll<KeyPlacement>(key ? `/v1/cluster/ring?${query}` : undefined, RING_EVERY_MS, view?.epoch);
  const arcs = useMemo(() => arcsByNode(ring.data?.partitions ?? []), [ring.data]);
  if (view === undefined || ring.data === undefined) return <Missing error={error ?? ring.error} />;
  const { partitions, n } = view;
  const nodes = view.members
    .filter(({ state }) => state !== 'waiting')
    .map(({ id, seenAs }): RingNode => ({ id, arcs: arcs.get(id) ?? noArcs(), isUp: seenAs === 'up' }));
  const tracks = tracksOf(nodes, [chosen, ...(placement.data?.owners ?? [])]);
  const isPartial = tracks.length < nodes.length;
  return (
    <div class="ring-page">
      <Section title="Ring" note={`${count(partitions, 'partition')}, ${count(n, 'owner')} of each`}>
        <RingFigure nodes={tracks} partitions={partitions} placement={placement.data} />
        <ul class="legend">
          <li class="first">first owner</li>
          {n > 1 && <li class="owned">other owner</li>}
          {nodes.some(({ arcs }) => arcs.incoming.length > 0) && <li class="incoming">moving here</li>}
        </ul>
        <p class="soft">
          A key’s hash selects its partition; in a bucket with ~ in its name, only the part before the first / is
          hashed. Each owner stores a replica, and can serve reads and writes.
        </p>
      </Section>
      <Section title="Find a key" class="find">
        <KeyForm key={query} bucket={bucket} name={key} />
        <Missing error={placement.error} />
        {placement.data !== undefined && <Placement placement={placement.data} members={view.members} />}
        {placement.data !== undefined && <a href={hrefTo('keys', { bucket, key })}>Open the key</a>}
      </Section>
      <Section title="Owners" note={isPartial ? `the ring shows ${tracks.length}: choose one to add it` : undefined}>
        <Owners nodes={nodes} partitions={partitions} chosen={chosen} choose={isPartial ? choose : undefined} />
      </Section>
    </div>
  );
}

/** All nodes if they fit. Otherwise the wanted ones, or else the first ones. */
function tracksOf(nodes: readonly RingNode[], wanted: readonly (string | undefined)[]): readonly RingNode[] {
  if (nodes.length <= TRACKS_MAX) return nodes;
  const found = [...new Set(wanted)].flatMap((id) => nodes.filter((node) => node.id === id));
  const others = found.length > 1 ? [] : nodes.filter((node) => !found.includes(node));
  return [...found, ...others].slice(0, TRACKS_MAX);
}

function KeyForm(initial: { readonly bucket: string; readonly name: string }): VNode {
  const [bucket, setBucket] = useState(initial.bucket);
  const [key, setKey] = useState(initial.name);
  return (
    <Form class="row" onSubmit={() => go(hrefTo('ring', { bucket: bucket.trim(), key }))}>
      <Text label="Bucket" value={bucket} onInput={setBucket} />
      <Text label="Key" value={key} onInput={setKey} />
      <button type="submit" disabled={bucket.trim() === '' || key === ''}>
        Find
      </button>
    </Form>
  );
}

interface PlacementProps {
  readonly placement: KeyPlacement;
  readonly members: ClusterView['members'];
}

function Placement({ placement: { partition, owners, preferenceList }, members }: PlacementProps): VNode {
  const fallbacks = preferenceList.filter((id) => !owners.includes(id));
  const more = fallbacks.length > FALLBACKS_SHOWN ? [`${fallbacks.length - FALLBACKS_SHOWN} more`] : [];
  return (
    <div role="status">
      <p>The key is in partition {partition}, whose replicas are on:</p>
      <ol class="replicas">
        {owners.map((id) => {
          const member = members.find((one) => one.id === id);
          return (
            <li key={id}>
              <b>{id}</b> <small>zone {member?.zone}</small>{' '}
              {member?.seenAs !== 'up' && <span class="state down">{member?.seenAs}</span>}
            </li>
          );
        })}
      </ol>
      {fallbacks.length > 0 && (
        <p class="soft">
          Fallbacks, for sloppy quorums: {formatList([...fallbacks.slice(0, FALLBACKS_SHOWN), ...more])}.
        </p>
      )}
    </div>
  );
}

interface OwnersProps {
  readonly nodes: readonly RingNode[];
  readonly partitions: number;
  readonly chosen: string | undefined;
  /** Undefined if the ring shows all nodes anyway. */
  readonly choose: ((id: string | undefined) => void) | undefined;
}

function Owners({ nodes, partitions, chosen, choose }: OwnersProps): VNode {
  const stops = useOneStop<HTMLUListElement>();
  const select = (id: string): void => {
    choose?.(id === chosen ? undefined : id);
    // On a phone, the ring is far above this list.
    document.querySelector('.ring')?.scrollIntoView({ block: 'nearest' });
  };
  return (
    <ul class="owners" ref={stops}>
      {nodes.map(({ id, arcs, isUp }) => {
        const content = (
          <>
            <SmallRing arcs={arcs} partitions={partitions} />
            <span>
              <b>{id}</b> {!isUp && <span class="state down">down</span>}
              <small>{count(lengthOf(arcs.owned), 'partition')}</small>
            </span>
          </>
        );
        return (
          <li key={id}>
            {choose === undefined ? (
              <div>{content}</div>
            ) : (
              <button type="button" aria-pressed={id === chosen} onClick={() => select(id)}>
                {content}
              </button>
            )}
          </li>
        );
      })}
    </ul>
  );
}
