import { expect, it } from 'vitest';
import { createCommand, History, incarnationCommand, n1 } from '../../../test/support/cluster-states.ts';
import { type MemberNumber, memberNumber, nodeId } from '../ids.ts';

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
