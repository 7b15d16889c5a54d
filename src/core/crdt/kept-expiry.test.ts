import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { add, increment, type OperationOptions, remove, type Sent, TypedCopy } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { dotsOf } from '../causality/container.ts';
import type { CrdtType } from '../versions/version.ts';
import { visibleUntilMs } from './crdt-kind.ts';
import { decodeEntries } from './entries.ts';
import { orphanedExpiries } from './expiry-entry.ts';

const NEVER = Number.POSITIVE_INFINITY;
const [SOON, LATER] = [10_000, 3_600_000];
const OLD_RELEASE = { isBeforeFormat10: true };

const threeOwners = () => [new TypedCopy(actor(1)), new TypedCopy(actor(2)), new TypedCopy(actor(3))] as const;
const expiryAt = (copy: TypedCopy) => visibleUntilMs(copy.siblings);

describe.each<CrdtType>(['counter', 'set', 'map'])('an operation on a %s (operations-keep-expiry)', (type) => {
  /** Adds the update with this number, from 0 to 30. */
  function update(copy: TypedCopy, number: number, options: OperationOptions = {}): Sent {
    const step = type === 'set' ? add(String(number)) : increment(2 ** number, type === 'map' ? 'visits' : '');
    return copy.operate({ type, steps: [step] }, options);
  }

  /** The numbers of the updates that a read shows. */
  function shownAt({ value }: TypedCopy): number[] {
    if (Array.isArray(value)) return value.map(Number).sort((a, b) => a - b);
    const sum = typeof value === 'object' ? (value as { visits: number }).visits : Number(value ?? 0);
    return Array.from({ length: 31 }, (_, number) => number).filter((number) => (sum >> number) % 2 === 1);
  }

  describe.each([
    ['this release', {}],
    ['a release before folder format 10', OLD_RELEASE],
  ])('after %s has set the expiry', (_, release) => {
    it('keeps it, and expires with the value', () => {
      const [one] = threeOwners();
      update(one, 0, { expiresMs: SOON, ...release });
      for (const number of [1, 2]) update(one, number);
      expect([shownAt(one), expiryAt(one)]).toEqual([[0, 1, 2], SOON]);
      one.nowMs = SOON;
      expect(one.value).toBeUndefined();
      one.dropExpired();
      expect(one.siblings).toEqual([]);
    });

    it.each([LATER, NEVER])('does not undo a change to %d that its owner has missed', (expiresMs) => {
      const [one, two] = threeOwners();
      two.take(update(one, 0, { expiresMs: SOON, ...release }));
      one.nowMs = 1;
      const changed = update(one, 1, { expiresMs, ...release });
      two.nowMs = 2;
      one.take(update(two, 2));
      two.take(changed);
      for (const copy of [one, two]) {
        copy.nowMs = SOON + 1;
        copy.take(update(copy === one ? two : one, copy === one ? 3 : 4));
        expect(expiryAt(copy)).toBe(expiresMs);
      }
      expect(shownAt(two)).toEqual([0, 1, 2, 3, 4]);
    });

    it('keeps "never" against an earlier expiry that its owner has missed', () => {
      const [one, two] = threeOwners();
      const missed = update(one, 0, { expiresMs: SOON, ...release });
      two.nowMs = 1;
      update(two, 1, { expiresMs: NEVER, ...release });
      update(two, 2);
      two.take(missed);
      expect([shownAt(two), expiryAt(two)]).toEqual([[0, 1, 2], NEVER]);
    });

    it('begins a permanent value once the old one has expired', () => {
      const [one] = threeOwners();
      update(one, 0, { expiresMs: SOON, ...release });
      one.nowMs = SOON;
      update(one, 1);
      expect([shownAt(one), expiryAt(one)]).toEqual([[1], NEVER]);
    });
  });

  it('keeps an expiry that its owner has never heard of', () => {
    const [one, two] = threeOwners();
    update(one, 0, { expiresMs: SOON });
    two.nowMs = 1;
    one.take(update(two, 1));
    expect([shownAt(one), expiryAt(one)]).toEqual([[0, 1], SOON]);
  });

  it('is not lost with a value whose expiry its owner has missed, and does not revive that', () => {
    const [one, two] = threeOwners();
    two.take(update(one, 0));
    const missed = update(one, 1, { expiresMs: SOON });
    two.nowMs = SOON + 1;
    update(two, 2);
    two.take(missed);
    expect([shownAt(two), expiryAt(two)]).toEqual([[2], NEVER]);
    update(two, 3, { expiresMs: LATER });
    expect([shownAt(two), expiryAt(two)]).toEqual([[2, 3], LATER]);
  });

  it('takes no expiry from a deleted value, at an owner that has missed the delete', () => {
    const [one, two] = threeOwners();
    two.take(update(one, 0, { expiresMs: SOON }));
    const deleted = { siblings: [], context: dotsOf(one.copy.stored()) };
    update(two, 1);
    two.take({ change: deleted, whole: deleted, dots: [] });
    expect([shownAt(two), expiryAt(two)]).toEqual([[1], NEVER]);
  });

  it('ends with a value that a later operation of the same millisecond ends', () => {
    const [one] = threeOwners();
    one.nowMs = SOON;
    update(one, 0);
    update(one, 1, { expiresMs: SOON });
    expect(one.value).toBeUndefined();
    update(one, 2);
    expect(shownAt(one)).toEqual([2]);
  });

  it('behaves as on one server, at whichever owners it is applied, also across the upgrade', () => {
    const ttlMs = fc.option(fc.constantFrom(1, 3, 20, NEVER), { nil: undefined, freq: 2 });
    const call = fc.record({ at: fc.constantFrom(0, 1, 2), pauseMs: fc.nat(4), ttlMs, drops: fc.boolean() });
    fc.assert(
      fc.property(fc.array(call, { maxLength: 30 }), fc.nat(5), (calls, upgradeAt) => {
        const copies = threeOwners();
        let [nowMs, expiresMs, updates] = [1, NEVER, [] as number[]];
        for (const [number, { at, pauseMs, ttlMs, drops }] of calls.entries()) {
          nowMs += pauseMs;
          for (const copy of copies) copy.nowMs = nowMs;
          if (drops) copies[at].dropExpired();
          if (expiresMs <= nowMs) [expiresMs, updates] = [NEVER, []];
          const isBeforeFormat10 = number < upgradeAt;
          expiresMs = ttlMs === undefined && !isBeforeFormat10 ? expiresMs : nowMs + (ttlMs ?? NEVER);
          updates.push(number);
          const sent = update(copies[at], number, { isBeforeFormat10, expiresMs: ttlMs && nowMs + ttlMs });
          for (const copy of copies) {
            copy.take(sent);
            expect([shownAt(copy), expiryAt(copy)]).toEqual([updates, expiresMs]);
          }
        }
      }),
      { numRuns: runs(200) },
    );
  });
});

it('a counter that never had an expiry has only its sums', () => {
  const [one] = threeOwners();
  for (const by of [1, 2]) one.operate({ type: 'counter', steps: [increment(by)] });
  expect(decodeEntries(one.siblings).entries.map(({ entry }) => entry.kind)).toEqual(['sum']);
});

it('a set keeps its expiry while it is empty, and then leaves nothing', () => {
  const [one] = threeOwners();
  one.operate({ type: 'set', steps: [add('tea')] }, { expiresMs: SOON });
  one.operate({ type: 'set', steps: [remove('tea')] });
  expect([one.value, orphanedExpiries(one.siblings)]).toEqual([undefined, []]);
  one.operate({ type: 'set', steps: [add('milk')] });
  expect([one.value, expiryAt(one)]).toEqual([['milk'], SOON]);
  one.operate({ type: 'set', steps: [remove('milk')] });
  one.nowMs = SOON;
  one.dropExpired();
  expect(one.siblings).toEqual([]);
});
