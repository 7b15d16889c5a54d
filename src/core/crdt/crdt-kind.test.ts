import { describe, expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { add, increment, TypedCopy } from '../../../test/support/crdts.ts';
import { visibleEntries } from './crdt-kind.ts';
import { decodeEntries } from './entries.ts';
import { mergedValues } from './merged-value.ts';

const LIFE_MS = 600_000;
const by = (amount: number) => ({ type: 'counter', steps: [increment(amount)] }) as const;

describe('receipts that have expired', () => {
  const receiptFor = (copy: TypedCopy, fingerprint: number) => ({
    receipt: { fingerprint, digest: 1, expiresMs: copy.nowMs + LIFE_MS },
  });
  const count = (copy: TypedCopy): number =>
    decodeEntries(copy.siblings).receipts.reduce((all, { list }) => all + list.length, 0);

  it('stay while an owner is away that may have carried out the same operation', () => {
    const [away, current] = [new TypedCopy(actor(1)), new TypedCopy(actor(2))];
    away.operate(by(1), receiptFor(away, 7));
    current.operate(by(1), receiptFor(current, 7));
    for (const copy of [away, current]) {
      copy.nowMs = 10 * LIFE_MS;
      copy.dropExpired(() => false);
    }
    for (const [copy, other] of [
      [away, current],
      [current, away],
    ] as const) {
      copy.takeAllFrom(other);
      copy.dropExpired();
      expect(copy.value).toBe(1);
    }
  });

  it('all stay, however long the owner is away', () => {
    const copy = new TypedCopy(actor(1));
    const everyMs = LIFE_MS / 200;
    for (let i = 0; i < 4000; i++) {
      copy.nowMs += everyMs;
      copy.operate(by(1), receiptFor(copy, i));
      if (i % 50 === 0) copy.dropExpired(() => false);
    }
    expect(count(copy)).toBe(4000);
    copy.dropExpired();
    expect(count(copy)).toBeLessThan(200 + 128 + 50);
  });
});

it('gives a value the same dots, and so the same ETag, before and after an expired value is dropped', () => {
  const copy = new TypedCopy(actor(1));
  copy.operate({ type: 'set', steps: [add('expired')] }, { expiresMs: 1000 });
  for (const writer of [3, 2]) {
    copy.nowMs += 2000;
    copy.actor = actor(writer);
    copy.operate({ type: 'set', steps: [add(`from ${writer}`)] });
  }
  const dots = () => mergedValues(visibleEntries(copy.siblings, copy.nowMs)).flatMap((value) => value.dots);
  const before = dots();
  expect(copy.siblings).toHaveLength(5);
  copy.dropExpired();
  expect(copy.siblings).toHaveLength(3);
  expect(dots()).toEqual(before);
});
