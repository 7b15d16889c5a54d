import { beforeEach, describe, expect, it } from 'vitest';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { actorOf } from '../../../core/causality/dot.ts';
import { HOLD_MS_MAX } from '../../../core/hedging/peer-lateness.ts';
import { epoch, logIndex, memberNumber, nodeId, objectKey, partition } from '../../../core/ids.ts';
import { DELETE } from '../../../core/key-change.ts';
import { ReplyTally } from '../../../core/quorum/reply-tally.ts';
import { type Condition, FailureDetector } from '../../membership/failure-detection/failure-detector.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import type { ForwardedWrite } from '../../replica/writes/client-write.ts';
import { type Contact, type MemberTally, RequestPlans } from './request-plan.ts';

/** Five nodes, each in its own zone. The key's owners are n1, n2 and n3; the plans are those of n2. */
const numbers = [1, 2, 3, 4, 5].map(memberNumber);
const { members } = createCommand();
const view = new MembershipView(
  new History(
    createCommand({
      members: numbers.flatMap((number) =>
        members.slice(0, 1).map((member) => ({ ...member, id: nodeId(`n${number}`), number, zone: `z${number}` })),
      ),
      ownership: [numbers.slice(0, 3), numbers.slice(2, 5)],
    }),
  ).present,
);
const slot = partition(0);
const removal: ForwardedWrite = {
  ...{ epoch: epoch(1), partition: slot, key: objectKey('b', 'k') },
  ...{ w: 2, pw: 0, sloppy: true, returnValue: false, context: undefined, change: DELETE },
};
const blind: ForwardedWrite = {
  ...removal,
  change: { kind: 'put', value: new Uint8Array(1), contentType: '', meta: [] },
};
const withContext = { ...blind, context: [] };

let nowMs: number;
let detector: FailureDetector;
let plans: RequestPlans;
let store: { stalled: boolean };
const distances = new Map<string, number>();

const hear = (node: string, more: Partial<Condition> = {}): void =>
  detector.heard(nodeId(node), nowMs, { mayCoordinate: true, ...more });
const plan = (write?: ForwardedWrite, isSloppy = true) => plans.plan(view, slot, isSloppy, write);
/** `n4 for n1`: a fallback. */
const named = (contacts: readonly Contact[]): string =>
  contacts.map(({ node, owner }) => (node === owner ? node.id : `${node.id} for ${owner.id}`)).join(', ');

beforeEach(() => {
  nowMs = 100;
  detector = new FailureDetector();
  store = { stalled: false };
  const actor = actorOf(memberNumber(2), logIndex(5));
  const servingState = { actor, actorOf: () => actor, isReadable: () => true };
  distances.clear();
  plans = new RequestPlans({
    ...{ self: nodeId('n2'), clock: { monotonicMs: () => nowMs }, store, servingState, detector },
    distances: { of: (id) => distances.get(id) ?? 0 },
  });
  for (const node of ['n1', 'n3', 'n4', 'n5']) {
    detector.connected(nodeId(node));
    hear(node);
  }
});

describe('the plan of a request', () => {
  it('is shared while all owners are well, by requests with the same order', () => {
    expect(plan()).toBe(plan());
    expect(plan()).toBe(plan(withContext));
    expect(plan(blind)).toBe(plan(removal));
    expect(plan()).not.toBe(plans.plan(view, partition(1), true));
  });

  it('counts on an owner that joins before its first heartbeat has come, and on no other', () => {
    detector.connected(nodeId('n3'));
    const status = (of: MembershipView) =>
      plans.plan(of, slot, false, blind).contacts.find(({ node }) => node.id === 'n3')?.status;
    expect(status(view)).toBe('suspect');
    const joining = view.state.members.map((member) =>
      member.id === 'n3' ? { ...member, state: 'joining' as const } : member,
    );
    expect(status(new MembershipView({ ...view.state, members: joining }))).toBe('stalled');
  });

  it('names this node first, then the next by member number, but coordinators in the order of the ring', () => {
    expect([plan(), plan(withContext)].map(({ contacts }) => named(contacts))).toEqual(['n2, n3, n1', 'n2, n3, n1']);
    expect(named(plan(withContext).coordinators)).toBe('n2, n1, n3');
  });

  it('names near nodes before far ones', () => {
    distances.set('n3', 2);
    plans.invalidate();
    expect([plan(), plan(withContext)].map(({ contacts }) => named(contacts))).toEqual(['n2, n1, n3', 'n2, n1, n3']);
  });

  it('has a read of several owners ask those first that stay while the partition changes its owners', () => {
    const { state } = view;
    const change = { stage: 'joint', others: [1, 3, 4].map(memberNumber), done: [] } as const;
    const ownership = state.ownership.map((each) => ({ ...each, change }));
    const ofChange = () => plans.plan(new MembershipView({ ...state, ownership }), slot, true);
    expect([ofChange(), plan()].map(({ quorumContacts }) => named(quorumContacts))).toEqual([
      'n3, n1, n2',
      'n2, n3, n1',
    ]);
    expect(named(ofChange().contacts)).toBe('n2, n3, n1');
    hear('n1', { mayCoordinate: false });
    expect(named(ofChange().quorumContacts)).toBe('n3, n2, n1');
  });

  it('is another one as soon as an owner is away or silent, and the shared one when it has warmed up', () => {
    const cached = plan();
    detector.disconnected(nodeId('n3'), nowMs);
    expect([named(plan().contacts), named(plan().skipped)]).toEqual(['n2, n1, n4 for n3', 'n3']);
    detector.connected(nodeId('n3'));
    hear('n3');
    expect(plan()).not.toBe(cached);
    for (const endMs = nowMs + 2 * HOLD_MS_MAX; nowMs <= endMs; nowMs += 500)
      for (const node of ['n1', 'n3', 'n4', 'n5']) hear(node);
    expect(plan()).toBe(cached);
    nowMs += 1001;
    for (const node of ['n1', 'n4', 'n5']) hear(node);
    expect(named(plan().contacts)).toBe('n2, n1, n4 for n3, n3');
  });

  it('has a fallback coordinate writes only for owners that are away', () => {
    hear('n1', { isStalled: true });
    expect(named(plan(blind).contacts)).toBe('n2, n3, n1, n4 for n1');
    expect(named(plan(blind).coordinators)).toBe('n2, n3, n1');
    detector.disconnected(nodeId('n3'), nowMs);
    expect(named(plan(blind).contacts)).toBe('n2, n1, n4 for n3, n5 for n1');
    expect(named(plan(blind).coordinators)).toBe('n2, n1, n4 for n3');
  });

  it('has no fallbacks where the request is strict', () => {
    detector.disconnected(nodeId('n3'), nowMs);
    expect(named(plan(undefined, false).contacts)).toBe('n2, n1');
  });

  it('asks a full disk for no value, but for removals and reads', () => {
    hear('n1', { isFull: true });
    expect([named(plan(blind).contacts), named(plan(blind).skipped)]).toEqual(['n2, n3, n4 for n1', 'n1']);
    expect([removal, undefined].map((write) => named(plan(write).contacts))).toEqual(['n2, n3, n1', 'n2, n3, n1']);
  });

  it('leaves writes to others while the disk of this node hangs, and goes on reading here', () => {
    store.stalled = true;
    expect(named(plan(withContext).coordinators)).toBe('n1, n3, n2');
    expect(named(plan().contacts)).toBe('n2, n3, n1');
  });

  it('asks an owner without a grant last, and never to coordinate', () => {
    hear('n1', { mayCoordinate: false });
    expect([named(plan(blind).contacts), named(plan(blind).coordinators)]).toEqual(['n2, n3, n1', 'n2, n3']);
  });

  it('replaces each node that is lost meanwhile by the next fallback, until none is left', () => {
    const { owners, contacts } = plan();
    const tally: MemberTally = new ReplyTally(owners, [{ of: owners, total: 2, owners: 0 }], 'unqueried');
    const replaced = [];
    for (let next = contacts[1]; next !== undefined; next = plan().replacement(slot, next, tally)) replaced.push(next);
    expect(named(replaced)).toBe('n3, n4 for n3, n5 for n3');
  });
});
