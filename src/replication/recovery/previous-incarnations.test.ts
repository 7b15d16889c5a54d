import { beforeEach, describe, expect, it } from 'vitest';
import { containerOf, dot, dots, floor } from '../../../test/support/causality.ts';
import { createCommand, History } from '../../../test/support/cluster-states.ts';
import { openTestStore, type TestStore } from '../../../test/support/storage.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { hintedWrites } from '../../core/causality/hinted-writes.ts';
import type { Retirement } from '../../core/causality/retirement.ts';
import { epoch, logIndex, type MemberNumber, memberNumber, nodeId, objectKey, partition } from '../../core/ids.ts';
import { MembershipView } from '../membership/membership-view.ts';
import { HintStore } from '../replica/hints/hint-store.ts';
import { hintedDots, PreviousIncarnations, pruneRetired, RetiredHints } from './previous-incarnations.ts';

const first = memberNumber(1);
const p0 = partition(0);
const key = objectKey('b', 'k');
const rejected = expect.objectContaining({ code: 'conflict' });
const entries = dots('1.3.1', '1.3.2');
const retirement = (to: number, set: DotSet): Retirement => ({
  ...{ member: first, floor: logIndex(to) },
  entries: new Map(set.length === 0 ? [] : [[p0, set]]),
});

let disk: TestStore;
let retirements: Map<MemberNumber, Retirement>;
let previous: PreviousIncarnations;
/** As after a restart. */
const open = (): PreviousIncarnations => new PreviousIncarnations(disk.store, () => retirements);

beforeEach(async () => {
  disk = await openTestStore();
  retirements = new Map();
  previous = open();
});

/** A message with the write, and with other siblings of the key. */
const message = (text: string, ...siblings: string[]) => ({
  ...{ epoch: epoch(1), partition: p0, key, dots: [dot(text)] },
  container: containerOf([text, ...siblings].map(dot)),
});
const check = (text: string, ...siblings: string[]) => previous.check(message(text, ...siblings));

describe('after a promise', () => {
  beforeEach(() => {
    previous.promise(retirement(3, entries));
  });

  it('writes of ended actors are refused unless they are among the entries', () => {
    check('1.3.2');
    check('1.4.1');
    check('2.3.3');
    expect(() => check('1.3.3')).toThrow(rejected);
    expect(() => check('1.1.1')).toThrow(rejected);
    expect(() => check('2.9.1', '1.3.3')).toThrow(rejected);
    expect(previous.rejected).toBe(3);
  });

  it('what the clock has is a repetition, and harmless', () => {
    disk.store.apply(p0, key, undefined, [dot('1.3.3')]);
    check('1.3.3');
  });

  it('what only a floor of the clock says is none', () => {
    disk.store.applyClock(p0, floor(1, 3));
    expect(() => check('1.3.3')).toThrow(rejected);
  });

  it('a stored hint counts as stray if a message with its writes would be refused', () => {
    disk.store.apply(p0, key, undefined, [dot('1.3.4')]);
    const isStray = (text: string) => previous.hasStrays(p0, dots('2.9.1', text));
    expect(['1.3.2', '1.3.3', '1.3.4', '1.4.1'].map(isStray)).toEqual([false, true, false, false]);
    retirements.set(first, retirement(3, dots('1.3.1', '1.3.3')));
    expect(['1.3.2', '1.3.3'].map(isStray)).toEqual([true, false]);
  });

  it('hints still come to their owners', () => {
    previous.check({ ...message('1.3.3'), isHintDelivery: true });
  });

  it('it holds after a restart too', () => {
    previous = open();
    expect(() => check('1.3.3')).toThrow(rejected);
    check('1.3.2');
  });

  it('one about fewer actors takes nothing back', () => {
    previous.promise(retirement(2, EMPTY_DOTS));
    expect(() => check('1.3.3')).toThrow(rejected);
    check('1.3.2');
  });

  it('one about more actors takes its place', () => {
    previous.promise(retirement(5, dots('1.3.1', '1.3.2', '1.5.1')));
    check('1.5.1');
    expect(() => check('1.5.2')).toThrow(rejected);
  });
});

describe('after a retirement', () => {
  beforeEach(() => {
    retirements.set(first, retirement(3, entries));
  });

  it('nothing but its entries comes in, whoever brings it, promise or not', () => {
    check('1.3.2');
    check('1.4.1');
    expect(() => check('1.3.3')).toThrow(rejected);
    expect(() => previous.check({ ...message('1.3.3'), isHintDelivery: true })).toThrow(rejected);
    disk.store.applyClock(p0, floor(1, 3));
    expect(() => check('1.3.3')).toThrow(rejected);
  });

  it('a late promise with fewer entries changes nothing', () => {
    previous.promise(retirement(3, dots('1.3.1')));
    check('1.3.2');
  });
});

describe('folding in the store', () => {
  const view = (): MembershipView => {
    const { present } = new History(createCommand());
    return new MembershipView({ ...present, retirements });
  };

  it('takes the place of the entries that it stands for, durably, in every partition that covers them', () => {
    disk.store.apply(p0, key, undefined, [dot('1.3.1'), dot('1.3.2'), dot('2.1.1')]);
    retirements.set(first, retirement(3, entries));
    expect(pruneRetired(disk.store, view(), view().partitionsOf(nodeId('n2')))).toBe(1);
    expect(disk.store.causalClock(p0)).toEqual([...floor(1, 3), ...dots('2.1.1')]);
    expect(disk.store.causalClock(partition(3))).toEqual(floor(1, 3));
    expect(pruneRetired(disk.store, view(), view().partitionsOf(nodeId('n2')))).toBe(0);
  });

  it('goes on where it ended', () => {
    retirements.set(first, retirement(3, EMPTY_DOTS));
    for (let i = 0; i < 2; i++) pruneRetired(disk.store, view(), view().partitionsOf(nodeId('n2')), 2);
    expect([0, 1, 2, 3].map((at) => disk.store.causalClock(partition(at)))).toEqual(Array(4).fill(floor(1, 3)));
  });

  it('waits for what is missing', () => {
    disk.store.apply(p0, key, undefined, [dot('1.3.1')]);
    retirements.set(first, retirement(3, entries));
    expect(pruneRetired(disk.store, view(), view().partitionsOf(nodeId('n2')))).toBe(0);
    expect(disk.store.causalClock(p0)).toEqual(dots('1.3.1'));
  });
});

describe('hints', () => {
  const target = memberNumber(2);
  let hints: HintStore;
  const keep = (name: string, ...texts: string[]) => {
    const writes = hintedWrites(containerOf(texts.map(dot)), dotSetOf(texts.map(dot)));
    hints.add(target, { epoch: epoch(1), partition: p0, key: objectKey('b', name) }, writes, 'required');
  };
  beforeEach(() => {
    hints = new HintStore(disk.store, disk.clock, 100_000, disk.logger);
    keep('old', '1.3.1', '1.3.2');
    keep('both', '1.3.2', '1.4.1');
    keep('new', '1.4.2', '2.1.1');
  });

  it('tell which writes of ended actors they hold', () => {
    expect(hintedDots(hints, first, logIndex(3))).toEqual(new Map([[p0, entries]]));
    expect(hintedDots(hints, memberNumber(3), logIndex(3))).toEqual(new Map());
  });

  it('go when all their writes are retired, and only then', () => {
    const work = new RetiredHints({ ...disk, hints });
    const discard = (set: DotSet) => {
      work.discard(new Map([[first, retirement(3, set)]]));
      disk.clock.advance(100);
    };
    discard(dots('1.3.1'));
    expect(hints.count).toBe(3);
    discard(entries);
    expect([...hints.keysFor(target)]).toEqual(['both', 'new'].map((name) => objectKey('b', name)));
  });
});
