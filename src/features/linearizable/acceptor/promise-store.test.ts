import { beforeEach, describe, expect, it } from 'vitest';
import { ballot } from '../../../../test/support/paxos.ts';
import { openTestStore, type TestStore } from '../../../../test/support/storage.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import { objectKey, partition } from '../../../core/ids.ts';
import { HybridClock } from '../../../replication/replica/hybrid-clock.ts';
import { type Ballot, NO_BALLOT } from '../paxos/ballot.ts';
import { PromiseStore } from './promise-store.ts';

const [owned, other] = [partition(1), partition(2)];
const [a, b] = [objectKey('names', 'a'), objectKey('names', 'b')];

let disk: TestStore;
let wallMs: number;
let hlc: HybridClock;

/** Opens the promises, as a node does at its start. */
function open(): PromiseStore {
  hlc = new HybridClock(disk.store, () => wallMs);
  return new PromiseStore(disk.store, hlc);
}

function nextBallot(passedMs = 0): Ballot {
  wallMs += passedMs;
  return ballot(hlc.next(NO_TIMESTAMP));
}

beforeEach(async () => {
  disk = await openTestStore();
  wallMs = 1_000_000;
});

describe('promises', () => {
  it('need no record of their own below the stamps that are reserved anyway', async () => {
    const promises = open();
    const first = promises.add(owned, a, nextBallot());
    expect([first > 0, promises.add(owned, b, nextBallot(1))]).toEqual([true, first]);
    await disk.store.durable(first, 'flush');
    expect(promises.add(other, a, nextBallot(1))).toBe(0);
    const next = promises.add(other, b, nextBallot(1000));
    expect(next).toBeGreaterThan(first);
    await disk.store.durable(next, 'flush');
    expect([promises.add(owned, a, nextBallot()), disk.store.metaWithPrefix('promise/')]).toEqual([0, []]);
  });

  it('are in doubt after a crash, and get no earlier ballot (keep-promises)', () => {
    const before = open();
    const given = nextBallot();
    before.add(owned, a, given);
    const promises = open();
    for (const key of [a, b]) expect(promises.of(owned, key).timestamp).toBeGreaterThan(given.timestamp);
    expect(promises.floorOf(owned)).toBeGreaterThan(given.timestamp);
    promises.onRestart([owned]);
    expect(promises.of(other, a)).toEqual(NO_BALLOT);
    const [[found, doubt] = [other, NO_TIMESTAMP]] = promises.partitionsInDoubt();
    expect([found, doubt > given.timestamp]).toEqual([owned, true]);
    promises.resolveDoubt(owned, doubt);
    expect(promises.of(owned, a)).toEqual(NO_BALLOT);
    expect(promises.floorOf(owned)).toBe(doubt);
  });

  it('hold up nobody after a crash, though the clocks of all nodes were set back', () => {
    const before = open();
    before.add(owned, a, nextBallot());
    wallMs -= 3_600_000;
    const promises = open();
    expect(promises.floorOf(owned)).toBeLessThan(nextBallot().timestamp);
  });

  it('are in doubt if a record of them is damaged', () => {
    open();
    const last = nextBallot();
    hlc.reserve(0);
    const store = Object.create(disk.store, {
      visitMeta: { value: (prefix: string, visit: (key: string) => void) => prefix === 'promise/' && visit(prefix) },
    });
    hlc = new HybridClock(store, () => wallMs);
    expect(new PromiseStore(store, hlc).floorOf(owned)).toBeGreaterThan(last.timestamp);
  });

  it('are all known after a stop, and end with the version that follows', () => {
    const before = open();
    const given = nextBallot();
    before.add(owned, a, given);
    before.persistAll();
    const promises = open();
    expect([promises.of(owned, a), promises.of(owned, b), promises.floorOf(owned)]).toEqual([given, NO_BALLOT, 0]);
    promises.onAccepted(owned, a, given);
    expect([promises.size, disk.store.metaWithPrefix('promise/')]).toEqual([0, []]);
  });

  it('that a stop has stored are in doubt after a crash, once a later one has replaced them', () => {
    const before = open();
    const given = nextBallot();
    before.add(owned, a, given);
    before.persistAll();
    expect(disk.store.metaWithPrefix('promise/')).toHaveLength(1);
    const promises = open();
    expect([promises.of(owned, a), promises.of(owned, b)]).toEqual([given, NO_BALLOT]);
    // A later promise replaces it, and is not on disk.
    const later = nextBallot(1000);
    promises.add(owned, a, later);
    expect(open().of(owned, a).timestamp).toBeGreaterThan(later.timestamp);
  });
});
