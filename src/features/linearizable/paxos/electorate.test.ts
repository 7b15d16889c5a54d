import { describe, expect, it } from 'vitest';
import { ballot, electorate, put, versionBy } from '../../../../test/support/paxos.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { type Ballot, NO_BALLOT } from './ballot.ts';
import { Electorate } from './electorate.ts';

const [old, later] = [versionBy(put('old'), ballot(5)), versionBy(put('later'), ballot(7, 2))];
type Owners = readonly (readonly [string, Sibling | undefined, Ballot?])[];
const promises = (...owners: Owners) =>
  new Map(owners.map(([name, accepted, promised = NO_BALLOT]) => [name, { accepted, promised }]));

describe('a quorum', () => {
  it('is a majority, or more if the request demands that', () => {
    expect(electorate('abc').isQuorum(['a', 'c'])).toBe(true);
    expect(electorate('abc').isQuorum(['b'])).toBe(false);
    const all = new Electorate([['a', 'b', 'c']], { total: 'all', owners: 0 }, () => 'z', 'z');
    expect(all.isQuorum(['a', 'b'])).toBe(false);
    const one = new Electorate([['a', 'b', 'c']], { total: 'one', owners: 0 }, () => 'z', 'z');
    expect(one.isQuorum(['a'])).toBe(false);
    expect([all.required, one.required]).toEqual([3, 2]);
  });

  it('has a majority on both sides while the owners change', () => {
    const both = electorate('abc', 'bcd');
    expect(both.isQuorum(['b', 'c'])).toBe(true);
    expect(both.isQuorum(['a', 'b'])).toBe(false);
    expect(both.isQuorum(['a', 'b', 'd'])).toBe(true);
  });

  it('counts each owner once', () => {
    expect(electorate('abc').isQuorum(['a', 'a'])).toBe(false);
  });
});

describe('the present version', () => {
  const found = (...owners: Owners) => electorate('abc').highestAccepted(promises(...owners));

  it('is the latest, and settled if a quorum has it', () => {
    expect(found(['a', old], ['b', later], ['c', later])).toEqual({ current: later, isChosen: true });
    expect(found(['a', old], ['b', later])).toEqual({ current: later, isChosen: false });
    expect(found(['a', undefined], ['c', undefined])).toEqual({ current: undefined, isChosen: true });
  });

  it('is not settled while one of them has promised a later ballot', () => {
    expect(found(['a', old, ballot(6)], ['b', old]).isChosen).toBe(false);
    expect(found(['a', old, ballot(6)], ['b', old], ['c', old]).isChosen).toBe(true);
    expect(found(['a', undefined, ballot(6)], ['b', undefined]).isChosen).toBe(false);
  });
});
