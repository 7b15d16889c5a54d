import { describe, expect, it } from 'vitest';
import { ballot, knowing, put, request, versionBy } from '../../../../test/support/paxos.ts';
import { epoch, nodeId, objectKey, partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { Electorate } from '../paxos/electorate.ts';
import { type Proposing, RoundMachine } from './round-machine.ts';

const [self, b, c] = [nodeId('a'), nodeId('b'), nodeId('c')];
const address = { epoch: epoch(1), partition: partition(0), key: objectKey('locks', 'k') };
const electorate = new Electorate([[self, b, c]], { total: 'quorum', owners: 0 }, () => '', '');
const voters = { self, electorate, others: [b, c], othersNeeded: 1 };
const proposing: Proposing = { kind: 'propose', address, ballot: ballot(6), voters };
const FULL = new StoreError('disk-full', 'no space');
const PAGES = [{ name: 'p', bytes: new Uint8Array(1) }];

/** A round that has skipped phase 1, and built its proposal. */
function built(...names: string[]) {
  const tasks = names.map((name) => ({ ...address, ...request(put(name)), level: 2, timeoutMs: 1000 }));
  const machine = new RoundMachine(self, tasks, knowing());
  const accepted = versionBy(put('before'), ballot(5));
  expect(machine.start(accepted, true, 0)).toMatchObject({ kind: 'resume', ballot: proposing.ballot });
  machine.onBallotResumed(proposing, accepted, 0);
  return { machine, proposal: machine.build(proposing, { ...accepted.dot, counter: 6 }) };
}

describe('a proposal', () => {
  it('that fails its check was not applied', () => {
    expect(built('x').machine.onError(FULL)).toMatchObject({ outcomes: [{ details: { outcome: 'not_applied' } }] });
  });

  it('of several writes that fails its check gives each a round of its own', () => {
    expect(built('x', 'y').machine.onError(FULL)).toEqual({ kind: 'split' });
  });

  it('goes to the owners with space once this node has accepted it, and may then be applied', () => {
    const { machine, proposal } = built('x');
    expect(machine.onChecked(proposing, proposal)).toBe('accept');
    expect(machine.onOwnAccept(proposing, proposal.version, 1, [b])).toMatchObject([{ to: c }, { to: self }]);
    expect(machine.onError(FULL)).toMatchObject({ outcomes: [{ details: { outcome: 'unknown' } }] });
  });

  it('is withdrawn while its pages are stored (pages-before-head)', () => {
    const { machine, proposal } = built('x');
    const effects = machine.onChecked(proposing, { ...proposal, pages: PAGES });
    expect(effects).toMatchObject([{ to: self, message: { kind: 'store-pages' } }]);
    expect(machine.onTimeout(0).details.outcome).toBe('not_applied');
  });

  it('that is preempted leaves the rival more time than its own ballot has taken', () => {
    const { machine, proposal } = built('x');
    machine.onOwnAccept(proposing, proposal.version, 1, []);
    expect(machine.onOwnAcceptNack(ballot(9, 2))).toEqual({ kind: 'back-off' });
    expect(machine.onJitter(0.5, 400)).toEqual([{ kind: 'wait', ms: 700 }]);
    expect(machine.onTimer(0)).toEqual({ kind: 'promise', after: ballot(9, 2) });
  });
});
