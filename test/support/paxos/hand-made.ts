import { actorOf, type Dot } from '../../../src/core/causality/dot.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../../../src/core/causality/timestamp.ts';
import { epoch, logIndex, memberNumber, type NodeId, nodeId } from '../../../src/core/ids.ts';
import { DELETE } from '../../../src/core/key-change.ts';
import { withoutExpired } from '../../../src/core/reduction/reduction.ts';
import { TIMEOUT_MS_MAX } from '../../../src/core/timeout.ts';
import { GENERATED_PREFIX } from '../../../src/core/versions/receipt.ts';
import { headWithReceipts } from '../../../src/core/versions/version.ts';
import {
  type AcceptorState,
  acceptNack,
  baselineVersion,
  compareToBaseline,
  expandReply,
  floorAfterLoss,
  type PromiseReply,
  prepareNack,
} from '../../../src/features/linearizable/paxos/acceptor.ts';
import { type Ballot, ballotOf, NO_BALLOT } from '../../../src/features/linearizable/paxos/ballot.ts';
import { Electorate } from '../../../src/features/linearizable/paxos/electorate.ts';
import { KeyHistory } from '../../../src/features/linearizable/paxos/key-history.ts';
import type { PlainWrite } from '../../../src/features/linearizable/paxos/linearizable-write.ts';
import { type ProposedRequest, Proposer, type Step } from '../../../src/features/linearizable/paxos/proposer.ts';
import { RoundMachine } from '../../../src/features/linearizable/proposer/round-machine.ts';
import { knowing, swapFor, versionBy } from '../paxos.ts';
import { KEYS, PARTITION } from './paxos-owner.ts';

const OWNERS = ['a', 'b', 'c'] as const;
const MINUTE_MS = 60_000;

const ballot = (timestamp: number, member = 1): Ballot => {
  return { timestamp: timestamp as Timestamp, actor: actorOf(memberNumber(member), logIndex(1)) };
};
const dotOf = ({ timestamp, actor }: Ballot): Dot => ({ actor, counter: timestamp });
const electorate = new Electorate([OWNERS], { total: 'quorum', owners: 0 }, () => 'zone', 'zone');

function create(name: string, ttlMs?: number): PlainWrite {
  const change = { kind: 'put', value: Uint8Array.from(Buffer.from(name)), contentType: '', meta: [] } as const;
  return { change, condition: { kind: 'absent' }, ttlMs, idempotencyKey: name, tag: 1 };
}

const request = (write: PlainWrite | undefined): ProposedRequest => ({
  write,
  sent: timestampAt(MINUTE_MS),
  origin: write && timestampAt(0),
  isHedge: false,
});
const isUnknown = (step: Step): boolean => step.kind === 'done' && step.results[0]?.verdict === 'unknown';
const told = (held?: Sibling, promised = NO_BALLOT): PromiseReply => ({ accepted: held, promised });
const acceptor = (floor: Timestamp): AcceptorState => ({ ...told(), floor });

/** What `a` does as the coordinator once these owners have told of the key. */
function decided(
  write: PlainWrite | undefined,
  answers: readonly (readonly [string, PromiseReply])[],
  nowMs = 0,
): Step {
  const proposer = new Proposer<string>('a', [request(write)], knowing());
  proposer.prepare(ballot(100), electorate);
  let step: Step = { kind: 'wait' };
  for (const [owner, state] of answers) step = proposer.onPromise(owner, state, nowMs);
  return step;
}

/**
 * Situations that chance rarely meets, and what must not happen there. Each entry says what went wrong, if it did.
 */
const SITUATIONS: readonly (readonly [what: string, isWrong: () => boolean])[] = [
  [
    // Repairs have brought x to b and c. Before, c has promised ballot 7, whose coordinator has not seen x and may have
    // proposed something else.
    'a read was answered from a version that another attempt has not seen',
    () => {
      const x = versionBy(create('x'), ballot(5));
      return (
        decided(undefined, [
          ['a', told(x)],
          ['c', told(x, ballot(7, 3))],
        ]).kind === 'done'
      );
    },
  ],
  [
    // b has promised only ballot 5, so it may since have accepted a version under ballot 7.
    'a late promise has counted for another ballot',
    () => {
      const [a, b] = [nodeId('a'), nodeId('b')];
      const address = { epoch: epoch(1), partition: PARTITION, key: KEYS[0] };
      const owners = new Electorate([[a, b, nodeId('c')]], { total: 'quorum', owners: 0 }, () => '', '');
      const voters = { self: a, electorate: owners, others: [b], othersNeeded: 1 };
      const round = new RoundMachine(a, [{ ...address, ...request(create('x')), level: 2, timeoutMs: 1 }], knowing());
      const promiseOf = (from: NodeId, timestamp: number) => {
        const effects = round.onOwnPromise(address, ballot(timestamp), { reply: told(), sequence: 0 }, voters);
        if ('kind' in effects || effects[0]?.kind !== 'send') throw new Error('no prepare was sent');
        return { kind: 'reply', from, message: effects[0].message, reply: told(), ms: 0 } as const;
      };
      const late = promiseOf(b, 5);
      round.onOutcome(promiseOf(a, 9), 0);
      const next = round.onOutcome(late, 0);
      return 'kind' in next && next.kind === 'propose';
    },
  ],
  [
    // b has voted, and lost its disk since.
    'a write was acknowledged without the vote of its coordinator',
    () => {
      const proposer = new Proposer<string>('a', [request(create('x'))], knowing());
      proposer.prepare(ballot(100), electorate);
      for (const owner of ['a', 'b']) proposer.onPromise(owner, told(), 0);
      proposer.propose(dotOf(ballot(100)));
      proposer.onAccepted('b');
      return proposer.onAccepted('c').kind === 'done';
    },
  ],
  [
    // The clock of another node may still show the value.
    'a value was said to have expired without that being agreed on',
    () => {
      const x = versionBy(create('x', MINUTE_MS), ballot(5));
      return (
        decided(
          undefined,
          [
            ['a', told(x)],
            ['b', told(x)],
          ],
          2 * MINUTE_MS,
        ).kind === 'done'
      );
    },
  ],
  [
    // So many writes have followed that the receipts do not reach back to it.
    'a write of which nothing is known any more was carried out again',
    () => {
      const proposer = new Proposer<string>('a', [request(create('x'))], knowing());
      proposer.prepare(ballot(100), electorate);
      for (const owner of ['a', 'b']) proposer.onPromise(owner, told(), 0);
      proposer.propose(dotOf(ballot(100)));
      let present = versionBy(create('0'), ballot(101, 2));
      for (let i = 1; i < 10; i++)
        present = versionBy({ ...create(`${i}`), condition: undefined }, ballot(101 + i, 2), present);
      proposer.prepare(ballot(200), electorate);
      proposer.onPromise('a', told(present), 0);
      return !isUnknown(proposer.onPromise('b', told(present), 0));
    },
  ],
  [
    // It was carried out elsewhere while this request waited, and so many writes have followed that no receipt tells of
    // it.
    'a write was carried out that its client has sent before all that is known of the key',
    () => {
      let present = versionBy(create('0'), ballot(101, 2));
      for (let i = 1; i < 10; i++)
        present = versionBy({ ...create(`${i}`), condition: undefined }, ballot(101 + i, 2), present);
      const late = { ...request({ ...create('x'), condition: undefined }), sent: timestampAt(1) };
      return new Proposer<string>('a', [late], knowing()).evaluate(present, 0)[0]?.verdict !== 'unknown';
    },
  ],
  [
    // Only a minority had accepted its version.
    'a write counts as done whose version has lost to another one',
    () => {
      const before = versionBy(create('0'), ballot(5));
      const history = new KeyHistory().advanceTo(before).advanceTo(versionBy(create('x'), ballot(7), before));
      const proposer = new Proposer<string>(
        'a',
        [request(create('x'))],
        knowing({ historyOf: (present) => history.advanceTo(present) }),
      );
      return proposer.evaluate(versionBy(create('y'), ballot(8, 2), before), 0)[0]?.verdict === 'repeated';
    },
  ],
  [
    // The coordinator of x may propose the next version at once, as it has the votes of a majority. Only ballots after
    // that are free for others.
    'an owner that has accepted a version has promised an earlier ballot than the next one',
    () => {
      const x = versionBy(create('x'), ballot(5));
      return prepareNack({ ...told(x), floor: NO_TIMESTAMP }, ballot(5, 2)) === undefined;
    },
  ],
  [
    // Without the tombstone it would end with an unknown outcome, although all owners respond.
    'a round that starts again just before its deadline cannot learn that its delete was applied',
    () => {
      const write = { ...create(`${GENERATED_PREFIX}delete`), change: DELETE, condition: undefined };
      const tombstone = versionBy(write, ballot(7), versionBy(create(`${GENERATED_PREFIX}put`), ballot(5)));
      const [present] = withoutExpired([tombstone], NO_TIMESTAMP, TIMEOUT_MS_MAX, () => true).siblings;
      const proposer = new Proposer<string>('a', [request(write)], knowing());
      return proposer.evaluate(present, TIMEOUT_MS_MAX)[0]?.verdict !== 'repeated';
    },
  ],
  [
    // A message that was under way since before the delete that the owner has forgotten.
    'an owner has voted for a write from before what it has forgotten',
    () => acceptNack(acceptor(9 as Timestamp), ballot(8)) === undefined,
  ],
  [
    'an owner has promised a ballot from before what it has forgotten',
    () => prepareNack(acceptor(9 as Timestamp), ballot(8)) === undefined,
  ],
  [
    // Before the loss it may have promised any ballot that the other owners know of. Their clocks may be a second
    // ahead.
    'an owner that has lost its data votes for ballots from before the loss',
    () => acceptNack(acceptor(floorAfterLoss(NO_TIMESTAMP, 5000)), ballot(timestampAt(6000))) === undefined,
  ],
  [
    // a has proposed a version, and not flushed it yet. The others have the one before.
    'a value that two owners have is missing for a third one',
    () => {
      const x = versionBy(create('x'), ballot(5));
      const named = baselineVersion(versionBy(create('y'), ballot(7), x), false);
      const comparison = compareToBaseline(ballotOf(named), x);
      const answer = comparison === 'later' ? told(x) : expandReply(named, comparison, NO_BALLOT);
      const others = new Map([
        ['b', answer],
        ['c', answer],
      ] as const);
      return electorate.highestAccepted(others).current === undefined;
    },
  ],
  [
    // The second attempt has met another value, and came to nothing. Another coordinator has agreed on the version of
    // the first one.
    'an update has the answer of an attempt that came to nothing',
    () => {
      const x = versionBy(create('x'), ballot(5));
      const write = { ...create('y'), change: swapFor('y'), condition: undefined };
      const proposer = new Proposer<string>('a', [{ ...request(create('y')), write }], knowing());
      const begin = (timestamp: number, present: Sibling): Step => {
        proposer.prepare(ballot(timestamp), electorate);
        proposer.onPromise('a', told(present), 0);
        return proposer.onPromise('b', told(present), 0);
      };
      begin(100, x);
      const first = proposer.propose(dotOf(ballot(100)));
      begin(200, versionBy({ ...create('z'), condition: undefined }, ballot(150, 2), x));
      proposer.propose(dotOf(ballot(200)));
      const step = begin(300, first);
      const answer = step.kind === 'done' ? step.results[0]?.reply : undefined;
      return answer === undefined || Buffer.from(answer).toString() !== 'x';
    },
  ],
  [
    'a version that is agreed on again has another name',
    () => {
      const x = versionBy(create('x'), ballot(5));
      const proposer = new Proposer<string>('a', [request(undefined)], knowing());
      proposer.prepare(ballot(100), electorate);
      proposer.onPromise('a', told(x), 0);
      proposer.onPromise('b', told(), 0);
      const again = headWithReceipts(proposer.propose(dotOf(ballot(100))).version);
      return again.receipts[0]?.dot.counter !== 5 || again.written !== 5;
    },
  ],
];

/** The situations that went wrong. */
export const wrongSituations = (): readonly string[] =>
  SITUATIONS.filter(([, isWrong]) => isWrong()).map(([what]) => what);
