import { describe, expect, it } from 'vitest';
import { dots } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { clientWrite } from '../../../../test/support/replicas.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import { memberNumber, nodeId, objectKey, partition } from '../../../core/ids.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { LOWEST_RANK } from '../../../core/races/rank.ts';
import { ALL_ZONES } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { FailureDetector } from '../../membership/failure-detection/failure-detector.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { Failed } from '../driver/machine.ts';
import { RequestPlans } from '../routing/request-plan.ts';
import { ByPlace, firstOf } from './by-place.ts';
import { LaneWrite } from './lane-write.ts';
import { isUsual } from './usual-replies.ts';
import { WriteMachine } from './write-machine.ts';
import type { WriteEvent, WriteMessage } from './write-messages.ts';
import { policyOf } from './write-policy.ts';

const OWN_TIMESTAMP = 50 as Timestamp;

/** A put at `self`. n1, n2 and n3 own the key. Each method plays one event, and returns its effects as text. */
class Put {
  readonly stored: WriteToStore[] = [];
  readonly suspects = new Set<string>();
  error: StoreError | undefined;
  private readonly machine: WriteMachine;
  private readonly sent = new Map<string, WriteMessage>();

  constructor(at: string, more: Partial<WriteToStore> = {}, isLww = false, r?: QuorumLevel) {
    const [first] = createCommand().members;
    const members = [1, 2, 3, 4].flatMap((i) =>
      first ? { ...first, id: nodeId(`n${i}`), number: memberNumber(i) } : [],
    );
    const ownership = [[1, 2, 3].map(memberNumber), [2, 3, 4].map(memberNumber)];
    const view = new MembershipView(new History(createCommand({ members, n: 3, ownership })).present);
    const detector = new FailureDetector();
    for (const { id } of members) {
      detector.connected(id);
      detector.heard(id, 0, { mayCoordinate: true });
    }
    const self = nodeId(at);
    const actor = dots('1.1.1')[0]?.actor;
    const plans = new RequestPlans({
      self,
      detector,
      clock: { monotonicMs: () => 0 },
      store: { stalled: false },
      servingState: { actor, actorOf: () => actor, isReadable: () => true },
      distances: { of: () => 0 },
    });
    const address = { epoch: view.epoch, partition: partition(0), key: objectKey('b', 'k') };
    const write = { ...clientWrite(address, 'v'), w: 2, ...more };
    this.machine = new WriteMachine(
      {
        self,
        plans,
        hlc: { next: () => OWN_TIMESTAMP },
        summaries: { timestampAfter: () => OWN_TIMESTAMP },
        isSuspect: (node) => this.suspects.has(node),
      },
      [
        new LaneWrite({
          write,
          policy: policyOf(write, isLww),
          view,
          zone: first?.zone ?? '',
          isForwarded: false,
          arrivedAt: NO_TIMESTAMP,
          batchSize: 0,
          isLww,
          isRankedDelete: false,
          r,
          readAt: undefined,
        }),
      ],
    );
  }

  on(kind: 'start' | 'timer' | 'deadline'): string[] {
    return this.play({ kind });
  }

  /** The node has seen one write of its own, and its clock is at `time`. */
  summary(node: string, time: number, more: Partial<KeySummary> = {}): string[] {
    const context = dots(`${node.slice(1)}.1.1`);
    const summary = {
      context,
      timestamp: time as Timestamp,
      latest: NO_TIMESTAMP,
      receipts: [],
      sums: [],
      hasWrite: false,
      mayHaveForgotten: false,
      isPartial: false,
    };
    const { from, message, ms } = this.replyOf(node);
    const kind = message.kind === 'store' ? 'objection' : 'summary';
    const reply = ByPlace.of([{ place: 0 }], () => ({ kind, summary: { ...summary, ...more } }) as const);
    return this.play({ kind: 'reply', from, message, ms, reply });
  }

  fails(node: string, more: Partial<Failed<WriteMessage>> = {}): string[] {
    const failure = { reason: 'disconnected', code: undefined, mayHaveBegun: true, error: undefined };
    return this.play({ ...failure, ...this.replyOf(node), ...more, kind: 'failure' });
  }

  private replyOf(node: string) {
    return { from: nodeId(node), message: this.sent.get(node) as WriteMessage, ms: 1 };
  }

  private play(event: WriteEvent): string[] {
    return this.machine.step(event).flatMap((effect) => {
      if (effect.kind === 'fail') this.error = effect.error;
      if (effect.kind !== 'send') return effect.kind === 'hedge' || effect.kind === 'wait' ? [] : effect.kind;
      const { to, message } = effect;
      this.sent.set(to, message);
      if (message.kind === 'store') this.stored.push(firstOf(message.entries).write);
      return `${message.kind === 'store' ? message.mode : message.kind} ${to}`;
    });
  }
}

const KEYED = { idempotencyKey: 'a' };

describe('at an owner, a blind put', () => {
  it('takes the merged context and the latest timestamp of a majority (read-before-write)', () => {
    const put = new Put('n2');
    expect(put.on('start')).toEqual(['summary n2', 'summary n3']);
    expect([put.summary('n2', 9), put.summary('n3', 7)]).toEqual([[], ['final n2']]);
    expect(put.stored).toMatchObject([{ context: dots('2.1.1', '3.1.1'), timestamp: 9, majorityZone: ALL_ZONES }]);
  });

  it('asks the third owner when the second is slow, lost, or has lost data', () => {
    for (const event of [
      (put: Put) => put.on('timer'),
      (put: Put) => put.fails('n2'),
      (put: Put) => put.summary('n2', 1, { isPartial: true }),
    ]) {
      const put = new Put('n1');
      put.on('start');
      put.summary('n1', 1);
      expect([event(put), put.summary('n3', 2)]).toEqual([['summary n3'], ['final n1']]);
    }
  });

  it('is repeated by the owner that has its receipt (idempotent-retries)', () => {
    const put = new Put('n1', KEYED);
    put.on('start');
    put.summary('n1', 1);
    expect(put.summary('n2', 2, { hasWrite: true })).toEqual(['repeat n2']);
  });

  it('only adds a sibling if it has a key and no majority', () => {
    const put = new Put('n1', { ...KEYED, w: 1 });
    put.on('start');
    put.summary('n1', 1);
    expect([put.on('timer'), put.on('timer'), put.fails('n2'), put.fails('n3')]).toEqual([
      ['summary n3'],
      [],
      [],
      ['final n1'],
    ]);
    expect(put.stored).toMatchObject([{ context: [], rank: LOWEST_RANK }]);
    expect(put.stored[0]?.majorityZone).toBeUndefined();
  });

  it.each([undefined, 'quorum', 2] as const)('reads as many nodes as `w` if it finds no majority: r is %s', (r) => {
    const put = new Put('n1', { w: 3, sloppy: false }, false, r);
    put.on('start');
    put.summary('n1', 1);
    put.summary('n2', 2, { isPartial: true });
    expect(put.fails('n3')).toEqual(['fail']);
    expect(put.error?.details.outcome).toBe('not_applied');
  });

  it('is not applied if its deadline comes during the read (honest-outcomes)', () => {
    const put = new Put('n1');
    put.on('start');
    expect([put.on('deadline'), put.summary('n2', 1)]).toEqual([['fail'], []]);
    expect(put.error?.details.outcome).toBe('not_applied');
  });
});

describe('at a node that is no owner', () => {
  function afterRead(more: Partial<WriteToStore> = {}) {
    const put = new Put('n4', more);
    put.on('start');
    put.summary('n1', 1);
    return { put, effects: put.summary('n2', 2) };
  }

  it('a put goes to no second owner while the first is silent, nor once that is lost (forward-once)', () => {
    const { put, effects } = afterRead();
    expect([effects, put.on('timer'), put.on('timer'), put.fails('n1')]).toEqual([['final n1'], [], [], ['fail']]);
    expect(put.stored).toMatchObject([{ timestamp: 2 }]);
    expect(put.stored[0]?.idempotencyKey).toBeUndefined();
    expect(put.error).toMatchObject({ code: 'quorum-not-met', details: { outcome: 'unknown' } });
  });

  it('a put goes to the next owner if the first has stored nothing', () => {
    expect(afterRead().put.fails('n1', { code: 'not-ready', mayHaveBegun: false })).toEqual(['final n2']);
  });

  it.each([
    ['quorum-impossible', ['final n2']],
    ['sibling-limit', ['fail']],
  ] as const)('after an owner has refused a put with %s, the next step is %s', (code, effects) => {
    const error = new StoreError(code, 'nothing was stored', { outcome: 'not_applied' });
    expect(afterRead().put.fails('n1', { error, mayHaveBegun: false })).toEqual(effects);
  });

  it('a put ends as soon as its owner is suspected', () => {
    const { put } = afterRead();
    put.suspects.add('n2');
    expect(put.on('timer')).toEqual([]);
    put.suspects.add('n1');
    expect(put.on('timer')).toEqual(['fail']);
    expect(put.error?.details).toMatchObject({ outcome: 'unknown', failed: [{ node: 'n1', code: 'unreachable' }] });
  });

  it.each([
    ['a blind put', {}],
    ['a retry with a context', { ...KEYED, attempt: 'retry', context: dots('1.1.1') }],
  ] as const)('%s goes to an owner that has replied to its read', (_, more) => {
    const put = new Put('n4', more);
    expect(put.on('start')).toEqual(['summary n1', 'summary n2']);
    put.summary('n2', 1);
    expect([put.on('timer'), put.summary('n3', 2)]).toEqual([['summary n3'], ['final n2']]);
  });

  it('the repetition of a put is hedged, since it stores nothing new', () => {
    const put = new Put('n4', KEYED);
    put.on('start');
    expect([put.summary('n1', 1, { hasWrite: true }), put.on('timer')]).toEqual([['repeat n1'], ['repeat n2']]);
  });

  it('a keyed put reads again, and takes nothing from that read but its receipt (idempotent-retries)', () => {
    const { put, effects } = afterRead(KEYED);
    expect([effects, put.summary('n1', 8), put.summary('n2', 9)]).toEqual([
      ['summary n1', 'summary n2'],
      [],
      ['final n1'],
    ]);
    expect(put.stored).toMatchObject([{ timestamp: 2 }]);
    expect(afterRead(KEYED).put.summary('n1', 8, { hasWrite: true })).toEqual(['repeat n1']);
  });

  it("an owner's error is not passed on as `not_applied` while another owner may have the write (honest-outcomes)", () => {
    const put = new Put('n4', {}, true);
    put.on('start');
    put.on('timer');
    const error = new StoreError('sibling-limit', 'too many', { outcome: 'not_applied' });
    expect([put.fails('n2', { error, mayHaveBegun: false }), put.on('deadline')]).toEqual([[], ['fail']]);
    expect(put.error?.details).toMatchObject({ outcome: 'unknown', pending: ['n1'] });
  });

  it('an LWW put whose timestamp is too old leaves it to one owner, whatever the words of the rejection', () => {
    const put = new Put('n4', {}, true);
    put.on('start');
    const rejected = { code: 'not-ready', reason: 'any words', mayHaveBegun: false } as const;
    expect(put.fails('n1', rejected)).toEqual(['tentative n2']);
    expect([put.fails('n2', { ...rejected, cause: 'stale-timestamp' }), put.on('timer')]).toEqual([['final n2'], []]);
    expect(put.stored.map(({ timestamp }) => timestamp)).toEqual([OWN_TIMESTAMP, OWN_TIMESTAMP, undefined]);
  });

  it("an LWW put takes an objecting owner's timestamp, unless a copy with its own may be stored", () => {
    const [alone, hedged] = [new Put('n4', {}, true), new Put('n4', {}, true)];
    expect([alone.on('start'), alone.summary('n1', 70)]).toEqual([['tentative n1'], ['final n1']]);
    expect([hedged.on('start'), hedged.on('timer'), hedged.summary('n2', 70)]).toEqual([
      ['tentative n1'],
      ['tentative n2'],
      ['final n2'],
    ]);
    expect([alone, hedged].map(({ stored }) => stored.at(-1)?.timestamp)).toEqual([70, OWN_TIMESTAMP]);
  });
});

it.each(['hasWrite', 'mayHaveForgotten', 'isPartial'])('a summary with %s is unusual (as-if-alone)', (flag) => {
  const facts = { context: [], timestamp: OWN_TIMESTAMP, latest: NO_TIMESTAMP, receipts: [], sums: [] };
  const summary = { ...facts, hasWrite: false, mayHaveForgotten: false, isPartial: false };
  const both = [summary, { ...summary, [flag]: true }];
  expect(both.map((one) => isUsual({ kind: 'summary', summary: one }))).toEqual([true, false]);
});
