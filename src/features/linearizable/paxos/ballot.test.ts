import { expect, it } from 'vitest';
import { ballot } from '../../../../test/support/paxos.ts';
import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { ballotAt, compareBallots, NO_BALLOT, readBallot, writeBallot } from './ballot.ts';

it('travels between nodes, also where it stands for all ballots up to a stamp', () => {
  for (const one of [NO_BALLOT, ballotAt(7 as Timestamp), ballot(7, 3)]) {
    const out = new ByteWriter();
    writeBallot(out, one);
    expect(readBallot(new ByteReader(out.view()))).toEqual(one);
  }
});

it('is ordered by stamp, then by actor', () => {
  const inOrder = [NO_BALLOT, ballotAt(7 as Timestamp), ballot(7, 1), ballot(7, 2), ballot(8, 1)];
  expect(inOrder.toReversed().toSorted(compareBallots)).toEqual(inOrder);
});
