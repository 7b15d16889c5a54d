import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { add, increment, remove, type Sent, TypedCopy } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { timestampAt } from '../causality/timestamp.ts';
import { visibleEntries, visibleUntilMs } from './crdt-kind.ts';
import { decodeEntries } from './entries.ts';
import { orphanedExpiries } from './expiry-entry.ts';
import type { Step } from './operation.ts';

const NEVER = Number.POSITIVE_INFINITY;
const [SOON, LATER] = [10_000, 3_600_000];

const operate = (copy: TypedCopy, steps: readonly Step[], expiresMs?: number, more = {}): Sent =>
  copy.operate({ type: 'set', steps }, { expiresMs, ...more });

/** Three owners that have `a` with the first expiry, and then `b` and `c` with the second. */
function ownersWith(first: number, second: number, hasLegacyExpiry = false): [TypedCopy, TypedCopy, TypedCopy] {
  const [one, two, three] = [new TypedCopy(actor(1)), new TypedCopy(actor(2)), new TypedCopy(actor(3))];
  operate(one, [add('a')], first, { hasLegacyExpiry });
  operate(one, [add('b'), add('c')], second, { hasLegacyExpiry });
  for (const copy of [two, three]) copy.takeAllFrom(one);
  return [one, two, three];
}

const kindsIn = (copy: TypedCopy) => decodeEntries(copy.siblings).entries.map(({ entry }) => entry.kind);

describe.each([
  ['this release', false],
  ['0.7.0', true],
])('a removal from a set that %s has written (operations-keep-expiry)', (_, isLegacy) => {
  it.each([
    [SOON, LATER],
    [LATER, SOON],
    [SOON, NEVER],
    [NEVER, SOON],
  ])('keeps its expiry if it races another one: first %d, then %d', (first, second) => {
    const [one, two] = ownersWith(first, second, isLegacy);
    const [fromOne, fromTwo] = [operate(one, [remove('b')]), operate(two, [remove('c')])];
    one.take(fromTwo);
    two.take(fromOne);
    for (const copy of [one, two]) expect([copy.value, visibleUntilMs(copy.siblings)]).toEqual([['a'], second]);
  });

  it('does not undo an earlier change of the expiry that its owner has missed', () => {
    const [one, two] = ownersWith(LATER, SOON, isLegacy);
    const prolonged = operate(one, [add('d')], LATER);
    two.nowMs = 5000;
    operate(two, [remove('b'), remove('c')]);
    two.take(prolonged);
    expect([two.value, visibleUntilMs(two.siblings)]).toEqual([['a', 'd'], LATER]);
  });

  it('does not revive the set after its expiry', () => {
    const [one] = ownersWith(NEVER, SOON, isLegacy);
    one.nowMs = SOON + 1;
    operate(one, [remove('b'), remove('c')]);
    expect(visibleEntries(one.siblings, one.nowMs)).toEqual([]);
  });

  it('leaves only an orphan with the last member, which is not visible', () => {
    const [one] = ownersWith(SOON, NEVER, isLegacy);
    for (const member of ['c', 'a']) operate(one, [remove(member)]);
    expect(orphanedExpiries(one.siblings)).toEqual([]);
    operate(one, [remove('b')]);
    expect(orphanedExpiries(one.siblings)).toEqual(one.siblings);
    expect([visibleEntries(one.siblings, 0), visibleUntilMs(one.siblings)]).toEqual([[], 0]);
  });

  it('sets the expiry that it is given, or removes it', () => {
    const [one] = ownersWith(SOON, SOON, isLegacy);
    operate(one, [remove('b')], LATER);
    expect(visibleUntilMs(one.siblings)).toBe(LATER);
    operate(one, [remove('absent')], NEVER);
    expect([one.value, visibleUntilMs(one.siblings)]).toEqual([['a', 'c'], NEVER]);
  });
});

it('a removal keeps the expiry of members that reach its owner later', () => {
  const [one, two] = ownersWith(SOON, SOON);
  const prolonged = operate(one, [add('d')], LATER);
  operate(two, [remove('d')], undefined, one.read());
  two.take(prolonged);
  expect([two.value, visibleUntilMs(two.siblings)]).toEqual([['a', 'b', 'c'], LATER]);
});

it('a removal takes effect at an owner that has missed a later expiry, and takes the set for expired', () => {
  const [one, two] = ownersWith(SOON, SOON);
  const prolonged = operate(one, [add('d')], LATER);
  two.nowMs = SOON + 1;
  one.take(operate(two, [remove('c')]));
  two.take(prolonged);
  for (const copy of [one, two]) expect([copy.value, visibleUntilMs(copy.siblings)]).toEqual([['a', 'b', 'd'], LATER]);
});

it('an owner that takes a map for expired removes the part of a counter that it has seen', () => {
  const [one, two] = [new TypedCopy(actor(1)), new TypedCopy(actor(2))];
  const count = (by: number, expiresMs: number) =>
    one.operate({ type: 'map', steps: [increment(by, 'visits')] }, { expiresMs });
  two.take(count(5, SOON));
  const prolonged = count(1, LATER);
  two.nowMs = SOON + 1;
  one.take(two.operate({ type: 'map', steps: [remove(undefined, 'visits')] }));
  two.take(prolonged);
  expect([one.value, two.value]).toEqual([{ visits: 1 }, { visits: 1 }]);
});

it('an operation begins a new set if the old one has expired since its timestamp was taken', () => {
  const [one] = ownersWith(SOON, SOON);
  one.nowMs = SOON + 1;
  operate(one, [remove('b'), add('d')], LATER, { timestamp: timestampAt(SOON - 1) });
  expect(one.value).toEqual(['d']);
});

it('so does a second such operation, after one that has removed the expiry', () => {
  const [one] = ownersWith(SOON, SOON);
  one.nowMs = SOON + 1;
  operate(one, [add('d')], undefined, { timestamp: timestampAt(SOON - 2) });
  operate(one, [add('e')], undefined, { timestamp: timestampAt(SOON - 1) });
  expect(one.value).toEqual(['d', 'e']);
});

it('a set has one entry for its expiry', () => {
  expect(kindsIn(ownersWith(NEVER, NEVER)[0])).toEqual(['member', 'member', 'member', 'expiry']);
});

it('no order of removals and messages changes the expiry of a set that keeps a member', () => {
  const owner = fc.constantFrom(0, 1, 2) as fc.Arbitrary<0 | 1 | 2>;
  const expiry = fc.constantFrom(SOON, LATER, NEVER);
  const event = fc.record({ at: owner, from: owner, member: fc.option(fc.constantFrom('b', 'c')) });
  fc.assert(
    fc.property(expiry, expiry, fc.boolean(), fc.array(event, { maxLength: 12 }), (first, second, isLegacy, events) => {
      const copies = ownersWith(first, second, isLegacy);
      for (const { at, from, member } of events) {
        copies[at].nowMs++;
        if (member === null) copies[at].takeAllFrom(copies[from]);
        else operate(copies[at], [remove(member)], undefined, copies[from].read());
        expect(visibleUntilMs(copies[at].siblings)).toBe(second);
      }
    }),
    { numRuns: runs(3000) },
  );
});
