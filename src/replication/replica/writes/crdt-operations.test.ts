import { expect, it } from 'vitest';
import { actor, floor } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { add, increment, remove } from '../../../../test/support/crdts.ts';
import { clientWrite, plainVersions } from '../../../../test/support/replicas.ts';
import { type Container, EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import type { Actor } from '../../../core/causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import { isExpiryEntry } from '../../../core/crdt/entries.ts';
import { orphanedExpiries } from '../../../core/crdt/expiry-entry.ts';
import type { Step } from '../../../core/crdt/operation.ts';
import { epoch, objectKey, partition } from '../../../core/ids.ts';
import { reduce, visible } from '../../../core/reduction/reduction.ts';
import { headOf } from '../../../core/versions/version.ts';
import { CapacityGuard } from './capacity-guard.ts';
import type { ForwardedWrite } from './client-write.ts';

const address = { epoch: epoch(1), partition: partition(0), key: objectKey('b', 'k') };
const [here, there] = [actor(1, 1), actor(2, 1)];
const { versions } = plainVersions();
const deletion = (context?: DotSet) => clientWrite(address, undefined, context);

function change(type: 'set' | 'counter', steps: readonly Step[], context?: DotSet): ForwardedWrite {
  return { ...clientWrite(address, '', context), change: { kind: 'operate', operation: { type, steps } } };
}

const apply = (write: ForwardedWrite, by: Actor, counter: number, container: Container = EMPTY_CONTAINER) =>
  versions.make(write, { actor: by, counter }, container, EMPTY_DOTS, () => false);

it('a member that a removal had seen stays away although the key is deleted before it arrives', () => {
  const added = apply(change('set', [add('a')]), there, 1);
  const removed = apply(change('set', [remove('a')], dotSetOf(added.dots)), here, 1);
  const deleted = apply(deletion(), here, 2, removed.stored);
  const merged = reduce([...deleted.stored.siblings, ...added.stored.siblings], NO_TIMESTAMP);
  expect(merged.filter((one) => !isExpiryEntry(one))).toEqual(deleted.stored.siblings);
});

it('a value stays alone where a removal from a set still waits', () => {
  const removed = apply(change('set', [remove('a')], dotSetOf([{ actor: there, counter: 1 }])), here, 1);
  const written = apply(clientWrite(address, 'v'), here, 2, removed.stored);
  expect(written.stored.siblings).toHaveLength(2);
  expect(() => apply(change('set', [add('b')]), here, 3, written.stored)).toThrow(/holds a value, not a set/);
});

it('a large set that expires refuses another type, and goes on', () => {
  const members = Array.from({ length: 100 }, (_, i) => add(`member ${i}`));
  const brief = (type: 'set' | 'counter', steps: readonly Step[]) => ({ ...change(type, steps), ttlMs: 1e6 });
  const large = apply(brief('set', members), here, 1).stored;
  expect(() => apply(brief('counter', [increment(1)]), here, 102, large)).toThrow(/holds a set, not a counter/);
  expect(apply(brief('set', [add('one more')]), here, 102, large).stored.siblings).toHaveLength(102);
});

it('a full set can be made smaller also by a removal that has to wait', () => {
  const full = apply(change('set', [add('a'), add('b'.repeat(900))]), here, 1).stored;
  const unseen = Array.from({ length: 20 }, (_, i) => ({ actor: there, counter: 2 * i + 1 }));
  const seen = dotSetOf([...full.siblings.map(({ dot }) => dot), ...unseen]);
  const smaller = apply(change('set', [remove('a')], seen), here, 3, full).stored;
  const limits = { siblings: 1, objectBytes: 10_000, valueBytes: 900 };
  const room = new CapacityGuard(
    { hasSpaceFor: () => true },
    limits,
    () => undefined,
    () => 0,
  );
  expect(() => room.checkWrite(address.key, full, smaller)).not.toThrow();
});

it('a set takes no more than its bucket allows', () => {
  const { stored } = apply(change('set', [add('a'.repeat(100))]), here, 1);
  const { present: current } = new History(createCommand({}));
  const view = { state: { ...current, buckets: new Map([['b', { valueBytes: 100 }]]) } };
  const room = new CapacityGuard(
    { hasSpaceFor: () => true },
    { siblings: 1, objectBytes: 1000, valueBytes: 1000 },
    () => view,
    () => 0,
  );
  expect(() => room.checkWrite(address.key, EMPTY_CONTAINER, stored)).toThrow(/the limit is 100/);
});

it('plain values have their own limits where a deleted counter has left receipts', () => {
  const counted = apply({ ...change('counter', [increment(1)]), idempotencyKey: 'a' }, here, 1);
  let { stored } = apply(deletion(), here, 3, counted.stored);
  const limits = { siblings: 2, objectBytes: 1000, valueBytes: 100 };
  const room = new CapacityGuard(
    { hasSpaceFor: () => true },
    limits,
    () => undefined,
    () => 0,
  );
  for (const counter of [4, 5, 6]) {
    const before = stored;
    stored = apply(clientWrite(address, 'v'.repeat(100), EMPTY_DOTS), here, counter, before).stored;
    const check = () => room.checkWrite(address.key, before, stored);
    if (counter === 6) expect(check).toThrow(expect.objectContaining({ code: 'sibling-limit' }));
    else expect(check).not.toThrow();
  }
});

it('operations of some seconds are forgotten together, so that a busy key is looked at once for all of them', () => {
  let nowMs = 1;
  const busy = plainVersions(NO_TIMESTAMP, () => nowMs++).versions;
  let container = EMPTY_CONTAINER;
  const ends = new Set<number | undefined>();
  for (let counter = 1; counter < 100; counter += 2) {
    const write = { ...change('counter', [increment(1)]), idempotencyKey: `${counter}` };
    container = busy.make(write, { actor: here, counter }, container, EMPTY_DOTS, () => false).stored;
    for (const { version } of container.siblings) ends.add(headOf(version).expiresMs);
  }
  expect(ends).toEqual(new Set([undefined, 610_000]));
});

it('operations are remembered as long by a node whose clock has been put back', () => {
  let nowMs = 3_600_000;
  const moved = plainVersions(NO_TIMESTAMP, () => nowMs);
  const counted = (container: Container, by: Actor) =>
    moved.versions.make(
      { ...change('counter', [increment(1)]), idempotencyKey: `${by}` },
      { actor: by, counter: 1 },
      container,
      EMPTY_DOTS,
      () => false,
    ).stored;
  const before = counted(EMPTY_CONTAINER, here);
  nowMs = 0;
  const ends = counted(before, there).siblings.map(
    ({ version }) => headOf(version).expiresMs ?? Number.POSITIVE_INFINITY,
  );
  expect(Math.min(...ends)).toBeGreaterThanOrEqual(3_600_000 + 600_000);
});

it('a delete takes sums of ended actors, and leaves a tombstone and their receipts', () => {
  const counted = apply({ ...change('counter', [increment(1)]), idempotencyKey: 'a' }, there, 1);
  const deleted = apply(deletion(floor(2, 1)), here, 1, counted.stored);
  expect(deleted.stored.siblings.map(({ version }) => headOf(version).crdtTag)).toEqual([
    undefined,
    'counter',
    'receipts',
  ]);
  expect(visible(deleted.stored.siblings, NO_TIMESTAMP, 0)).toEqual([]);
});

it('the removal of the last member leaves only the expiry, which members at other owners may need', () => {
  const added = apply(change('set', [add('a')]), here, 1);
  const { siblings } = apply(change('set', [remove('a')]), here, 3, added.stored).stored;
  expect([siblings.length, orphanedExpiries(siblings)]).toEqual([1, siblings]);
});
