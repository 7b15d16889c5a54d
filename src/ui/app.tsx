import type { ComponentChildren, VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import type { ClusterView } from '../admin/api.ts';
import type { HealthView } from '../admin/health/health.ts';
import { sentence, servedBy, Unreachable } from './api.ts';
import { BucketsPage } from './buckets/buckets-page.tsx';
import { ClusterPage } from './cluster/cluster-page.tsx';
import { KeysPage } from './keys/keys-page.tsx';
import { Name } from './name.tsx';
import { NodeLink } from './node-link.tsx';
import type { Overview } from './overview.ts';
import { QuorumsPage } from './quorums/quorums-page.tsx';
import { RequestsPage } from './requests/requests-page.tsx';
import { rights } from './rights.ts';
import { RingPage } from './ring/ring-page.tsx';
import { hrefTo, parse, route } from './route.ts';
import { Prose } from './shared.tsx';
import { useSignal } from './signal.ts';
import { token, tokenPrompt } from './token.ts';
import { TokenForm } from './token-form.tsx';
import { placeOf, useUnsavedPlaces } from './unsaved.ts';
import { OFTEN_MS, usePoll } from './use-poll.ts';

const VIEWS = [
  { view: 'cluster', name: 'Cluster' },
  { view: 'ring', name: 'Ring' },
  { view: 'requests', name: 'Requests' },
  { view: 'buckets', name: 'Buckets' },
  { view: 'keys', name: 'Keys' },
  { view: 'quorums', name: 'Quorums' },
] as const;

const SELDOM_MS = 4000;

export function App(): VNode {
  const wanted = useSignal(tokenPrompt);
  const { view, given } = useSignal(route);
  const node = useSignal(servedBy);
  const shown = VIEWS.find((one) => one.view === view) ?? VIEWS[0];
  const everyMs = shown.view === 'cluster' ? OFTEN_MS : SELDOM_MS;
  const cluster = usePoll<ClusterView>(wanted === undefined ? '/v1/cluster' : undefined, everyMs);
  const health = usePoll<HealthView>(wanted === undefined ? '/v1/cluster/health' : undefined, everyMs);
  const name = cluster.data?.cluster;
  const isSilent = cluster.error instanceof Unreachable;
  const status = isSilent ? 'no answer' : (health.data?.status ?? 'ok');
  useEffect(() => rights.set(cluster.data?.rights), [cluster.data]);
  useEffect(() => {
    const prefix = status === 'ok' ? '' : `${status}: `;
    document.title = `${prefix}${name === undefined ? '' : `${name} · `}${shown.name} · Quorate`;
  }, [status, name, shown]);
  return (
    <>
      <header class="top">
        <a class="mark" href={hrefTo('cluster')}>
          Quorate
        </a>
        <span class="name" title="The cluster">
          {name}
        </span>
        <nav aria-label="Views">
          {VIEWS.map((one) => (
            <a key={one.view} href={hrefTo(one.view)} aria-current={one === shown ? 'page' : undefined}>
              {one.name}
            </a>
          ))}
        </nav>
        {node !== undefined && <span class="name">served by {node}</span>}
        {wanted === undefined && token.value !== undefined && (
          <button type="button" class="quiet" onClick={() => token.forget()}>
            Forget token
          </button>
        )}
      </header>
      <main>
        {wanted === undefined ? (
          <>
            <Lost cluster={cluster} />
            {shown.view !== 'cluster' && !isSilent && <HealthBanner health={health} />}
            <Unsaved />
            <div class={isSilent ? 'past' : ''}>
              <View name={shown.view} address={given.toString()} cluster={cluster} health={health} />
            </div>
          </>
        ) : (
          <TokenForm reason={wanted} />
        )}
      </main>
    </>
  );
}

interface ViewProps extends Overview {
  readonly name: (typeof VIEWS)[number]['view'];
  readonly address: string;
}

function View({ name, address, ...overview }: ViewProps): VNode {
  if (name === 'ring') return <RingPage cluster={overview.cluster} />;
  if (name === 'requests') return <RequestsPage />;
  if (name === 'buckets') return <BucketsPage />;
  if (name === 'keys') return <KeysPage />;
  if (name === 'quorums') return <QuorumsPage key={address} n={overview.cluster.data?.n} />;
  return <ClusterPage {...overview} />;
}

/** Links to other keys with unsaved input, which would be lost with the tab. */
function Unsaved(): ComponentChildren {
  const here = placeOf(useSignal(route));
  const others = useUnsavedPlaces().filter((place) => place !== here);
  if (others.length === 0) return null;
  return (
    <p class="notice" role="status">
      Not saved yet:{' '}
      {others.map((place) => (
        <a key={place} href={place}>
          <Name text={parse(place).given.get('key') ?? ''} />
        </a>
      ))}
    </p>
  );
}

function HealthBanner({ health: { data } }: Pick<Overview, 'health'>): ComponentChildren {
  if (data === undefined || data.status === 'ok') return null;
  const [first, ...others] = data.problems;
  return (
    <p class="notice" role="status">
      <Prose text={sentence(first?.problem ?? data.summary)} />{' '}
      <a href={hrefTo('cluster')}>{others.length === 0 ? 'What to do' : `What to do, and ${others.length} more`}</a>
    </p>
  );
}

/** Shown when the node that serves the UI is unreachable: links to the others. */
function Lost({ cluster: { data, error } }: Pick<Overview, 'cluster'>): ComponentChildren {
  if (!(error instanceof Unreachable)) return null;
  const own = location.host;
  const others = (data?.members ?? []).filter(({ host, http }) => host !== '' && `${host}:${http}` !== own);
  return (
    <p class="alarm" role="alert">
      This node does not answer. The data shown may be outdated; the page keeps retrying.
      {others.length > 0 && ' The same page at other nodes: '}
      {others.map((member) => (
        <NodeLink key={member.id} member={member} />
      ))}
    </p>
  );
}
