import { beforeEach, describe, expect, it } from 'vitest';
import { versionOf } from '../../../test/support/causality.ts';
import { createCommand, History } from '../../../test/support/cluster-states.ts';
import { clientWrite, plainVersions } from '../../../test/support/replicas.ts';
import { openTestStore, type TestStore } from '../../../test/support/storage.ts';
import { DecodeError } from '../../core/bytes.ts';
import { decodeContainer, EMPTY_CONTAINER, encodeContainer, fill } from '../../core/causality/container.ts';
import { type Actor, actorOf } from '../../core/causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { NO_TIMESTAMP, timestampAt } from '../../core/causality/timestamp.ts';
import { epoch, logIndex, memberNumber, nodeId, objectKey, partition } from '../../core/ids.ts';
import { LWW_FOREVER } from '../../core/versions/kind.ts';
import { decodeVersion } from '../../core/versions/version.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { MembershipView } from '../membership/membership-view.ts';
import type { KeyAddress } from './messages/key-address.ts';
import { siblingHash } from './partition/content-hash.ts';
import { Replicas } from './replicas.ts';

const self = nodeId('n1');
const address: KeyAddress = { epoch: epoch(1), partition: partition(1), key: objectKey('b', 'k') };
const mine = actorOf(memberNumber(1), logIndex(5));
const theirs = actorOf(memberNumber(2), logIndex(6));
const coordinate = (at: KeyAddress, by: Actor, text: string | undefined, context: DotSet | undefined) =>
  replicas.storeWrite(clientWrite(at, text, context), by);
const hashOf = siblingHash((await loadHashes()).checksum32);
const limits = { siblings: 3, objectBytes: 100, valueBytes: 1000 };

let disk: TestStore;
let replicas: Replicas;
let view: MembershipView | undefined;

beforeEach(async () => {
  disk = await openTestStore();
  view = new MembershipView(new History(createCommand()).present);
  replicas = new Replicas({
    clock: { monotonicMs: () => 0 },
    ...{ self, limits, hashOf, store: disk.store, currentView: () => view },
    ...plainVersions(),
    ownActor: () => undefined,
    onOwnWriteLost: () => {},
  });
});

const siblings = () => {
  const { stored } = replicas.read(address);
  return stored === undefined
    ? []
    : decodeContainer(stored).siblings.map(({ version }) => Buffer.from(decodeVersion(version).value).toString());
};

describe('a replica is asked', () => {
  it('only when it knows the cluster; who does not yet is not like one that is catching up', () => {
    view = undefined;
    expect(() => replicas.ownership.check(address)).toThrow(expect.objectContaining({ code: 'conflict' }));
  });

  it('only on a view that is no older than the partition\u2019s latest change (epoch-check)', () => {
    const { state } = new MembershipView(new History(createCommand()).present);
    const ownership = state.ownership.map((each) => ({ ...each, since: epoch(4) }));
    view = new MembershipView({ ...state, epoch: epoch(7), ownership });
    expect(() => replicas.ownership.check({ ...address, epoch: epoch(3) })).toThrow(
      expect.objectContaining({ code: 'conflict' }),
    );
    for (const version of [4, 7, 9])
      expect(() => replicas.ownership.check({ ...address, epoch: epoch(version) })).not.toThrow();
  });

  it('only for partitions that it owns, and that there are', () => {
    const numbers = [2, 3].map(memberNumber);
    view = new MembershipView(new History(createCommand({ n: 2, ownership: [numbers, numbers] })).present);
    expect(() => replicas.ownership.check(address)).toThrow(expect.objectContaining({ code: 'conflict' }));
    expect(() => replicas.ownership.check({ ...address, partition: partition(2) })).toThrow(DecodeError);
  });
});

describe('a write at its coordinating owner', () => {
  it('mints the next dot of the partition, and is stored stripped of the clock', () => {
    const first = coordinate(address, mine, 'one', undefined);
    const other = coordinate({ ...address, key: objectKey('b', 'other') }, mine, 'two', undefined);
    expect([first.dot.counter, other.dot.counter]).toEqual([1, 2]);
    const { causalClock, stored, sequence } = replicas.read(address);
    expect(causalClock).toEqual(dotSetOf([first.dot, other.dot]));
    expect(stored && decodeContainer(stored).context).toEqual(EMPTY_DOTS);
    expect(sequence).toBe(first.sequence);
  });

  it('replaces what its context covers; without a context, all there is', () => {
    const one = coordinate(address, mine, 'one', undefined);
    coordinate(address, mine, 'beside', EMPTY_DOTS);
    expect(siblings()).toEqual(['one', 'beside']);
    coordinate(address, mine, 'two', dotSetOf([one.dot]));
    expect(siblings()).toEqual(['beside', 'two']);
    coordinate(address, mine, 'three', undefined);
    expect(siblings()).toEqual(['three']);
  });

  it('that deletes leaves no record behind', () => {
    coordinate(address, mine, 'one', undefined);
    coordinate(address, mine, undefined, undefined);
    expect(replicas.read(address).stored).toBeUndefined();
  });

  it('is refused, and changes nothing, when the key would have too many siblings or too many bytes of them', async () => {
    for (const text of ['1', '2', '3']) coordinate(address, mine, text, EMPTY_DOTS);
    const before = replicas.read(address);
    const rejection = expect.objectContaining({
      code: 'sibling-limit',
      details: { outcome: 'not_applied', retryable: false },
    });
    expect(() => coordinate(address, mine, '4', EMPTY_DOTS)).toThrow(rejection);
    expect(replicas.read(address)).toEqual(before);
    coordinate(address, mine, 'x'.repeat(500), undefined);
    expect(() => coordinate(address, mine, '4', EMPTY_DOTS)).toThrow(rejection);
    expect(siblings()).toEqual(['x'.repeat(500)]);
  });

  it('may always delete, however many siblings there are', () => {
    for (const text of ['1', '2', '3']) coordinate(address, mine, text, EMPTY_DOTS);
    expect(() => coordinate(address, mine, undefined, EMPTY_DOTS)).not.toThrow();
  });
});

describe('a write from another owner', () => {
  const remote = (texts: readonly string[], context = EMPTY_DOTS) => {
    const named = texts.map((text, i) => ({ dot: { actor: theirs, counter: i + 1 }, version: versionOf(text) }));
    const dots = named.map(({ dot }) => dot);
    return { ...address, dots, container: fill({ siblings: named, context }, dotSetOf(dots)) };
  };

  it('is merged, however many siblings that makes: a replica refuses no acknowledged write', () => {
    coordinate(address, mine, 'own', undefined);
    replicas.merge(remote(['1', '2', '3', '4']));
    expect(siblings()).toEqual(['own', '1', '2', '3', '4']);
  });

  it('is rejected by a node without an incarnation, if only a write of its own could keep a receipt (idempotent-retries)', () => {
    const { dot } = replicas.storeWrite({ ...clientWrite(address, 'own'), idempotencyKey: 'once' }, mine);
    expect(() => replicas.merge(remote(['1'], dotSetOf([dot])))).toThrow(
      expect.objectContaining({ code: 'not-ready' }),
    );
    expect(siblings()).toEqual(['own']);
  });

  it('changes nothing when it comes again, and is then acknowledged when its first coming is on disk', async () => {
    const sequence = replicas.merge(remote(['1']));
    expect(sequence).toBeGreaterThan(0);
    expect(replicas.merge(remote(['1']))).toBe(sequence);
    await disk.store.durable(sequence, 'flush');
    expect(replicas.merge(remote(['1']))).toBe(0);
    expect(siblings()).toEqual(['1']);
  });

  it('adds to the clock the dots that it names, and none that its context only covers', () => {
    const elsewhere = { actor: theirs, counter: 9 };
    replicas.merge(remote(['1'], dotSetOf([elsewhere])));
    expect(replicas.read(address).causalClock).toEqual(dotSetOf([{ actor: theirs, counter: 1 }]));
  });
});

describe('a full comparison', () => {
  const late = { actor: theirs, counter: 1 };
  const successor = { actor: theirs, counter: 2 };
  const seen = dotSetOf([late, successor]);

  it.each([
    ['before it began', seen],
    ['meanwhile', EMPTY_DOTS],
  ])('takes in a write of %s with all that it overwrote, though that was not known here', (_, startClock) => {
    const comparison = replicas.of(address.partition).sync.beginComparison(startClock);
    const there = { siblings: [{ dot: successor, version: versionOf('new') }], context: EMPTY_DOTS };
    replicas.of(address.partition).sync.mergeKey(address.key, there, seen, []);
    replicas.of(address.partition).sync.endComparison(comparison);
    expect(replicas.of(address.partition).contentHash()).toBeUndefined();
    const container = { siblings: [{ dot: late, version: versionOf('old') }], context: dotSetOf([late]) };
    replicas.merge({ ...address, dots: [late], container });
    expect(siblings()).toEqual(['new']);
  });

  it('stores little more than the value, in whatever order of the keys the writes were made', () => {
    const keys = 1000;
    const causalClock = dotSetOf(Array.from({ length: keys }, (_, i) => ({ actor: theirs, counter: i + 1 })));
    const comparison = replicas.of(address.partition).sync.beginComparison(causalClock);
    for (let i = 0; i < keys; i++) {
      // 7 and 1000 are coprime: every counter comes once, with gaps on both sides until the end.
      const dot = { actor: theirs, counter: ((7 * i) % keys) + 1 };
      const key = objectKey('b', `key ${i}`);
      replicas
        .of(address.partition)
        .sync.mergeKey(key, { siblings: [{ dot, version: versionOf('v') }], context: EMPTY_DOTS }, causalClock, []);
      expect(disk.store.read(address.partition, key)?.length).toBeLessThan(100);
    }
    replicas.of(address.partition).sync.endComparison(comparison);
    replicas.of(address.partition).contexts.strip(keys);
    expect(replicas.unstrippedCount).toBe(0);
  });

  it('stores nothing anew of a key that is the same on both sides, however far the other clock is ahead', () => {
    replicas.merge({
      ...address,
      dots: [late],
      container: { siblings: [{ dot: late, version: versionOf('old') }], context: dotSetOf([late]) },
    });
    const before = disk.store.lastSequence;
    const comparison = replicas.of(address.partition).sync.beginComparison(seen);
    replicas
      .of(address.partition)
      .sync.mergeKey(
        address.key,
        { siblings: [{ dot: late, version: versionOf('old') }], context: EMPTY_DOTS },
        seen,
        [],
      );
    replicas.of(address.partition).sync.endComparison(comparison);
    expect(disk.store.lastSequence).toBe(before);
  });
});

describe('mending', () => {
  const lost = { dot: { actor: theirs, counter: 1 }, version: versionOf('lost') };
  const theirCopy = { siblings: [lost], context: EMPTY_DOTS };

  it('takes in what the clock says was there, and tells whether there was anything', () => {
    disk.store.applyClock(address.partition, dotSetOf([lost.dot]));
    expect(replicas.of(address.partition).sync.repairSiblings(address.key, theirCopy, dotSetOf([lost.dot]))).toBe(true);
    expect(siblings()).toEqual(['lost']);
    expect(replicas.of(address.partition).sync.repairSiblings(address.key, theirCopy, dotSetOf([lost.dot]))).toBe(
      false,
    );
  });

  it('knows which keys of the partition have changed since it began', () => {
    const changed = replicas.of(address.partition).sync.beginRepair();
    coordinate(address, mine, 'one', undefined);
    coordinate({ ...address, partition: partition(2) }, mine, 'elsewhere', undefined);
    expect([...changed]).toEqual([address.key]);
  });
});

describe('keys that are stored with a context', () => {
  const at = address.partition;
  const ahead = dotSetOf([{ actor: theirs, counter: 9 }]);

  it('are stored anew when the clock has caught up with it, though one of them cannot be read', () => {
    const keys = ['damaged', 'one', 'two'].map((name) => objectKey('b', name));
    for (const key of keys) replicas.merge({ ...address, key, dots: [], container: { siblings: [], context: ahead } });
    const [damaged] = keys;
    if (damaged === undefined) throw new Error('a key');
    disk.store.apply(at, damaged, Uint8Array.of(9, 9, 9), []);
    disk.store.applyClock(at, ahead);
    expect(() => replicas.of(at).contexts.strip(10)).toThrow(expect.objectContaining({ code: 'storage-failed' }));
    replicas.of(at).contexts.strip(10);
    expect(disk.store.scan(at, undefined, 10).map(({ key }) => key)).toEqual([damaged]);
  });
});

describe('a damaged record', () => {
  it('is an error, never an absence (loss-is-noticed)', () => {
    disk.store.apply(address.partition, address.key, Uint8Array.of(9, 9, 9), []);
    expect(() => coordinate(address, mine, 'v', undefined)).toThrow(
      expect.objectContaining({ code: 'storage-failed' }),
    );
    const dots = [{ actor: theirs, counter: 1 }];
    expect(() => replicas.merge({ ...address, dots, container: { siblings: [], context: [] } })).toThrow(
      expect.objectContaining({ code: 'storage-failed' }),
    );
    expect(replicas.read(address).causalClock).toEqual(EMPTY_DOTS);
  });
});

describe('where the last write wins', () => {
  beforeEach(() => {
    replicas = new Replicas({
      clock: { monotonicMs: () => 0 },
      ...{ self, limits, hashOf, store: disk.store, currentView: () => view, ...plainVersions(LWW_FOREVER) },
      ownActor: () => undefined,
      onOwnWriteLost: () => {},
    });
  });
  const older = { actor: theirs, counter: 1 };

  it('a remembered delete leaves nothing unguarded, also if the comparison that removes it breaks off', () => {
    const { dot } = coordinate(address, mine, undefined, undefined);
    // The other owner has both writes, and no value is left of them there.
    replicas.of(address.partition).sync.mergeKey(address.key, EMPTY_CONTAINER, dotSetOf([dot, older]), []);
    const container = { siblings: [{ dot: older, version: versionOf('older') }], context: dotSetOf([older]) };
    replicas.merge({ ...address, dots: [older], container });
    expect(siblings()).toEqual([]);
  });

  it('a sibling from before does not come back when the last value expires', () => {
    const brief = { actor: theirs, counter: 2 };
    const before = [
      { dot: older, version: versionOf('older') },
      { dot: brief, version: versionOf('brief', { timestamp: timestampAt(2), expiresMs: 100 }) },
    ];
    disk.store.apply(address.partition, address.key, encodeContainer({ siblings: before, context: EMPTY_DOTS }), [
      older,
      brief,
    ]);
    replicas.of(address.partition).dropExpired(address.key, 100, { isStable: () => true });
    expect(siblings()).toEqual([]);
  });

  it('siblings stay, and the copy is not compared, while this node may not know the latest settings', () => {
    let known = NO_TIMESTAMP;
    replicas = new Replicas({
      clock: { monotonicMs: () => 0 },
      ...{ self, limits, hashOf, store: disk.store, currentView: () => view, ...plainVersions(LWW_FOREVER) },
      lwwProof: { until: () => known, request: () => {} },
      writingActor: () => mine,
      ownActor: () => undefined,
      onOwnWriteLost: () => {},
    });
    replicas.of(address.partition).content.beginScan();
    replicas.of(address.partition).content.endScan();
    for (const text of ['one', 'two']) coordinate(address, mine, text, EMPTY_DOTS);
    expect([siblings(), replicas.of(address.partition).contentHash()]).toEqual([['one', 'two'], undefined]);
    known = LWW_FOREVER;
    expect([replicas.of(address.partition).contentHash(), siblings()]).toEqual([undefined, ['one', 'two']]);
    replicas.of(address.partition).dropLosers();
    expect(replicas.of(address.partition).contentHash()).toBeDefined();
    expect(siblings()).toEqual(['two']);
  });

  it('siblings that lose do not stay where this node comes to know the settings in the middle of a write', () => {
    const until = timestampAt(5);
    let looks = 0;
    replicas = new Replicas({
      clock: { monotonicMs: () => 0 },
      ...{ self, limits, hashOf, store: disk.store, currentView: () => view, ...plainVersions(until) },
      lwwProof: { until: () => (looks++ === 0 ? NO_TIMESTAMP : until), request: () => {} },
      ownActor: () => undefined,
      onOwnWriteLost: () => {},
    });
    for (const text of ['one', 'two']) {
      looks = 0;
      coordinate(address, mine, text, EMPTY_DOTS);
    }
    expect(siblings()).toEqual(['one', 'two']);
    replicas.of(address.partition).dropLosers();
    expect(siblings()).toEqual(['two']);
  });
});
