import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { containerOf, dot, dots, siblingOf, textsOf } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { MemoryNetwork, peersInMemory } from '../../../../test/support/memory-network.ts';
import { plainVersions } from '../../../../test/support/replicas.ts';
import { memoryLogger, seededRandom } from '../../../../test/support/rpc-ports.ts';
import { checkpointed, openTestStore, type TestStore, turn } from '../../../../test/support/storage.ts';
import { ByteWriter } from '../../../core/bytes.ts';
import { type Container, decodeContainer, encodeContainer, versionOf } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { type DotSet, dotSetOf, dotsIn } from '../../../core/causality/dot-set.ts';
import { epoch, type NodeId, nodeId, objectKey, partition } from '../../../core/ids.ts';
import { Calls } from '../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import type { Method } from '../../../platform/rpc/method.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { Replicas } from '../../replica/replicas.ts';
import { COMPARE, readCompareRequest, withoutSeen, writeCompareReply } from './messages/compare.ts';
import { SEND_MISSING, writeMissingReply } from './messages/missing.ts';
import { PartitionPull, PullThrottle } from './partition-pull.ts';

const self = nodeId('n1');
const peer = nodeId('n2');
const at = partition(1);
const counts = { keys: 0, bytes: 0, comparisons: 0 };

interface Piece {
  readonly runId: number;
  readonly causalClock: DotSet;
  readonly keys: Readonly<Record<string, Container>>;
  /** The omitted siblings, unless all versions are requested. */
  readonly omitted?: DotSet;
}

/** A key of this node, of the peer, of both or of neither. */
interface AnyKey {
  /** `new`: the peer does not know the value. */
  readonly mine: 'nothing' | 'known' | 'new';
  readonly isTheirs: boolean;
  /** Whether it is the last of a piece. */
  readonly isEnd: boolean;
  readonly bytes: number;
}

const anyKeys: fc.Arbitrary<readonly AnyKey[]> = fc.array(
  fc.record({
    mine: fc.constantFrom('nothing', 'known', 'new'),
    isTheirs: fc.boolean(),
    isEnd: fc.nat(200).map((n) => n === 0),
    bytes: fc.nat(20).map((n) => (n === 0 ? 60_000 : 1)),
  }),
  { minLength: 1, maxLength: 400, size: 'max' },
);
/** Late copies of what the peer has or had, `isOlder` for values that it has overwritten; one list for each step. */
const anyLate = fc.array(
  fc.array(fc.record({ key: fc.nat(400), isOlder: fc.boolean() }), { maxLength: 20, size: 'max' }),
  { minLength: 1, maxLength: 10 },
);

let disk: TestStore;
let network: MemoryNetwork;
let mine: Calls;
let pull: PartitionPull;
let logger: ReturnType<typeof memoryLogger>;
let replicas: Replicas;
/** Whether the disk is overloaded. */
let hasBacklog: boolean;
/** The peer's responses to requests for the next piece, with one key each. */
let pieces: Piece[];
/** Whether all versions were requested, for each request. */
let wanted: boolean[];

async function begin(): Promise<void> {
  disk = await openTestStore();
  network = new MemoryNetwork(disk.clock);
  const view = new MembershipView(new History(createCommand()).present);
  replicas = new Replicas({
    clock: { monotonicMs: () => 0 },
    ...plainVersions(),
    ...{
      self,
      store: disk.store,
      limits: { siblings: 10, objectBytes: 1000, valueBytes: 1000 },
      currentView: () => view,
    },
    ...{ ownActor: () => undefined, hashOf: () => 0, onOwnWriteLost: () => {} },
  });
  pieces = [];
  wanted = [];
  mine = await callsOf(self, peer, new Map());
  await callsOf(
    peer,
    self,
    new Map([
      [SEND_MISSING, unknownKeys],
      [COMPARE, nextPiece],
    ]),
  );
  hasBacklog = false;
  logger = memoryLogger();
  const store = Object.create(disk.store, { hasBacklog: { get: () => hasBacklog } });
  const deps = {
    self,
    catchUp: { isPending: () => false },
    replicas,
    store,
    calls: mine,
    pacer: disk.pacer,
    clock: disk.clock,
    logger,
    currentView: () => view,
  };
  pull = new PartitionPull(deps, view, peer, at, counts);
}

/** A checkpoint with this many keys pauses, on the clock that does not advance while a store is being closed. */
async function end(): Promise<void> {
  await checkpointed(disk.store, disk.clock);
  await disk.store.close();
}

beforeEach(begin);
afterEach(end);

async function callsOf(node: NodeId, other: NodeId, requests: ReadonlyMap<Method, RequestHandler>): Promise<Calls> {
  const transport = network.transport(node);
  transport.setPeers(peersInMemory(other));
  const calls = new Calls({
    transport,
    clock: disk.clock,
    random: seededRandom(1),
    logger: memoryLogger(),
    pendingMax: 10,
  });
  for (const [method, handler] of requests) calls.serve(method, handler);
  await calls.start();
  return calls;
}

const unknownKeys: RequestHandler = (_body, request) => {
  const out = new ByteWriter();
  writeMissingReply(out, { kind: 'unknown' });
  request.reply(out.view());
};

const nextPiece: RequestHandler = (body, request) => {
  const withAllVersions = readCompareRequest(body).mode === 'all versions';
  wanted.push(withAllVersions);
  const page = pieces.shift();
  if (page === undefined) throw new Error('nothing more was to be asked');
  const { runId, causalClock, omitted: seen = [] } = page;
  const keys = Object.entries(page.keys).map(([name, holds]) => {
    return withoutSeen(
      at,
      { key: objectKey('b', name), object: Buffer.from(encodeContainer(holds)) },
      withAllVersions ? [] : seen,
    );
  });
  const out = new ByteWriter();
  writeCompareReply(out, { runId, causalClock, content: undefined, keys, isLast: pieces.length === 0 });
  request.reply(out.view());
};

/** Runs the pull, and calls `meanwhile` before each step. */
async function pulled(meanwhile: (step: number) => void = () => undefined): Promise<void> {
  let isOver = false;
  const done = pull.run().finally(() => {
    isOver = true;
  });
  for (let step = 0; !isOver; step++) {
    meanwhile(step);
    disk.clock.advance(1);
    await turn();
  }
  await done;
}

const name = (i: number): string => `k${String(i).padStart(4, '0')}`;
/**
 * The value of a key that the peer has or had, the one that it has overwritten, and one that the peer does not know.
 */
const latestOf = (i: number): Dot => dot(`2.7.${i + 1}`);
const olderOf = (i: number): Dot => dot(`2.8.${i + 1}`);
const newOf = (i: number): Dot => dot(`3.7.${i + 1}`);

/**
 * Stores `count` keys that the peer has deleted: it has no others, and responds with one empty piece. Its clock has one
 * dot more.
 */
function deletedThere(count: number, bytes = 1): void {
  const values = Array.from({ length: count }, (_, i) => latestOf(i));
  for (const [i, own] of values.entries()) store(name(i), own, bytes);
  pieces = [{ runId: 1, causalClock: dotSetOf([...values, latestOf(count)]), keys: {} }];
}

function store(key: string, own: Dot, bytes: number): void {
  const object = { siblings: [{ dot: own, version: new Uint8Array(bytes) }], context: [] };
  disk.store.apply(at, objectKey('b', key), encodeContainer(object), [own]);
}

/** The peer's responses: its keys are split into pieces. */
function piecesOf(keys: readonly AnyKey[]): Piece[] {
  const causalClock = dotSetOf(keys.flatMap((_, i) => [latestOf(i), olderOf(i)]));
  const cut: Record<string, Container>[] = [{}];
  for (const [i, { isTheirs, isEnd, bytes }] of keys.entries()) {
    if (!isTheirs) continue;
    const last = cut.at(-1) ?? {};
    last[name(i)] = { siblings: [{ dot: latestOf(i), version: new Uint8Array(bytes) }], context: [] };
    if (isEnd) cut.push({});
  }
  const omitted = dotSetOf(keys.flatMap(({ mine }, i) => (mine === 'known' ? [latestOf(i)] : [])));
  return cut.map((holds) => ({ runId: 1, causalClock, keys: holds, omitted }));
}

/** Delivers a message from long ago, which brings one value and covers nothing else. */
function late(key: string, value: Dot): void {
  const container = containerOf([value]);
  replicas.merge({ epoch: epoch(1), partition: at, key: objectKey('b', key), dots: [value], container });
}

function siblingsOf(key: string): readonly string[] {
  const stored = disk.store.read(at, objectKey('b', key));
  return stored === undefined ? [] : textsOf(decodeContainer(stored).siblings.map((sibling) => sibling.dot));
}

const holds = (key: string): Container => decodeContainer(disk.store.read(at, objectKey('b', key)) ?? new Uint8Array());

const known = () => textsOf(dotsIn(disk.store.causalClock(at)));
const a1 = dot('2.7.1');
const a2 = dot('2.7.2');

describe('a full comparison', () => {
  it('takes in the clock of its first piece once the last one has come (adopt-clock-last)', async () => {
    pieces = [
      { runId: 1, causalClock: dots('2.7.1', '2.7.2', '2.7.3'), keys: { j: containerOf([a1]) } },
      { runId: 1, causalClock: dots('2.7.1', '2.7.2', '2.7.3', '2.7.4'), keys: { k: containerOf([a2]) } },
    ];
    await pulled();
    expect(known()).toEqual(['2.7.1', '2.7.2', '2.7.3']);
  });

  it('brings with each value what that has overwritten, so that when it breaks off no late copy lives beside it (adopt-clock-last)', async () => {
    pieces = [
      { runId: 1, causalClock: dots('2.7.1', '2.7.2'), keys: { j: containerOf([a2]) } },
      { runId: 2, causalClock: dots('2.7.1', '2.7.2'), keys: { k: containerOf([]) } },
    ];
    await pulled();
    const late = { epoch: epoch(1), partition: at, key: objectKey('b', 'j'), dots: [a1], container: containerOf([a1]) };
    replicas.merge(late);
    expect(siblingsOf('j')).toEqual(['2.7.2']);
    expect(known()).toEqual(['2.7.1', '2.7.2']);
  });

  it('leaves what is here of values that were left out', async () => {
    store('j', a1, 10);
    store('k', a2, 10);
    const before = disk.store.read(at, objectKey('b', 'j'));
    const causalClock = dots('2.7.1', '2.7.2', '2.7.3');
    const keys = { j: containerOf([a1, dot('2.7.3')]), k: containerOf([a2]), l: containerOf([dot('2.7.4')]) };
    disk.store.apply(at, objectKey('b', 'l'), undefined, [dot('2.7.4')]);
    pieces = [{ runId: 1, causalClock, keys, omitted: dots('2.7.1', '2.7.2', '2.7.4') }];
    await pulled();
    expect(['j', 'k', 'l'].map(siblingsOf)).toEqual([['2.7.1', '2.7.3'], ['2.7.2'], []]);
    expect(versionOf(holds('j'), a1)).toEqual(versionOf(decodeContainer(before ?? new Uint8Array()), a1));
    expect(wanted).toEqual([false]);
  });

  it('asks for all values of a piece where the peer left out one that is not here', async () => {
    store('j', a1, 10);
    const causalClock = dots('2.7.1', '2.7.2', '2.7.3');
    const first = {
      runId: 1,
      causalClock,
      omitted: dots('2.7.1', '2.7.2'),
      keys: { j: containerOf([a1]), k: containerOf([a2]) },
    };
    pieces = [first, first, { runId: 1, causalClock, keys: { l: containerOf([dot('2.7.3')]) } }];
    await pulled();
    expect(wanted).toEqual([false, true, false]);
    expect(['j', 'k', 'l'].map(siblingsOf)).toEqual([['2.7.1'], ['2.7.2'], ['2.7.3']]);
    expect(versionOf(holds('k'), a2)).toEqual(Buffer.from(siblingOf(a2).version));
  });

  it('asks for nothing while the store has a backlog', async () => {
    const causalClock = dots('2.7.1', '2.7.2');
    pieces = [
      { runId: 1, causalClock, keys: { j: containerOf([a1]) } },
      { runId: 1, causalClock, keys: { k: containerOf([a2]) } },
    ];
    hasBacklog = true;
    const done = pulled();
    for (let i = 0; i < 200; i++) await turn();
    expect(pieces).toHaveLength(2);
    hasBacklog = false;
    while (pieces.length === 2) await turn();
    hasBacklog = true;
    for (let i = 0; i < 200; i++) await turn();
    expect(pieces).toHaveLength(1);
    hasBacklog = false;
    await done;
    expect(known()).toEqual(['2.7.1', '2.7.2']);
  });

  it('leaves of each key what both have and what the other one cannot know, whatever comes late meanwhile (adopt-clock-last)', async () => {
    await fc.assert(
      fc
        .asyncProperty(anyKeys, anyLate, async (keys, lates) => {
          for (const [i, { mine: own, bytes }] of keys.entries()) {
            if (own !== 'nothing') store(name(i), own === 'known' ? latestOf(i) : newOf(i), bytes);
          }
          pieces = piecesOf(keys);
          await pulled((step) => {
            for (const { key, isOlder } of lates[step % lates.length] ?? []) {
              const i = key % keys.length;
              late(name(i), isOlder ? olderOf(i) : latestOf(i));
            }
          });
          for (const [i, { mine: own, isTheirs }] of keys.entries()) {
            const left = [...(isTheirs ? [latestOf(i)] : []), ...(own === 'new' ? [newOf(i)] : [])];
            expect([name(i), siblingsOf(name(i))]).toEqual([name(i), textsOf(left)]);
          }
        })
        .beforeEach(begin)
        .afterEach(end),
      { numRuns: 60 },
    );
  });

  it('lets requests in between, however many keys are here and not there', async () => {
    deletedThere(3000);
    let most = 0;
    let before = 3000;
    await pulled(() => {
      most = Math.max(most, before - disk.store.stats().objects);
      before = disk.store.stats().objects;
    });
    expect(most).toBe(100);
    expect(disk.store.stats().objects).toBe(0);
    expect(known()).toContain('2.7.3001');
  });

  it('looks at few of its own keys in one turn where they are large', async () => {
    deletedThere(50, 60_000);
    let most = 0;
    let before = 50;
    await pulled(() => {
      most = Math.max(most, before - disk.store.stats().objects);
      before = disk.store.stats().objects;
    });
    expect(most).toBe(4);
    expect(disk.store.stats().objects).toBe(0);
  });

  it('drops no more while the disk is behind', async () => {
    deletedThere(1000);
    const left: number[] = [];
    await pulled((step) => {
      const { objects } = disk.store.stats();
      if (objects < 700) left.push(objects);
      hasBacklog = left.length > 0 && left.length < 100;
      expect(step).toBeLessThan(1000);
    });
    expect(new Set(left.slice(1, 100)).size).toBe(1);
    expect(disk.store.stats().objects).toBe(0);
  });

  it('breaks off when the node stops, however much is still to be dropped', async () => {
    deletedThere(3000);
    const left: number[] = [];
    await pulled(() => {
      const { objects } = disk.store.stats();
      if (objects < 2500 && left.length === 0) void mine.stop();
      if (objects < 2500) left.push(objects);
    });
    expect(left[0]).toBeGreaterThan(2000);
    expect(disk.store.stats().objects).toBe(left[0]);
    expect(known()).not.toContain('2.7.3001');
  });

  it('ends without its clock when the peer has begun another life, which need not have what the former told of (sync-within-one-run)', async () => {
    pieces = [
      { runId: 1, causalClock: dots('2.7.1', '2.7.2', '2.7.3'), keys: { j: containerOf([a1]) } },
      { runId: 2, causalClock: dots('2.7.1', '2.7.2'), keys: { k: containerOf([a2]) } },
    ];
    await pulled();
    expect(known()).toEqual(['2.7.1']);
  });

  it('ends if the peer keeps sending the same piece', async () => {
    pieces = Array(100).fill({ runId: 1, causalClock: dots('2.7.1', '2.7.2'), keys: { j: containerOf([a1]) } });
    await pulled();
    expect([wanted.length, known()]).toEqual([3, ['2.7.1']]);
  });

  it('is repeated less often while it breaks off at the same key, says so once, and completes later', async () => {
    const first = { runId: 1, causalClock: dots('2.7.1', '2.7.2', '2.7.3'), keys: { j: containerOf([a1]) } };
    const last = { ...first, keys: { k: containerOf([a2]) } };
    const before = counts.comparisons;
    for (let round = 0; round < 50; round++) {
      pieces = [first, { ...last, runId: 2 }];
      await pulled();
    }
    expect(counts.comparisons - before).toBeLessThan(10);
    expect(logger.lines.filter(({ message }) => message.includes('makes no progress'))).toHaveLength(1);
    disk.clock.advance(1000);
    pieces = [first, last];
    await pulled();
    expect(known()).toEqual(['2.7.1', '2.7.2', '2.7.3']);
  });
});

it('a pull that ends after its copy was dropped leaves the next one of the partition alone (adopt-clock-last)', async () => {
  store('i', a2, 1);
  pieces = [{ runId: 1, causalClock: dots('2.7.2'), keys: {} }];
  const next = { peer: nodeId('n3'), begunMs: 0, receivedBytes: 0 };
  await pulled((step) => {
    if (step > 0) return;
    replicas.beginDrop(at);
    const replica = replicas.of(at);
    replica.sync.beginPull(next);
    replica.sync.beginComparison(dots('2.7.1')).lastKey = objectKey('b', 'z');
  });
  expect(replicas.of(at).sync.pull).toBe(next);
  late('j', a1);
  expect(siblingsOf('j')).toEqual([]);
});

describe('the pace of a pull', () => {
  const pauses = (throttle: PullThrottle, count: number, foreground: number): readonly number[] =>
    Array.from({ length: count }, () =>
      throttle.pauseAfter([{ bytes: 0 }], { serving: foreground, stats: () => ({ pending: 0 }) }),
    );

  it('is quick while nothing else is under way', () => {
    expect(pauses(new PullThrottle(), 4, 0)).toEqual([2, 1, 1, 1]);
  });

  it('falls off with each look that finds requests under way, to a bound, and recovers', () => {
    const throttle = new PullThrottle();
    expect(pauses(throttle, 4, 3)).toEqual([8, 16, 16, 16]);
    expect(pauses(throttle, 5, 0)).toEqual([8, 4, 2, 1, 1]);
  });

  it('never exceeds 16 MiB a second', () => {
    expect(new PullThrottle().pauseAfter([{ bytes: 1 << 20 }], { serving: 0, stats: () => ({ pending: 0 }) })).toBe(
      62.5,
    );
  });
});
