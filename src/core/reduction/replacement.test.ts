import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor, dot, dots, versionOf } from '../../../test/support/causality.ts';
import { runs } from '../../../test/support/times.ts';
import type { Container } from '../causality/container.ts';
import type { Dot } from '../causality/dot.ts';
import { type DotSet, dotSetOf, lastCounter } from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { LWW_FOREVER } from '../versions/kind.ts';
import { EncodedReceipt } from '../versions/receipt.ts';
import { ALL_ZONES, type Version } from '../versions/version.ts';
import { type OwnerFacts, reconcile } from './reconcile.ts';
import { type Arrival, replacesWhole } from './replacement.ts';

const [OLD, NEXT, OTHER] = [dot('2.1.5'), dot('3.1.7'), dot('2.1.6')];
const at = (time: number) => time as Timestamp;

const factsWith = (causalClock: DotSet, until = NO_TIMESTAMP): OwnerFacts => ({
  causalClock,
  verifiesReplacements: true,
  lwwUntil: () => until,
  provenLwwUntil: () => until,
  nowMs: () => 0,
  keepsWinners: () => until !== LWW_FOREVER,
  safeActor: () => actor(1, 1),
  writingActor: () => actor(1, 1),
  lastOwnCounter: (of) => lastCounter(causalClock, of),
});

const receiptOf = (of: Dot, time: number, name = `write ${time}`, isRetry = false) =>
  EncodedReceipt.of({ idempotencyKey: name, tag: 0, isRetry, dot: of, timestamp: at(time) });

/** The receipts of `count` earlier writes, the latest first. */
const history = (count: number) =>
  Array.from({ length: count }, (_, i) => receiptOf({ actor: actor(4, 1), counter: 100 - i }, 90 - i));

const sibling = (of: Dot, more: Partial<Version> = {}): Sibling => ({ dot: of, version: versionOf('v', more) });
const holding = (...siblings: readonly Sibling[]): Container => ({ siblings, context: [] });
const arrival = (next: Sibling, covered: readonly Dot[] = [OLD]): Arrival => ({
  container: { siblings: [next], context: dotSetOf([next.dot, ...covered]) },
  dots: [next.dot],
});

const rarely = fc.nat(7).map((number) => number === 0);
const anyHead = fc.record({
  timestamp: fc.integer({ min: 100, max: 103 }).map(at),
  isTombstone: rarely,
  expiresMs: fc.constantFrom(undefined, undefined, 1, 2e12),
  majorityZone: fc.constantFrom(undefined, ALL_ZONES, ALL_ZONES, 'a'),
  touch: rarely.map((isTouched) => (isTouched ? { timestamp: at(200), dot: OTHER } : undefined)),
  replacedWinner: fc.option(fc.integer({ min: 99, max: 103 }), { nil: undefined }).map((rank) => {
    return rank === undefined ? undefined : { rank: at(rank), majorityZone: ALL_ZONES, dot: dot('4.1.1') };
  }),
});
const anyReceipt = fc.record({ isRetry: rarely, isGenerated: rarely, isOutOfOrder: rarely });

const anyMerge = fc
  .record({
    old: fc.option(anyHead, { nil: undefined, freq: 8 }),
    next: anyHead,
    receipts: fc.constantFrom(0, 0, 7, 8, 9, 9, 10).chain((n) => fc.array(anyReceipt, { minLength: n, maxLength: n })),
    isOrdinary: fc.boolean(),
    inherited: fc.constantFrom(0, 7, 8, 8, 8, 9),
    isKeyed: fc.boolean(),
    ...{ isUncovered: rarely, isDuplicate: rarely, isInContext: rarely, hasOther: rarely, isAhead: rarely },
    until: fc.constantFrom(NO_TIMESTAMP, LWW_FOREVER),
  })
  .map((drawn) => {
    const receipts = drawn.receipts.map((odd, i) => {
      const { isRetry = false, isGenerated = false, isOutOfOrder = false } = drawn.isOrdinary ? {} : odd;
      const of = i === 0 ? OLD : { actor: actor(4, 1), counter: 100 - i };
      return receiptOf(of, isOutOfOrder ? 95 : 90 - i, `${isGenerated ? '\0' : ''}write ${i}`, isRetry);
    });
    const inherited = [...(drawn.isKeyed ? [receiptOf(NEXT, 100)] : []), ...receipts.slice(0, drawn.inherited)];
    const siblings = [
      ...(drawn.old === undefined ? [] : [sibling(OLD, { ...drawn.old, receipts })]),
      ...(drawn.hasOther ? [sibling(OTHER)] : []),
    ];
    const covered = [...(drawn.isUncovered ? [] : [OLD]), ...(drawn.isAhead ? [dot('4.1.200')] : [])];
    return {
      mine: { siblings, context: drawn.isInContext ? dotSetOf([NEXT]) : drawn.isAhead ? dots('4.1.300') : [] },
      theirs: arrival(sibling(NEXT, { ...drawn.next, receipts: inherited }), covered),
      facts: factsWith(dotSetOf([OLD, OTHER, ...(drawn.isDuplicate ? [NEXT] : [])]), drawn.until),
    };
  });

describe('a write that replaces all of a key', () => {
  it('leaves what the steps of the merge leave, whatever the key holds (one-merge)', () => {
    const uses = { with: 0, without: 0, ofReceipts: 0 };
    const property = fc.property(anyMerge, ({ mine, theirs, facts }) => {
      // It throws if the results differ.
      reconcile(mine, theirs, facts);
      const isUsed = replacesWhole(mine, theirs, facts.causalClock);
      uses[isUsed ? 'with' : 'without']++;
      if (isUsed && (mine.siblings[0]?.version.length ?? 0) > 100) uses.ofReceipts++;
    });
    fc.assert(property, { numRuns: runs(4000) });
    expect(Math.min(...Object.values(uses))).toBeGreaterThan(50);
  });

  const checked = (time: number, more: Partial<Version> = {}) => ({
    timestamp: at(time),
    majorityZone: ALL_ZONES,
    ...more,
  });
  const full = [receiptOf(OLD, 100), ...history(8)];

  it.each([
    ['a new key', holding(), sibling(NEXT)],
    ['a value', holding(sibling(OLD, checked(100))), sibling(NEXT, checked(101))],
    [
      'a value, by a tombstone',
      holding(sibling(OLD, checked(100))),
      sibling(NEXT, checked(101, { isTombstone: true })),
    ],
    ['a tombstone', holding(sibling(OLD, checked(100, { isTombstone: true }))), sibling(NEXT, checked(101))],
    [
      'a value with all receipts that a key keeps',
      holding(sibling(OLD, { receipts: full })),
      sibling(NEXT, { receipts: [receiptOf(NEXT, 101), ...full.slice(0, 8)] }),
    ],
  ])('takes the shortcut for %s', (_, mine, next) => {
    expect(replacesWhole(mine, arrival(next), dotSetOf([OLD]))).toBe(true);
  });

  it('does not bring a deleted value back when a hint delivers it again (no-resurrection)', () => {
    expect(
      reconcile(holding(), arrival(sibling(NEXT)), factsWith(dotSetOf([OLD, NEXT]))).change.stored.siblings,
    ).toEqual([]);
  });
});
