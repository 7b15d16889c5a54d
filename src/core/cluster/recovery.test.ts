import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  bucketCommand,
  createCommand,
  History,
  incarnationCommand,
  n1,
  n2,
} from '../../../test/support/cluster-states.ts';
import { actorOf } from '../causality/dot.ts';
import { logIndex, memberNumber } from '../ids.ts';
import { applyCommand } from './apply-command.ts';
import { laterRaftId, nextConfiguration } from './metadata-configuration.ts';
import { newRecoveryId, recoveredState } from './recovery.ts';

const chance = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });

/** Returns the numbers in turn instead of random ones. */
const drawn = (numbers: readonly number[]) => {
  let at = 0;
  return () => numbers[at++ % numbers.length] ?? 0;
};

const lost = new History(createCommand(), incarnationCommand('a', []), bucketCommand(1, 'b', { r: 1 }));

describe('a recovery number', () => {
  it('begins above a million entries behind the last known one, and within the grants that there are', () => {
    fc.assert(
      fc.property(fc.integer({ min: 1, max: 4_000_000_000 }), chance, chance, (last, ...random) => {
        const recovery = newRecoveryId(logIndex(last), drawn(random)) ?? Number.NaN;
        const { state, at } = recoveredState(lost.present, n2, 's', recovery);
        expect(state.epoch).toBeGreaterThan(last + 1_000_000);
        expect(at.index).toBeLessThan(2 ** 32);
        expect(() => actorOf(memberNumber(2 ** 20 - 1), at.index)).not.toThrow();
        expect(Number.isSafeInteger(recovery)).toBe(true);
      }),
    );
  });

  it('is larger than the one before, however often the cluster is recovered, a hundred times at least', () => {
    fc.assert(
      fc.property(fc.array(chance, { minLength: 2, maxLength: 50 }), (numbers) => {
        const random = drawn(numbers);
        let [recovery, last] = [0, logIndex(20)];
        for (let i = 0; i < 100; i++) {
          const next = newRecoveryId(last, random) ?? Number.NaN;
          expect(next).toBeGreaterThan(recovery);
          recovery = next;
          last = logIndex(recoveredState(lost.present, n1, 's', recovery).at.index + 500);
        }
      }),
    );
  });

  it('is not to be had any more when the log indexes are used up', () => {
    expect(newRecoveryId(logIndex(2 ** 32 - 1), () => 0)).toBeUndefined();
  });
});

describe('the state of a metadata group that is founded anew', () => {
  const before = lost.present;
  const recovery = newRecoveryId(logIndex(4), () => 0.5) ?? Number.NaN;
  const { state, at } = recoveredState(before, n2, 'renamed', recovery);

  it('keeps what the cluster is, and who owns what', () => {
    const { clusterId, secret, settings, buckets, retirements, n } = before;
    expect(state).toMatchObject({ clusterId, secret, settings, buckets, retirements, n });
    expect(state.ownership.map(({ owners }) => owners)).toEqual(before.ownership.map(({ owners }) => owners));
    expect(state.members.map(({ id, number, host }) => [id, number, host])).toEqual(
      before.members.map(({ id, number, host }) => [id, number, host]),
    );
  });

  it('refuses requests on a view from before', () => {
    for (const { since } of state.ownership) expect(since).toBeGreaterThan(before.epoch);
  });

  it('has one voter, and takes in the others under ids that were never given before, nor will be again', () => {
    const ids = state.members.map(({ raft }) => raft);
    expect(state.metadata).toEqual({ voters: [ids[1]], learners: [] });
    expect(Math.min(...ids)).toBeGreaterThan(laterRaftId(logIndex(1_000_000)));
    expect(Math.max(...ids)).toBeLessThan(laterRaftId(logIndex(at.index + 1)));
    expect(nextConfiguration(state, () => true)).toEqual({ voters: [ids[1]], learners: [ids[0], ids[2]] });
  });

  it('takes every folder from before for an older copy, and the one that it was founded from for its own', () => {
    const ask = (member: typeof n1, store: string) =>
      applyCommand(state, incarnationCommand('b', ['a'], { member, store }), logIndex(at.index + 1)).result;
    expect(state.members.map(({ starts }) => starts)).toEqual([[], [], []]);
    expect(ask(n2, 'renamed')).toMatchObject({ kind: 'granted', grant: at.index + 1 });
    expect(ask(n2, 'folder 2')).toMatchObject({ kind: 'refused', reason: 'other-store' });
  });
});
