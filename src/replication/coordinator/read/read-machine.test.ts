import { describe, expect, it } from 'vitest';
import { containerOf, dot, dots, omitVersions, textsOf } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { type Container, EMPTY_CONTAINER, fill } from '../../../core/causality/container.ts';
import { NO_HIDDEN_WRITES } from '../../../core/causality/merged-replies.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import { memberNumber, nodeId, objectKey, partition } from '../../../core/ids.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { FailureDetector } from '../../membership/failure-detection/failure-detector.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import type { Effect, RequestEvent } from '../driver/machine.ts';
import { RequestPlans } from '../routing/request-plan.ts';
import { ReadMachine, type ReadOutcome } from './read-machine.ts';
import type { ReadMessage, ReadReply } from './read-messages.ts';

const OLD = containerOf([dot('1.1.1')], dots('1.1.1'));
const NEW = containerOf([dot('1.1.2')], dots('1.1.1', '1.1.2'));
const DOTS_OF_NEW = omitVersions(NEW, () => true);

interface Setting {
  readonly r?: QuorumLevel;
  /** One letter for each node. The first `owners` nodes own the key, in this order. */
  readonly zones?: string;
  readonly owners?: number;
  readonly down?: readonly string[];
  /** The owners to which the partition moves. */
  readonly otherSide?: readonly number[];
}

/** A read at n1. Each method plays one event, and returns its effects as text. */
class Read {
  outcome: ReadOutcome | undefined;
  private readonly machine: ReadMachine;
  private readonly open: { readonly to: string; readonly message: ReadMessage }[] = [];

  constructor({ r = 2, zones = 'aaa', owners = zones.length, down = [], otherSide = [] }: Setting = {}) {
    const members = [...zones].flatMap((zone, index) =>
      createCommand()
        .members.slice(0, 1)
        .map((member) => ({ ...member, id: nodeId(`n${index + 1}`), number: memberNumber(index + 1), zone })),
    );
    const numbers = members.map(({ number }) => number);
    const ownership = [numbers.slice(0, owners), numbers.slice(-owners)];
    const state = new History(createCommand({ members, n: owners, ownership })).present;
    const view = new MovingView(state, otherSide);
    const detector = new FailureDetector();
    for (const { id } of members.filter(({ id }) => !down.includes(id))) {
      detector.connected(id);
      detector.heard(id, 0, { mayCoordinate: true });
    }
    const self = nodeId('n1');
    const plan = new RequestPlans({
      self,
      detector,
      clock: { monotonicMs: () => 0 },
      store: { stalled: false },
      servingState: { actor: undefined, actorOf: () => undefined, isReadable: () => true },
      distances: { of: () => 0 },
    }).plan(view, partition(0), true);
    const quorum = { total: r, owners: 0 };
    const requirements = plan.requirementsOf(quorum, 'a');
    const address = { epoch: view.epoch, partition: partition(0), key: objectKey('b', 'k') };
    this.machine = new ReadMachine({ ...address, self, zone: 'a', view, plan, quorum, requirements });
  }

  on(kind: 'start' | 'timer' | 'deadline'): string[] {
    return this.play({ kind });
  }

  has(node: string, container: Container): string[] {
    return this.reply(node, 'query', { kind: 'found', container, hidden: NO_HIDDEN_WRITES });
  }

  stores(node: string): string[] {
    return this.reply(node, 'write-back', { kind: 'ack' });
  }

  reply(node: string, to: ReadMessage['kind'], reply: ReadReply): string[] {
    return this.play({ kind: 'reply', from: nodeId(node), message: this.take(node, to), reply, ms: 1 });
  }

  fails(node: string, at: ReadMessage['kind'] = 'query'): string[] {
    const failure = { reason: 'disconnected', code: undefined, mayHaveBegun: true, error: undefined, ms: 1 };
    return this.play({ kind: 'failure', from: nodeId(node), message: this.take(node, at), ...failure });
  }

  private take(node: string, kind: ReadMessage['kind']): ReadMessage {
    const index = this.open.findIndex(({ to, message }) => to === node && message.kind === kind);
    const [sent] = index < 0 ? [] : this.open.splice(index, 1);
    if (sent === undefined) throw new Error(`${node} was sent no ${kind}`);
    return sent.message;
  }

  private play(event: RequestEvent<ReadMessage, ReadReply>): string[] {
    const effects = this.machine.step(event);
    for (const effect of effects) {
      if (effect.kind === 'send') this.open.push(effect);
      if (effect.kind === 'respond') this.outcome = effect.result;
    }
    return effects.map(describeEffect);
  }
}

class MovingView extends MembershipView {
  constructor(
    state: MembershipView['state'],
    private readonly numbers: readonly number[],
  ) {
    super(state);
  }

  override transitionOwnersOf(): readonly Member[] {
    return this.numbers.map((number) => this.withNumber(memberNumber(number)));
  }
}

function describeEffect(effect: Effect<ReadMessage, ReadOutcome>): string {
  if (effect.kind === 'hedge') return `hedge ${effect.earlier}`;
  if (effect.kind === 'wait') return 'wait';
  if (effect.kind === 'fail') return `${effect.error.code}: ${effect.error.message}`;
  if (effect.kind === 'respond') {
    const { siblings } = effect.result.container;
    return `respond ${textsOf(siblings.map((sibling) => sibling.dot))}`.trim();
  }
  const { to, message } = effect;
  if (message.kind === 'repair') return `repair ${message.owners}`;
  if (message.kind === 'write-back') return `write ${to}`;
  if (message.askedAs === 'holder') return `fetch ${to}`;
  return `${message.areDotsEnough ? 'dots' : 'query'} ${to}`;
}

const [OLD_VALUE, NEW_VALUE] = [OLD, NEW].map(({ siblings }) => `respond ${textsOf(siblings.map((one) => one.dot))}`);

/** Starts a read, and lets n1, n2 and so on reply. `effects` are those of the last reply. */
function repliedWith(replies: readonly Container[], setting?: Setting): { read: Read; effects: string[] | undefined } {
  const read = new Read(setting);
  read.on('start');
  return { read, effects: replies.map((container, index) => read.has(`n${index + 1}`, container)).at(-1) };
}

describe('a read that queries', () => {
  it('asks as many owners as must reply, one of them for values, and responds when they agree', () => {
    const read = new Read();
    expect(read.on('start')).toEqual(['query n1', 'hedge 0', 'dots n2']);
    expect(read.has('n1', NEW)).toEqual([]);
    expect(read.has('n2', DOTS_OF_NEW)).toEqual([NEW_VALUE]);
    expect(read.outcome).toMatchObject({ container: NEW, quorum: { required: 2, owners: 2, hedged: 0 } });
  });

  it('hedges while nodes are left', () => {
    const { read } = repliedWith([NEW], { zones: 'aaaa' });
    expect(read.on('timer')).toEqual(['query n3', 'hedge 1']);
    expect(read.on('timer')).toEqual(['query n4', 'hedge 2']);
    expect(read.on('timer')).toEqual([]);
    expect(read.has('n4', NEW)).toEqual([NEW_VALUE]);
    expect(read.outcome?.quorum.hedged).toBe(2);
  });

  it('replaces a node that fails, and fails as soon as too few are left', () => {
    const { read } = repliedWith([NEW]);
    expect(read.fails('n2')).toEqual(['query n3']);
    expect(read.fails('n3')).toEqual(['quorum-impossible: too few owners could respond']);
    expect(new Read({ down: ['n2', 'n3'] }).on('start')).toEqual(['quorum-impossible: too few owners are reachable']);
  });

  it('counts a fallback only if it has a hint, and does not repair it', () => {
    const setting = { r: 3, zones: 'aaaa', owners: 3, down: ['n3'] };
    expect(repliedWith([NEW, NEW], setting).read.has('n4', OLD)).toEqual([NEW_VALUE]);
    const { read } = repliedWith([NEW, NEW], setting);
    expect(read.reply('n4', 'query', { kind: 'no-hint' })).toEqual(['quorum-impossible: too few owners could respond']);
  });

  it('queries the fallback of an owner that has failed, instead of waiting for it', () => {
    const { read } = repliedWith([NEW, NEW], { r: 3, zones: 'aaaa', owners: 3 });
    expect(read.fails('n3')).toEqual(['query n4']);
    expect(read.fails('n4')).toEqual(['quorum-impossible: too few owners could respond']);
  });

  it('says at its deadline how many have replied', () => {
    expect(repliedWith([NEW]).read.on('deadline')).toEqual(['deadline-exceeded: 1 of 2 required responses in time']);
  });
});

describe('a read that fetches an omitted value', () => {
  it('asks the owner that has reported it', () => {
    const { read, effects } = repliedWith([OLD, DOTS_OF_NEW]);
    expect(effects).toEqual(['fetch n2', 'hedge 0']);
    expect(read.has('n2', NEW)).toEqual(['write n1', 'hedge 0']);
  });

  it('hedges with the other holders first, then with owners that were not queried', () => {
    const { read } = repliedWith([OLD, DOTS_OF_NEW, DOTS_OF_NEW], { r: 3, zones: 'aaaa' });
    expect(read.on('timer')).toEqual(['fetch n3', 'hedge 1']);
    expect(read.on('timer')).toEqual(['query n4', 'hedge 2']);
    expect(read.has('n4', NEW)).toEqual(['repair n1', NEW_VALUE]);
    expect(read.has('n2', NEW)).toEqual([]);
  });

  it('fails only when no node is left that may have it', () => {
    const { read } = repliedWith([OLD, DOTS_OF_NEW]);
    expect(read.on('timer')).toEqual(['query n3', 'hedge 1']);
    expect(read.fails('n2')).toEqual([]);
    expect(read.has('n3', OLD)).toEqual([
      'quorum-impossible: the owners that returned the value are no longer reachable',
    ]);
  });

  it('says so at its deadline', () => {
    const { read } = repliedWith([OLD, DOTS_OF_NEW]);
    expect(read.on('deadline')).toEqual(['deadline-exceeded: could not fetch the value from an owner in time']);
  });
});

describe('a read that writes back (monotonic-reads)', () => {
  it('sends the result to all stale owners, and responds when enough have it', () => {
    const { read } = repliedWith([NEW], { zones: 'aaaa', r: 3 });
    read.has('n2', OLD);
    expect(read.has('n3', OLD)).toEqual(['write n2', 'write n3', 'hedge 0']);
    expect(read.stores('n3')).toEqual([]);
    expect(read.stores('n2')).toEqual([NEW_VALUE]);
  });

  it('turns to another owner for each that fails, and fails as soon as too few are left', () => {
    const { read } = repliedWith([NEW, OLD], { zones: 'aaaa' });
    expect(read.fails('n2', 'write-back')).toEqual(['write n3']);
    expect(read.fails('n3', 'write-back')).toEqual(['write n4']);
    expect(read.fails('n4', 'write-back')).toEqual([
      'quorum-impossible: too few owners could store the value that the read found',
    ]);
  });

  it('hedges with owners that were not queried, then with those that have not replied', () => {
    const { read } = repliedWith([NEW], { zones: 'aaaa' });
    read.on('timer');
    expect(read.has('n3', OLD)).toEqual(['write n3', 'hedge 0']);
    expect(read.on('timer')).toEqual(['write n4', 'hedge 1']);
    expect(read.on('timer')).toEqual(['write n2', 'hedge 2']);
    expect(read.on('timer')).toEqual([]);
    expect(read.stores('n2')).toEqual([NEW_VALUE]);
  });

  it('responds with the result that it has written, not with that of a late reply', () => {
    const { read } = repliedWith([OLD]);
    read.on('timer');
    read.has('n3', EMPTY_CONTAINER);
    expect(read.has('n2', NEW)).toEqual([]);
    expect(read.stores('n3')).toEqual(['repair n1,n3', OLD_VALUE]);
  });

  it('stays within its zone for local_quorum', () => {
    const { read } = repliedWith([NEW, OLD], { r: 'local_quorum', zones: 'aabb' });
    expect(read.on('timer')).toEqual([]);
    expect(read.fails('n2', 'write-back')).toEqual([expect.stringMatching(/^quorum-impossible/)]);
  });

  it('reaches a quorum of both sides while the owners change, unless it has found nothing', () => {
    const setting = { zones: 'aaaaa', owners: 3, otherSide: [1, 4, 5] };
    const { read, effects } = repliedWith([NEW, OLD], setting);
    expect(effects).toEqual(['write n2', 'write n4', 'hedge 0']);
    expect(read.stores('n2')).toEqual([]);
    expect(read.on('timer')).toEqual(['write n5', 'hedge 1']);
    expect(read.stores('n5')).toEqual([NEW_VALUE]);
    expect(repliedWith([EMPTY_CONTAINER, EMPTY_CONTAINER], setting).effects).toEqual(['respond']);
    expect(repliedWith([NEW], { ...setting, r: 1 }).effects).toEqual([NEW_VALUE]);
  });
});

describe('a read that has responded', () => {
  it('repairs after the last reply, and first fetches what a late dots-only reply omits', () => {
    const { read } = repliedWith([OLD]);
    read.on('timer');
    expect(read.has('n3', OLD)).toEqual([OLD_VALUE]);
    expect(read.has('n2', DOTS_OF_NEW)).toEqual(['fetch n2']);
    expect(read.has('n2', NEW)).toEqual(['repair n1,n3']);
  });
});

describe('a read whose context has many gaps', () => {
  const everyOther = (from: number) => dots(...Array.from({ length: 20 }, (_, i) => `2.1.${from + 2 * i}`));
  const [ODD, EVEN] = [fill(NEW, everyOther(1)), fill(NEW, everyOther(2))];

  it('asks further owners until the gaps are closed', () => {
    const { read, effects } = repliedWith([ODD], { r: 1, zones: 'aaaa' });
    expect(effects).toEqual(['query n2', 'hedge 0']);
    expect(read.has('n2', ODD)).toEqual(['query n3', 'hedge 0']);
    expect(read.has('n3', EVEN)).toEqual([NEW_VALUE]);
  });

  it('asks no fallback, no owner that is down, and none outside the zone of a local quorum', () => {
    expect(repliedWith([ODD], { r: 1, zones: 'aaaaa', owners: 3, down: ['n2', 'n3'] }).effects).toEqual([NEW_VALUE]);
    expect(repliedWith([ODD], { r: 'local_quorum', zones: 'abb' }).effects).toEqual([NEW_VALUE]);
  });

  it('does not wait for them before a write-back', () => {
    expect(repliedWith([ODD, EMPTY_CONTAINER], { r: 2, zones: 'aaa' }).effects).not.toContain('query n3');
  });

  it('responds without them if they fail, are slow, or the deadline comes', () => {
    const waiting = () => repliedWith([ODD], { r: 1, zones: 'aa' }).read;
    expect(waiting().fails('n2')).toEqual([NEW_VALUE]);
    expect(waiting().on('deadline')).toEqual([NEW_VALUE]);
    const read = waiting();
    expect([1, 2, 3].flatMap(() => read.on('timer'))).toEqual(['hedge 1', 'hedge 2', NEW_VALUE]);
  });
});
