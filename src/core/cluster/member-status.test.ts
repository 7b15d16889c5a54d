import { expect, it } from 'vitest';
import { createCommand, History, incarnationCommand } from '../../../test/support/cluster-states.ts';
import { nodeId } from '../ids.ts';
import { membersBefore } from './member-status.ts';

it('a protocol version is known to all once each member has started with a release that speaks it', () => {
  const history = new History(createCommand());
  const start = (id: string, protocol: number) => {
    const member = nodeId(id);
    const { starts } = history.member(id);
    history.apply(incarnationCommand(`${starts.length}`, starts, { member, store: id, protocol }));
    return [11, 12].map((version) => membersBefore(history.present, version).length === 0);
  };
  expect([start('n1', 12), start('n2', 11), start('n3', 12)]).toEqual([
    [false, false],
    [false, false],
    [true, false],
  ]);
  expect(start('n2', 12)).toEqual([true, true]);
  expect(start('n1', 11)).toEqual([true, false]);
  const members = history.present.members.map((one) => (one.id === 'n1' ? { ...one, state: 'down' as const } : one));
  expect(membersBefore({ members }, 12)).toEqual([]);
});
