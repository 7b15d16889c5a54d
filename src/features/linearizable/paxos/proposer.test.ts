import { describe, expect, it } from 'vitest';
import { ballot, electorate, knowing, put, request, swapFor, versionBy } from '../../../../test/support/paxos.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { timestampAt } from '../../../core/causality/timestamp.ts';
import { GENERATED_PREFIX } from '../../../core/versions/receipt.ts';
import { decodeVersion, headOf } from '../../../core/versions/version.ts';
import { NO_BALLOT, nextBallot } from './ballot.ts';
import { KeyHistory } from './key-history.ts';
import { receiptsIn } from './linearizable-receipts.ts';
import { type LinearizableWrite, type Verdict, writeDotOf } from './linearizable-write.ts';
import { type ProposedRequest, Proposer } from './proposer.ts';

const owners = electorate('abc');
const create = put('mine', { condition: { kind: 'absent' } });
const dot = (counter: number) => ({ actor: ballot(1).actor, counter });
const told = (accepted?: Sibling, promised = NO_BALLOT) => ({ accepted, promised });
const reply = (verdict: Verdict, current: Sibling) => ({ kind: 'done', results: [{ verdict, current }] });

function begun(write: LinearizableWrite | undefined): Proposer<string> {
  const proposer = new Proposer('a', [request(write)], knowing());
  proposer.prepare(ballot(10), owners);
  return proposer;
}

describe('a round', () => {
  it('proposes the change once a quorum has promised, and answers once a quorum has accepted it', () => {
    const proposer = begun(create);
    expect(proposer.onPromise('a', told(), 0).kind).toBe('wait');
    expect(proposer.onPromise('b', told(), 0).kind).toBe('propose');
    const version = proposer.propose(dot(1));
    expect(headOf(version.version).timestamp).toBe(10);
    expect(proposer.onAccepted('c').kind).toBe('wait');
    expect(proposer.onAccepted('a')).toEqual(reply('change', version));
  });

  it('needs no promises after a version of its own that the same owners have accepted', () => {
    const accepted = versionBy(put('before'), ballot(5));
    const proposer = new Proposer('a', [request(put('mine'))], knowing());
    proposer.skipPrepare(nextBallot(accepted), owners, accepted, 0);
    const version = proposer.propose(dot(1));
    expect(headOf(version.version).timestamp).toBe(6);
    expect(receiptsIn(version)).toHaveLength(2);
    proposer.onAccepted('a');
    expect(proposer.onAccepted('b')).toEqual(reply('change', version));
  });

  it('answers a repeated update by the version that it has made, not by one that nobody has accepted (atomic-updates)', () => {
    const theirs = versionBy(put('theirs'), ballot(5));
    const proposer = begun({ ...put('mine'), change: swapFor('mine') });
    for (const owner of 'ab') proposer.onPromise(owner, told(), 0);
    proposer.propose(dot(1));
    proposer.prepare(ballot(20), owners);
    for (const owner of 'ab') proposer.onPromise(owner, told(theirs), 0);
    const version = proposer.propose(dot(1));
    proposer.prepare(ballot(30), owners);
    proposer.onPromise('a', told(version), 0);
    expect(proposer.onPromise('b', told(theirs), 0).kind).toBe('propose');
    proposer.propose(dot(2));
    proposer.onAccepted('a');
    const step = proposer.onAccepted('b');
    const [{ verdict, reply = '' } = {}] = step.kind === 'done' ? step.results : [];
    expect([verdict, Buffer.from(reply).toString()]).toEqual(['repeated', 'theirs']);
  });

  it("needs the coordinator's own promise and vote: others may give theirs, lose their disks, and give them again", () => {
    const proposer = begun(create);
    proposer.onPromise('b', told(), 0);
    expect(proposer.onPromise('c', told(), 0).kind).toBe('wait');
    proposer.onPromise('a', told(), 0);
    proposer.propose(dot(1));
    proposer.onAccepted('b');
    expect(proposer.onAccepted('c').kind).toBe('wait');
    expect(proposer.onAccepted('a').kind).toBe('done');
  });

  it('answers at once if nothing is to be changed and the present version is settled', () => {
    const accepted = versionBy(put('theirs'), ballot(5));
    const proposer = begun(create);
    proposer.onPromise('a', told(accepted), 0);
    expect(proposer.onPromise('b', told(accepted), 0)).toEqual(reply('unmet', accepted));
  });

  it('has a version that only a minority has agreed on before it answers from it', () => {
    const accepted = versionBy(put('theirs'), ballot(5));
    const proposer = begun(undefined);
    proposer.onPromise('a', told(), 0);
    expect(proposer.onPromise('b', told(accepted), 0).kind).toBe('propose');
    const version = proposer.propose(dot(1));
    proposer.onAccepted('a');
    expect(proposer.onAccepted('b')).toEqual(reply('read', version));
    expect(proposer.hasProposed(0)).toBe(false);
  });

  it('writes the end of an expired value before it says that nothing is there', () => {
    const accepted = versionBy(put('theirs', { ttlMs: 5 }), ballot(5));
    const proposer = begun(undefined);
    proposer.onPromise('a', told(accepted), 6);
    expect(proposer.onPromise('b', told(accepted), 6).kind).toBe('propose');
    expect(headOf(proposer.propose(dot(1)).version).isTombstone).toBe(true);
  });
});

describe('a round of several requests', () => {
  const write = (name: string, change = {}) => request(put(name, change));
  const shown = request(undefined);

  /** The answers to the requests, and the version that the owners accept. */
  function carriedOut(requests: readonly ProposedRequest[], accepted?: Sibling) {
    const proposer = new Proposer('a', requests, knowing());
    proposer.prepare(ballot(10), owners);
    for (const owner of ['a', 'b']) proposer.onPromise(owner, told(accepted), 0);
    const version = proposer.propose(dot(1));
    proposer.onAccepted('a');
    const step = proposer.onAccepted('b');
    if (step.kind !== 'done') throw new Error(step.kind);
    return { version, results: step.results };
  }

  it('carries them out one after the other, each on what those before it have left', () => {
    const { results } = carriedOut([
      shown,
      write('x', { condition: { kind: 'absent' } }),
      shown,
      write('y', { condition: { kind: 'absent' } }),
    ]);
    expect(results.map(({ verdict }) => verdict)).toEqual(['read', 'change', 'read', 'unmet']);
    expect(
      results.map(({ current }) => current && Buffer.from(decodeVersion(current.version).value).toString()),
    ).toEqual([undefined, 'x', 'x', 'x']);
  });

  it('gives each write a dot of its own, so that a condition on one does not hold for the next', () => {
    const { version, results } = carriedOut([write('x'), write('y')]);
    expect(results.map(({ current }) => current && writeDotOf(current).counter)).toEqual([1, 2]);
    expect(version.dot).toEqual(dot(2));
  });

  it('learns of a version that this node has missed, though nobody asks for earlier writes', () => {
    const learned: (Sibling | undefined)[] = [];
    const proposer = new Proposer(
      'a',
      [request(put(`${GENERATED_PREFIX}1`))],
      knowing({
        historyOf(current) {
          learned.push(current);
          return new KeyHistory().advanceTo(current);
        },
      }),
    );
    proposer.prepare(ballot(10), owners);
    const accepted = versionBy(put('x'), ballot(1));
    const missed = versionBy(put('y'), ballot(2), accepted);
    proposer.onPromise('a', told(accepted), 0);
    expect(proposer.onPromise('b', told(missed), 0).kind).toBe('propose');
    expect(learned).toContain(missed);
  });

  // Each letter is the coordinator of one version. `L` has applied the late write, and `A` is this node.
  it.each(['L', 'AL', 'LA', 'ALA', 'BLB', `AL${'A'.repeat(20)}`, `BL${'B'.repeat(20)}`, `ALB${'A'.repeat(20)}`])(
    'does not apply a write again that arrives after another coordinator has taken it over: %s',
    (coordinators) => {
      const late = put(`${GENERATED_PREFIX}late`);
      const history = new KeyHistory();
      let accepted: Sibling | undefined;
      for (const [i, by] of [...coordinators].entries()) {
        accepted = versionBy(by === 'L' ? late : put(`w${i}`), ballot(i + 1, by === 'A' ? 1 : 2), accepted);
        history.advanceTo(accepted);
      }
      const proposer = new Proposer(
        'a',
        [request(late)],
        knowing({ historyOf: (current) => history.advanceTo(current) }),
      );
      proposer.prepare(ballot(100), owners);
      for (const owner of ['a', 'b']) proposer.onPromise(owner, told(accepted), 0);
      expect(receiptsIn(proposer.propose(dot(100)))).toEqual(receiptsIn(accepted));
      proposer.onAccepted('a');
      expect(proposer.onAccepted('b')).toMatchObject({ results: [{ verdict: 'repeated' }] });
    },
  );

  it('remembers all of its writes, however many they are, and the latest before them', () => {
    const names = Array.from({ length: 40 }, (_, i) => `w${i}`);
    let accepted = versionBy(put('0'), ballot(1));
    for (let i = 1; i < 9; i++) accepted = versionBy(put(`${i}`), ballot(i + 1), accepted);
    const { version } = carriedOut(
      names.map((name) => ({ ...write(name), origin: ballot(9).timestamp })),
      accepted,
    );
    const remembered = receiptsIn(version).map(({ idempotencyKey }) => idempotencyKey);
    expect(remembered).toEqual([...names].reverse().concat(['8', '7', '6', '5', '4', '3', '2', '1']));
  });

  it('leaves all writes known, so that the next ones need not wait until nobody can have sent them before', () => {
    const { version } = carriedOut(Array.from({ length: 40 }, (_, i) => write(`w${i}`)));
    const next = new Proposer('a', [{ ...write('next'), sent: timestampAt(1) }], knowing());
    expect(next.evaluate(version, 1)).toMatchObject([{ verdict: 'change' }]);
    const { version: later } = carriedOut([write('x'), write('y')], version);
    expect(next.evaluate(later, 1)).toMatchObject([{ verdict: 'unknown' }]);
  });

  it('recognises a write that comes twice in it', () => {
    const { results } = carriedOut([write('x'), write('y'), write('x')]);
    expect(results.map(({ verdict }) => verdict)).toEqual(['change', 'change', 'repeated']);
  });
});

describe('refusals and losses', () => {
  it('fail the round once no quorum can be reached', () => {
    const proposer = begun(create);
    expect(proposer.onUnreachable('b').kind).toBe('wait');
    expect(proposer.onUnreachable('c').kind).toBe('fail');
  });

  it('leave the outcome open once the write was proposed', () => {
    const proposer = begun(create);
    expect(proposer.hasProposed(0)).toBe(false);
    for (const owner of ['a', 'b']) proposer.onPromise(owner, told(), 0);
    proposer.propose(dot(1));
    expect(proposer.hasProposed(0)).toBe(true);
  });
});

it('has proposed nothing if its version could not be stored', () => {
  const proposer = begun(create);
  for (const owner of ['a', 'b']) proposer.onPromise(owner, told(), 0);
  proposer.propose(dot(1));
  proposer.withdraw();
  expect(proposer.hasProposed(0)).toBe(false);
});

describe('another attempt', () => {
  function secondOf(current: Sibling | undefined) {
    const proposer = begun(create);
    for (const owner of ['a', 'b']) proposer.onPromise(owner, told(), 0);
    const own = proposer.propose(dot(1));
    proposer.prepare(ballot(30), owners);
    proposer.onPromise('a', told(current ?? own), 0);
    return proposer.onPromise('c', told(), 0);
  }

  it('finds its own write, and has it agreed on', () => {
    expect(secondOf(undefined).kind).toBe('propose');
  });

  it('is judged anew if another write has certainly taken its place', () => {
    const other = versionBy(put('other'), ballot(15, 2));
    expect(secondOf(other).kind).toBe('propose');
  });

  it('reads, however many writes there have been', () => {
    let current = versionBy(put('0'), ballot(1));
    for (let i = 2; i < 12; i++) current = versionBy(put(`${i}`), ballot(i), current);
    const proposer = new Proposer('a', [request(undefined)], knowing());
    proposer.prepare(ballot(40), owners);
    proposer.onPromise('a', told(current), 0);
    expect(proposer.onPromise('b', told(current), 0).kind).toBe('done');
  });

  it('cannot tell the outcome if more writes have followed than are remembered', () => {
    let other = versionBy(put('other 0'), ballot(15, 2));
    for (let i = 1; i < 9; i++) other = versionBy(put(`other ${i}`), ballot(15 + i, 2), other);
    expect(secondOf(other)).toMatchObject({ kind: 'done', results: [{ verdict: 'unknown' }] });
  });
});
