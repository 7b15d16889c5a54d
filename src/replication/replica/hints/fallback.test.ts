import { beforeEach, describe, expect, it } from 'vitest';
import { actor, containerOf, dot, dots, textsOf } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { increment } from '../../../../test/support/crdts.ts';
import { clientWrite, plainVersions } from '../../../../test/support/replicas.ts';
import { openTestStore, type TestStore } from '../../../../test/support/storage.ts';
import { dotsOf } from '../../../core/causality/container.ts';
import { type DotSet, dotSetOf, dotsIn, EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { type HintedWrites, hintedWrites, mergeHinted } from '../../../core/causality/hinted-writes.ts';
import { NO_TIMESTAMP, timestampAt } from '../../../core/causality/timestamp.ts';
import { mergedValues } from '../../../core/crdt/merged-value.ts';
import { epoch, memberNumber, nodeId, objectKey, partition } from '../../../core/ids.ts';
import { visible } from '../../../core/reduction/reduction.ts';
import { decodeVersion, encodeVersion } from '../../../core/versions/version.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { Replicas } from '../replicas.ts';
import { counterKey, Fallback } from './fallback.ts';
import { HintStore } from './hint-store.ts';

const [first, second, third] = [1, 2, 3].map(memberNumber);
const self = nodeId('n3');
const mine = actor(3, 9);
const address = { epoch: epoch(1), partition: partition(0), key: objectKey('b', 'k') };
const rejected = (code: string) => expect.objectContaining({ code });

let disk: TestStore;
let hints: HintStore;
let fallback: Fallback;
let replicas: Replicas;

/** Partition 0 belongs to the first two, partition 1 to the last two. */
function open(hintBytes = 100_000): void {
  const ownership = [
    [first, second],
    [second, third],
  ].map((owners) => owners.map((number) => memberNumber(Number(number))));
  const view = new MembershipView(new History(createCommand({ n: 2, ownership })).present);
  replicas = new Replicas({
    clock: { monotonicMs: () => 0 },
    ...{
      self,
      store: disk.store,
      limits: { siblings: 3, objectBytes: 1000, valueBytes: 1000 },
      currentView: () => view,
    },
    ...plainVersions(),
    hashOf: () => 0,
    ownActor: () => undefined,
    onOwnWriteLost: () => {},
  });
  hints = new HintStore(disk.store, disk.clock, hintBytes, disk.logger, {
    changed: (...change) => fallback.hintChanged(...change),
  });
  fallback = new Fallback({ store: disk.store, hints, replicas, ...plainVersions() });
}

beforeEach(async () => {
  disk = await openTestStore();
  open();
});

const put = (name: string, context?: DotSet, by = mine) =>
  fallback.storeWrite(clientWrite(address, name, context), memberNumber(1), by);
const containers = (): string[] => textsOf(dotsIn(dotsOf(hints.mergedHint(address.key)?.container ?? containerOf([]))));
const hintFor = (target: number, more = {}) => ({
  ...{ ...address, target: memberNumber(target), dots: [dot('1.1.1')], container: containerOf([dot('1.1.1')]) },
  ...more,
});

describe('a fallback', () => {
  it('keeps writes for owners of partitions that it does not own', () => {
    expect(fallback.storeHint(hintFor(1))).toBeGreaterThan(0);
    expect(hints.totals()).toMatchObject([{ target: 1, count: 1 }]);
    const own = { partition: partition(1) };
    expect(() => fallback.storeHint(hintFor(2, own))).toThrow(rejected('conflict'));
    expect(() => fallback.storeHint(hintFor(3))).toThrow(rejected('conflict'));
    expect(() => fallback.storeHint(hintFor(1, { epoch: epoch(0) }))).toThrow(rejected('conflict'));
    expect(hints.count).toBe(1);
  });

  it('keeps the times at which values end as long as it keeps the values, which may live for years', () => {
    const times = (): number => disk.store.metaWithPrefix('due/').length;
    const putFor = (ttlMs: number) =>
      fallback.storeWrite({ ...clientWrite(address, 'v'), ttlMs }, memberNumber(1), mine);
    putFor(1000);
    fallback.storeHint(hintFor(2, { container: { siblings: [], context: EMPTY_DOTS } }));
    expect(times()).toBe(1);
    putFor(2000);
    expect(times()).toBe(1);
    for (const hint of hints.hintsOf(address.key)) hints.delivered(hint);
    expect(times()).toBe(0);
  });

  it('keeps a time for each expiry of a touched value, until the last hint with that expiry is delivered', () => {
    const times = (): number => disk.store.metaWithPrefix('due/').length;
    const write = { ...clientWrite(address, 'v'), ttlMs: 1000 };
    const { filled, sentDots } = fallback.storeWrite(write, memberNumber(1), mine);
    const touch = { timestamp: timestampAt(1), dot: dot('1.1.1') };
    const siblings = filled.siblings.map((one) => ({
      ...one,
      version: encodeVersion({ ...decodeVersion(one.version), touch, expiresMs: 4e12 }),
    }));
    fallback.storeHint(hintFor(2, { dots: sentDots, container: { ...filled, siblings } }));
    expect(times()).toBe(2);
    const left = hints.hintsOf(address.key).map((hint) => hints.delivered(hint) && times());
    expect(left).toEqual([1, 0]);
  });

  it('refuses what it has no room for, so that the write fails rather than be lost', () => {
    open(100);
    expect(() => fallback.storeHint(hintFor(1))).toThrow(rejected('overloaded'));
    expect(() => put('v')).toThrow(rejected('overloaded'));
    expect(disk.store.metaWithPrefix('hint')).toEqual([]);
  });

  it('replaces with a blind write what its hints hold, and nothing else', () => {
    fallback.storeHint(hintFor(2));
    const { dot: minted, context, filled } = put('v');
    expect([textsOf([minted]), context]).toEqual([['3.9.1'], dots('1.1.1', '3.9.1')]);
    expect(filled.context).toEqual(dots('1.1.1', '3.9.1'));
    expect(containers()).toEqual(['3.9.1']);
  });

  it('fills a context with its writes to other keys, but not with those from before a delivery', () => {
    const other = { ...address, key: objectKey('b', 'other') };
    const putOther = () => fallback.storeWrite(clientWrite(other, 'v'), memberNumber(1), mine).filled.context;
    put('v');
    expect(putOther()).toEqual(dots('3.9.1', '3.9.2'));
    for (const hint of hints.hintsOf(address.key)) hints.delivered(hint);
    expect(put('w').filled.context).toEqual(dots('3.9.3'));
  });

  it('takes a delta only into a hint that has seen what it replaces', () => {
    const deltaOf = (name: string, replaced: string) =>
      hintFor(1, { dots: [dot(name)], container: containerOf([dot(name)], dots(replaced)), deltaClock: EMPTY_DOTS });
    expect(fallback.storeHint(deltaOf('1.1.2', '1.1.1'))).toBeUndefined();
    fallback.storeHint(hintFor(1));
    expect(fallback.storeHint(deltaOf('1.1.3', '1.1.2'))).toBeUndefined();
    expect(fallback.storeHint(deltaOf('1.1.2', '1.1.1'))).toBeGreaterThan(0);
    expect(containers()).toEqual(['1.1.2']);
  });

  it('replaces with a context what that covers', () => {
    fallback.storeHint(hintFor(2));
    put('v', dots('2.2.2'));
    expect(containers()).toEqual(['1.1.1', '3.9.1']);
    put('w', dots('1.1.1', '3.9.1'));
    expect(containers()).toEqual(['3.9.2']);
  });

  it('mints a dot once, also when its hints have long been delivered and the store was opened again (hints-list-dots)', () => {
    put('v');
    for (const hint of hints.hintsOf(address.key)) hints.delivered(hint);
    open();
    const { dot: minted, filled } = put('w');
    expect(textsOf([minted])).toEqual(['3.9.2']);
    // The context may not cover the fallback's own first write: an owner may have that, and the fallback has forgotten
    // for which key it was.
    expect(filled.context).toEqual(dots('3.9.2'));
    expect(textsOf([put('x', undefined, actor(3, 12)).dot])).toEqual(['3.12.1']);
  });

  it('stands in though the counter of an earlier life cannot be read, and knows its own', () => {
    const spoil = () => disk.store.applyMeta([{ key: counterKey(address.partition), value: Uint8Array.of(0) }]);
    put('v');
    spoil();
    expect(textsOf([put('w').dot])).toEqual(['3.9.2']);
    spoil();
    open();
    expect(textsOf([put('x', undefined, actor(3, 12)).dot])).toEqual(['3.12.1']);
  });

  it('counts on from what it minted as an owner in the same life', () => {
    disk.store.apply(address.partition, objectKey('b', 'other'), undefined, [{ actor: mine, counter: 5 }]);
    expect(textsOf([put('v').dot])).toEqual(['3.9.6']);
  });

  it('bounds the siblings of a key as an owner does', () => {
    for (let i = 0; i < 3; i++) put(`v${i}`, []);
    expect(() => put('one too many', [])).toThrow(rejected('sibling-limit'));
    expect(containers()).toEqual(['3.9.1', '3.9.2', '3.9.3']);
    expect(textsOf([fallback.storeWrite(clientWrite(address, undefined), memberNumber(1), mine).dot])).toEqual([
      '3.9.4',
    ]);
    expect(containers()).toEqual([]);
  });
});

describe('a fallback that counts', () => {
  /** What the first owner has been sent. */
  let owner: HintedWrites;
  beforeEach(() => {
    owner = { container: containerOf([]), dots: EMPTY_DOTS };
  });
  const counting = (field: string, idempotencyKey?: string) => {
    const change = { kind: 'operate', operation: { type: 'map', steps: [increment(1, field)] } } as const;
    return { ...clientWrite(address, ''), change, idempotencyKey };
  };
  const count = (field: string, idempotencyKey?: string) =>
    fallback.storeWrite(counting(field, idempotencyKey), memberNumber(1), mine);
  const deliver = () => {
    const hint = hints.hint(memberNumber(1), address.key);
    if (hint === undefined) throw new Error('a hint');
    owner = mergeHinted(owner, hint);
    hints.delivered(hint);
    const [value] = mergedValues(visible(owner.container.siblings, NO_TIMESTAMP, 0));
    return JSON.parse(value?.json ?? '{}');
  };

  it('goes on with no sum of which its hints have only an earlier state', () => {
    hints.addOptional(memberNumber(2), address, count('a'));
    count('a');
    expect(deliver()).toEqual({ a: 2 });
    count('b');
    count('a');
    expect(deliver()).toEqual({ a: 3, b: 1 });
  });

  it('does not go on with a sum with which it has gone on as an owner meanwhile', () => {
    const asFallback = count('a');
    replicas.merge({ ...address, container: asFallback.filled, dots: asFallback.sentDots });
    const asOwner = replicas.storeWrite(counting('a'), mine);
    owner = hintedWrites(asOwner.filled, dotSetOf(asOwner.sentDots));
    count('a');
    expect(deliver()).toEqual({ a: 3 });
  });

  it('does not count twice what is repeated after it was delivered', () => {
    count('a', 'once');
    expect(deliver()).toEqual({ a: 1 });
    count('a', 'once');
    expect(deliver()).toEqual({ a: 1 });
  });
});
