import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyDot, bytesOf, dot, versionOf } from '../../../test/support/causality.ts';
import { formatDot } from '../causality/dot.ts';
import { inOrder, type Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../causality/timestamp.ts';
import { encodeEntry } from '../crdt/entries.ts';
import { receiptWith } from '../idempotency/receipts.ts';
import { LWW_FOREVER } from '../versions/kind.ts';
import { EncodedReceipt } from '../versions/receipt.ts';
import type { Version } from '../versions/version.ts';
import { permanent, reduce, visible, withoutExpired } from './reduction.ts';

const timestamp = (at: number): Timestamp => at as Timestamp;
const sibling = (at: string, more: Partial<Version> = {}): Sibling => ({ dot: dot(at), version: versionOf(at, more) });
/** Of release 0.1.0: format, stamp in ms, no content type, no metadata. */
const unordered = (at: string, ms: number): Sibling => ({
  dot: dot(at),
  version: Uint8Array.from([1, ms, 0, 0, ...bytesOf(at)]),
});
const names = (siblings: readonly Sibling[]): string[] => siblings.map((one) => formatDot(one.dot));
const receipt = (idempotencyKey: string, at: string) =>
  EncodedReceipt.of({
    idempotencyKey,
    tag: 1,
    dot: dot(at),
    timestamp: NO_TIMESTAMP,
  });

const anySiblings = fc
  .uniqueArray(fc.record({ dot: anyDot, at: fc.integer({ min: 1, max: 6 }) }), {
    selector: (one) => formatDot(one.dot),
    minLength: 1,
    maxLength: 6,
  })
  .map((all) =>
    inOrder(all.map((one) => ({ dot: one.dot, version: versionOf('v', { timestamp: timestamp(one.at) }) }))),
  );

describe('where the last write wins', () => {
  it('one sibling stays, the same in whatever order they come', () => {
    fc.assert(
      fc.property(anySiblings, fc.nat({ max: 5 }), (siblings, split) => {
        const whole = reduce(siblings, LWW_FOREVER);
        const [some, others] = [siblings.slice(0, split), siblings.slice(split)].map((part) =>
          reduce(part, LWW_FOREVER),
        );
        expect(whole).toHaveLength(1);
        expect(reduce(inOrder([...(some ?? []), ...(others ?? [])]), LWW_FOREVER)).toEqual(whole);
      }),
    );
  });

  it('a write that has lost is known again for ten minutes, unless a later one knows of it', () => {
    const lost = sibling('1.1.1', { timestamp: timestampAt(1), receipts: [receipt('k', '1.1.1')] });
    const last = sibling('2.1.1', { timestamp: timestampAt(2) });
    const both = reduce([lost, last], LWW_FOREVER);
    expect(reduce(both, LWW_FOREVER)).toBe(both);
    expect([receiptWith(both, 'k')?.dot, visible(both, LWW_FOREVER, 3), permanent(both)]).toEqual([
      lost.dot,
      [last],
      [last],
    ]);
    expect(withoutExpired(both, LWW_FOREVER, 600_001, () => true).siblings).toEqual([last]);
    const aware = sibling('3.1.1', { timestamp: timestampAt(3), receipts: [receipt('k', '1.1.1')] });
    expect(reduce([...both, aware], LWW_FOREVER)).toEqual([aware]);
  });

  it('versions whose stamps may contradict causality stay, and the reader still gets one value', () => {
    const siblings = [unordered('1.1.1', 9), sibling('2.1.1', { timestamp: timestamp(20_000) }), unordered('3.1.1', 3)];
    expect(names(reduce(siblings, LWW_FOREVER))).toEqual(['1.1.1', '2.1.1', '3.1.1']);
    expect(names(visible(siblings, LWW_FOREVER, 0))).toEqual(['2.1.1']);
  });

  it('a later delete hides what is older, and nothing comes back when a later value expires', () => {
    const [old, gone] = [sibling('1.1.1'), sibling('2.1.1', { timestamp: timestamp(9999), isTombstone: true })];
    expect(visible([old, gone], LWW_FOREVER, 0)).toEqual([]);
    const brief = sibling('2.1.1', { timestamp: timestamp(9999), expiresMs: 50 });
    expect(names(visible([old, brief], LWW_FOREVER, 49))).toEqual(['2.1.1']);
    expect(visible([old, brief], LWW_FOREVER, 50)).toEqual([]);
  });

  it('the versions of that time go on losing after the bucket has changed back, later ones do not', () => {
    const siblings = [5, 8, 20, 21].map((at) => sibling(`1.1.${at}`, { timestamp: timestamp(at) }));
    expect(names(reduce(siblings, timestamp(10)))).toEqual(['1.1.8', '1.1.20', '1.1.21']);
    expect(reduce(siblings, NO_TIMESTAMP)).toBe(siblings);
  });
});

describe('a write that a client has sent twice', () => {
  const first = sibling('1.1.1', { timestamp: timestamp(1), receipts: [receipt('k', '1.1.1')] });
  const again = sibling('2.1.1', { timestamp: timestamp(5), receipts: [receipt('k', '2.1.1')] });

  it('is one value, be it that two owners have carried it out', () => {
    expect(names(visible([first, again], NO_TIMESTAMP, 0))).toEqual(['2.1.1']);
  });

  it('does not come back after its delete, from an owner that was away for longer than receipts live', () => {
    const deleted = sibling('3.1.1', {
      ...{ timestamp: timestamp(7), isTombstone: true, expiresMs: 600_000, receipts: [receipt('k', '2.1.1')] },
    });
    const left = withoutExpired([deleted], NO_TIMESTAMP, 9_000_000, () => false).siblings;
    expect(visible(reduce([first, ...left], NO_TIMESTAMP), NO_TIMESTAMP, 9_000_000)).toEqual([]);
    expect(withoutExpired(left, NO_TIMESTAMP, 9_000_000, () => true).siblings).toEqual([]);
  });

  it('does not come back beside a later write that has replaced it', () => {
    const later = sibling('3.1.1', { timestamp: timestamp(7), receipts: [receipt('k', '1.1.1')] });
    expect(names(visible([again, later], NO_TIMESTAMP, 0))).toEqual(['3.1.1']);
    const other = sibling('3.1.2', { timestamp: timestamp(7), receipts: [receipt('other', '1.1.1')] });
    expect(names(visible([again, other], NO_TIMESTAMP, 0))).toEqual(['2.1.1', '3.1.2']);
  });
});

describe('siblings of several kinds', () => {
  const value = sibling('1.1.1', { timestamp: timestamp(1), expiresMs: 100 });
  const member = encodeEntry(
    'set',
    { kind: 'member', field: '', member: 'm' },
    { timestamp: timestamp(9), expiresMs: undefined, sinceMs: undefined },
  );
  const part: Sibling = { dot: dot('2.1.1'), version: member };

  it('do not lose to each other, and end by themselves', () => {
    const both = [value, part];
    expect(reduce(both, LWW_FOREVER)).toBe(both);
    expect([99, 100].map((nowMs) => names(visible(both, LWW_FOREVER, nowMs)))).toEqual([['1.1.1', '2.1.1'], ['2.1.1']]);
    expect(permanent(both)).toEqual([part]);
    expect(withoutExpired(both, NO_TIMESTAMP, 100, () => true)).toEqual({
      siblings: [part],
      blockedSinceMs: undefined,
    });
  });

  it('lose to what was agreed on, but for parts', () => {
    const [linearizable, earlier] = [7, 6].map((at) =>
      sibling(`3.1.${at}`, { timestamp: timestamp(at), written: timestamp(at) }),
    );
    const later = sibling('4.1.1', { timestamp: timestamp(8) });
    expect(
      names(
        reduce(
          [value, part, earlier, linearizable, later].flatMap((one) => one ?? []),
          NO_TIMESTAMP,
        ),
      ),
    ).toEqual(['2.1.1', '3.1.7']);
  });
});

describe('what is over', () => {
  const never = () => false;
  const brief = sibling('1.1.1', { timestamp: timestamp(5), expiresMs: 100 });
  const permanentOne = sibling('1.1.2', { timestamp: timestamp(4) });

  it('is dropped at its time, and not before', () => {
    expect(withoutExpired([brief, permanentOne], NO_TIMESTAMP, 99, never)).toEqual({
      siblings: [brief, permanentOne],
      blockedSinceMs: undefined,
    });
    expect(withoutExpired([brief, permanentOne], NO_TIMESTAMP, 100, never)).toEqual({
      siblings: [permanentOne],
      blockedSinceMs: undefined,
    });
  });

  it('leaves a trace without its value where the last write wins, until no older write can come', () => {
    const { siblings, blockedSinceMs } = withoutExpired([brief], LWW_FOREVER, 130, never);
    expect(blockedSinceMs).toBe(100);
    expect(Buffer.from(siblings[0]?.version ?? []).toString()).not.toContain('1.1.1');
    expect(visible(siblings, LWW_FOREVER, 100)).toEqual([]);
    expect(reduce([...siblings, permanentOne], LWW_FOREVER)).toEqual(siblings);
    expect(withoutExpired(siblings, LWW_FOREVER, 100, () => true)).toEqual({ siblings: [], blockedSinceMs: undefined });
  });

  it('is dropped at once if it has no stamp, like the delete that takes a duplicate back', () => {
    const removed = sibling('1.1.3', { timestamp: NO_TIMESTAMP, isTombstone: true });
    for (const lwwUntil of [NO_TIMESTAMP, LWW_FOREVER])
      expect(withoutExpired([removed, permanentOne], lwwUntil, 130, never)).toEqual({ siblings: [permanentOne] });
  });

  it('stays as long as it hides an older value that only a later write may remove', () => {
    const old = unordered('1.1.1', 1);
    const removed = sibling('2.1.1', { timestamp: timestamp(9999), isTombstone: true });
    const { siblings, blockedSinceMs } = withoutExpired([old, removed], LWW_FOREVER, 0, () => true);
    expect([visible(siblings, LWW_FOREVER, 0), blockedSinceMs]).toEqual([[], undefined]);
    const expired = withoutExpired([old, { ...brief, ...removed }], LWW_FOREVER, 100, () => true);
    expect(visible(expired.siblings, LWW_FOREVER, 100)).toEqual([]);
  });

  it('does not count when owners compare their contents', () => {
    const removed = sibling('1.1.3', { timestamp: timestamp(9), isTombstone: true });
    expect(permanent([brief, permanentOne, removed])).toEqual([permanentOne]);
    expect(permanent([brief])).toEqual([]);
  });
});
