import { beforeEach, describe, expect, it } from 'vitest';
import { createCommand, History, incarnationCommand, n1 } from '../../../test/support/cluster-states.ts';
import { epoch, type MemberNumber, memberNumber, nodeId, partition } from '../ids.ts';

const n4 = nodeId('n4');
const next = [1, 2, 4].map(memberNumber);

it('owners change only once the next ones have started, because writes need them from then on', () => {
  const node = { id: n4, zone: 'z4', weight: 1, store: 'folder 4', host: 'localhost', http: 8084, rpc: 9084 };
  const history = new History(createCommand(), incarnationCommand('a', []), { kind: 'introduce', node });
  const origin = (sequence: number) => ({ member: n1, start: 'a', sequence });
  history.apply({ kind: 'stage', origin: origin(1), change: { kind: 'join', id: n4 } });
  const { epoch, ownership } = history.present;
  const result = history.apply({ kind: 'apply', origin: origin(2), epoch, ownership: ownership.map(() => next) });
  expect(result.kind).toBe('done');
  expect(history.present.ownership).toEqual(ownership);
  history.apply(incarnationCommand('b', [], { member: n4, store: 'folder 4' }));
  const change = { stage: 'joint', others: next, done: [] };
  expect(history.present.ownership).toMatchObject(ownership.map(({ owners }) => ({ owners, change })));
});

it.each([
  ['0.3.0', 14, 64],
  ['0.4.0', 15, 256],
])(
  'while a member has release %s, as many change as it counts, also when an old log is applied again',
  (_, protocol, most) => {
    const [two, three] = [2, 3].map(memberNumber);
    const ownership = Array.from({ length: 512 }, () => [memberNumber(1)]);
    const history = new History(createCommand({ n: 1, ownership }));
    for (const { id, store } of history.present.members)
      history.apply(
        incarnationCommand('a', [], { member: id, store: store || id, protocol: id === n1 ? protocol : 16 }),
      );
    const moved = ownership.map((_, i) => [i % 2 === 0 ? two : three] as const) as MemberNumber[][];
    const origin = { member: n1, start: 'a', sequence: 1 };
    history.apply({ kind: 'apply', origin, epoch: history.present.epoch, ownership: moved });
    expect(history.present.ownership.filter(({ change }) => change !== undefined)).toHaveLength(most);
  },
);

describe('a partition that moves from members 1, 2 and 3 to 1, 4 and 5 (joint-steps-back)', () => {
  const numbers = (...members: readonly number[]) => members.map(memberNumber);
  const [old, wanted] = [numbers(1, 2, 3), numbers(1, 4, 5)];
  let history: History;
  let sequence = 0;
  const origin = (member: number) => ({ member: nodeId(`n${member}`), start: 'a', sequence: ++sequence });
  const current = () => history.present.ownership[0];
  const report = (...members: readonly number[]) =>
    history.apply({ kind: 'unreachable', members: numbers(...members) });
  const moveTo = (owners: readonly MemberNumber[]) =>
    history.apply({ kind: 'apply', origin: origin(1), epoch: history.present.epoch, ownership: [owners] });
  const step = (members: readonly number[], since = current()?.since ?? epoch(0)) => {
    for (const member of members)
      history.apply({ kind: 'step', origin: origin(member), partitions: [[partition(0), since]], hasLeft: false });
  };

  beforeEach(() => {
    const members = numbers(1, 2, 3, 4, 5).map((number) => ({
      ...{ id: nodeId(`n${number}`), number, zone: 'z', weight: 1 },
      ...{ host: 'localhost', http: 8081, rpc: 9081 },
    }));
    const starts = members.map(({ id }) => incarnationCommand('a', [], { member: id, store: id }));
    history = new History(createCommand({ members, ownership: [old] }), ...starts);
  });

  it('stays joint, in the same epoch, while most of its next owners are reachable', () => {
    moveTo(wanted);
    const before = history.present;
    report(2, 4);
    expect(history.present).toEqual({ ...before, unreachable: [2, 4] });
  });

  it.each([[[4, 5]], [[1, 4]]])('steps back, in a new epoch, without members %j', (members) => {
    moveTo(wanted);
    const since = history.present.epoch + 1;
    report(...members);
    expect(history.present.epoch).toBe(since);
    expect(current()).toEqual({ owners: old, since, suspended: { next: wanted, done: [] } });
  });

  it('does not become joint until a majority of them is back', () => {
    report(4, 5);
    moveTo(wanted);
    expect(current()).toEqual({ owners: old, since: 1 });
    report(5);
    expect(current()?.change?.stage).toBe('joint');
  });

  it('goes on once its standbys are back and have handed over, and counts no step from before', () => {
    moveTo(wanted);
    const first = current()?.since;
    step([1, 4]);
    report(4, 5);
    report();
    step([4]);
    step([5], first);
    expect(current()?.suspended).toEqual({ next: wanted, done: [4] });
    step([5]);
    step([1, 4, 5], first);
    const change = { stage: 'joint', others: wanted, done: [] };
    expect(current()).toEqual({ owners: old, since: history.present.epoch, change });
  });

  it('stays suspended if its standbys have handed over, but are unreachable again', () => {
    moveTo(wanted);
    report(4, 5);
    step([4, 5]);
    expect(current()?.suspended).toEqual({ next: wanted, done: [4, 5] });
  });

  it('waits for a new handover from a standby whose folder was replaced', () => {
    moveTo(wanted);
    report(4, 5);
    step([4]);
    history.apply({ kind: 'readmit', member: nodeId('n4'), replaces: 'n4', store: 'a copy' });
    expect(current()?.suspended?.done).toEqual([]);
  });

  it('makes its standbys former owners if the move is cancelled', () => {
    moveTo(wanted);
    report(4, 5);
    moveTo(old);
    expect(current()).toEqual({ owners: old, since: history.present.epoch, former: [4, 5] });
  });

  it('never steps back once it has switched', () => {
    moveTo(wanted);
    step([1, 4, 5]);
    const switched = current();
    expect(switched?.change?.stage).toBe('switched');
    report(4, 5);
    expect(current()).toEqual(switched);
  });
});
