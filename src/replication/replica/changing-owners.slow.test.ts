import fc from 'fast-check';
import { expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { createCommand, History } from '../../../test/support/cluster-states.ts';
import { increment } from '../../../test/support/crdts.ts';
import { clientWrite, plainVersions } from '../../../test/support/replicas.ts';
import { openTestStore, type TestStore } from '../../../test/support/storage.ts';
import { decodeContainer, EMPTY_CONTAINER } from '../../core/causality/container.ts';
import { dotsIn } from '../../core/causality/dot-set.ts';
import { mergedValues } from '../../core/crdt/merged-value.ts';
import { epoch, type MemberNumber, memberNumber, nodeId, objectKey, partition } from '../../core/ids.ts';
import { MembershipView } from '../membership/membership-view.ts';
import { Fallback } from './hints/fallback.ts';
import { HintStore } from './hints/hint-store.ts';
import { Replicas } from './replicas.ts';
import type { ForwardedWrite } from './writes/client-write.ts';
import type { ReplicateRequest } from './writes/replicated-write.ts';

const address = { epoch: epoch(1), partition: partition(0), key: objectKey('b', 'k') };
const view = new MembershipView(new History(createCommand()).present);
const operation: ForwardedWrite = {
  ...clientWrite(address, ''),
  change: { kind: 'operate', operation: { type: 'counter', steps: [increment(1)] } },
};

/** One process, which is sometimes an owner of the key, and sometimes a fallback. */
class Node {
  readonly number: MemberNumber;
  isOwner: boolean;
  readonly hints: HintStore;
  private readonly replicas: Replicas;
  private readonly fallback: Fallback;

  constructor(
    number: number,
    private readonly disk: TestStore,
  ) {
    const [{ store }, own] = [disk, actor(number)];
    this.number = memberNumber(number);
    this.isOwner = number < 3;
    this.replicas = new Replicas({
      ...{ self: nodeId(`n${number}`), store, currentView: () => view, clock: { monotonicMs: () => 0 } },
      ...{ limits: { siblings: 3, objectBytes: 10_000, valueBytes: 10_000 }, ...plainVersions(), hashOf: () => 0 },
      ownActor: () => own,
      onOwnWriteLost: () => expect.fail('a dot was given twice'),
    });
    this.hints = new HintStore(store, disk.clock, 1e6, disk.logger);
    this.fallback = new Fallback({ store, hints: this.hints, replicas: this.replicas, ...plainVersions() });
  }

  get value(): number {
    const [value] = mergedValues(this.stored.siblings);
    return Number(value?.json ?? 0);
  }

  private get stored() {
    const { stored } = this.replicas.read(address);
    return stored === undefined ? EMPTY_CONTAINER : decodeContainer(stored);
  }

  /**
   * Returns what the other owners are sent. A fallback keeps a hint for one of them, and for another if there is room.
   */
  increment([first, second]: readonly Node[], hasRoom: boolean): ReplicateRequest | undefined {
    const by = actor(this.number);
    if (this.isOwner) {
      const { sentDots: dots, filled } = this.replicas.storeWrite(operation, by);
      return { ...address, dots, container: filled };
    }
    if (first === undefined || second === undefined) throw new Error('two owners');
    const written = this.fallback.storeWrite(operation, first.number, by);
    if (hasRoom) this.hints.addOptional(second.number, address, written);
    return undefined;
  }

  take(write: ReplicateRequest): void {
    if (this.isOwner) this.replicas.merge(write);
  }

  /** Delivers a hint to its target, or to all owners if the target no longer is one. */
  deliver(target: MemberNumber, owners: readonly Node[]): void {
    const hint = this.hints.hint(target, address.key);
    if (hint === undefined) return;
    const recipients = owners.filter(({ number }) => number === target);
    const write = { ...address, dots: [...dotsIn(hint.dots)], container: hint.container, delivery: true };
    for (const owner of recipients.length > 0 ? recipients : owners) owner.take(write);
    this.hints.delivered(hint);
  }

  compareWith(other: Node): void {
    const causalClock = other.disk.store.causalClock(address.partition);
    const copy = this.replicas.of(address.partition);
    copy.sync.mergeKey(address.key, other.stored, causalClock, []);
    copy.sync.mergeClock(causalClock);
  }

  leave(): void {
    this.isOwner = false;
    this.replicas.beginDrop(address.partition);
    this.replicas.of(address.partition).discardNext(1);
  }
}

const nat = fc.nat({ max: 11 });
/** Most often the last one, which changes between the two roles. */
const which = fc.constantFrom(0, 1, 2, 3, 3, 3, 3, 3, 3);
const kind = fc.constantFrom('increment', 'increment', 'deliver', 'change', 'arrive', 'lose', 'compare');

it('a counter has each increment once, whoever owns it and stands in for its owners meanwhile (crdt-counts-once)', async () => {
  const events = fc.array(fc.record({ kind, at: which, other: nat, hasRoom: fc.boolean() }), {
    minLength: 20,
    maxLength: 40,
    size: 'max',
  });
  const run = fc.asyncProperty(events, async (all) => {
    const nodes = await Promise.all([1, 2, 3, 4].map(async (number) => new Node(number, await openTestStore())));
    const owners = (but?: Node) => nodes.filter((node) => node.isOwner && node !== but);
    const underWay: (() => void)[] = [];
    const deliver = (node: Node, targets: number): void => {
      for (const { target } of node.hints.totals().slice(0, targets)) node.deliver(target, owners());
    };
    const compareAll = (): void => {
      for (const one of owners()) for (const other of owners(one)) one.compareWith(other);
    };
    let total = 0;
    for (const event of all) {
      const node = nodes[event.at];
      if (node === undefined) continue;
      const others = owners(node);
      const other = others[event.other % others.length];
      if (event.kind === 'increment') {
        const write = node.increment(event.other % 2 === 0 ? others : others.toReversed(), event.hasRoom);
        if (write !== undefined) for (const owner of others) underWay.push(() => owner.take(write));
        total++;
      } else if (event.kind === 'arrive') underWay.splice(event.other, 1)[0]?.();
      else if (event.kind === 'lose') underWay.splice(event.other, 1);
      else if (event.kind === 'deliver') deliver(node, 1);
      else if (event.kind === 'compare' && node.isOwner && other !== undefined) node.compareWith(other);
      else if (event.kind === 'change' && !node.isOwner) {
        for (const owner of others) node.compareWith(owner);
        node.isOwner = true;
      } else if (event.kind === 'change' && others.length > 1) {
        for (const owner of others) owner.compareWith(node);
        node.leave();
      }
    }
    for (const arrive of underWay) arrive();
    for (const node of nodes) deliver(node, nodes.length);
    compareAll();
    compareAll();
    expect(owners().map(({ value }) => value)).toEqual(owners().map(() => total));
  });
  await fc.assert(run, { numRuns: 500 });
});
