import type { ComponentChildren, VNode } from 'preact';
import type { CatchUpView, HintsView, RingView, TransfersView } from '../../admin/api.ts';
import type { SyncView } from '../../admin/sync-view.ts';
import { formatList, sum } from '../../core/lists.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import { Unreachable } from '../api.ts';
import { count, ms } from '../format.ts';
import type { Overview } from '../overview.ts';
import { Bar, Missing, Prose, Section } from '../shared.tsx';
import { RING_EVERY_MS, usePoll } from '../use-poll.ts';
import { Changes } from './changes.tsx';
import { Members } from './members.tsx';

export function ClusterPage({ cluster, health }: Overview): VNode {
  const view = cluster.data;
  const ring = usePoll<RingView>('/v1/cluster/ring', RING_EVERY_MS, view?.epoch);
  if (view === undefined) return <Missing error={cluster.error} />;
  const isMoving = ring.data?.partitions.some(({ next }) => next !== null) === true;
  return (
    <>
      <Headline cluster={cluster} health={health} />
      <Members cluster={view} ring={ring.data} />
      <div class="columns">
        <Changes cluster={view} refresh={cluster.refresh} />
        {isMoving && <Transfers />}
        <Repair />
      </div>
    </>
  );
}

function Headline({ cluster, health }: Overview): ComponentChildren {
  const { data, error } = health;
  if (error instanceof Unreachable) return null;
  if (data === undefined) {
    if (error === undefined) return <h1 class="headline">…</h1>;
    const problems = cluster.data?.problems ?? [];
    return (
      <>
        <h1 class={`headline ${problems.length === 0 ? '' : 'degraded'}`}>
          {problems.length === 0 ? 'This node knows of no problem.' : `${count(problems.length, 'problem')}.`}
        </h1>
        <ul class="problems">
          {problems.map((problem) => (
            <li key={problem}>
              <Prose text={problem} />
            </li>
          ))}
        </ul>
        <Missing error={error} />
      </>
    );
  }
  return (
    <>
      <h1 class={`headline ${data.status}`} aria-live="polite">
        <Prose text={data.summary} />
      </h1>
      {data.problems.length > 1 && (
        <ul class="problems">
          {data.problems.slice(1).map(({ problem, effect, action }) => (
            <li key={problem}>
              <b>{problem}:</b> <Prose text={`${effect}. ${action}.`} />
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

/** Long, because repair is slow: hints wait for nodes, and owners compare their data every two seconds. */
const REPAIR_EVERY_MS = 4000;

function Repair(): VNode {
  const hints = usePoll<HintsView>('/v1/cluster/hints', REPAIR_EVERY_MS);
  const sync = usePoll<SyncView>('/v1/cluster/sync', REPAIR_EVERY_MS);
  const catchUp = usePoll<CatchUpView>('/v1/cluster/catch-up', REPAIR_EVERY_MS);
  const note = sync.data && `as ${sync.data.node} sees it`;
  if (hints.data === undefined && hints.error !== undefined)
    return (
      <Section title="Repair">
        <Missing error={hints.error} />
      </Section>
    );
  return (
    <Section title="Repair" note={note}>
      <dl>
        <dt title="Writes that this node keeps for unreachable nodes">Hints</dt>
        <dd>{hints.data && hintFacts(hints.data)}</dd>
        <dt title="Writes that one owner of a partition has, and another one lacks">Differences</dt>
        <dd>{sync.data && differences(sync.data)}</dd>
        <dt title="Partitions that this node must fetch before it serves them again">Catching up</dt>
        <dd>{catchUp.data && waiting(catchUp.data)}</dd>
      </dl>
    </Section>
  );
}

function hintFacts({ targets, refused: rejected, damaged, bytes: used, bytesMax }: HintsView): ComponentChildren {
  return (
    <>
      {targets.length === 0 && 'none'}
      {targets.map(({ target, count: kept, bytes: size, oldestMs }) => (
        <div key={target}>
          {count(kept, 'write')} for {target}, {readableSize(size)}, the oldest {ms(oldestMs)} old
        </div>
      ))}
      {used > bytesMax / 2 && (
        <div class="trouble">
          {readableSize(used)} of the {readableSize(bytesMax)} that a node keeps
        </div>
      )}
      {rejected > 0 && <div class="trouble">{count(rejected, 'write')} refused for lack of space since the start</div>}
      {damaged > 0 && <div class="trouble">{count(damaged, 'hint')} cannot be read</div>}
    </>
  );
}

/** Owners sync about every two seconds. Until then, each new write looks like a difference. */
const SETTLED_MS = 6000;

function differences({ partitions, unheard }: SyncView): ComponentChildren {
  const persistent = partitions.filter(({ forMs }) => forMs > SETTLED_MS);
  const peers = Map.groupBy(persistent, ({ peer }) => peer);
  return (
    <>
      {persistent.length === 0 && (unheard === 0 ? 'none: all owners agree' : 'none so far')}
      {[...peers].map(([peer, found]) => {
        const here = sum(found.map(({ missingHere }) => missingHere));
        const there = sum(found.map(({ missingThere }) => missingThere));
        return (
          <div key={peer}>
            {count(found.length, 'partition')} with {peer}: {count(here, 'write')} missing here,{' '}
            {there.toLocaleString('en')} there, for {ms(Math.max(...found.map(({ forMs }) => forMs)))}
          </div>
        );
      })}
      {unheard > 0 && <div class="soft">{count(unheard, 'copy', 'copies')} not compared yet since the start</div>}
    </>
  );
}

function waiting({ partitions, excepted }: CatchUpView): ComponentChildren {
  const owners = new Set(partitions.flatMap(({ waitsFor }) => waitsFor));
  if (partitions.length === 0 && excepted.length === 0) return 'no: all partitions are served';
  return (
    <>
      {partitions.length > 0 && `${count(partitions.length, 'partition')}, from ${formatList([...owners])}`}
      {excepted.length > 0 && <div class="soft">not waiting for {formatList(excepted)}</div>}
    </>
  );
}

type Transfer = TransfersView['transfers'][number];

function Transfers(): VNode {
  const { data, error } = usePoll<TransfersView>('/v1/cluster/transfers');
  const groups = Map.groupBy(data?.transfers ?? [], ({ to }) => to);
  const note = data === undefined ? undefined : count(data.transfers.length, 'copy', 'copies');
  return (
    <Section title="Moves" note={note}>
      <table>
        <tbody>
          {[...groups].map(([to, transfers]) => (
            <tr key={to}>
              <th scope="row">{to ?? 'dropped'}</th>
              <td>{to === null ? count(transfers.length, 'copy', 'copies') : <Progress transfers={transfers} />}</td>
              <td class="soft">{waits(transfers)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <Missing error={error} />
    </Section>
  );
}

function Progress({ transfers }: { readonly transfers: readonly Transfer[] }): VNode {
  const all = sum(transfers.map((transfer) => transfer.bytes ?? 0));
  const done = sum(transfers.map(({ doneBytes }) => doneBytes));
  const rate = sum(transfers.map(({ bytesPerSecond }) => bytesPerSecond));
  return (
    <Bar share={all === 0 ? 0 : done / all}>
      {count(transfers.length, 'copy', 'copies')}, {readableSize(done)} of {readableSize(all)}
      {rate > 0 && `, ${readableSize(rate)}/s`}
    </Bar>
  );
}

function waits(transfers: readonly Transfer[]): string {
  const reasons = new Set(transfers.flatMap(({ waitsFor }) => waitsFor ?? []));
  return reasons.size === 0 ? '' : `waits for ${[...reasons].join('; ')}`;
}
