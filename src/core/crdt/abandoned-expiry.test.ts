import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { add, increment, type OperationOptions, TypedCopy } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { dotsOf } from '../causality/container.ts';
import { NO_TIMESTAMP } from '../causality/timestamp.ts';
import { visible } from '../reduction/reduction.ts';
import type { CrdtType } from '../versions/version.ts';
import { visibleUntilMs } from './crdt-kind.ts';
import { coverable, decodeEntries } from './entries.ts';
import { mergedValues } from './merged-value.ts';

const NEVER = Number.POSITIVE_INFINITY;
const [SOON, RECEIPTS_END_MS, LATER] = [10_000, 600_000, 3_600_000];

const threeOwners = () => [new TypedCopy(actor(1)), new TypedCopy(actor(2)), new TypedCopy(actor(3))] as const;

function deleteAt(copy: TypedCopy): void {
  const deleted = { siblings: [], context: coverable(dotsOf(copy.copy.stored()), copy.siblings) };
  copy.take({ change: deleted, whole: deleted, dots: [] });
}

function merge(copies: readonly TypedCopy[]): void {
  for (const to of copies) for (const from of copies) if (from !== to) to.takeAllFrom(from);
}

/** As listings and reads report it. */
function expiryAt({ siblings, nowMs }: TypedCopy): number {
  const [value] = mergedValues(visible(siblings, NO_TIMESTAMP, nowMs));
  expect(value?.expiresMs ?? NEVER).toBe(visibleUntilMs(siblings));
  return visibleUntilMs(siblings);
}

describe.each<CrdtType>(['counter', 'set', 'map'])('the expiry of a %s (attempts-end-together)', (type) => {
  let nowMs = 0;
  const keyed = (fingerprint: number, expiresMs: number, describesPredecessors = true): OperationOptions => ({
    expiresMs,
    receipt: { fingerprint, digest: 0, expiresMs: RECEIPTS_END_MS, standing: 'checked', describesPredecessors },
  });

  /** Applies the update with this number at each of the copies, a millisecond apart. */
  function update(copies: readonly TypedCopy[], number: number, options: OperationOptions = {}): void {
    const step = type === 'set' ? add(String(number)) : increment(number, type === 'map' ? 'visits' : '');
    for (const copy of copies) {
      copy.nowMs = ++nowMs;
      copy.operate({ type, steps: [step] }, options);
    }
  }
  const start = () => {
    nowMs = 0;
    return threeOwners();
  };
  const only = (number: number) => ({ counter: number, set: [String(number)], map: { visits: number } })[type];

  it('ends with a delete, although two owners have abandoned attempts of two operations', () => {
    const [one, two, three] = start();
    update([one, three], 1, keyed(1, SOON));
    update([two, three], 2, keyed(2, SOON));
    deleteAt(three);
    update([three], 7);
    merge([three, one, two]);
    expect([one.value, expiryAt(one)]).toEqual([only(7), NEVER]);
  });

  it('is that of the next value if this has one', () => {
    const [one, two] = start();
    update([one, two], 1, keyed(1, SOON));
    deleteAt(two);
    update([two], 3, { expiresMs: LATER });
    update([two], 4);
    merge([one, two]);
    expect(expiryAt(one)).toBe(LATER);
  });

  it('passes to the next value if the receipts are from before folder format 10', () => {
    const [one, two] = start();
    update([one, two], 1, keyed(1, SOON, false));
    deleteAt(two);
    update([two], 7);
    merge([one, two]);
    expect(expiryAt(one)).toBe(SOON);
  });

  it.each([
    ['before', true],
    ['after', false],
  ])('stays ended if the next value begins %s the receipts go', (_, isEarly) => {
    const [one, two] = start();
    update([one, two], 1, keyed(1, LATER));
    deleteAt(two);
    if (isEarly) update([two], 7);
    merge([one, two]);
    one.nowMs = RECEIPTS_END_MS;
    one.dropExpired();
    expect([one.deleteHidden(() => false), one.deleteHidden(), one.deleteHidden()]).toEqual([false, true, false]);
    one.dropExpired();
    if (!isEarly) update([one], 7);
    merge([two, one]);
    expect([two.value, expiryAt(two)]).toEqual([only(7), NEVER]);
    // Those of a duplicate that is still in a sum stay.
    if (type === 'set' || !isEarly) expect(decodeEntries(two.siblings).receipts).toEqual([]);
  });

  it('is never lifted without a delete, in whatever order owners apply the attempts', () => {
    const owner = fc.constantFrom(0, 1, 2) as fc.Arbitrary<0 | 1 | 2>;
    const event = fc.record({ at: owner, from: fc.option(owner, { freq: 2 }), number: fc.integer({ min: 1, max: 4 }) });
    fc.assert(
      fc.property(fc.array(event, { maxLength: 12 }), (events) => {
        const copies = start();
        update([copies[0]], 1, keyed(1, SOON));
        for (const { at, from, number } of events) {
          if (from !== null) copies[at].takeAllFrom(copies[from]);
          if (copies[at].receiptOf(number) === undefined) update([copies[at]], number, keyed(number, SOON));
        }
        update([copies[0]], 7);
        merge(copies);
        expect(expiryAt(copies[0])).toBe(SOON);
      }),
      { numRuns: runs(200) },
    );
  });

  it('stays if two owners apply two operations in opposite orders', () => {
    const [one, two] = start();
    update([one], 1, keyed(1, SOON));
    update([two, one], 2, keyed(2, SOON));
    update([two], 1, keyed(1, SOON));
    update([two], 7);
    merge([one, two]);
    expect(expiryAt(one)).toBe(SOON);
  });
});

describe('members that two attempts with a ttl have added', () => {
  const attempt = (copy: TypedCopy, fingerprint: number, standing: 'checked' | 'unchecked') => {
    const receipt = { fingerprint, digest: 0, expiresMs: RECEIPTS_END_MS, standing, describesPredecessors: true };
    copy.operate({ type: 'set', steps: [add('tea')] }, { expiresMs: LATER, receipt });
  };

  it('still expire if they return to a deleted key, until the next value begins', () => {
    const [one, two] = threeOwners();
    for (const copy of [one, two]) attempt(copy, 1, 'unchecked');
    deleteAt(two);
    merge([one, two]);
    one.nowMs = RECEIPTS_END_MS;
    expect(one.deleteHidden()).toBe(false);
    one.dropExpired();
    expect([one.value, expiryAt(one)]).toEqual([['tea'], LATER]);
    one.operate({ type: 'set', steps: [add('milk')] });
    expect([one.value, expiryAt(one)]).toEqual([['milk', 'tea'], NEVER]);
  });

  it('still expire if each of two operations has replaced an attempt of the other', () => {
    const [one, two] = threeOwners();
    for (const fingerprint of [1, 2]) attempt(one, fingerprint, 'checked');
    for (const fingerprint of [2, 1]) attempt(two, fingerprint, 'checked');
    two.operate({ type: 'set', steps: [add('milk')] });
    merge([one, two]);
    expect([one.value, expiryAt(one)]).toEqual([['milk', 'tea'], LATER]);
  });
});
