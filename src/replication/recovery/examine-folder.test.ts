import { beforeEach, describe, expect, it, vi } from 'vitest';
import { containerOf, dot, dots, floor, versionOf } from '../../../test/support/causality.ts';
import { createCommand, History, n1 } from '../../../test/support/cluster-states.ts';
import { openTestStore, type TestStore, turn } from '../../../test/support/storage.ts';
import { EMPTY_CONTAINER, encodeContainer } from '../../core/causality/container.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS, union } from '../../core/causality/dot-set.ts';
import { hintedWrites } from '../../core/causality/hinted-writes.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { epoch, logIndex, memberNumber, objectKey, type Partition, partition } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { CatchUp } from '../membership/joining/catch-up.ts';
import { ExpiryIndex } from '../replica/expiry/expiry-index.ts';
import { HintStore } from '../replica/hints/hint-store.ts';
import { examineFolder, WAITS_FOR_STORE } from './examine-folder.ts';
import { PreviousIncarnations } from './previous-incarnations.ts';

const [p0, p1] = [partition(0), partition(1)];
const [first, second] = [memberNumber(1), memberNumber(2)];
const entries = dots('1.3.1', '1.3.2');

let test: TestStore;
let catchUp: CatchUp;
let hints: HintStore;
let isStopped: boolean;

/** The first member's actors up to grant 5 are retired, with the same entries in both partitions. */
function stateWith(agreed: DotSet): ClusterState {
  const retirement = { member: first, floor: logIndex(5), entries: new Map([p0, p1].map((at) => [at, agreed])) };
  return { ...new History(createCommand()).present, retirements: new Map([[first, retirement]]) };
}

function store(at: Partition, name: string, text: string): void {
  const object = encodeContainer({ siblings: containerOf([dot(text)]).siblings, context: [] });
  test.store.apply(at, objectKey('b', name), object, [dot(text)]);
}

const address = (name: string) => ({ epoch: epoch(1), partition: p1, key: objectKey('b', name) });
const hint = (text: string) => hintedWrites(containerOf([dot(text)], dots('1.3.1')), dots(text));

function hintsUnder({ retirements }: ClusterState): HintStore {
  const previous = new PreviousIncarnations(test.store, () => retirements);
  return new HintStore(test.store, test.clock, 1 << 20, test.logger, {
    hasStrays: (...hint) => previous.hasStrays(...hint),
  });
}

const keysOf = (at: Partition): number => test.store.scan(at, undefined, 1000).length;

/** Returns the number of steps. */
async function examine(state = stateWith(entries)): Promise<number> {
  const replicas = { expiryIndex: new ExpiryIndex(test.store) };
  const deps = { self: n1, ...test, replicas, hints, catchUp, isStopped: () => isStopped };
  let isOver = false;
  const over = examineFolder(deps, state).finally(() => {
    isOver = true;
  });
  let steps = 0;
  for (; !isOver; steps++) {
    await turn();
    test.clock.advance(2);
  }
  await over;
  return steps;
}

/** Opens the folder again, as after a restart. */
async function again(): Promise<void> {
  await test.store.durable(test.store.lastSequence, 'flush');
  test = await openTestStore(test);
  hints = new HintStore(test.store, test.clock, 1 << 20, test.logger);
  catchUp = new CatchUp(test.store);
}

beforeEach(async () => {
  isStopped = false;
  test = await openTestStore();
  test.store.applyMeta([CatchUp.ofWholeFolder({ isUnexamined: true })]);
  hints = new HintStore(test.store, test.clock, 1 << 20, test.logger);
  catchUp = new CatchUp(test.store);
  store(p0, 'agreed', '1.3.1');
  store(p1, 'agreed', '1.3.1');
});

describe('a folder that is put back', () => {
  it('gives up the partitions with writes that were retired as lost, objects and clock, and no other', async () => {
    store(p0, 'lost', '1.3.3');
    await examine();
    await again();
    expect([keysOf(p0), test.store.causalClock(p0)]).toEqual([0, EMPTY_DOTS]);
    expect([keysOf(p1), test.store.causalClock(p1)]).toEqual([1, dots('1.3.1')]);
    expect([catchUp.isPending(p0), catchUp.isPending(p1), catchUp.isUnexamined]).toEqual([true, true, false]);
  });

  it('removes the entries that the dropped values have in the expiry index, and no others', async () => {
    const key = objectKey('b', 'expiring');
    const sibling = { dot: dot('1.3.1'), version: versionOf('v', { expiresMs: 1e12 }) };
    const container = { siblings: [sibling], context: EMPTY_DOTS };
    for (const at of [p0, p1]) {
      test.store.apply(at, key, encodeContainer(container), []);
      new ExpiryIndex(test.store).changed(at, key, EMPTY_CONTAINER, container);
    }
    store(p0, 'lost', '1.3.3');
    await examine();
    await again();
    expect([...new ExpiryIndex(test.store).dueBy(Number.POSITIVE_INFINITY)]).toMatchObject([{ partition: p1, key }]);
  });

  it('says once that it waits for a store that is behind', async () => {
    store(p0, 'lost', '1.3.3');
    let checks = 0;
    Object.defineProperty(test.store, 'isBehind', { get: () => ++checks < 5 });
    await examine();
    expect(test.logger.lines.filter(({ message }) => message === WAITS_FOR_STORE)).toHaveLength(1);
  });

  it('drops the partitions that other nodes own by now, and goes on without them', async () => {
    store(p0, 'later', '2.9.1');
    const { ownership, ...state } = stateWith(entries);
    const moved = ownership.map((owners, at) => (at === p0 ? { ...owners, owners: [second] } : owners));
    await examine({ ...state, ownership: moved });
    await again();
    expect([keysOf(p0), test.store.causalClock(p0)]).toEqual([0, EMPTY_DOTS]);
    expect([keysOf(p1), test.store.causalClock(p1)]).toEqual([1, dots('1.3.1')]);
  });

  it('keeps what was agreed on, and writes of actors that are not retired', async () => {
    for (const text of ['1.3.2', '1.6.9', '2.3.7']) store(p0, text, text);
    await examine();
    expect(keysOf(p0)).toBe(4);
    expect(test.store.causalClock(p0)).toEqual(dots('1.3.1', '1.3.2', '1.6.9', '2.3.7'));
  });

  it('keeps what its own floor stands for, which it had agreed to', async () => {
    test.store.applyClock(p0, floor(1, 3));
    await examine(stateWith(union(floor(1, 3), dots('1.5.1'))));
    expect(test.store.causalClock(p0)).toEqual(floor(1, 3));
  });

  it('gives up what nobody can tell any more, since only a floor is left of what was agreed on', async () => {
    await examine(stateWith(floor(1, 3)));
    expect(test.store.causalClock(p0)).toEqual(EMPTY_DOTS);
  });

  it('loses the hints of such writes, which say what they have overwritten, and no other', async () => {
    hints.add(second, address('agreed'), hint('1.3.2'), 'required');
    hints.add(second, address('lost'), hint('1.3.3'), 'required');
    await examine();
    await again();
    expect([...hints.keysFor(second)]).toEqual([objectKey('b', 'agreed')]);
  });

  it('neither serves nor extends such a hint if a read error hid it from the examination', async () => {
    hints = hintsUnder(stateWith(entries));
    hints.add(second, address('lost'), hint('1.3.3'), 'required');
    hints.add(second, address('agreed'), hint('1.3.2'), 'required');
    vi.spyOn(test.store, 'meta').mockImplementationOnce(() => {
      throw new StoreError('storage-failed', 'Stored data cannot be read.');
    });
    await examine();
    test.clock.advance(1000);
    hints.recheck();
    expect([hints.count, hints.damaged.count]).toEqual([2, 0]);
    expect(() => hints.mergedHint(address('lost').key)).toThrow('retired as lost');
    expect(() => hints.add(second, address('lost'), hint('2.6.1'), 'required')).toThrow('retired as lost');
    expect(hints.mergedHint(address('agreed').key)?.dots).toEqual(dots('1.3.2'));
  });

  it('serves and extends a new hint whose sibling is so old that only a floor stands for it', async () => {
    const state = stateWith(union(floor(1, 2), entries));
    hints = hintsUnder(state);
    await examine(state);
    for (const text of ['1.2.1', '2.6.1']) hints.add(second, address('old'), hint(text), 'required');
    expect(hints.mergedHint(address('old').key)?.dots).toEqual(dots('1.2.1', '2.6.1'));
  });

  it('is looked through in steps, each small', async () => {
    for (let i = 0; i < 250; i++) store(p0, `lost ${i}`, `1.4.${i + 1}`);
    expect(await examine()).toBeGreaterThanOrEqual(3);
    expect([keysOf(p0), test.store.stats().objects]).toEqual([0, 1]);
  });

  it('goes on after an end in between, which left it knowing why', async () => {
    for (let i = 0; i < 250; i++) store(p0, `lost ${i}`, `1.4.${i + 1}`);
    isStopped = true;
    await examine();
    await again();
    expect(keysOf(p0)).toBe(151);
    expect(test.store.causalClock(p0)).toEqual(union(dots('1.3.1'), dotsOfActor(250)));
    expect(catchUp.isUnexamined).toBe(true);
    isStopped = false;
    await examine();
    expect([keysOf(p0), test.store.causalClock(p0), catchUp.isUnexamined]).toEqual([0, EMPTY_DOTS, false]);
  });
});

const dotsOfActor = (count: number): DotSet => dotSetOf(Array.from({ length: count }, (_, i) => dot(`1.4.${i + 1}`)));
