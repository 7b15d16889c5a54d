import { describe, expect, it } from 'vitest';
import { ballot, put, swapFor, versionBy } from '../../../../test/support/paxos.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { epoch, type NodeId, nodeId, objectKey, partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Failed, RequestEvent } from '../../../replication/coordinator/driver/machine.ts';
import { NO_BALLOT } from '../paxos/ballot.ts';
import { Electorate } from '../paxos/electorate.ts';
import { FastReadMachine } from '../proposer/fast-read-machine.ts';
import type { LinearizableOutcome } from '../proposer/key-queues.ts';
import { Phase } from '../proposer/phase.ts';
import {
  RENEWALS_MAX,
  RequestMachine,
  type RequestMessage,
  type RequestOptions,
  type RequestReply,
  type RequestResult,
} from './request-machine.ts';

const OWNERS = ['a', 'b', 'c'].map(nodeId);
const quorum = { required: 2, owners: 2, fallbacks: 0, hedged: 0, epoch: epoch(1), timings: [] };
const outcome = (verdict: LinearizableOutcome['verdict'], more = {}): LinearizableOutcome => ({
  verdict,
  current: undefined,
  quorum,
  ...more,
});
const outOfRange = (nextOrigin: number, isCancelled = false) => ({ nextOrigin: nextOrigin as Timestamp, isCancelled });
const REJECTED = { reason: 'no space', code: 'disk-full', mayHaveBegun: false } as const;

/** Plays events to a machine. Each method returns the effects as text. */
class Play {
  result: RequestResult | undefined;
  private readonly machine: RequestMachine;
  private readonly sent = new Map<string, RequestMessage>();

  constructor(options: Partial<RequestOptions> = {}) {
    const origin = 100 as Timestamp;
    const defaults = { write: put('x'), origin, isRetry: false, withValue: true, needsAll: false, fastRead: undefined };
    this.machine = new RequestMachine({ ...defaults, proposers: () => OWNERS, isOverdue: () => true, ...options });
  }

  on(...kinds: readonly ('start' | 'timer' | 'deadline')[]): string {
    return kinds.map((kind) => this.step({ kind })).join('; ');
  }

  reply(from: string, reply: RequestReply): string {
    return this.step({ kind: 'reply', ...this.exchangeWith(from), reply });
  }

  lose(from: string, more: Partial<Failed<RequestMessage>> = {}): string {
    const lost = { reason: 'disconnected', code: undefined, mayHaveBegun: true, error: undefined };
    return this.step({ kind: 'failure', ...this.exchangeWith(from), ...lost, ...more });
  }

  private exchangeWith(from: string) {
    const message = this.sent.get(from);
    if (message === undefined) throw new Error(`nothing was sent to ${from}`);
    return { from: nodeId(from), message, ms: 1 };
  }

  private step(event: RequestEvent<RequestMessage, RequestReply>): string {
    const texts = this.machine.step(event).flatMap((effect) => {
      if (effect.kind === 'fail') return `${effect.error.code} ${effect.error.details.outcome ?? ''}`.trim();
      if (effect.kind === 'respond') this.result = effect.result;
      if (effect.kind !== 'send') return effect.kind === 'respond' ? effect.result.outcome.verdict : [];
      const { to, message } = effect;
      this.sent.set(to, message);
      if (message.kind !== 'attempt') return `query ${to}`;
      return `${message.isHedge ? 'hedge' : 'send'} ${to} ${message.origin ?? ''}`.trim();
    });
    return texts.join(', ');
  }
}

describe('a write', () => {
  it('goes to one owner after the other, with the same origin, and ends with the first that has applied it', () => {
    const play = new Play();
    expect(play.on('start', 'timer', 'timer', 'timer')).toBe('send a 100; hedge b 100; hedge c 100; ');
    expect(play.reply('b', outcome('change'))).toBe('change');
    expect(play.result?.overtaken).toEqual(['a']);
    expect(play.reply('a', outcome('repeated'))).toBe('');
  });

  it('is a first attempt again after a rejection, but a hedge after a loss', () => {
    const play = new Play();
    play.on('start');
    expect([play.lose('a', REJECTED), play.lose('b')]).toEqual(['send b 100', 'hedge c 100']);
    expect(play.lose('c', REJECTED)).toBe('quorum-not-met unknown');
  });

  it('is known not to be applied only if no attempt can apply it', () => {
    const rejected = new Play();
    rejected.on('start');
    expect(OWNERS.map((owner) => rejected.lose(owner, REJECTED)).at(-1)).toBe('disk-full not_applied');
    const error = new StoreError('value-too-large', 'too large', { outcome: 'not_applied' });
    const [alone, hedged] = [new Play(), new Play()];
    alone.on('start');
    expect(alone.lose('a', { ...REJECTED, error })).toBe('value-too-large not_applied');
    hedged.on('start', 'timer');
    hedged.lose('b', { ...REJECTED, error });
    expect(hedged.on('deadline')).toBe('value-too-large unknown');
  });
});

describe('an answer that nothing has changed', () => {
  it('counts at once from the only attempt', () => {
    const play = new Play();
    play.on('start');
    expect(play.reply('a', outcome('unmet'))).toBe('unmet');
  });

  it('counts after a hedge only if the origin is cancelled', () => {
    const play = new Play();
    play.on('start', 'timer');
    expect([play.reply('a', outcome('unmet')), play.on('timer')]).toEqual(['', 'hedge a 100']);
    expect(play.reply('a', outcome('unmet', { isCancelled: true }))).toBe('unmet');
  });

  it('counts once the hedge is known not to have begun, and not if that was applied', () => {
    const [rejected, applied] = [new Play(), new Play()];
    for (const play of [rejected, applied]) {
      play.on('start', 'timer');
      play.reply('a', outcome('unmet'));
    }
    expect([rejected.lose('b', REJECTED), applied.reply('b', outcome('change'))]).toEqual(['unmet', 'change']);
  });
});

describe('an origin that was rejected', () => {
  it('is renewed once every attempt has ended without proposing', () => {
    const play = new Play();
    play.on('start', 'timer');
    const steps = [
      play.reply('b', outOfRange(200)),
      play.reply('c', outOfRange(201)),
      play.reply('a', outOfRange(202)),
    ];
    expect(steps).toEqual(['hedge c 100', '', 'send a 202']);
  });

  it('stays if an attempt was lost', () => {
    const play = new Play();
    play.on('start');
    play.lose('a');
    expect([play.reply('b', outOfRange(200)), play.reply('c', outOfRange(201))]).toEqual([
      'hedge c 100',
      'quorum-not-met unknown',
    ]);
  });

  it('is renewed at once if it is cancelled, and its other attempts no longer count', () => {
    const play = new Play();
    play.on('start', 'timer', 'timer');
    expect([play.reply('b', outOfRange(200, true)), play.lose('c')]).toEqual(['send a 200', '']);
    expect(play.reply('a', outcome('unmet'))).toBe('unmet');
  });

  it('is renewed a limited number of times', () => {
    const play = new Play();
    play.on('start');
    for (let i = 0; i < RENEWALS_MAX; i++) play.reply('a', outOfRange(200 + i));
    expect(play.reply('a', outOfRange(300))).toBe('overloaded not_applied');
  });
});

describe('an update that a hedge finds applied', () => {
  function repeated(shortReply: number): readonly [Play, string] {
    const play = new Play({ write: { ...put('x'), change: swapFor('x') } });
    play.on('start', 'timer');
    const current = versionBy(put('x', { tag: shortReply }), ballot(5));
    return [play, play.reply('b', outcome('repeated', { current }))];
  }

  it('ends at once if its receipt has the reply', () => {
    expect(repeated(17)[1]).toBe('repeated');
  });

  it('otherwise waits for its proposer, and asks the other owners', () => {
    const [play, effects] = repeated(0);
    const reply = Uint8Array.of(1);
    expect([effects, play.on('timer'), play.reply('a', outcome('change', { reply }))]).toEqual([
      'hedge c 100',
      '',
      'change',
    ]);
    expect(play.result?.outcome.reply).toBe(reply);
  });

  it('takes the reply that another owner has kept, without waiting for its proposer', () => {
    const [play] = repeated(0);
    const reply = Uint8Array.of(1);
    expect(play.reply('c', outcome('repeated', { reply }))).toBe('repeated');
    expect(play.result?.outcome.reply).toBe(reply);
  });

  it('takes the reply of a proposer that cannot tell its outcome, if the receipt is of that proposal', () => {
    const current = versionBy(put('x', { tag: 0 }), ballot(5));
    const reply = Uint8Array.of(1);
    const [[late], [other]] = [repeated(0), repeated(0)];
    other.lose('c');
    late.reply('a', { proposed: { dot: current.dot, reply } });
    other.reply('a', { proposed: { dot: { ...current.dot, counter: 4 }, reply } });
    const early = new Play({ write: { ...put('x'), change: swapFor('x') } });
    early.on('start');
    expect(early.reply('a', { proposed: { dot: current.dot, reply } })).toBe('hedge b 100');
    early.reply('b', outcome('repeated', { current }));
    expect([late, early, other].map(({ result }) => result?.outcome.reply)).toEqual([reply, reply, undefined]);
  });

  it('succeeds without the reply if all other owners are lost or stay silent', () => {
    const [play] = repeated(0);
    expect([play.lose('a'), play.lose('c'), repeated(0)[0].on('deadline')]).toEqual(['', 'repeated', 'repeated']);
  });
});

describe('a patch that a hedge finds applied and overwritten', () => {
  const write = { ...put('x'), change: { ...swapFor('x'), patch: { growth: 0 } } };
  const own = versionBy(put('x', { tag: 17 }), ballot(500));
  const later = versionBy(put('y'), ballot(600), own);

  function repeated(options: Partial<RequestOptions> = {}, current = later): readonly [Play, string] {
    const play = new Play({ write, ...options });
    play.on('start', 'timer');
    return [play, play.reply('b', outcome('repeated', { current }))];
  }

  it.each([
    ['its outcome', outcome('change', { current: own })],
    ['only its proposal', { proposed: { ...own, reply: new Uint8Array(0) } }],
  ])('waits for the proposer that has its value, and knows %s', (_, reply) => {
    const [play, effects] = repeated();
    play.reply('a', reply);
    expect([effects, play.result?.outcome.current]).toEqual(['', own]);
  });

  it('succeeds without the value if that proposer is lost or stays silent', () => {
    expect([repeated()[0].lose('a'), repeated()[0].on('deadline')]).toEqual(['repeated', 'repeated']);
  });

  it('does not wait for a value that is current, unwanted, or from an earlier request', () => {
    const plays = [repeated({}, own), repeated({ withValue: false }), repeated({ origin: 550 as Timestamp })];
    expect(plays.map(([, effects]) => effects)).toEqual(['repeated', 'repeated', 'repeated']);
  });
});

describe('a read at an owner', () => {
  const told = (accepted: Sibling) => ({ accepted, promised: NO_BALLOT });
  const [old, latest] = [versionBy(put('old'), ballot(5)), versionBy(put('new'), ballot(6))];

  function reading(options: Partial<RequestOptions> = {}): Play {
    const [self, ...others] = ['c', 'a', 'b'].map(nodeId) as [NodeId, ...NodeId[]];
    const electorate = new Electorate([OWNERS], { total: 'quorum', owners: 0 }, String, '');
    const address = { epoch: epoch(1), partition: partition(0), key: objectKey('names', 'k') };
    const own = { reply: told(old), sequence: 0 };
    const query = { kind: 'query', address, ballot: NO_BALLOT, baseline: old, own } as const;
    const fastRead = new FastReadMachine(new Phase(query, { self, electorate, others, othersNeeded: 1 }), false, 0);
    const play = new Play({ write: undefined, origin: undefined, fastRead, ...options });
    expect([play.on('start'), play.reply('c', told(old))]).toEqual(['query a, query c', '']);
    return play;
  }

  it('needs no proposer if a majority agrees', () => {
    expect(reading().reply('a', told(old))).toBe('read');
  });

  it('asks the third owner if the second is slow, is lost or disagrees', () => {
    const effects = [reading().on('timer'), reading().lose('a'), reading().reply('a', told(latest))];
    expect(effects).toEqual(['query b', 'query b', 'query b']);
  });

  it('goes to a proposer if the third owner does not settle a dispute in time, and is hedged there too', () => {
    const play = reading();
    play.reply('a', told(latest));
    expect(play.on('timer', 'timer')).toBe('send a; send c');
    expect(play.reply('c', outcome('read'))).toBe('read');
  });

  it('asks the first owner last, if that has been silent throughout the dispute', () => {
    const play = reading();
    play.on('timer');
    play.reply('b', told(latest));
    expect(play.on('timer', 'timer', 'timer')).toBe('send b; send c; send a');
  });

  it('keeps the order of the owners, if the links explain that silence', () => {
    const play = reading({ isOverdue: () => false });
    play.on('timer');
    play.reply('b', told(latest));
    expect(play.on('timer')).toBe('send a');
  });
});
