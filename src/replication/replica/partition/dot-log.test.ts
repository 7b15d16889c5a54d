import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor, dots } from '../../../../test/support/causality.ts';
import { formatDot } from '../../../core/causality/dot.ts';
import { type ObjectKey, objectKey, partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import { DotLogs, keysOfDots, restoreDotLog, storeDotLogs } from './dot-log.ts';

const a = actor(1);
const key = (name: number | string): ObjectKey => objectKey('b', `${name}`);

describe('the dot log', () => {
  it('names the key of a dot, and nothing that it was not told', () => {
    const log = new DotLogs().add();
    log.add({ actor: a, counter: 3 }, key('x'));
    log.add({ actor: a, counter: 5 }, key('y'));
    expect([2, 3, 4, 5, 6].map((counter) => log.keyOf({ actor: a, counter }))).toEqual([
      undefined,
      key('x'),
      undefined,
      key('y'),
      undefined,
    ]);
  });

  it('forgets the oldest that all others have, up to the first that one of them lacks', () => {
    const logs = new DotLogs();
    const log = logs.add();
    for (let counter = 1; counter <= 5; counter++) log.add({ actor: a, counter }, key(`${counter}`));
    log.forgetKnown([dots('1.1.1', '1.1.2', '1.1.4'), dots('1.1.1', '1.1.2', '1.1.3')]);
    expect(logs.size).toBe(3);
    expect(log.keyOf({ actor: a, counter: 2 })).toBeUndefined();
    expect(log.keyOf({ actor: a, counter: 3 })).toBe(key('3'));
    log.forgetKnown([dots('1.1.3', '1.1.4', '1.1.5')]);
    expect(logs.size, 'the later half stays').toBe(2);
    logs.remove(log);
    expect(logs.size).toBe(0);
  });

  it('tells the deletions of a key, for as long as it names their dots', () => {
    const log = new DotLogs().add();
    log.add({ actor: a, counter: 1 }, key('x'));
    log.add({ actor: a, counter: 2 }, key('x'), true);
    log.add({ actor: a, counter: 3 }, key('y'), true);
    log.add({ actor: a, counter: 5 }, key('x'), true);
    expect(log.deletionsOf(key('x'))).toEqual(dots('1.1.2', '1.1.5'));
    expect(log.deletionsOf(key('z'))).toEqual([]);
    log.forgetHalf();
    expect(log.deletionsOf(key('x'))).toEqual(dots('1.1.5'));
    expect(log.deletionsOf(key('y'))).toEqual([]);
    // Far ahead of the others, which are dropped.
    log.add({ actor: a, counter: 9999 }, key('x'), true);
    expect(log.deletionsOf(key('x'))).toEqual(dots('1.1.9999'));
  });

  it('keeps within its limit, whatever comes, and never names a wrong key', () => {
    const told = fc.record({
      p: fc.nat(1),
      actor: fc.integer({ min: 1, max: 2 }),
      counter: fc.integer({ min: 1, max: 5000 }),
    });
    fc.assert(
      fc.property(fc.array(told, { maxLength: 200 }), (list) => {
        const logs = new DotLogs(50);
        const each = [logs.add(), logs.add()];
        for (const one of list) {
          const named = { actor: actor(one.actor), counter: one.counter };
          each[one.p]?.add(named, key(`${one.p}/${formatDot(named)}`));
          // Empty places count as well.
          expect(logs.size).toBeLessThanOrEqual(50 + 1025);
        }
        for (const one of list) {
          const named = { actor: actor(one.actor), counter: one.counter };
          const found = each[one.p]?.keyOf(named);
          if (found !== undefined) expect(found).toBe(key(`${one.p}/${formatDot(named)}`));
        }
      }),
    );
  });

  it('names every key below its limit, whichever logs are read in between and however often the journal fills', () => {
    const anyStep = fc.record({
      p: fc.nat(2),
      who: fc.integer({ min: 1, max: 2 }),
      size: fc.nat(700),
      reads: fc.nat(9),
    });
    fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 200, size: 'max' }), (steps) => {
        const logs = new DotLogs(1000);
        const each = [logs.add(), logs.add(), logs.add()];
        const last = new Map<string, number>();
        const writes = steps.map(({ p, who, size, reads }, i) => {
          const counter = (last.get(`${p} ${who}`) ?? 0) + 1;
          last.set(`${p} ${who}`, counter);
          const write = { p, dot: { actor: actor(who), counter }, key: key(`${i}${'ü'.repeat(size % 10 ? 1 : size)}`) };
          each[p]?.add(write.dot, write.key);
          if (reads === 0) expect(each[p]?.keyOf(write.dot)).toBe(write.key);
          return write;
        });
        expect(writes.map(({ p, dot }) => each[p]?.keyOf(dot))).toEqual(writes.map((write) => write.key));
        expect(logs.size).toBe(writes.length);
      }),
    );
  });

  it('names no key once it was removed', () => {
    const logs = new DotLogs();
    const log = logs.add();
    log.add({ actor: a, counter: 1 }, key('x'));
    logs.remove(log);
    log.add({ actor: a, counter: 2 }, key('y'));
    expect([logs.size, log.actors.size]).toEqual([0, 0]);
  });

  it('gathers dots by key, or says that it does not know one', () => {
    const log = new DotLogs().add();
    log.add({ actor: a, counter: 1 }, key('x'));
    log.add({ actor: a, counter: 2 }, key('y'));
    log.add({ actor: a, counter: 3 }, key('x'));
    const asked = [1, 2, 3].map((counter) => ({ actor: a, counter }));
    expect([...(keysOfDots(log, asked, 3) ?? [])]).toEqual([
      [key('x'), [asked[0], asked[2]]],
      [key('y'), [asked[1]]],
    ]);
    expect(keysOfDots(log, [{ actor: a, counter: 4 }], 1)).toBeUndefined();
  });

  it('names a key with all of its dots, also with those behind the limit', () => {
    const log = new DotLogs().add();
    for (const [counter, name] of ['x', 'y', 'x'].entries()) log.add({ actor: a, counter: counter + 1 }, key(name));
    const asked = [1, 2, 3].map((counter) => ({ actor: a, counter }));
    expect([...(keysOfDots(log, asked, 1) ?? [])]).toEqual([[key('x'), [asked[0], asked[2]]]]);
    expect(keysOfDots(log, [...asked, { actor: a, counter: 9 }], 1)).toBeUndefined();
  });
});

class Records {
  readonly kept = new Map<string, Uint8Array | undefined>();
  hasRoom = true;
  hasSpaceFor = (): boolean => this.hasRoom;
  meta = (name: string): Uint8Array | undefined => this.kept.get(name);
  applyMeta = (changes: readonly MetaChange[]): number => {
    for (const { key, value } of changes) this.kept.set(key, value);
    return 1;
  };
}

describe('the dot logs of a node that is stopped', () => {
  const written = fc.record({
    actor: fc.integer({ min: 1, max: 3 }),
    counter: fc.integer({ min: 1, max: 40 }),
    key: fc.nat(5),
    isTombstone: fc.boolean(),
  });

  it('are the same at the next start', () => {
    fc.assert(
      fc.property(fc.uniqueArray(written, { selector: (one) => `${one.actor}.${one.counter}` }), (writes) => {
        const records = new Records();
        const [before, after] = [new DotLogs().add(), new DotLogs().add()];
        for (const one of writes)
          before.add({ actor: actor(one.actor), counter: one.counter }, key(one.key), one.isTombstone);
        storeDotLogs(records, [{ partition: partition(7), dotLog: before }]);
        restoreDotLog(records, partition(7), after);
        for (let who = 1; who <= 3; who++)
          for (let counter = 1; counter <= 40; counter++)
            expect(after.keyOf({ actor: actor(who), counter })).toBe(before.keyOf({ actor: actor(who), counter }));
        for (let name = 0; name <= 5; name++)
          expect(after.deletionsOf(key(name))).toEqual(before.deletionsOf(key(name)));
      }),
    );
  });

  it('lose the oldest writes where they are too large', () => {
    const records = new Records();
    const [before, after] = [new DotLogs().add(), new DotLogs().add()];
    for (let counter = 1; counter <= 20_000; counter++) before.add({ actor: actor(1), counter }, key('x'.repeat(1000)));
    storeDotLogs(records, [{ partition: partition(0), dotLog: before }]);
    restoreDotLog(records, partition(0), after);
    expect(records.kept.get('dot-log/0')?.length).toBeLessThan(17 * 1024 * 1024);
    expect([1, 20_000].map((counter) => after.keyOf({ actor: actor(1), counter }) !== undefined)).toEqual([
      false,
      true,
    ]);
  });

  it('are left out if there is no room, and passed over if they are damaged', () => {
    const records = new Records();
    const log = new DotLogs().add();
    log.add({ actor: actor(1), counter: 1 }, key('x'));
    records.hasRoom = false;
    storeDotLogs(records, [{ partition: partition(0), dotLog: log }]);
    expect(records.kept.size).toBe(0);
    const after = new DotLogs().add();
    restoreDotLog({ meta: () => Uint8Array.of(9, 9, 9) }, partition(0), after);
    const damaged = () => {
      throw new StoreError('storage-failed', 'damaged');
    };
    restoreDotLog({ meta: damaged }, partition(0), after);
    expect(after.actors.size).toBe(0);
  });
});
