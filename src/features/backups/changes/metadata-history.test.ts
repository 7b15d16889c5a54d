import { expect, it } from 'vitest';
import { bucketCommand, createCommand, History, incarnationCommand } from '../../../../test/support/cluster-states.ts';
import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import { encodeChange, encodeWhole, MetadataHistory } from './metadata-history.ts';

const rules = { read: [], write: [], metrics: true, admin: false };
const token = (name: string) => ({ id: name, name, digest: name, rules });
const at = (appliedIndex: number, state: ClusterState) => ({ appliedIndex, state, catchingUp: [] });
const kept = ({ secret, proposals, retirements, ...rest }: ClusterState) => rest;

function states(): readonly ClusterState[] {
  const history = new History(createCommand(), incarnationCommand('a', []));
  const origin = (sequence: number) => bucketCommand(sequence, '', {}).origin;
  const all = [history.present];
  for (const command of [
    bucketCommand(1, 'a', { r: 1 }),
    bucketCommand(2, 'b', { ttl: '1h' }),
    bucketCommand(3, 'a', {}),
    { kind: 'access', origin: origin(4), change: { kind: 'add', token: token('x') } },
    { kind: 'access', origin: origin(5), change: { kind: 'add', token: token('y') } },
    { kind: 'access', origin: origin(6), change: { kind: 'remove', name: 'x' } },
    { kind: 'access', origin: origin(7), change: { kind: 'close' } },
    { kind: 'follow', origin: origin(8), follower: 'f' },
    { kind: 'follow', origin: origin(9) },
    { kind: 'deleteBucket', origin: origin(10), bucket: 'b' },
  ] as const) {
    expect(history.apply(command).kind).toBe('done');
    all.push(history.present);
  }
  return all;
}

it('leads to each state by its changes, also from a saved history', () => {
  let history = new MetadataHistory();
  let before: ClusterState | undefined;
  for (const [index, state] of states().entries()) {
    if (before === undefined) history.takeWhole(encodeWhole(at(index, state)));
    else history.takeChange(encodeChange(before, at(index, state)));
    expect(history.whole && kept(history.whole.state)).toEqual(kept(state));
    before = state;
    const { saved } = history;
    if (index % 2 === 1) history = new MetadataHistory();
    if (index % 2 === 1) for (const bytes of saved) history.takeWhole(bytes);
  }
});

it('keeps the later state while a node that has restarted knows an older one', () => {
  const [first, second, third] = states() as [ClusterState, ClusterState, ClusterState];
  const history = new MetadataHistory();
  const buckets = () => [...(history.whole?.state.buckets.keys() ?? [])];
  history.takeWhole(encodeWhole(at(2, second)));
  history.takeWhole(encodeWhole(at(1, first)));
  expect(buckets()).toEqual(['a']);
  history.takeChange(encodeChange(first, at(3, third)));
  expect(buckets()).toEqual(['a', 'b']);
});
