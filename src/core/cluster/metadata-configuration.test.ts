import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createCommand, History, incarnationCommand, n2 } from '../../../test/support/cluster-states.ts';
import { runs } from '../../../test/support/times.ts';
import { logIndex, memberNumber } from '../ids.ts';
import { type RaftId, raftId } from '../raft/types.ts';
import type { Member, MemberState, MetadataConfiguration } from './cluster-state.ts';
import { isAssignedBefore, laterRaftId, nextConfiguration, stepProblem, VOTERS_MAX } from './metadata-configuration.ts';

const everyone = () => true;
const ids = (...numbers: number[]) => numbers.map(raftId);
const readmit = (replaces: string, store: string, member = n2) => ({
  kind: 'readmit' as const,
  member,
  replaces,
  store,
});

/** Takes every step that is due, and returns the configuration after each. */
function steps(history: History, isCaughtUp: (id: number) => boolean): MetadataConfiguration[] {
  const taken: MetadataConfiguration[] = [];
  for (let to = next(); to !== undefined; to = next()) {
    history.apply({ kind: 'reconfigure', from: history.present.metadata, to });
    taken.push(to);
  }
  return taken;

  function next(): MetadataConfiguration | undefined {
    return nextConfiguration(history.present, isCaughtUp);
  }
}

describe('a member that is readmitted', () => {
  it('has another folder, no starts and a Raft id that was never given', () => {
    const history = new History(createCommand(), incarnationCommand('a', [], { member: n2, store: 'old' }));
    history.apply(readmit('old', 'new'));
    expect(history.member('n2')).toMatchObject({ store: 'new', starts: [], raft: laterRaftId(logIndex(4)), grant: 3 });
    expect(history.apply(incarnationCommand('b', [], { member: n2, store: 'new' }))).toMatchObject({
      kind: 'granted',
      grant: 5,
    });
  });

  it('is readmitted once with the same folder, and not in the place of one that it does not name', () => {
    const history = new History(createCommand(), incarnationCommand('a', [], { member: n2, store: 'old' }));
    expect(history.apply(readmit('older', 'new'))).toMatchObject({ kind: 'refused', reason: 'other-store' });
    history.apply(readmit('old', 'new'));
    const before = history.state;
    expect(history.apply(readmit('old', 'new')).kind).toBe('done');
    expect(history.state).toBe(before);
  });

  it('keeps its Raft id when the folder is its first, and does so once', () => {
    const history = new History(createCommand());
    history.apply(readmit('', 'first'));
    expect(history.member('n2')).toMatchObject({ store: 'first', raft: 2 });
    expect(history.apply(readmit('', 'second'))).toMatchObject({ kind: 'refused', reason: 'other-store' });
    history.apply(readmit('first', 'second'));
    expect(history.member('n2')).toMatchObject({ store: 'second', raft: laterRaftId(logIndex(5)) });
  });

  it('gives up its vote at once, learns, and votes again when it has caught up', () => {
    const history = new History(createCommand(), incarnationCommand('a', [], { member: n2, store: 'old' }));
    history.apply(readmit('old', 'new'));
    const id = history.member('n2')?.raft;
    expect(steps(history, (each) => each !== id)).toEqual([{ voters: [1, 3], learners: [id] }]);
    expect(steps(history, everyone)).toEqual([{ voters: [1, 3, id], learners: [] }]);
  });

  it('gives up the later id as well when it loses its folder again', () => {
    const history = new History(createCommand(), incarnationCommand('a', [], { member: n2, store: 'old' }));
    history.apply(readmit('old', 'new'));
    const first = history.member('n2')?.raft;
    steps(history, (id) => id !== first);
    history.apply(readmit('new', 'newer'));
    const second = history.member('n2')?.raft;
    expect(second).toBeGreaterThan(first ?? 0);
    expect(steps(history, (id) => id !== second)).toEqual([{ voters: [1, 3], learners: [second] }]);
  });
});

describe('a step of the metadata group', () => {
  it('is refused when the group has changed since it was planned, or changes two voters', () => {
    const history = new History(createCommand());
    const { metadata } = history.present;
    expect(history.apply({ kind: 'reconfigure', from: metadata, to: { voters: ids(1), learners: [] } })).toMatchObject({
      reason: 'invalid',
      detail: 'more than one voter changed',
    });
    history.apply({ kind: 'reconfigure', from: metadata, to: { voters: ids(1, 3), learners: [] } });
    expect(
      history.apply({ kind: 'reconfigure', from: metadata, to: { voters: ids(1, 2), learners: [] } }),
    ).toMatchObject({
      reason: 'moved',
    });
  });

  it.each([
    ['nobody votes', { voters: [], learners: [1] }],
    ['somebody votes and learns', { voters: [1, 2, 3], learners: [3] }],
    ['somebody votes twice', { voters: [1, 1, 2, 3], learners: [] }],
  ])('is refused when %s', (_, { voters, learners }) => {
    const from = { voters: [1].map(raftId), learners: [] };
    expect(stepProblem(from, { voters: voters.map(raftId), learners: learners.map(raftId) })).toBeDefined();
  });
});

/** Members 1, 2, ... as `zone`, `zone/machine` or `zone:state`. */
function membersOf(texts: readonly string[]): readonly Member[] {
  const [template] = new History(createCommand()).present.members;
  if (template === undefined) throw new Error('a member');
  return texts.map((text, i) => {
    const [place = '', state = 'active'] = text.split(':');
    const [zone = '', machine = ''] = place.split('/');
    const location = { zone, machine };
    return { ...template, number: memberNumber(i + 1), raft: raftId(i + 1), ...location, state: state as MemberState };
  });
}

/** Every configuration on the way, the present one first, while only `current` nodes are reachable. */
function path(
  members: readonly Member[],
  voters: readonly RaftId[],
  current: readonly RaftId[],
  dead: readonly number[] = [],
) {
  const learners = members.map(({ raft }) => raft).filter((id) => !voters.includes(id));
  const taken: MetadataConfiguration[] = [{ voters, learners }];
  for (let metadata = taken[0]; metadata !== undefined; ) {
    metadata = nextConfiguration(
      { members, metadata },
      (id) => current.includes(id),
      (id) => dead.includes(id),
    );
    if (metadata !== undefined) taken.push(metadata);
    if (taken.length > 30) throw new Error(`no end: ${taken.map((each) => each.voters.join(' ')).join(', ')}`);
  }
  return taken;
}

describe('the voters', () => {
  it.each([
    ['one of two members', ['a', 'b'], [1], [], []],
    ['three, of which the second comes with the third', ['a', 'b', 'c'], [1], [], ['1 2', '1 2 3']],
    ['one, while the third cannot be reached', ['a', 'b', 'c'], [1], [3], []],
    ['as before, when a fourth member joins', ['a', 'b', 'c', 'a:joining'], [1, 2, 3], [], []],
    ['five, when two join', ['a', 'b', 'c', 'a:joining', 'b:joining'], [1, 2, 3], [], ['1 2 3 4', '1 2 3 4 5']],
    ['in another zone, where two were in one', ['a', 'a', 'b', 'c'], [1, 2, 3], [], ['1 2 3 4', '1 3 4']],
    ['on another machine, where two were on one', ['a/x', 'a/x', 'a/y', 'a/z'], [1, 2, 3], [], ['1 2 3 4', '1 3 4']],
    ['as before, while the member in another zone joins', ['a', 'a', 'b', 'c:joining'], [1, 2, 3], [], []],
    ['not spread while one of them cannot be reached', ['a', 'a', 'b', 'c'], [1, 2, 3], [3], []],
    ['not fewer by a live one while another may be dead', ['a', 'b', 'c', 'a'], [1, 2, 3, 4], [3], []],
    ['replaced before they leave', ['a', 'b', 'c:leaving', 'c'], [1, 2, 3], [], ['1 2 3 4', '1 2 4']],
    ['fewer before one leaves, where nobody takes its place', ['a', 'b', 'c:leaving'], [1, 2, 3], [], ['1 2', '1']],
    ['kept although they leave, where nobody stays', ['a:leaving', 'b:leaving'], [1], [], []],
    ['gone at once when given up', ['a', 'b', 'c:down', 'c'], [1, 2, 3], [3], ['1 2', '1 2 4']],
    ['fewer by the one that cannot be reached', ['a', 'b', 'c', 'd'], [1, 2, 3, 4], [3], ['1 2 4']],
    ['one, when a cluster of two was founded with both', ['a', 'b'], [1, 2], [], ['1']],
  ])('are %s', (_, texts, voters, away, expected) => {
    const members = membersOf(texts);
    const current = members.map(({ raft }) => raft).filter((id) => !ids(...away).includes(id));
    const [, ...taken] = path(members, ids(...voters), current);
    expect(taken.filter((each, i) => String(each.voters) !== String(taken[i - 1]?.voters)).map(votersIn)).toEqual(
      expected,
    );
  });

  it.each([
    ['kept if a zone would get the majority', 'a b c a', [1, 2, 3], [3], []],
    ['replaced if a zone has the majority anyway', 'a a b a', [1, 2, 3], [3], ['1 2 3 4', '1 2 4']],
    [
      'replaced until a machine would get the majority',
      'a/x a/y a/z a/x a/y a/z a/x a/y a/z',
      [1, 2, 3, 4, 5],
      [1, 4, 7],
      ['1 2 3 4 5 6', '2 3 4 5 6'],
    ],
    ['replaced on their own machine', 'a/x a/y a/z a/x a/y a/y', [1, 2, 3, 4, 5], [1, 5], ['1 2 3 4 5 6', '1 2 3 4 6']],
    ['replaced from any zone if they leave', 'a b c:leaving a', [1, 2, 3], [3], ['1 2 3 4', '1 2 4']],
    ['replaced from the zone with the fewest', 'a a b b c a c', [1, 2, 3, 4, 5], [5], ['1 2 3 4 5 7', '1 2 3 4 7']],
    ['kept without a live learner', 'a b c a', [1, 2, 3], [3, 4], []],
    ['the first to go of too many', 'a b c a', [1, 2, 3, 4], [3], ['1 2 4']],
    ['no obstacle to one that leaves', 'a:leaving b c a', [1, 2, 4], [3], ['2 4']],
    ['replaced in a group that cannot grow yet', 'a a a a a', [1, 2, 3], [3, 5], ['1 2 3 4', '1 2 4']],
  ])('that are dead are %s', (_, texts, voters, dead, expected) => {
    const members = membersOf(texts.split(' '));
    const live = members.map(({ raft }) => raft).filter((id) => !dead.includes(id));
    const [, ...taken] = path(members, ids(...voters), live, dead);
    expect(taken.map(votersIn)).toEqual(expected);
  });

  it('keep their number, their live ones and their fault tolerance while one is dead (law 7, replace-dead-voters)', () => {
    const zones = fc.array(fc.constantFrom('a', 'b', 'c'), { minLength: 5, maxLength: 9 });
    fc.assert(
      fc.property(zones, fc.subarray([1, 2, 6, 7]), (texts, dead) => {
        const members = membersOf(texts);
        const isLive = (id: RaftId) => !dead.includes(id);
        const live = members.map(({ raft }) => raft).filter(isLive);
        const margin = (voters: readonly RaftId[]) => voters.filter(isLive).length - Math.floor(voters.length / 2);
        const taken = path(members, ids(1, 2, 3, 4, 5), live, dead).map(({ voters }) => voters);
        for (const [i, before] of taken.entries()) {
          if (before.every(isLive)) break;
          const after = taken[i + 1] ?? before;
          expect(after).toEqual(expect.arrayContaining(before.filter(isLive)));
          expect([5, 6]).toContain(after.length);
          expect(margin(after)).toBeGreaterThanOrEqual(margin(before));
        }
        expect(taken.at(-1)).toHaveLength(5);
      }),
    );
  });

  /** Up to 5 zones, of up to 5 machines, with up to 4 processes each. That includes every layout of the manual. */
  const nested = fc
    .array(fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 5 }), { minLength: 1, maxLength: 5 })
    .map((zones) =>
      zones.flatMap((machines, z) => machines.flatMap((count, m) => Array(count).fill(`${z}/${z}-${m}`))),
    );
  /** A machine may have nodes of several zones. */
  const mixed = fc.array(
    fc.tuple(fc.nat(3), fc.nat(3)).map((place) => place.join('/')),
    { minLength: 3, maxLength: 12 },
  );
  const deaths = fc.array(fc.tuple(fc.constantFrom('raft', 'machine', 'zone'), fc.nat()), {
    minLength: 1,
    maxLength: 4,
  });

  it('that are dead are replaced exactly if the group still survives the loss of a machine or zone (law 8)', () => {
    fc.assert(
      fc.property(fc.oneof(nested, mixed), deaths, (texts, losses) => {
        const members = membersOf(texts);
        const all = members.map(({ raft }) => raft);
        const beside = (id: number, place: keyof Member) =>
          all.filter((one) => members[one - 1]?.[place] === members[id - 1]?.[place]);
        const survives = (group: readonly RaftId[], place: keyof Member) =>
          group.every((id) => 2 * beside(id, place).filter((one) => group.includes(one)).length < group.length);
        const isSafe = (from: readonly RaftId[], to: readonly RaftId[]) =>
          (['machine', 'zone'] as const).every((place) => !survives(from, place) || survives(to, place));
        let voters = path(members, all.slice(0, VOTERS_MAX), all).at(-1)?.voters ?? [];
        const dead: RaftId[] = [];
        for (const [place, draw] of losses) {
          dead.push(...beside(voters[draw % voters.length] ?? 0, place));
          const live = all.filter((id) => !dead.includes(id));
          if (2 * voters.filter((id) => live.includes(id)).length < voters.length) return;
          const taken = path(members, voters, live, dead).map((step) => step.voters);
          expect(taken.at(-1)).toHaveLength(voters.length);
          for (const next of taken.filter(({ length }) => length === voters.length)) {
            if (voters.some((id) => dead.includes(id))) expect(isSafe(voters, next)).toBe(true);
            voters = next;
          }
          for (const gone of voters.filter((id) => dead.includes(id)))
            for (const spare of live.filter((id) => !voters.includes(id)))
              expect(isSafe(voters, voters.with(voters.indexOf(gone), spare))).toBe(false);
        }
      }),
      { numRuns: runs(450) },
    );
  });

  const member = fc
    .tuple(
      fc.constantFrom('a', 'a/x', 'a/y', 'b', 'b/x', 'c', 'd'),
      fc.constantFrom('active', 'active', 'joining', 'leaving', 'down'),
    )
    .map((parts) => parts.join(':'));
  const group = fc.record({
    texts: fc.array(member, { minLength: 1, maxLength: 9 }),
    voters: fc.uniqueArray(fc.integer({ min: 1, max: 11 }), { minLength: 1, maxLength: VOTERS_MAX }),
    away: fc.uniqueArray(fc.integer({ min: 1, max: 11 }), { maxLength: 4 }),
    deaths: fc.nat(4),
  });

  it('change one at a time, and a majority of them can always be reached (laws 1-4, one-voter-at-a-time, vote-by-log)', () => {
    fc.assert(
      fc.property(group, ({ texts, voters, away, deaths }) => {
        const members = membersOf(texts);
        const present = members.filter(({ state }) => state !== 'down');
        const current = ids(...Array.from({ length: 11 }, (_, i) => i + 1)).filter((id) => !ids(...away).includes(id));
        const isLed = ({ voters: each }: MetadataConfiguration) =>
          each.filter((id) => current.includes(id)).length > each.length / 2;
        const taken = path(members, ids(...voters.toSorted((a, b) => a - b)), current, away.slice(0, deaths));
        fc.pre(taken[0] !== undefined && isLed(taken[0]) && present.length > 0);
        for (const [i, step] of taken.entries()) {
          const before = taken[i - 1] ?? step;
          expect(stepProblem(before, step)).toBeUndefined();
          expect(isLed(step)).toBe(true);
          const added = step.voters.filter((id) => !before.voters.includes(id));
          expect(added.every((id) => before.learners.includes(id) && current.includes(id))).toBe(true);
        }
        const last = taken.at(-1)?.voters ?? [];
        const staying = present.filter(({ state }) => state !== 'leaving');
        const size = Math.ceil(Math.min(VOTERS_MAX, staying.length) / 2) * 2 - 1;
        if (away.length > 0 || staying.length === 0) return;
        expect(last.length).toBe(size);
        expect(last.every((id) => staying.some(({ raft }) => raft === id))).toBe(true);
        const voting = staying.filter(({ raft }) => last.includes(raft));
        const inZoneOf = ({ zone }: Member) => voting.filter((each) => each.zone === zone);
        const onMachineOf = (member: Member) => inZoneOf(member).filter(({ machine }) => machine === member.machine);
        const spares = staying.filter(({ raft, state }) => state === 'active' && !last.includes(raft));
        for (const spare of spares) {
          for (const voter of voting) expect(inZoneOf(voter).length).toBeLessThanOrEqual(inZoneOf(spare).length + 1);
          for (const voter of inZoneOf(spare))
            expect(onMachineOf(voter).length).toBeLessThanOrEqual(onMachineOf(spare).length + 1);
        }
      }),
    );
  });
});

const votersIn = ({ voters }: MetadataConfiguration): string => voters.join(' ');

describe('a Raft id', () => {
  it('is known to be given, from the last number and the log index', () => {
    const state = { lastNumber: memberNumber(4) };
    const given = (id: RaftId) => isAssignedBefore(id, state, logIndex(7));
    expect([raftId(4), raftId(5), laterRaftId(logIndex(7)), laterRaftId(logIndex(8))].map(given)).toEqual([
      ...[true, false, true, false],
    ]);
  });
});
