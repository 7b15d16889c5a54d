import { beforeEach, describe, expect, it } from 'vitest';
import { containerOf, dot, dots, textsOf } from '../../../../test/support/causality.ts';
import { openTestStore, type TestStore } from '../../../../test/support/storage.ts';
import { dotsOf } from '../../../core/causality/container.ts';
import { dotsIn, union } from '../../../core/causality/dot-set.ts';
import { type HintedWrites, hintedWrites } from '../../../core/causality/hinted-writes.ts';
import { derivationOf, type Siblings } from '../../../core/causality/sibling-list.ts';
import { epoch, memberNumber, type ObjectKey, objectKey, partition } from '../../../core/ids.ts';
import { HINT_SET_ASIDE } from './damaged-hints.ts';
import { decodeHint } from './hint-format.ts';
import { HintStore, type StoredHint } from './hint-store.ts';

const [a, b] = [memberNumber(2), memberNumber(3)];
const key = (name: string): ObjectKey => objectKey('b', name);
const at = (name: string) => ({ epoch: epoch(1), partition: partition(4), key: key(name) });
/** The write with that dot, which overwrote the others. */
const write = (text: string, ...covered: string[]): HintedWrites =>
  hintedWrites(containerOf([dot(text)], dots(...covered)), dots(text));
const ROOM = 100_000;

let test: TestStore;
let hints: HintStore;
const mustHold = (target: typeof a, name: string): StoredHint => {
  const hint = hints.hint(target, key(name));
  if (hint === undefined) throw new Error(`no hint for ${name}`);
  return hint;
};
/** Opens the store again, as after a restart. */
const again = (): HintStore => new HintStore(test.store, test.clock, ROOM, test.logger);

beforeEach(async () => {
  test = await openTestStore();
  hints = new HintStore(test.store, test.clock, ROOM, test.logger);
});

describe('the hints of a node', () => {
  it('hold one merged record per owner and key', () => {
    hints.add(a, at('k'), write('1.1.1'), 'required');
    hints.add(a, at('k'), write('1.1.2', '1.1.1'), 'required');
    hints.add(b, at('k'), write('1.1.1'), 'required');
    expect(hints.totals().map(({ target, count }) => [target, count])).toEqual([
      [a, 1],
      [b, 1],
    ]);
    expect(textsOf(dotsIn(mustHold(a, 'k').dots))).toEqual(['1.1.1', '1.1.2']);
    expect(textsOf(dotsIn(dotsOf(mustHold(a, 'k').container)))).toEqual(['1.1.2']);
    expect(test.store.metaWithPrefix('hint/')).toHaveLength(2);
  });

  it('are found again after a restart, the oldest first (durable-hints)', () => {
    for (const name of ['z', 'm', 'c']) {
      hints.add(a, at(name), write('1.1.1'), 'required');
      test.clock.advance(10);
    }
    hints.add(a, at('z'), write('1.1.2'), 'required');
    const found = again();
    expect([...found.keysFor(a)]).toEqual(['z', 'm', 'c'].map(key));
    expect(found.bytes).toBe(hints.bytes);
    expect(found.totals()).toEqual(hints.totals());
    expect(textsOf(dotsIn(found.hint(a, key('z'))?.dots ?? []))).toEqual(['1.1.1', '1.1.2']);
    expect(found.hint(a, key('z'))?.partition).toBe(partition(4));
  });

  it('answer for a key with all that is kept of it, for whomever', () => {
    hints.add(a, at('k'), write('1.1.1'), 'required');
    hints.add(b, at('k'), write('2.1.1'), 'optional');
    expect(textsOf(dotsIn(dotsOf(hints.mergedHint(key('k'))?.container ?? containerOf([]))))).toEqual([
      '1.1.1',
      '2.1.1',
    ]);
    expect(hints.mergedHint(key('k'))?.sequence).toBe(mustHold(b, 'k').sequence);
    expect(hints.mergedHint(key('other'))).toBeUndefined();
  });

  it('stay as they are when a message comes twice', () => {
    const first = hints.add(a, at('k'), write('1.1.1'), 'required');
    expect(hints.add(a, at('k'), write('1.1.1'), 'required')).toBe(first);
    expect(mustHold(a, 'k').sequence).toBe(first);
  });

  it('go when they were delivered, for good', () => {
    hints.add(a, at('k'), write('1.1.1'), 'required');
    expect(hints.delivered(mustHold(a, 'k'))).toBe(true);
    expect([hints.count, hints.bytes, hints.removed, hints.totals()]).toEqual([0, 0, 1, []]);
    expect(hints.mergedHint(key('k'))).toBeUndefined();
    expect(again().count).toBe(0);
  });

  it('stay when they have changed since they were sent (hint-until-durable)', () => {
    hints.add(a, at('k'), write('1.1.1'), 'required');
    const sent = mustHold(a, 'k');
    hints.add(a, at('k'), write('1.1.2'), 'required');
    expect(hints.delivered(sent)).toBe(false);
    expect(textsOf(dotsIn(mustHold(a, 'k').dots))).toEqual(['1.1.1', '1.1.2']);
    expect(again().count).toBe(1);
  });

  it('that were loaded count as changed once something is merged into them', () => {
    hints.add(a, at('k'), write('1.1.1'), 'required');
    hints = again();
    const sent = mustHold(a, 'k');
    hints.add(a, at('k'), write('1.1.2'), 'required');
    expect(hints.delivered(sent)).toBe(false);
  });

  it('are neither kept nor removed once the node is stopping', () => {
    hints.add(a, at('k'), write('1.1.1'), 'required');
    const hint = mustHold(a, 'k');
    hints.close();
    expect(hints.add(a, at('other'), write('1.1.2'), 'required')).toBeUndefined();
    expect(hints.delivered(hint)).toBe(false);
    expect(again().count).toBe(1);
  });
});

describe('a large hint', () => {
  const deltas = () => test.store.metaWithPrefix('hint-delta/').map((record) => record.key);
  const contentOf = (store: HintStore) => ({ ...store.hint(a, key('k')), sequence: 0 });
  /** Adds a sibling for each counter, as a set does for its members. */
  const addAll = (store: HintStore, first: number, last: number): void => {
    for (let counter = first; counter <= last; counter++) store.add(a, at('k'), write(`1.1.${counter}`), 'required');
  };

  it('logs as much for a late write as for an early one', async () => {
    const loggedBy = async (first: number, last: number): Promise<number> => {
      const before = test.store.stats().logBytes;
      addAll(hints, first, last);
      await test.store.durable(test.store.lastSequence, 'flush');
      return (test.store.stats().logBytes - before) / (last - first + 1);
    };
    const early = await loggedBy(1, 200);
    expect(await loggedBy(201, 2000)).toBeLessThan(1.2 * early);
  });

  it('is the same after a restart, and in a backup, and leaves no record when it is delivered', () => {
    addAll(hints, 1, 500);
    hints.add(a, at('k'), write('1.1.501', '1.1.7'), 'required');
    expect(deltas()).not.toEqual([]);
    expect(contentOf(again())).toEqual(contentOf(hints));
    const { container } = decodeHint(hints.wholeRecord(a, key('k')) ?? new Uint8Array()).writes;
    expect([dotsOf(container), container.siblings.length]).toEqual([dotsOf(mustHold(a, 'k').container), 500]);
    hints.delivered(mustHold(a, 'k'));
    expect([test.store.metaWithPrefix('hint'), hints.bytes]).toEqual([[], 0]);
  });

  it('is read after a restart without copying its siblings for each delta', () => {
    addAll(hints, 1, 2000);
    for (let counter = 2001; counter < 3000 && deltas().length < 100; counter += 20)
      addAll(hints, counter, counter + 19);
    expect(deltas().length).toBeGreaterThanOrEqual(100);
    const copiesBefore = (list: Siblings): number => {
      const before = derivationOf(list)?.before;
      return before === undefined ? 0 : 1 + copiesBefore(before);
    };
    const siblings = again().hint(a, key('k'))?.container.siblings ?? [];
    expect(siblings).toEqual(mustHold(a, 'k').container.siblings);
    expect(copiesBefore(siblings)).toBeLessThan(8);
  });

  it('is rewritten once its values are gone', () => {
    addAll(hints, 1, 500);
    const { context } = mustHold(a, 'k').container;
    hints.add(
      a,
      at('k'),
      hintedWrites({ siblings: [], context: union(context, dots('2.1.1')) }, dots('2.1.1')),
      'required',
    );
    expect(test.store.metaWithPrefix('hint').map(({ value }) => value.length < 50)).toEqual([true]);
  });

  it.each(['first record', 'first delta'])('is set aside if its %s is lost', (lost) => {
    addAll(hints, 1, 300);
    for (let counter = 301; deltas().length < 2; counter++) addAll(hints, counter, counter);
    const name = lost === 'first record' ? `hint/${a}/${key('k')}` : `hint-delta/1/${a}/${key('k')}`;
    test.store.applyMeta([{ key: name, value: undefined }]);
    const restarted = again();
    expect([restarted.hint(a, key('k')), restarted.damaged.count]).toEqual([undefined, 1]);
    restarted.discardDamaged(key(''));
    expect(test.store.metaWithPrefix('hint')).toEqual([]);
  });
});

describe('a hint that cannot be read', () => {
  const recordOf = (name: string): string => `hint/${a}/${key(name)}`;
  const damage = (name: string): Uint8Array => {
    const before = Uint8Array.from(test.store.meta(recordOf(name)) ?? []);
    test.store.applyMeta([{ key: recordOf(name), value: Uint8Array.of(9) }]);
    return before;
  };
  const logged = () => test.logger.lines.filter(({ level }) => level === 'error').map(({ message }) => message);

  beforeEach(() => {
    for (const name of ['k', 'l', 'm']) hints.add(a, at(name), write('1.1.1'), 'required');
    hints.add(b, at('l'), write('1.1.1'), 'required');
  });

  it('is set aside and told of, and holds up no other (isolate-damage)', () => {
    damage('l');
    expect(hints.hint(a, key('l'))).toBeUndefined();
    expect([[...hints.keysFor(a)], hints.damaged.count]).toEqual([[key('k'), key('m')], 1]);
    expect(hints.totals()).toMatchObject([{ count: 2 }, { count: 1 }]);
    expect([hints.hint(a, key('l')), hints.hintsOf(key('l'))]).toMatchObject([undefined, [{ target: b }]]);
    expect(logged()).toEqual([HINT_SET_ASIDE]);
  });

  it('is found at the start as well, which it does not prevent', () => {
    damage('l');
    const found = again();
    expect([[...found.keysFor(a)], found.count, found.damaged.count]).toEqual([[key('k'), key('m')], 3, 1]);
    expect(logged()).toEqual([HINT_SET_ASIDE]);
  });

  it('is an error and never an absence, for its key alone (loss-is-noticed)', () => {
    damage('l');
    for (const store of [hints, again()]) {
      expect(() => store.mergedHint(key('l'))).toThrow('a damaged hint');
      expect(() => store.add(a, at('l'), write('1.1.2'), 'required')).toThrow('a damaged hint');
      expect(store.add(b, at('l'), write('1.1.2'), 'required')).toBeDefined();
      expect(store.mergedHint(key('k'))).toBeDefined();
    }
    expect(test.store.meta(recordOf('l'))).toEqual(Buffer.of(9));
  });

  it('that is gone altogether is one too', () => {
    test.store.applyMeta([{ key: recordOf('l'), value: undefined }]);
    expect(() => hints.mergedHint(key('l'))).toThrow('a damaged hint');
    expect(hints.damaged.count).toBe(1);
  });

  it('is a hint again once it can be read: the disk had failed for a moment only', () => {
    const { bytes } = hints;
    const value = damage('l');
    const { sequence } = mustHold(b, 'l');
    expect(hints.hint(a, key('l'))).toBeUndefined();
    expect(hints.bytes).toBeLessThan(bytes);
    test.store.applyMeta([{ key: recordOf('l'), value }]);
    hints.recheck();
    expect(hints.damaged.count).toBe(1);
    test.clock.advance(1000);
    hints.recheck();
    expect([hints.damaged.count, hints.bytes, [...hints.keysFor(a)]]).toEqual([0, bytes, ['k', 'm', 'l'].map(key)]);
    // Of an earlier state than the other hint's.
    expect(mustHold(a, 'l').sequence).toBeLessThan(sequence);
    expect(hints.mergedHint(key('l'))).toBeDefined();
  });

  it('stays set aside while it cannot be read, and is damaged for good after a while', () => {
    damage('l');
    expect(hints.damaged.mayBeReadLater).toBe(false);
    expect(hints.hint(a, key('l'))).toBeUndefined();
    expect(hints.damaged.mayBeReadLater).toBe(true);
    for (let i = 0; i < 60; i++) {
      test.clock.advance(1000);
      hints.recheck();
    }
    expect([hints.damaged.count, hints.damaged.mayBeReadLater]).toEqual([1, false]);
    expect(logged()).toHaveLength(1);
  });

  it('gives all of its kind their turn to be read again', () => {
    const names = Array.from({ length: 250 }, (_, i) => `n${i}`);
    for (const name of names) hints.add(a, at(name), write('1.1.1'), 'required');
    const values = names.map(damage);
    for (const name of names) hints.hint(a, key(name));
    test.store.applyMeta([{ key: recordOf('n249'), value: values[249] }]);
    for (let i = 0; i < 3; i++) {
      expect(hints.damaged.count).toBe(250);
      test.clock.advance(1000);
      hints.recheck();
    }
    expect(hints.damaged.count).toBe(249);
    expect(logged()).toHaveLength(100);
  });
});

describe('room for hints', () => {
  const names = Array.from({ length: 1000 }, (_, i) => `k${i}`);

  it('is bounded: at the limit more are refused, and none goes (hints-never-expire)', () => {
    const small = new HintStore(test.store, test.clock, 3000, test.logger);
    const kept = names.filter((name) => small.add(a, at(name), write('1.1.1'), 'required') !== undefined);
    expect(kept.length).toBeGreaterThan(5);
    expect(small.count).toBe(kept.length);
    expect(small.bytes).toBeLessThanOrEqual(3000);
    expect(small.rejected).toBe(names.length - kept.length);
    expect([...small.keysFor(a)]).toEqual(kept.map(key));
    expect(again().count).toBe(kept.length);
  });

  it('is left to those that count: surplus ones take half of it at most', () => {
    const small = new HintStore(test.store, test.clock, 3000, test.logger);
    const missed = { filled: write('1.1.1').container, delta: undefined, sentDots: [dot('1.1.1')] };
    for (const name of names) small.addOptional(b, at(name), missed);
    expect(small.bytes).toBeGreaterThan(1000);
    expect(small.bytes).toBeLessThanOrEqual(1500);
    expect(small.add(a, at('more'), write('1.1.1'), 'required')).toBeDefined();
  });

  it('is there again once hints were delivered', () => {
    const small = new HintStore(test.store, test.clock, 600, test.logger);
    small.add(a, at('k'), write('1.1.1'), 'required');
    small.add(a, at('l'), write('1.1.1'), 'required');
    expect(small.add(a, at('m'), write('1.1.1'), 'required')).toBeUndefined();
    const hint = small.hint(a, key('k'));
    if (hint !== undefined) small.delivered(hint);
    expect(small.add(a, at('m'), write('1.1.1'), 'required')).toBeDefined();
  });

  it('a surplus hint that comes to count is no longer surplus, also after a restart', () => {
    const first = hints.add(a, at('k'), write('1.1.1'), 'optional');
    expect(hints.add(a, at('k'), write('1.1.1'), 'required')).toBeGreaterThan(first ?? 0);
    const record = test.store.meta(`hint/${a}/${key('k')}`);
    hints.add(a, at('k'), write('1.1.1'), 'optional');
    expect(test.store.meta(`hint/${a}/${key('k')}`)).toEqual(record);
  });
});
