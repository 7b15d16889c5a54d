import { describe, expect, it } from 'vitest';
import { actor, floor } from '../../../test/support/causality.ts';
import { add, increment, remove, TypedCopy } from '../../../test/support/crdts.ts';
import { repairSiblings } from '../causality/anti-entropy.ts';
import { dotSetOf } from '../causality/dot-set.ts';
import { isReceiptPage } from '../versions/encoded-version.ts';
import { openCrdtEntry } from '../versions/version.ts';
import { mergedValues } from './merged-value.ts';
import type { Step } from './operation.ts';
import { fieldHash } from './receipt-list.ts';
import { withoutSupersededSums } from './sums.ts';

const MAX = Number.MAX_SAFE_INTEGER;
const KEYED = { receipt: { fingerprint: 1, digest: 0, expiresMs: 1000 } };

describe('an increment', () => {
  it('begins at 0 where the same operation removes the counter', () => {
    const copy = new TypedCopy(actor(1, 1));
    copy.operate({ type: 'map', steps: [increment(5, 'visits')] });
    copy.operate({ type: 'map', steps: [remove(undefined, 'visits'), increment(1, 'visits')] });
    expect(copy.value).toEqual({ visits: 1 });
  });

  it('fits wherever the total does, whatever one node has added to it', () => {
    const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
    two.take(one.operate({ type: 'counter', steps: [increment(MAX)] }));
    one.take(two.operate({ type: 'counter', steps: [increment(-MAX)] }));
    one.operate({ type: 'counter', steps: [increment(MAX)] });
    expect(one.value).toBe(MAX);
  });

  it('leaves no sum between two that go into one: a repair of damage would take it for contained in that (compare-content)', () => {
    const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
    const count = (by: number) => two.take(one.operate({ type: 'counter', steps: [increment(by)] }));
    for (let i = 0; i < 2; i++) {
      count(MAX);
      one.take(two.operate({ type: 'counter', steps: [increment(-MAX)] }));
    }
    count(1);
    count(-5);
    expect(one.value).toBe(-4);
    expect(withoutSupersededSums(one.siblings)).toBe(one.siblings);
  });

  it('counts from 0 once the value has expired', () => {
    const copy = new TypedCopy(actor(1, 1));
    copy.operate({ type: 'counter', steps: [increment(MAX)] }, { expiresMs: 10 });
    copy.nowMs = 10;
    copy.operate({ type: 'counter', steps: [increment(1)] });
    expect(copy.value).toBe(1);
  });
});

describe('two counters of a map whose names have the same hash', () => {
  const both = { type: 'map', steps: [increment(5, 'costarring'), increment(7, 'liquid')] } as const;

  it.each([
    ['costarring', { liquid: 7 }],
    ['liquid', { costarring: 5 }],
  ])('are removed one by one, even if one operation has begun both: %s', (field, left) => {
    expect(fieldHash('costarring')).toBe(fieldHash('liquid'));
    const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
    two.take(one.operate(both));
    one.take(two.operate({ type: 'map', steps: [remove(undefined, field)] }, two.read()));
    expect([one.value, two.value]).toEqual([left, left]);
  });

  it.each([
    ['one', [increment(1, 'liquid')], { costarring: 5, liquid: 8 }],
    ['the other', [increment(1, 'costarring')], { costarring: 6, liquid: 7 }],
    ['both', both.steps, { costarring: 10, liquid: 14 }],
  ])('count an increment of %s once, if two owners apply it', (_, steps, value) => {
    const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
    one.take(two.operate(both));
    const sent = one.operate({ type: 'map', steps }, KEYED);
    one.take(two.operate({ type: 'map', steps }, KEYED));
    two.take(sent);
    expect([one.value, two.value]).toEqual([value, value]);
  });

  it('are removed one by one at an owner that has yet to hear of them', () => {
    const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
    const sent = one.operate(both);
    const read = one.read();
    const grown = one.operate(both);
    one.take(two.operate({ type: 'map', steps: [remove(undefined, 'liquid')] }, read));
    for (const late of [sent, grown]) two.take(late);
    const left = { costarring: 10, liquid: 7 };
    expect([one.value, two.value]).toEqual([left, left]);
  });

  it('both survive a repair of damage (compare-content)', () => {
    const copy = new TypedCopy(actor(1, 1));
    copy.operate(both);
    copy.operate(both);
    expect(withoutSupersededSums(copy.siblings)).toEqual(copy.siblings);
  });
});

describe('receipts of 0.5.0', () => {
  const count = { type: 'counter', steps: [increment(5)] } as const;
  const pagesOf = (copy: TypedCopy) =>
    copy.siblings
      .filter(({ version }) => isReceiptPage(version))
      .map(({ version }) => openCrdtEntry(version).value.rest());

  it('have the released encoding in these tests', () => {
    const copy = new TypedCopy(actor(1, 1));
    copy.operate(count, { ...KEYED, hasLegacyReceipts: true });
    // Fingerprint 1, counter 1, amount 5, digest 0, the hash of '', and one dot.
    const released = ['000000000000f03f', '000000000000f03f', '0000000000001440', '00000000', 'c59d1c81', '01000000'];
    expect(pagesOf(copy).map((page) => Buffer.from(page).toString('hex'))).toEqual([released.join('')]);
  });

  it.each([false, true])('reveal a duplicate (whose receipt is of 0.5.0 too: %s)', (hasLegacyReceipts) => {
    const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
    one.operate(count, { ...KEYED, hasLegacyReceipts: true });
    one.take(two.operate(count, { ...KEYED, hasLegacyReceipts }));
    expect(one.value).toBe(5);
    one.operate(count, { ...KEYED, receipt: { ...KEYED.receipt, fingerprint: 2 } });
    expect([one.value, one.receiptOf(1)?.counter, one.receiptOf(2)?.counter]).toEqual([10, 1, 3]);
  });
});

it('a value from which a removal has taken something has other dots than before: ETags are made of them', () => {
  const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
  const dots = () => mergedValues(one.siblings).flatMap((value) => value.dots);
  two.take(one.operate({ type: 'counter', steps: [increment(3)] }));
  one.operate({ type: 'counter', steps: [increment(1)] });
  const before = dots();
  one.take(two.operate({ type: 'counter', steps: [remove(undefined)] }));
  expect(one.value).toBe(1);
  expect(dots()).not.toEqual(before);
});

it('a removal that waits takes away its own member or field, and none with a similar name', () => {
  const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
  const fields = ['a', '', '1:ab', ':a'];
  const sent = one.operate({ type: 'map', steps: fields.flatMap((field) => [add('b', field), add('', field)]) });
  const { context } = one.copy.filled();
  two.operate({ type: 'map', steps: [remove('b', 'a'), remove(undefined, '')] }, { context });
  two.take(sent);
  expect(two.value).toEqual({ a: [''], '1:ab': ['', 'b'], ':a': ['', 'b'] });
});

it('a counter does not grow when an owner whose disk has gone back to an earlier state is mended (compare-content)', () => {
  const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
  const count = (fingerprint: number) =>
    one.operate({ type: 'counter', steps: [increment(1)] }, { receipt: { fingerprint, digest: 0, expiresMs: 1000 } });
  two.take(count(1));
  const earlier = two.copy.stored();
  two.take(count(2));
  two.copy.keep(earlier, two.copy.causalClock);
  const shared = two.copy.causalClock;
  const copies = [one, two].map(({ copy }) => copy.stored());
  for (const [i, copy] of [one, two].entries()) {
    const mended = repairSiblings(copies[i] ?? earlier, copies[1 - i] ?? earlier, shared);
    copy.copy.keep({ ...mended, siblings: withoutSupersededSums(mended.siblings) }, shared);
    expect(copy.value).toBe(2);
  }
  expect(one.siblings.map(({ dot }) => dot)).toEqual(two.siblings.map(({ dot }) => dot));
});

it('an increment is in none of the sums that its actor began before or after', () => {
  const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
  const once = { receipt: { fingerprint: 1, digest: 0, expiresMs: 1000 } };
  one.operate({ type: 'counter', steps: [increment(5)] });
  const { dots } = one.operate({ type: 'counter', steps: [increment(7)] }, { ...once, continues: () => false });
  const again = two.operate({ type: 'counter', steps: [increment(7)] }, once);
  one.take(again);
  expect(one.value).toBe(12);
  one.operate({ type: 'counter', steps: [remove(undefined)] }, { context: dotSetOf([...dots, ...again.dots]) });
  expect(one.value).toBe(5);
});

it('the last part of an expired value stays, also if it has sums of earlier starts: it says that the others are over', () => {
  const copy = new TypedCopy(actor(1, 1));
  copy.operate({ type: 'counter', steps: [increment(1)] }, { expiresMs: 10 });
  copy.actor = actor(1, 2);
  copy.takeClock(floor(1, 1));
  const { dots } = copy.operate({ type: 'counter', steps: [increment(1)] }, { expiresMs: 10 });
  copy.nowMs = 100_000;
  copy.operate({ type: 'counter', steps: [increment(5)] }, { continues: () => false });
  expect([copy.value, dots.every((dot) => copy.has(dot))]).toEqual([5, true]);
});

it('a removal does not end a value earlier than the last write has said', () => {
  const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
  const change = (nowMs: number, step: Step, expiresMs?: number) => {
    one.nowMs = two.nowMs = nowMs;
    two.take(one.operate({ type: 'set', steps: [step] }, { expiresMs }));
    expect(two.value).toEqual(one.value);
    return one.value;
  };
  change(1, add('milk'), 30);
  change(1, add('tea'), 30);
  change(29, add('eggs'), 59);
  expect(change(31, remove('eggs'))).toEqual(['milk', 'tea']);
  expect(change(58, remove('tea'), 88)).toEqual(['milk']);
  expect(change(87, remove('none'))).toEqual(['milk']);
  one.nowMs = 88;
  expect(one.value).toBeUndefined();
  one.nowMs = 87;
  expect(change(87, remove('milk'))).toBeUndefined();
  one.nowMs = 88;
  one.dropExpired();
  expect(one.siblings).toEqual([]);
});

it('nor does a removal whose coordinator has none of the value', () => {
  const [one, two] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
  one.operate({ type: 'set', steps: [add('milk')] }, { expiresMs: 30 });
  one.operate({ type: 'set', steps: [add('eggs')] }, { expiresMs: 59 });
  const { context } = one.copy.filled();
  one.take(two.operate({ type: 'set', steps: [remove('eggs')] }, { context, expiresMs: 61 }));
  expect(two.value).toBeUndefined();
  one.nowMs = 31;
  expect(one.value).toEqual(['milk']);
});
