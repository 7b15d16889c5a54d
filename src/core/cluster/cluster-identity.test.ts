import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type ClusterIdentity,
  type ClusterRelation,
  describeIdentity,
  mayStayConnected,
  relationOf,
} from './cluster-identity.ts';

const of = (clusterId: string | undefined, ...recoveries: number[]): ClusterIdentity => ({ clusterId, recoveries });
const placeless = (clusterId: string | undefined): ClusterIdentity => ({ clusterId, recoveries: undefined });

/** Recoveries are made one after the other, each from a folder of some group that there was. */
const affiliations = fc.record({
  clusterId: fc.constantFrom(undefined, 'one', 'two'),
  recoveries: fc.constantFrom(undefined, [], [3], [5], [3, 8], [3, 9], [5, 6]),
});

describe('the kinship of two nodes', () => {
  it.each<[ClusterRelation, string, ClusterIdentity, ClusterIdentity]>([
    ['same', 'of one cluster', of('one'), of('one')],
    ['same', 'one of which belongs nowhere yet', of('one', 3), placeless(undefined)],
    ['same', 'one of which looks for its place', of('one', 3), placeless('one')],
    ['foreign', 'of two clusters', of('one'), of('two')],
    ['foreign', 'one of which looks for its place in another cluster', of('one'), placeless('two')],
    ['outdated', 'the other of the group before the recovery', of('one', 3), of('one')],
    ['outdated', 'the other of the group before the last recovery', of('one', 3, 8), of('one', 3)],
    ['ahead', 'the other recovered since', of('one', 3), of('one', 3, 8, 9)],
    ['foreign', 'recovered apart from each other', of('one', 3), of('one', 5)],
    ['foreign', 'recovered apart from each other, one of them twice', of('one', 3, 8), of('one', 5)],
  ])('is %s for nodes %s', (kinship, _, own, other) => {
    expect(relationOf(own, other)).toBe(kinship);
  });

  it('is the same from both sides', () => {
    const reverse = { same: 'same', foreign: 'foreign', outdated: 'ahead', ahead: 'outdated' };
    fc.assert(
      fc.property(affiliations, affiliations, (a, b) => {
        expect(relationOf(b, a)).toBe(reverse[relationOf(a, b)]);
      }),
    );
  });
});

describe('two nodes that speak', () => {
  it('never go on once one of them belongs elsewhere, whatever the other has found meanwhile', () => {
    fc.assert(
      fc.property(affiliations, affiliations, affiliations, affiliations, (a, b, laterA, laterB) => {
        fc.pre(relationOf(a, b) === 'same' && relationOf(laterA, laterB) !== 'same');
        // A folder never changes its cluster, and gets it together with a place there.
        const isOneStep = (was: ClusterIdentity, is: ClusterIdentity): boolean =>
          was.clusterId === undefined
            ? is.clusterId === undefined || is.recoveries !== undefined
            : was.clusterId === is.clusterId;
        fc.pre(isOneStep(a, laterA) && isOneStep(b, laterB));
        // Each of them compares its present affiliation with what the other said when they connected.
        const isEnded = !mayStayConnected(laterA, b) || !mayStayConnected(laterB, a);
        expect(isEnded).toBe(true);
      }),
    );
  });

  it('go on while nothing else is known of either', () => {
    expect(mayStayConnected(of('one'), of('one'))).toBe(true);
    expect(mayStayConnected(placeless('one'), of('one', 3))).toBe(true);
    expect(mayStayConnected(of('one'), placeless(undefined))).toBe(false);
  });
});

it('an affiliation is described for a person', () => {
  expect([placeless(undefined), of('one'), of('one', 3, 8)].map(describeIdentity)).toEqual([
    'no cluster yet',
    'one',
    'one after recovery 8',
  ]);
});
