import { describe, expect, it } from 'vitest';
import { ballot, put, remove, versionBy } from '../../../../test/support/paxos.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { timestampAt } from '../../../core/causality/timestamp.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import { GENERATED_PREFIX } from '../../../core/versions/receipt.ts';
import { decodeVersion, headOf } from '../../../core/versions/version.ts';
import { receiptsIn } from './linearizable-receipts.ts';
import { type LinearizableWrite, receiptOf, reproposedVersion, verdictOn, writeDotOf } from './linearizable-write.ts';

const first = versionBy(put('a'), ballot(1));
const second = versionBy(put('b'), ballot(2), first);
const deleted = versionBy(remove('d'), ballot(3), second);
const short = versionBy(put('s', { ttlMs: 10 }), ballot(1));
const again = (current: Sibling | undefined, nowMs = 0): Sibling => {
  const by = ballot(9, 2);
  return { dot: { actor: by.actor, counter: 9 }, version: reproposedVersion(current, by, nowMs) };
};

const verdict = (write: LinearizableWrite, current: Sibling | undefined, nowMs: number) =>
  verdictOn(write, current, nowMs, receiptOf(current, write));

describe('the verdict', () => {
  const judged = (condition: LinearizableWrite['condition'], current: Sibling | undefined, nowMs = 0) =>
    verdict(put('new', { condition }), current, nowMs);

  it('is that of the condition', () => {
    expect(judged({ kind: 'absent' }, undefined)).toBe('change');
    expect(judged({ kind: 'absent' }, deleted)).toBe('change');
    expect(judged({ kind: 'absent' }, first)).toBe('unmet');
    expect(judged({ kind: 'present' }, first)).toBe('change');
    expect(judged({ kind: 'present' }, deleted)).toBe('unmet');
    expect(judged({ kind: 'written-by', dots: [writeDotOf(second)] }, second)).toBe('change');
    expect(judged({ kind: 'written-by', dots: [writeDotOf(first)] }, second)).toBe('unmet');
    expect(judged(undefined, undefined)).toBe('change');
  });

  it('knows a write that comes again, whatever followed it', () => {
    const create = put('a', { condition: { kind: 'absent' } });
    expect(verdict(create, second, 0)).toBe('repeated');
    expect(verdict(create, deleted, 0)).toBe('repeated');
    expect(verdict({ ...create, tag: 2 }, first, 0)).toBe('mismatch');
  });

  it('counts an expired value as none, and finds nothing to delete there', () => {
    expect(judged({ kind: 'absent' }, short, 9)).toBe('unmet');
    expect(judged({ kind: 'absent' }, short, 10)).toBe('change');
    expect(verdict(remove(`${GENERATED_PREFIX}x`), short, 10)).toBe('unneeded');
    expect(verdict(remove(`${GENERATED_PREFIX}x`), short, 9)).toBe('change');
  });

  it('stores a delete that its client may retry, even if there is nothing to delete', () => {
    expect(verdict(remove('x'), short, 10)).toBe('change');
  });
});

it('gives each write a greater origin than the one before, also while ballots fall behind the clock', () => {
  const early = versionBy(put('a'), ballot(1), undefined, 7);
  const next = versionBy(put('b'), ballot(2), early, 7);
  expect(headOf(early.version).written).toBe(timestampAt(7));
  expect(headOf(next.version).written).toBe(timestampAt(7) + 1);
});

describe('a delete is remembered', () => {
  const MINUTE = 60_000;
  /** A key with `count` writes, one each second, of which the first ones came with an `Idempotency-Key`. */
  const written = (count: number, named: number): Sibling | undefined => {
    let current: Sibling | undefined;
    for (let i = 1; i <= count; i++) {
      const idempotencyKey = i <= named ? `a${i}` : `${GENERATED_PREFIX}${i}`;
      current = versionBy(put('', { idempotencyKey }), ballot(timestampAt(1000 * i)), current, 1000 * i);
    }
    return current;
  };
  const lifeMs = (before: Sibling | undefined, nowMs: number, idempotencyKey = `${GENERATED_PREFIX}d`): number => {
    const one = { ...remove(''), idempotencyKey };
    return (headOf(versionBy(one, ballot(timestampAt(nowMs)), before, nowMs).version).expiresMs ?? 0) - nowMs;
  };

  it('for longer than any request, if no client can repeat what led to it', () => {
    for (const count of [0, 1, 8]) expect(lifeMs(written(count, 0), 10_000)).toBeGreaterThan(MINUTE);
    expect(lifeMs(written(8, 0), 10_000)).toBeLessThan(1.2 * MINUTE);
  });

  it('for as long as a client may repeat a write that had a name', () => {
    expect(lifeMs(undefined, 1, 'a')).toBe(RECEIPTS_MS);
    expect(lifeMs(written(3, 1), 3000)).toBe(RECEIPTS_MS);
    expect(lifeMs(written(3, 1), 60 * MINUTE)).toBe(RECEIPTS_MS);
  });

  it('until then also if the key does not know any more whether it had such a write', () => {
    const busy = written(20, 1);
    const knownMs = 8 * 1000;
    expect(lifeMs(busy, 20_000)).toBe(RECEIPTS_MS - knownMs);
    // The clock has fractions of a ms.
    expect(lifeMs(busy, 20_000.5)).toBe(RECEIPTS_MS - knownMs - 0.5);
    expect(lifeMs(busy, 60 * MINUTE)).toBeLessThan(1.2 * MINUTE);
  });
});

describe('a version that is agreed on again', () => {
  it('has another ballot, and the same name and content', () => {
    const copy = again(second);
    expect(headOf(copy.version)).toMatchObject({ timestamp: 9, written: 2 });
    expect(writeDotOf(copy)).toEqual(writeDotOf(second));
    expect(Buffer.from(decodeVersion(copy.version).value).toString()).toBe('b');
  });

  it('is a delete if there was nothing, or the value has expired', () => {
    expect(headOf(again(undefined).version)).toMatchObject({ isTombstone: true, receipts: [] });
    const ended = again(short, 10);
    expect(headOf(ended.version)).toMatchObject({ isTombstone: true, expiresMs: RECEIPTS_MS + 10 });
    expect(receiptsIn(ended)).toEqual(receiptsIn(short));
  });
});
