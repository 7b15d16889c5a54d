import { beforeEach, describe, expect, it } from 'vitest';
import { containerOf, dot, dots, floor } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { plainVersions } from '../../../../test/support/replicas.ts';
import { openTestStore, type TestStore, turn } from '../../../../test/support/storage.ts';
import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { type Container, encodeContainer } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { type DotSet, dotCount, dotSetOf, hasDot, union } from '../../../core/causality/dot-set.ts';
import { omittedDot } from '../../../core/causality/partial-container.ts';
import type { Retirement } from '../../../core/causality/retirement.ts';
import {
  epoch,
  logIndex,
  memberNumber,
  nodeId,
  type ObjectKey,
  objectKey,
  type Partition,
  partition,
} from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Store } from '../../../platform/contracts/ports.ts';
import { IncomingRequest } from '../../../platform/rpc/incoming.ts';
import type { Method } from '../../../platform/rpc/method.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { Replicas } from '../../replica/replicas.ts';
import { InSyncPeers } from './in-sync-peers.ts';
import {
  COMPARE,
  type CompareReply,
  compareHandler,
  readCompareReply,
  writeCompareRequest,
} from './messages/compare.ts';
import {
  type MissingReply,
  missingHandler,
  readMissingReply,
  SEND_MISSING,
  writeMissingRequest,
} from './messages/missing.ts';
import { SYNC_LIMITS } from './messages/sent-keys.ts';
import { readSyncReply, SYNC, syncHandler, writeSyncRequest } from './messages/sync.ts';
import { CHECK_UNCHANGED, unchangedHandler } from './messages/unchanged.ts';

const p0 = partition(0);
const peer = nodeId('n2');
const key = objectKey('b', 'k');
const entries = dots('1.3.1', '1.3.2');
const retirement: Retirement = { member: memberNumber(1), floor: logIndex(3), entries: new Map([[p0, entries]]) };

let disk: TestStore;
let store: Store;
let reads: number;
let unreadable: ObjectKey | undefined;
let hasIncarnation: boolean;
let replicas: Replicas;
let nowMs: number;

const digest = (causalClock: DotSet): bigint => BigInt(dotCount(causalClock));

const HANDLERS = new Map([
  [SYNC, syncHandler],
  [CHECK_UNCHANGED, unchangedHandler],
  [SEND_MISSING, missingHandler],
  [COMPARE, compareHandler],
]);

interface Queried {
  readonly dotsMax?: number;
}

/** The response to the second node. */
async function query(
  method: Method,
  write: (out: ByteWriter) => void,
  { dotsMax = 100 }: Queried = {},
): Promise<ByteReader> {
  const handler = HANDLERS.get(method)?.({
    ...{ replicas, store, clock: disk.clock, limits: { ...SYNC_LIMITS, dots: dotsMax }, digest, runId: 1 },
    ...{ pacer: disk.pacer, calls: { isStopped: false } },
    admit: () => {
      if (!hasIncarnation) throw new StoreError('not-ready', 'no grant');
    },
    contents: {
      prepare: (partition) => ({ causalClock: replicas.of(partition).causalClock, content: undefined }),
      compared: () => undefined,
    },
    hasIncarnation: () => hasIncarnation,
    noteInSync: () => undefined,
    inSync: new InSyncPeers({ store, replicas, scan: { mismatches: 0 }, currentView: () => undefined }),
    retirements: () => [retirement],
  });
  let reply: ByteReader | undefined;
  const sender = {
    sendReply: (_: IncomingRequest, body: Uint8Array) => {
      reply = new ByteReader(Uint8Array.from(body));
    },
    sendFailure: () => undefined,
  };
  const out = new ByteWriter();
  write(out);
  const request = new IncomingRequest(sender, peer, 1, 1, method.id, 1000);
  let failure: unknown;
  const handled = Promise.resolve(handler?.(new ByteReader(out.copy()), request)).catch((error: unknown) => {
    failure = error;
  });
  while (reply === undefined && failure === undefined) {
    disk.clock.advance(1);
    await turn();
  }
  await handled;
  if (reply === undefined) throw failure;
  return reply;
}

/** The response to an owner whose clock is `theirs`: what it lacks. */
const queryMissing = async (theirs: DotSet, queried?: Queried): Promise<MissingReply> =>
  readMissingReply(
    await query(
      SEND_MISSING,
      (out) => writeMissingRequest(out, { epoch: epoch(1), partition: p0, causalClock: theirs }),
      queried,
    ),
  );

const queryCompare = async (after: ObjectKey | undefined, withAllVersions = false): Promise<CompareReply> =>
  readCompareReply(
    await query(COMPARE, (out) =>
      writeCompareRequest(out, {
        epoch: epoch(1),
        partition: p0,
        after,
        mode: withAllVersions ? 'all versions' : 'unseen versions',
      }),
    ),
  );

const bytesOf = ({ keys }: CompareReply): number => keys.reduce((sum, one) => sum + one.bytes, 0);

beforeEach(async () => {
  hasIncarnation = true;
  nowMs = 0;
  disk = await openTestStore();
  unreadable = undefined;
  reads = 0;
  store = Object.create(disk.store, {
    read: {
      value: (at: Partition, of: ObjectKey) => {
        reads++;
        if (of === unreadable) throw new StoreError('storage-failed', 'damaged');
        return disk.store.read(at, of);
      },
    },
  });
  const view = new MembershipView(new History(createCommand()).present);
  replicas = new Replicas({
    clock: { monotonicMs: () => nowMs },
    ...plainVersions(),
    ...{ self: nodeId('n1'), store, limits: { siblings: 3, objectBytes: 1 << 20, valueBytes: 1000 }, hashOf: () => 0 },
    currentView: () => view,
    ownActor: () => undefined,
    onOwnWriteLost: () => {},
  });
});

describe('an owner that is asked whether the clocks are equal', () => {
  it('knows that they were, though its own goes on while what it had is flushed', async () => {
    disk.store.apply(p0, key, undefined, [dot('2.4.1')]);
    const digests = [{ partition: p0, digest: digest(dots('2.4.1')), content: undefined }];
    const reply = query(SYNC, (out) => writeSyncRequest(out, { epoch: epoch(1), digests }));
    disk.store.apply(p0, key, undefined, [dot('1.4.1')]);
    expect(readSyncReply(await reply).differing).toEqual([]);
    expect(replicas.of(p0).sync.peer(peer)).toMatchObject({ theirs: dots('2.4.1'), divergedSinceMs: undefined });
  });
});

it('tells nothing before it has its grant: its folder may be an older copy (agreed-retirement)', async () => {
  disk.store.apply(p0, key, undefined, [dot('2.4.1')]);
  hasIncarnation = false;
  const rejected = { code: 'not-ready' };
  await expect(queryMissing([])).rejects.toMatchObject(rejected);
  await expect(queryCompare(undefined)).rejects.toMatchObject(rejected);
  const digests = [{ partition: p0, digest: digest(dots('2.4.1')), content: undefined }];
  await expect(query(SYNC, (out) => writeSyncRequest(out, { epoch: epoch(1), digests }))).rejects.toMatchObject(
    rejected,
  );
  expect(replicas.of(p0).sync.peer(peer).theirs).toBeUndefined();
});

describe('an owner of large values', () => {
  const names = ['a', 'b', 'c', 'd', 'e'].map((name) => objectKey('b', name));

  beforeEach(() => {
    for (const [i, name] of names.entries()) {
      const siblings = [{ dot: dot(`2.4.${i + 1}`), version: new Uint8Array(30_000) }];
      disk.store.apply(p0, name, encodeContainer({ siblings, context: [] }), [dot(`2.4.${i + 1}`)]);
      replicas.of(p0).dotLog.add(dot(`2.4.${i + 1}`), name);
    }
  });

  it('reads about as many of them as it sends in an answer', async () => {
    expect(await queryMissing([])).toMatchObject({ kind: 'keys', keys: [{ key: names[0] }, { key: names[1] }] });
    expect(reads).toBe(3);
  });

  it('leaves out of a comparison those that the asking owner has shown to have, unless it wants them', async () => {
    await queryMissing(dots('2.4.1', '2.4.2', '2.4.4', '2.4.5'));
    const reply = await queryCompare(undefined);
    expect(reply.keys.map(({ theirs }) => omittedDot(theirs))).toEqual(
      [1, 2, 0, 4, 5].map((i) => (i === 0 ? undefined : dot(`2.4.${i}`))),
    );
    expect(reply.isLast).toBe(true);
    expect(bytesOf(reply)).toBeGreaterThan(30_000);
    expect(bytesOf(reply)).toBeLessThan(30_200);
    const { keys } = await queryCompare(undefined, true);
    expect(keys.flatMap(({ theirs }) => omittedDot(theirs) ?? [])).toEqual([]);
  });

  it('reads no more than so many of them in one turn, however little is to be sent', async () => {
    for (let i = 10; i < 30; i++) {
      const siblings = [{ dot: dot(`2.4.${i}`), version: new Uint8Array(30_000) }];
      disk.store.apply(p0, objectKey('b', `f${i}`), encodeContainer({ siblings, context: [] }), [dot(`2.4.${i}`)]);
    }
    await queryMissing(disk.store.causalClock(p0));
    const { keys, isLast } = await queryCompare(undefined);
    expect([keys.length, isLast]).toEqual([10, false]);
  });

  it('sends them in as many pieces as it takes when all keys are compared, and says which is the last', async () => {
    const pieces: (readonly [keys: readonly ObjectKey[], isLast: boolean])[] = [];
    for (let after: ObjectKey | undefined; pieces.at(-1)?.[1] !== true; after = pieces.at(-1)?.[0].at(-1)) {
      const { keys, isLast } = await queryCompare(after);
      pieces.push([keys.map((one) => one.key), isLast]);
    }
    expect(pieces).toEqual([
      [names.slice(0, 3), false],
      [names.slice(3), true],
    ]);
    expect(await queryCompare(names[4])).toMatchObject({ keys: [], isLast: true });
    expect(await queryCompare(names[2])).toMatchObject({ keys: [{ key: names[3] }, { key: names[4] }], isLast: true });
  });
});

describe('an owner that is compared while it has a delete without the value which that covers', () => {
  const last = objectKey('b', 'z');
  const value = dot('2.4.9');
  const take = (dots: readonly Dot[], container: Container): void => {
    replicas.merge({ epoch: epoch(1), partition: p0, key: last, dots, container });
  };

  beforeEach(() => {
    for (const name of ['a', 'b', 'c']) {
      const siblings = [{ dot: dot('2.4.1'), version: new Uint8Array(30_000) }];
      disk.store.apply(p0, objectKey('b', name), encodeContainer({ siblings, context: [] }), [dot('2.4.1')]);
    }
    take([dot('3.4.1')], containerOf([], dotSetOf([value])));
  });

  it('tells of the value when the turn of its key comes, though it has come late: the clock of the first piece lacks it (adopt-clock-last)', async () => {
    const first = await queryCompare(undefined);
    take([value], containerOf([value]));
    const { keys, isLast, runId } = await queryCompare(objectKey('b', 'c'));
    expect(hasDot(first.causalClock, value)).toBe(false);
    expect(keys).toMatchObject([{ key: last, theirs: { siblings: [], context: dotSetOf([value]) } }]);
    expect([isLast, runId]).toEqual([true, first.runId]);
  });

  it('drops that as soon as the last piece is sent', async () => {
    await queryCompare(undefined);
    take([value], containerOf([value]));
    expect(await queryCompare(objectKey('b', 'c'))).toMatchObject({ isLast: true });
    expect([replicas.of(p0).contexts.strip(10), replicas.unstrippedCount]).toEqual([1, 0]);
  });

  it('keeps that while the comparison of a third owner goes on', async () => {
    const { contexts } = replicas.of(p0);
    contexts.pin(nodeId('n3'));
    take([value], containerOf([value]));
    expect(await queryCompare(objectKey('b', 'c'))).toMatchObject({ isLast: true });
    expect([contexts.strip(10), replicas.unstrippedCount]).toEqual([0, 1]);
  });

  it('has begun another life once it has dropped that, because the other one has not asked for long', async () => {
    const { runId } = await queryCompare(undefined);
    take([value], containerOf([value]));
    expect([replicas.of(p0).contexts.strip(10), replicas.unstrippedCount]).toEqual([0, 1]);
    nowMs = 10_000;
    expect([replicas.of(p0).contexts.strip(10), replicas.unstrippedCount]).toEqual([1, 0]);
    const next = await queryCompare(objectKey('b', 'c'));
    expect([next.keys, next.runId === runId]).toEqual([[], false]);
  });
});

describe('an owner that has folded, asked what another one lacks', () => {
  beforeEach(() => {
    disk.store.applyClock(p0, floor(1, 3));
  });

  it('names nothing to one that has all but the floor: it will fold by itself', async () => {
    expect(await queryMissing(entries)).toMatchObject({ kind: 'keys', keys: [] });
  });

  it('names what is missing beside the floor', async () => {
    disk.store.apply(p0, key, undefined, [dot('2.4.1')]);
    replicas.of(p0).dotLog.add(dot('2.4.1'), key);
    expect(await queryMissing(entries)).toMatchObject({ kind: 'keys', keys: [{ key, dots: [dot('2.4.1')] }] });
    expect(await queryMissing(union(entries, dots('2.4.1')))).toMatchObject({ kind: 'keys', keys: [] });
  });

  it('cannot name what is below the floor: all keys must be compared', async () => {
    expect(await queryMissing(dots('1.3.1'))).toEqual({ kind: 'unknown' });
    expect(await queryMissing(floor(1, 2))).toEqual({ kind: 'unknown' });
  });
});

describe('an owner that cannot read some of its records, asked what another one lacks', () => {
  const [first, second] = [dot('2.4.1'), dot('2.4.2')];
  const damaged = objectKey('b', 'damaged');

  beforeEach(() => {
    const { store } = disk;
    unreadable = damaged;
    for (const [to, written] of [[damaged, first] as const, [key, second] as const]) {
      store.apply(p0, to, undefined, [written]);
      replicas.of(p0).dotLog.add(written, to);
    }
  });

  it('names all others, and has found what is damaged: that remains missing', async () => {
    expect(await queryMissing([])).toMatchObject({ kind: 'keys', keys: [{ key, dots: [second] }] });
    expect(replicas.of(p0).damaged.has(damaged)).toBe(true);
  });

  it('is not kept from naming those behind them by the limit of an answer', async () => {
    await queryMissing([], { dotsMax: 1 });
    expect(await queryMissing([], { dotsMax: 1 })).toMatchObject({
      kind: 'keys',
      keys: [{ key, dots: [second] }],
    });
  });
});
