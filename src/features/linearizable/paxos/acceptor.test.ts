import { describe, expect, it } from 'vitest';
import { ballot, put, remove, versionBy } from '../../../../test/support/paxos.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../../../core/causality/timestamp.ts';
import { acceptNack, floorAfterDrop, floorAfterLoss, mayBeChosenLater, prepareNack, proposalNack } from './acceptor.ts';
import { NO_BALLOT, nextBallot } from './ballot.ts';

const accepted = versionBy(put('v'), ballot(5));
const acceptor = { promised: ballot(8), accepted, floor: NO_TIMESTAMP };

describe('an owner', () => {
  it('promises only later ballots than it has promised or accepted', () => {
    expect(prepareNack(acceptor, ballot(8, 2))).toBeUndefined();
    expect(prepareNack(acceptor, ballot(8))).toEqual(ballot(8));
    expect(prepareNack({ ...acceptor, promised: NO_BALLOT }, ballot(5))).toEqual(ballot(6));
  });

  it('accepts nothing earlier than its promise, and the version of its promise', () => {
    expect(acceptNack(acceptor, ballot(8))).toBeUndefined();
    expect(acceptNack(acceptor, ballot(7))).toEqual(ballot(8));
    expect(acceptNack({ ...acceptor, promised: NO_BALLOT }, ballot(4))).toEqual(ballot(6));
  });

  it('promises the next ballot to whoever proposed the version that it accepts, and to nobody else', () => {
    const without = { ...acceptor, promised: NO_BALLOT };
    expect(acceptNack(without, nextBallot(accepted))).toBeUndefined();
    expect(acceptNack(without, ballot(5, 2))).toEqual(ballot(6));
    expect(prepareNack(without, ballot(5, 2))).toEqual(ballot(6));
    expect(prepareNack(without, ballot(6, 2))).toBeUndefined();
  });

  it('accepts a version twice, but not after a later promise', () => {
    expect(acceptNack({ ...acceptor, promised: NO_BALLOT }, ballot(5))).toBeUndefined();
    expect(acceptNack(acceptor, ballot(5))).toEqual(ballot(8));
  });

  it('keeps the promise and the origin of a version that goes', () => {
    expect(floorAfterDrop(accepted)).toBe(6);
    expect(floorAfterDrop(versionBy(put('v'), ballot(5), undefined, 1))).toBe(timestampAt(1));
  });

  it('gives neither up to its floor: there may be late messages from before what it has forgotten', () => {
    const forgetful = { promised: NO_BALLOT, accepted: undefined, floor: 9 as Timestamp };
    expect(prepareNack(forgetful, ballot(9))?.timestamp).toBe(9);
    expect(acceptNack(forgetful, ballot(9))?.timestamp).toBe(9);
    expect(acceptNack(forgetful, ballot(10))).toBeUndefined();
  });

  it('accepts a version again, but lets its own node build no second one under the same ballot', () => {
    const state = { accepted, promised: NO_BALLOT, floor: NO_BALLOT.timestamp };
    expect(acceptNack(state, ballot(5))).toBeUndefined();
    expect(proposalNack(state, ballot(5))).toEqual(ballot(6));
    expect(proposalNack(state, ballot(6))).toBeUndefined();
  });

  it('has a floor behind all clocks once it has lost its data', () => {
    expect(floorAfterLoss(timestampAt(5000), 1000)).toBe(timestampAt(7000));
    expect(floorAfterLoss(timestampAt(1000), 5000)).toBe(timestampAt(7000));
  });
});

describe('a version that only one owner has', () => {
  const [later, deleted] = [versionBy(put('w'), ballot(6)), versionBy(remove('d'), ballot(6))];

  it('may still be shown in the place of an earlier one', () => {
    expect([
      mayBeChosenLater(later, accepted),
      mayBeChosenLater(later, undefined),
      mayBeChosenLater(deleted, accepted),
    ]).toEqual([true, true, true]);
    expect([
      mayBeChosenLater(accepted, later),
      mayBeChosenLater(accepted, deleted),
      mayBeChosenLater(accepted, accepted),
    ]).toEqual([false, false, false]);
  });

  it('shows nothing else if it is a delete that the others have forgotten', () => {
    expect(mayBeChosenLater(deleted, undefined)).toBe(false);
  });
});
