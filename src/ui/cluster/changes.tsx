import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { BeforeAndAfter, ClusterView, PlanView } from '../../admin/api.ts';
import type { ClusterChange } from '../../client/admin/cluster-admin.ts';
import { changesNamed } from '../../client/admin/named-changes.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import { request, sendJson, sentence } from '../api.ts';
import { DestructiveButton } from '../destructive-button.tsx';
import { count, percent } from '../format.ts';
import { Form, Missing, Outcome, Section, Select } from '../shared.tsx';
import { type Action, useAction, usePoll } from '../use-poll.ts';

export interface ChangesProps {
  readonly cluster: ClusterView;
  readonly refresh: () => void;
}

type Change = ClusterView['staged'][number];

/** A plan's sizes are only estimates, so they need not be recent. */
const PLAN_EVERY_MS = 10_000;

export function Changes({ cluster, refresh }: ChangesProps): VNode {
  const { staged, epoch, rights, sharedMachines } = cluster;
  const isPlanned = staged.length > 0 || sharedMachines !== undefined;
  const mayChange = rights?.admin !== false;
  const action = useAction();
  const plan = usePoll<PlanView>(mayChange && isPlanned ? '/v1/cluster/plan' : undefined, PLAN_EVERY_MS, epoch);
  const run = (work: () => Promise<unknown>): void =>
    action.run(async () => {
      await work();
      refresh();
    });
  const stage = (change: ClusterChange): void =>
    run(async () => {
      for (const one of changesNamed(change, cluster.members)) await sendJson('POST', '/v1/cluster/plan', one);
    });
  return (
    <Section title="Changes" note={staged.length === 0 ? 'nothing is staged' : 'staged, not applied yet'}>
      {staged.length > 0 && (
        <ul class="plain">
          {staged.map((change) => (
            <li key={JSON.stringify(change)}>
              <span>{wordsFor(change)}</span>
              {mayChange && (
                <DestructiveButton
                  class="quiet"
                  disabled={action.isBusy}
                  aria-label={`Drop: ${wordsFor(change)}`}
                  onClick={() => run(() => sendJson('POST', '/v1/cluster/discard', change))}
                >
                  Drop
                </DestructiveButton>
              )}
            </li>
          ))}
        </ul>
      )}
      {plan.data !== undefined && <Plan key={plan.data.epoch} plan={plan.data} action={action} run={run} />}
      <Missing error={plan.error} />
      <Outcome error={action.error} />
      {mayChange ? (
        <StageForm cluster={cluster} isBusy={action.isBusy} stage={stage} />
      ) : (
        <p class="soft">Changes need a token with the right admin.</p>
      )}
    </Section>
  );
}

function wordsFor(change: Change): string {
  switch (change.kind) {
    case 'join':
      return change.again ? `${change.id} cancels its leave` : `${change.id} joins`;
    case 'leave':
      return `${change.id} leaves after moving its copies`;
    case 'replace':
      return `${change.with} replaces ${change.dead}, which is lost`;
    case 'weight':
      return `${change.id} gets the weight ${change.weight}`;
    case 'zone':
      return `${change.id} is in the zone ${change.zone}`;
    case 'replication':
      return `${count(change.n, 'copy', 'copies')} of each partition`;
  }
}

interface PlanProps {
  readonly plan: PlanView;
  readonly action: Action;
  readonly run: (work: () => Promise<unknown>) => void;
}

function Plan({ plan, action, run }: PlanProps): VNode {
  const [isLossAccepted, setLossAccepted] = useState(false);
  const { epoch, changes, moves, balance, spread, machines, warnings } = plan;
  const isEmpty = changes.length + moves.length === 0;
  const fetched = moves.reduce((sum, { to }) => sum + to.length, 0);
  const costsQuorum = warnings.some(({ code }) => code === 'quorum-loss');
  const isPrevented = warnings.some(({ prevents, code }) => prevents && code !== 'quorum-loss');
  const apply = (): void =>
    run(() =>
      sendJson('POST', '/v1/cluster/apply', { epoch, ...(costsQuorum && { acceptQuorumLoss: isLossAccepted }) }),
    );
  return (
    <div class="plan">
      <p>
        {fetched === 0
          ? 'No copy moves.'
          : `${count(fetched, 'copy moves', 'copies move')}, about ${readableSize(plan.bytes)}.`}{' '}
        {`Every partition has copies in at least ${changeOf(spread, 'zone')}, and on at least ${changeOf(machines, 'machine')}.`}
      </p>
      {warnings.map(({ detail }) => (
        <p key={detail} class="alarm">
          {sentence(detail)}
        </p>
      ))}
      <table>
        <thead>
          <tr>
            <th>Node</th>
            <th class="figure">Partitions now</th>
            <th class="figure">then</th>
            <th class="figure">Share of all copies</th>
          </tr>
        </thead>
        <tbody>
          {Object.entries(balance).map(([node, { before, after }]) => (
            <tr key={node}>
              <th scope="row">{node}</th>
              <td class="figure">{before.partitions}</td>
              <td class="figure">{after.partitions}</td>
              <td class="figure">{percent(after.share)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {costsQuorum && (
        <label class="choice">
          <input
            type="checkbox"
            checked={isLossAccepted}
            onChange={(event) => setLossAccepted(event.currentTarget.checked)}
          />
          Apply it although partitions lose their quorum for a while
        </label>
      )}
      <div class="row">
        <DestructiveButton
          class="main"
          disabled={action.isBusy || isPrevented || isEmpty || (costsQuorum && !isLossAccepted)}
          onClick={apply}
        >
          Apply
        </DestructiveButton>
        {changes.length > 0 && (
          <DestructiveButton
            disabled={action.isBusy}
            onClick={() => run(() => request('/v1/cluster/plan', { method: 'DELETE' }))}
          >
            Drop all
          </DestructiveButton>
        )}
      </div>
    </div>
  );
}

const changeOf = ({ before, after }: BeforeAndAfter<number>, group: string): string =>
  `${count(after, group)}${before === after ? '' : ` (now ${before})`}`;

export interface StageFormProps {
  readonly cluster: ClusterView;
  readonly isBusy: boolean;
  readonly stage: (change: ClusterChange) => void;
}

const KINDS = [
  ['join', 'Admit a node'],
  ['leave', 'Decommission a node'],
  ['replace', 'Replace a lost node'],
  ['weight', 'Change a node’s share'],
  ['zone', 'Change a node’s zone'],
  ['replication', 'Change the number of copies'],
] as const;
type Kind = (typeof KINDS)[number][0];

const UNCHOSEN = ['', 'Choose …'] as const;

/**
 * A form that stages one change. It suggests one only if a node waits to be admitted and a leader can admit it, and
 * never a node to remove.
 */
function StageForm({ cluster, isBusy, stage }: StageFormProps): VNode {
  const { members, n, staged } = cluster;
  const isStaged = (id: string): boolean => staged.some((change) => change.kind === 'join' && change.id === id);
  const waiting = members.filter(({ id, state }) => state === 'waiting' && !isStaged(id)).map(({ id }) => id);
  const own = members.filter(({ state }) => state !== 'waiting').map(({ id }) => id);
  const lost = members.find(({ seenAs, state }) => seenAs === 'down' && state !== 'waiting')?.id;
  const [chosen, setKind] = useState<Kind | '' | undefined>(undefined);
  const kind =
    chosen ?? (waiting.length === 0 || cluster.leader === null ? '' : lost === undefined ? 'join' : 'replace');
  const [given, setGiven] = useState<Readonly<Record<string, string>>>({});
  const give = (name: string) => (value: string) => setGiven({ ...given, [name]: value });
  const leaving = members.filter(({ state }) => state === 'leaving').map(({ id }) => id);
  const nodes = kind === 'join' ? [...waiting, ...leaving] : own;
  const pick = (name: string, from: readonly string[], first = from[0]): string =>
    given[name] !== undefined && from.includes(given[name]) ? given[name] : (first ?? '');
  const id = pick('id', nodes, kind === 'join' ? nodes[0] : '');
  const dead = pick('dead', own, lost ?? '');
  const substitutes = [...waiting, ...own.filter((one) => one !== dead)];
  const substitute = pick('with', substitutes);
  const member = members.find((one) => one.id === id);
  const { weight = String(member?.weight ?? 1), zone = member?.zone ?? '', copies = String(n) } = given;
  const changes: Readonly<Record<Kind, ClusterChange>> = {
    join: { kind: 'join', id },
    leave: { kind: 'leave', id },
    replace: { kind: 'replace', dead, with: substitute },
    weight: { kind: 'weight', id, weight: Number(weight) },
    zone: { kind: 'zone', id, zone },
    replication: { kind: 'replication', n: Number(copies) },
  };
  const input = (label: string, name: string, value: string, attributes = {}): VNode => (
    <label>
      {label}
      <input {...attributes} value={value} onInput={(event) => give(name)(event.currentTarget.value)} />
    </label>
  );
  const isComplete = kind === 'replication' || (kind === 'replace' ? dead : id) !== '';
  return (
    <Form
      class="row"
      onSubmit={() => {
        if (kind !== '') stage(changes[kind]);
        setGiven({});
      }}
    >
      <Select
        label="Change"
        value={kind}
        options={[UNCHOSEN, ...KINDS]}
        onChoose={(value) => setKind(value as Kind | '')}
      />
      {kind === 'replace' && <Select label="Lost" value={dead} options={[UNCHOSEN, ...own]} onChoose={give('dead')} />}
      {kind === 'replace' && (
        <Select label="Replaced by" value={substitute} options={substitutes} onChoose={give('with')} />
      )}
      {kind !== '' && kind !== 'replace' && kind !== 'replication' && (
        <Select label="Node" value={id} options={[UNCHOSEN, ...nodes]} onChoose={give('id')} />
      )}
      {kind === 'weight' && input('Weight', 'weight', weight, { type: 'number', min: 0, max: 1000 })}
      {kind === 'zone' && input('Zone', 'zone', zone)}
      {kind === 'replication' && input('Copies', 'copies', copies, { type: 'number', min: 1, max: 16 })}
      <button type="submit" disabled={isBusy || kind === '' || !isComplete}>
        Stage
      </button>
      {kind === 'join' && nodes.length === 0 && <p class="soft">No node waits to be admitted.</p>}
    </Form>
  );
}
