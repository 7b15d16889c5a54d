import { beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { get } from '../../../../test/support/requests.ts';
import { ByteReader, DecodeError } from '../../../core/bytes.ts';
import { BURST, SHARE } from '../../../core/hedging/hedge-budget.ts';
import { FACTOR, HEDGE_MS_MAX, HedgeDelay, READS } from '../../../core/hedging/hedge-delay.ts';
import { epoch, type NodeId, nodeId } from '../../../core/ids.ts';
import { InvariantViolation } from '../../../core/invariant.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { CallDone, CallOutcome } from '../../../platform/rpc/calls.ts';
import { Rejection } from '../../../platform/rpc/transport/rejection.ts';
import { FailureDetector, SUSPECT_AFTER_MS } from '../../membership/failure-detection/failure-detector.ts';
import type { ReadExplanation } from '../explanation.ts';
import { SlowLog } from '../slow-log.ts';
import type { Channel } from './channel.ts';
import { type DrivenRequest, drive, driveLane } from './driver.ts';
import { Hedges } from './hedges.ts';
import type { Effect, LaneMachine, RequestEvent } from './machine.ts';
import { RequestUnits } from './request-units.ts';

/** Messages and replies are single bytes. */
type Event = RequestEvent<number, number>;
type Step = Effect<number, string>;
type Script = Partial<Record<Event['kind'], (event: Event) => readonly Step[]>>;

const [self, a, b] = ['self', 'a', 'b'].map(nodeId) as [NodeId, NodeId, NodeId];
const TIMEOUT_MS = 10_000;
const LATE = new StoreError('deadline-exceeded', 'too late');
const RESPOND: Step = { kind: 'respond', result: 'ok' };
const send = (to: NodeId, message = 1): Step => ({ kind: 'send', to, message });
const hedge = (earlier: number): Step => ({ kind: 'hedge', message: 1, earlier });
const reply = (...bytes: number[]): CallOutcome => ({ kind: 'reply', body: new ByteReader(Uint8Array.from(bytes)) });

let clock: ManualClock;
let slowLog: SlowLog;
let detector: FailureDetector;
let hedges: Hedges;
let units: RequestUnits;
let channel: Channel<number, number>;
let calls: { readonly to: NodeId; readonly body: number[]; readonly timeoutMs: number; readonly done: CallDone }[];
let encodings: number;
let events: Event[];
let outcomes: unknown[];

beforeEach(() => {
  clock = new ManualClock();
  const ignore = (): void => {};
  slowLog = new SlowLog(0, { debug: ignore, info: ignore, warn: ignore, error: ignore }, clock);
  detector = new FailureDetector();
  for (const peer of [a, b]) {
    detector.connected(peer);
    detector.heard(peer, clock.monotonicMs(), { mayCoordinate: true });
  }
  hedges = new Hedges(self, detector);
  units = new RequestUnits(clock);
  calls = [];
  encodings = 0;
  events = [];
  outcomes = [];
  channel = {
    hedge: new HedgeDelay({ ...READS, initialMs: HEDGE_MS_MAX }),
    local: (message, _, listener) => listener.done(message),
    encode(out, message) {
      encodings++;
      out.u8(message);
    },
    call: (to, body, timeoutMs, done) => calls.push({ to, body: [...body], timeoutMs, done }),
    decode: (body) => body.u8(),
  };
});

function run(script: Script, more: Partial<DrivenRequest<number, number, string, ReadExplanation>> = {}): void {
  const steps: Script = { deadline: () => [{ kind: 'fail', error: LATE }], ...script };
  const step = (event: Event): readonly Step[] => {
    events.push(event);
    return steps[event.kind]?.(event) ?? [];
  };
  const end = (outcome: unknown): void => void outcomes.push(outcome);
  const driven = { machine: { step }, channels: () => channel, timeoutMs: TIMEOUT_MS, done: end, failed: end };
  drive({ self, clock, slowLog, hedges, units }, { ...driven, ...more });
}

const kinds = (): string => events.map(({ kind }) => kind).join(' ');

function raise(error: unknown): never {
  throw error;
}

describe('the events of a request', () => {
  it('come one at a time and in order, after all effects of the last one', () => {
    const sentBefore: number[] = [];
    run({
      start: () => [send(self, 1), send(self, 2), send(a)],
      reply: () => (sentBefore.push(calls.length) === 1 ? [send(self, 3)] : []),
    });
    expect(events.slice(1)).toMatchObject([{ reply: 1 }, { reply: 2 }, { reply: 3 }]);
    expect(sentBefore).toEqual([1, 1, 1]);
  });

  it('include the outcomes that come after the response, but no timer', () => {
    run({ start: () => [send(a), send(b), hedge(0)], reply: () => (outcomes.length === 0 ? [RESPOND] : []) });
    clock.advance(3);
    calls[0]?.done(reply(7));
    expect(clock.waiting).toBe(0);
    clock.advance(4);
    calls[1]?.done(reply(8));
    expect(events.slice(1)).toEqual([
      { kind: 'reply', from: a, message: 1, reply: 7, ms: 3 },
      { kind: 'reply', from: b, message: 1, reply: 8, ms: 7 },
    ]);
    expect([outcomes, clock.waiting]).toEqual([['ok'], 0]);
  });

  it.each<[CallOutcome, object]>([
    [
      { kind: 'failed', reason: 'unreachable' },
      { reason: 'unreachable', code: undefined, mayHaveBegun: false },
    ],
    [
      { kind: 'failed', reason: 'disconnected' },
      { reason: 'disconnected', mayHaveBegun: true },
    ],
    [
      { kind: 'refused', code: 'overloaded', message: 'timeout' },
      { code: 'overloaded', mayHaveBegun: false },
    ],
    [
      { kind: 'refused', code: 'not-ready', message: 'timeout', subcode: 'stale-timestamp' },
      { cause: 'stale-timestamp', mayHaveBegun: false },
    ],
    [reply(), { reason: 'malformed answer', mayHaveBegun: true }],
  ])('say why a call has failed: %j', (outcome, failure) => {
    run({ start: () => [send(a)] });
    calls[0]?.done(outcome);
    expect(events.slice(1)).toMatchObject([{ kind: 'failure', from: a, error: undefined, ...failure }]);
  });

  it("tell this node's rejection from its decision", () => {
    const decision = new StoreError('sibling-limit', 'too many');
    channel.local = (message, _, listener) =>
      message === 1
        ? raise(new Rejection('not-ready', 'not yet', {}, { subcode: 'stale-timestamp' }))
        : listener.failed(decision);
    run({ start: () => [send(self, 1), send(self, 2)] });
    expect(events.slice(1)).toMatchObject([
      { reason: 'not yet', code: 'not-ready', cause: 'stale-timestamp', mayHaveBegun: false, error: undefined },
      { code: 'sibling-limit', mayHaveBegun: true, error: decision },
    ]);
  });
});

describe('the messages of a request', () => {
  it('are encoded once for consecutive recipients, and get the remaining time', () => {
    run({ start: () => [send(self, 1), send(a, 1), send(b, 1), send(a, 2), hedge(0)], timer: () => [send(b, 2)] });
    expect(encodings).toBe(2);
    clock.advance(HEDGE_MS_MAX);
    expect(calls.map(({ body }) => body)).toEqual([[1], [1], [2], [2]]);
    expect(calls.at(-1)?.timeoutMs).toBe(TIMEOUT_MS - HEDGE_MS_MAX);
  });

  it('lose the time of a pause just before they are sent (no-late-writes)', () => {
    const start = (): Step[] => {
      clock.advance(700);
      return [send(a)];
    };
    run({ start });
    expect(calls[0]?.timeoutMs).toBe(TIMEOUT_MS - 700);
  });

  it('are measured, and those to other nodes teach the hedge delay', () => {
    const measured: number[] = [];
    channel.measured = (_, tookMs) => measured.push(tookMs);
    run({ start: () => Array.from({ length: 64 }, () => [send(self), send(a)]).flat() });
    expect(channel.hedge?.delayMs).toBe(HEDGE_MS_MAX);
    clock.advance(7);
    for (const { done } of calls) done(reply(0));
    expect(channel.hedge?.delayMs).toBe(FACTOR * 7);
    expect(new Set(measured)).toEqual(new Set([0, 7]));
  });

  it('are cancelled if they still wait at this node when the request ends', () => {
    const waiting = new Set<number>();
    channel.local = (message, _, listener) => {
      waiting.add(message);
      listener.cancelAtEnd(() => waiting.delete(message));
    };
    run({ start: () => [send(self)] });
    expect(waiting.size).toBe(1);
    clock.advance(TIMEOUT_MS);
    expect(waiting.size).toBe(0);
    expect(events.at(-1)).toMatchObject({ kind: 'failure', from: self, mayHaveBegun: false });
  });

  it.each([
    [true, { kind: 'failure', from: b, mayHaveBegun: true }],
    [false, { kind: 'reply', from: b, reply: 8 }],
  ])('to a suspected node have one outcome after the response, if abandonsSuspects is %s', (abandonsSuspects, last) => {
    channel = { ...channel, abandonsSuspects };
    clock.advance(SUSPECT_AFTER_MS + 1);
    detector.heard(a, clock.monotonicMs(), { mayCoordinate: true });
    run({ start: () => [send(a), send(a), send(b)], reply: () => (outcomes.length === 0 ? [RESPOND] : []) });
    expect(kinds()).toBe('start');
    for (const [i, { done }] of calls.entries()) done(reply(6 + i));
    expect(events.filter((event) => 'from' in event && event.from === a)).toMatchObject([{ reply: 6 }, { reply: 7 }]);
    expect(events.filter((event) => 'from' in event && event.from === b)).toMatchObject([last]);
  });
});

describe('the timer of a request', () => {
  it('is never set if this node alone serves the request', () => {
    clock.after = () => raise(new Error('no timer is needed'));
    run({ start: () => [send(self), hedge(0)], reply: () => [RESPOND] });
    expect(outcomes).toEqual(['ok']);
  });

  it('doubles the hedge delay up to a limit, and ends with the deadline', () => {
    const times: number[] = [];
    run({ start: () => [hedge(0)], timer: () => [hedge(times.push(clock.monotonicMs()))] }, { timeoutMs: 3000 });
    clock.advance(2999);
    expect([times, outcomes]).toEqual([[50, 150, 350, 750, 1550, 2350], []]);
    clock.advance(1);
    expect([outcomes, clock.waiting]).toEqual([[LATE], 0]);
  });

  it('is replaced by a new one, and kept by an event that sets none', () => {
    run({
      start: () => [send(a), send(b), hedge(0)],
      reply: () => (events.length === 2 ? [{ kind: 'wait', ms: 200 }] : []),
    });
    for (const { done } of calls) done(reply(0));
    clock.advance(199);
    expect(kinds()).toBe('start reply reply');
    clock.advance(TIMEOUT_MS);
    expect(kinds()).toBe('start reply reply timer deadline');
  });

  it('lets a reply that is due at the same time come first', () => {
    run({ start: () => [send(a), hedge(0)], reply: () => [RESPOND] });
    clock.after(HEDGE_MS_MAX, () => calls[0]?.done(reply(0)));
    clock.advance(TIMEOUT_MS);
    expect(kinds()).toBe('start reply');
  });

  it('is overtaken by a call that times out, since that had all of the remaining time', () => {
    run({ start: () => [send(a), send(b)] });
    for (const { done } of calls) done({ kind: 'failed', reason: 'timeout' });
    expect([kinds(), outcomes, clock.waiting]).toEqual(['start deadline failure failure', [LATE], 0]);
  });
});

describe('requests that begin together', () => {
  const waiting: Script = { start: () => [send(a)], reply: () => [RESPOND] };

  it('share a timer, in units of a limited size', () => {
    for (let i = 0; i < 600; i++) run(waiting);
    expect(clock.waiting).toBe(3);
    for (const { done } of calls) done(reply(0));
    expect([outcomes.length, clock.waiting]).toEqual([600, 0]);
  });

  it('keep their own outcomes and deadlines', () => {
    const ends: string[] = [];
    const end = (how: string) => () => void ends.push(`${how} at ${clock.monotonicMs()}`);
    for (const timeoutMs of [300, 100, 500, 200]) run(waiting, { timeoutMs, done: end('done'), failed: end('failed') });
    clock.after(150, () => calls[3]?.done(reply(0)));
    clock.advance(TIMEOUT_MS);
    expect(ends).toEqual(['failed at 100', 'done at 150', 'failed at 300', 'failed at 500']);
  });

  it('are woken even if one begins as the last other one ends', () => {
    run(waiting, { timeoutMs: 1, failed: () => run(waiting) });
    clock.advance(TIMEOUT_MS + 1);
    expect([outcomes, clock.waiting]).toEqual([[LATE], 0]);
  });
});

describe('a bug', () => {
  const bug = new TypeError('a bug');

  it('in the machine fails the request, and ends its events', () => {
    run({ start: () => [send(a), send(b)], reply: () => raise(bug) });
    for (const { done } of calls) done(reply(0));
    expect([kinds(), outcomes, clock.waiting]).toEqual(['start reply', [bug], 0]);
  });

  it('in a channel fails the request once, and no later effect happens', () => {
    channel.local = () => raise(bug);
    run({ start: () => [send(a), send(self), send(b), RESPOND], reply: () => [RESPOND] });
    calls[0]?.done(reply(0));
    expect([kinds(), outcomes, calls.length]).toEqual(['start', [bug], 1]);
  });

  it('in the making of the result or its explanation fails the request', () => {
    const damaged = new DecodeError('a damaged value');
    run({ start: () => [RESPOND] }, { done: () => raise(damaged) });
    run({ start: () => [RESPOND] }, { request: get('k', { explain: true }), explain: () => raise(bug) });
    expect(outcomes).toEqual([damaged, bug]);
  });

  it('is thrown if it breaks an invariant, or has no request left to fail', () => {
    expect(() => run({ start: () => [RESPOND, RESPOND] })).toThrow(InvariantViolation);
    run({ start: () => [send(a), RESPOND], reply: () => raise(bug) });
    expect(() => calls[0]?.done(reply(0))).toThrow(bug);
    run({ deadline: () => [] });
    expect(() => clock.advance(TIMEOUT_MS)).toThrow('a request ends at its deadline');
  });
});

describe('the explanation of a request', () => {
  const explain: DrivenRequest<number, number, string, ReadExplanation>['explain'] = (exchanges) => ({
    kind: 'read',
    coordinator: self,
    epoch: epoch(1),
    required: 1,
    replicas: exchanges.map(({ to, outcome }) => ({ node: to, askedAs: 'owner', answeredMs: outcome?.ms ?? -1 })),
    writtenBack: [],
    repaired: [],
  });
  const replicas = [
    { node: self, answeredMs: 0 },
    { node: a, answeredMs: -1 },
  ];

  it('goes with the result or the error, if the client has asked for it', () => {
    const more = { request: get('k', { explain: true }), explain };
    run({ start: () => [send(self), send(a), RESPOND] }, { ...more, done: (_, report) => outcomes.push(report) });
    run({ start: () => [send(self), send(a)] }, more);
    clock.advance(TIMEOUT_MS);
    expect(outcomes).toMatchObject([{ replicas }, { code: LATE.code, details: { explain: { replicas } } }]);
  });

  it('goes to the slow log in any case, unless the machine serves only a part of a request', () => {
    run({ start: () => [send(self), send(a)] }, { request: get('k'), explain });
    run({ start: () => [send(a)] }, { explain });
    clock.advance(TIMEOUT_MS);
    expect(outcomes).toEqual([LATE, LATE]);
    expect(slowLog.slowestRequests()).toMatchObject([{ key: 'k', code: LATE.code, explain: { replicas } }]);
  });
});

describe('the hedge budget', () => {
  const hedged: Script = { start: () => [send(a), hedge(0)], timer: () => [send(b)] };
  const hedgesOf = (requests: number, script = hedged): number => {
    const before = calls.length;
    for (let i = 0; i < requests; i++) run(script);
    clock.advance(2 * HEDGE_MS_MAX);
    return calls.length - before - requests;
  };

  it('allows a burst, and then a small share, if no node stands out', () => {
    expect(hedgesOf(1000)).toBe(BURST);
    expect(hedgesOf(1000)).toBeCloseTo(1000 * SHARE, -0.5);
    expect(hedges.deferred).toBeGreaterThan(0);
  });

  it('releases the waiting hedges once their node is found slow', () => {
    hedgesOf(1000);
    detector.peerLateness.returned(a, clock.monotonicMs());
    clock.advance(HEDGE_MS_MAX);
    expect([hedges.hedged, hedges.messages]).toEqual([1000, 2000]);
  });

  it('leaves a node time for a large batch, unless that node is clearly slow', () => {
    const batchSize = 10 * HEDGE_MS_MAX;
    run({ start: () => [send(a), hedge(0)], timer: () => [send(b), hedge(0)] }, { batchSize });
    clock.advance(2 * HEDGE_MS_MAX);
    expect(kinds()).toBe('start');
    detector.peerLateness.returned(a, clock.monotonicMs());
    clock.advance(5 * HEDGE_MS_MAX);
    // The hedge has gone to a healthy node, which gets the same time.
    expect(kinds()).toBe('start timer');
  });

  it('is spent on a costly hedge only once its node is clearly slow', () => {
    const start = (): Step[] => [send(a), { kind: 'hedge', message: 1, earlier: 0, isCostly: true }];
    run({ start, timer: () => [send(b)] });
    detector.peerLateness.overtaken(a, clock.monotonicMs());
    clock.advance(3 * HEDGE_MS_MAX);
    expect(hedges.hedged).toBe(0);
    detector.peerLateness.returned(a, clock.monotonicMs());
    clock.advance(2 * HEDGE_MS_MAX);
    expect(hedges.hedged).toBe(1);
  });

  it('is not spent on a batch whose node has been slow only briefly', () => {
    run(hedged, { batchSize: 1000 });
    detector.peerLateness.overtaken(a, clock.monotonicMs());
    clock.advance(3 * HEDGE_MS_MAX);
    expect(hedges.hedged).toBe(0);
  });

  it('does not delay a punctual timer', () => {
    hedgesOf(1000);
    const start = (): Step[] => [send(a), { kind: 'hedge', message: 1, earlier: 0, needsNoPermit: true }];
    events = [];
    run({ start });
    clock.advance(HEDGE_MS_MAX);
    expect(kinds()).toBe('start timer');
  });

  it('is not spent on a reply from another zone that cannot have arrived yet', () => {
    detector.peerLateness.setPeers([{ id: a, isDistant: true }]);
    detector.peerLateness.ended(a, 'reads', 2 * HEDGE_MS_MAX, clock.monotonicMs());
    expect(hedgesOf(1)).toBe(0);
    clock.advance(3 * HEDGE_MS_MAX);
    expect(hedges.hedged).toBe(1);
  });
});

describe('a lane', () => {
  /** A reply is unusual for the member with that number. Each machine notes its events under the numbers of its members. */
  function runLane(script: Script): string[] {
    const steps: Script = { deadline: () => [{ kind: 'fail', error: LATE }], ...script };
    const notes: string[] = [];
    type Member = { readonly number: number };
    const machineOf = (members: readonly Member[]): LaneMachine<number, number, string, Member> => ({
      isUsual: (answer, { number }) => answer !== number,
      copyFor: machineOf,
      step(event) {
        notes.push(
          `${members.map(({ number }) => number).join('')} ${event.kind === 'reply' ? event.reply : event.kind}`,
        );
        return steps[event.kind]?.(event) ?? [];
      },
    });
    const end = (number: number) => (outcome: unknown) => void outcomes.push([number, outcome]);
    const members = [1, 2, 3].map((number) => ({ number, done: end(number), failed: end(number) }));
    const lane = { machine: machineOf(members), channels: () => channel, timeoutMs: TIMEOUT_MS };
    driveLane({ self, clock, slowLog, hedges, units }, lane, members);
    return notes;
  }

  it('has one message and one event for all, and a result for each', () => {
    const notes = runLane({ start: () => [send(a)], reply: () => [RESPOND] });
    calls[0]?.done(reply(9));
    expect([notes, calls.length]).toEqual([['123 start', '123 9'], 1]);
    expect(outcomes).toEqual([1, 2, 3].map((number) => [number, 'ok']));
  });

  it('loses a member with an unusual reply, which still gets all later outcomes (as-if-alone)', () => {
    const notes = runLane({ start: () => [send(self, 2), send(self, 8), send(a), send(b)] });
    calls[0]?.done(reply(9));
    calls[1]?.done({ kind: 'failed', reason: 'disconnected' });
    expect(notes.slice(1)).toEqual(['13 2', '13 8', '2 2', '2 8', '13 9', '2 9', '13 failure', '2 failure']);
  });

  it('leaves that member its timer and its deadline', () => {
    const notes = runLane({ start: () => [send(a), { kind: 'wait', ms: 100 }] });
    clock.advance(40);
    calls[0]?.done(reply(3));
    clock.advance(61);
    expect(notes.slice(3).toSorted()).toEqual(['12 timer', '3 timer']);
    clock.advance(TIMEOUT_MS - 100);
    expect(outcomes.toSorted()).toEqual([1, 2, 3].map((number) => [number, LATE]));
  });
});
