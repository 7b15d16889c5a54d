import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { add, increment, type OperationOptions, TypedCopy } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { NO_TIMESTAMP, timestampAt, timestampMs } from '../causality/timestamp.ts';
import { outline } from '../reduction/outline.ts';
import { visible } from '../reduction/reduction.ts';
import { TIMEOUT_MS_MAX } from '../timeout.ts';
import { mayExpire } from '../versions/encoded-version.ts';
import { valuesIn } from '../versions/sibling-stats.ts';
import type { CrdtType } from '../versions/version.ts';
import { isExpiryEntry } from './entries.ts';
import { mergedValues } from './merged-value.ts';

const NEVER = Number.POSITIVE_INFINITY;
const [SOON, TOMBSTONE_END_MS, LATER] = [10_000, 70_000, 3_600_000];

type Owner = 0 | 1 | 2;

/** Three owners of one key. Each call takes a millisecond. */
class Owners {
  readonly copies = [new TypedCopy(actor(1)), new TypedCopy(actor(2)), new TypedCopy(actor(3))] as const;
  nowMs = 1;

  constructor(private readonly type: CrdtType) {}

  pass(ms: number): void {
    this.nowMs += ms;
    for (const copy of this.copies) copy.nowMs = this.nowMs;
  }

  /** Adds the update with this number, from 0 to 30. */
  update(at: Owner, number: number, ttlMs?: number, options: OperationOptions = {}): void {
    const { type } = this;
    this.pass(1);
    const step = type === 'set' ? add(String(number)) : increment(2 ** number, type === 'map' ? 'visits' : '');
    this.copies[at].operate({ type, steps: [step] }, { expiresMs: ttlMs && this.nowMs + ttlMs, ...options });
  }

  delete(at: Owner, seen = this.copies[at].read()): void {
    this.pass(1);
    this.copies[at].delete(seen);
  }

  merge(): void {
    for (const to of this.copies) for (const from of this.copies) if (from !== to) to.takeAllFrom(from);
  }

  /** After a merge, all that is past is stable. */
  cleanUp(at: Owner): void {
    this.merge();
    const isStable = (timestamp: number): boolean => timestamp <= timestampAt(this.nowMs);
    this.copies[at].deleteHidden(isStable);
    this.copies[at].dropExpired(isStable);
  }

  /** The numbers of the updates that a read shows. */
  shownAt(at: Owner): number[] {
    const { value } = this.copies[at];
    if (Array.isArray(value)) return value.map(Number).sort((a, b) => a - b);
    const sum = typeof value === 'object' ? (value as { visits: number }).visits : Number(value ?? 0);
    return Array.from({ length: 31 }, (_, number) => number).filter((number) => (sum >> number) % 2 === 1);
  }

  /** As reads and listings report it. Undefined if there is no value. */
  expiryAt(at: Owner): number | undefined {
    const stored = this.copies[at].copy.stored();
    const [read, listed] = [stored, outline(stored)].map(({ siblings }) => {
      const [value] = mergedValues(visible(siblings, NO_TIMESTAMP, this.nowMs));
      return value && (value.expiresMs ?? NEVER);
    });
    expect(listed).toBe(read);
    return read;
  }

  get hasTombstone(): boolean {
    return this.copies.some(({ siblings }) => valuesIn(siblings).length > 0);
  }
}

const owner = fc.constantFrom<Owner>(0, 1, 2);
const maybe = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { freq: 2 });

describe.each<CrdtType>(['counter', 'set', 'map'])('the delete of a %s (deletes-end-expiry)', (type) => {
  const earlier = fc.array(
    fc.record({
      at: owner,
      from: maybe(owner),
      pauseMs: fc.constantFrom(0, 0, 30),
      ttlMs: fc.constantFrom(20, 20, SOON, LATER, NEVER, undefined),
      /** The attempts of one operation have the same. */
      fingerprint: maybe(fc.nat(2)),
    }),
    { maxLength: 8 },
  );
  const later = fc.array(
    fc.record({
      kind: fc.constantFrom('update', 'update', 'sync', 'clean up', 'late attempt', 'old delete', 'older delete'),
      at: owner,
      from: owner,
      pauseMs: fc.constantFrom(0, 0, 15, SOON, TOMBSTONE_END_MS),
    }),
    { maxLength: 12 },
  );

  it('lets no earlier ttl expire a later update, whenever that ttl arrives', () => {
    fc.assert(
      fc.property(earlier, owner, fc.nat(16), later, (before, deleter, readAt, after) => {
        const owners = new Owners(type);
        const { copies } = owners;
        const reads = [copies[deleter].read()];
        for (const [number, { at, from, pauseMs, ttlMs, fingerprint }] of before.entries()) {
          reads.push(copies[at].read());
          owners.pass(pauseMs);
          if (from !== null) copies[at].takeAllFrom(copies[from]);
          const receipt = { fingerprint: fingerprint ?? 0, digest: 0, expiresMs: SOON, standing: 'checked' } as const;
          if (fingerprint === null) owners.update(at, 3 + number, ttlMs);
          else if (!copies[at].receiptOf(fingerprint)) owners.update(at, fingerprint, ttlMs, { receipt });
        }
        owners.pass(1);
        const timestamp = timestampAt(owners.nowMs);
        owners.delete(deleter, reads[readAt]);
        const seen = copies[deleter].read();
        const updates: number[] = [];
        for (const [index, { kind, at, from, pauseMs }] of after.entries()) {
          owners.pass(pauseMs);
          const isInTime = owners.nowMs + 1 < timestampMs(timestamp) + TIMEOUT_MS_MAX;
          if (kind === 'update') updates.push(12 + index);
          if (kind === 'update') owners.update(at, 12 + index);
          else if (kind === 'sync') copies[at].takeAllFrom(copies[from]);
          else if (kind === 'clean up') owners.cleanUp(at);
          else if (kind === 'old delete') owners.delete(at, seen);
          else if (kind === 'older delete') owners.delete(at, reads[index % reads.length]);
          else if (isInTime) owners.update(at, 12 + index, 20, { timestamp });
        }
        for (const pauseMs of [0, TOMBSTONE_END_MS, 2 * LATER, 0]) {
          owners.pass(pauseMs);
          owners.cleanUp(deleter);
          expect(owners.shownAt(deleter)).toEqual(expect.arrayContaining(updates));
          if (updates.length > 0) expect(owners.expiryAt(deleter)).toBe(NEVER);
        }
        owners.merge();
        expect(owners.hasTombstone).toBe(false);
      }),
      { numRuns: runs(200) },
    );
  });

  it('lets a value expire whose operations all have a ttl, however they race it', () => {
    const event = fc.record({ at: owner, from: maybe(owner), kind: fc.constantFrom('update', 'delete', 'clean up') });
    fc.assert(
      fc.property(fc.array(event, { maxLength: 12 }), (events) => {
        const owners = new Owners(type);
        for (const [number, { at, from, kind }] of events.entries()) {
          if (from !== null) owners.copies[at].takeAllFrom(owners.copies[from]);
          if (kind === 'update') owners.update(at, number, SOON);
          else if (kind === 'delete') owners.delete(at);
          else owners.cleanUp(at);
        }
        for (const pauseMs of [SOON, TOMBSTONE_END_MS]) {
          owners.pass(pauseMs);
          owners.cleanUp(0);
          expect(owners.shownAt(0)).toEqual([]);
        }
        expect(owners.hasTombstone && owners.copies[0].siblings.length > 0).toBe(false);
      }),
      { numRuns: runs(100) },
    );
  });

  it.each<Owner>([0, 1, 2])('leaves the next value its own ttl, and its tombstone, at owner %i', (at) => {
    const owners = new Owners(type);
    owners.update(0, 0, LATER);
    owners.delete(1);
    owners.update(1, 1);
    owners.copies[1].takeAllFrom(owners.copies[0]);
    owners.update(at, 2, SOON);
    const expiresMs = owners.nowMs + SOON;
    owners.update(2, 3);
    owners.cleanUp(at);
    expect([owners.expiryAt(at), valuesIn(owners.copies[at].siblings).length]).toEqual([expiresMs, 1]);
  });

  it('does not revive an update that had expired before the next value began', () => {
    const owners = new Owners(type);
    owners.update(0, 0, SOON);
    owners.delete(1);
    owners.pass(SOON);
    owners.update(1, 1);
    owners.merge();
    expect(owners.shownAt(1)).toEqual([1]);
  });
});

describe.each<CrdtType>(['counter', 'set', 'map'])(
  'a delete with an old context of a %s (deletes-leave-expiry)',
  (type) => {
    const call = fc.record({
      kind: fc.constantFrom('update', 'update', 'update', 'read', 'delete', 'delete', 'clean up'),
      at: owner,
      pauseMs: fc.constantFrom(0, 0, 0, 15, SOON, TOMBSTONE_END_MS),
      ttlMs: fc.constantFrom(20, SOON, LATER, NEVER, undefined, undefined, undefined),
      readAt: fc.nat(),
    });

    it('removes what it has seen, and leaves the rest its expiry until an update without a ttl follows', () => {
      fc.assert(
        fc.property(fc.array(call, { maxLength: 30, size: 'max' }), (calls) => {
          const owners = new Owners(type);
          const reads = [{ seen: owners.copies[0].read(), count: 0 }];
          let [updates, expiresMs, isDeleted] = [[] as number[], NEVER, false];
          for (const [number, { kind, at, pauseMs, ttlMs, readAt }] of calls.entries()) {
            owners.pass(pauseMs);
            if (kind === 'read') reads.push({ seen: owners.copies[at].read(), count: number });
            else if (kind === 'clean up') owners.cleanUp(at);
            else if (kind === 'update') owners.update(at, number, ttlMs);
            const { seen, count = 0 } = reads[readAt % reads.length] ?? {};
            if (kind === 'delete') owners.delete(at, seen);
            owners.merge();
            if (expiresMs <= owners.nowMs) [updates, expiresMs] = [[], NEVER];
            if (kind === 'delete') [updates, isDeleted] = [updates.filter((one) => one >= count), true];
            if (kind === 'update') {
              if (ttlMs !== undefined || isDeleted) expiresMs = owners.nowMs + (ttlMs ?? NEVER);
              [updates, isDeleted] = [[...updates, number], false];
            }
            const expiry = updates.length === 0 ? undefined : expiresMs;
            expect([owners.shownAt(at), owners.expiryAt(at)]).toEqual([updates, expiry]);
          }
        }),
        { numRuns: runs(90) },
      );
    });

    it('leaves no entry for the ttl once updates have ended it', () => {
      const owners = new Owners(type);
      const old = owners.copies[0].read();
      owners.update(0, 0, LATER);
      owners.delete(0, old);
      for (const number of [1, 2]) owners.update(0, number);
      owners.pass(TOMBSTONE_END_MS);
      owners.cleanUp(0);
      const expiring = owners.copies[0].siblings.filter((one) => isExpiryEntry(one) && mayExpire(one.version));
      expect([owners.shownAt(0), owners.expiryAt(0), expiring]).toEqual([[0, 1, 2], NEVER, []]);
    });

    it('does not take back the end of a ttl at an owner that lacks the first delete', () => {
      for (const coversFirst of [false, true]) {
        const owners = new Owners(type);
        const old = owners.copies[0].read();
        owners.update(0, 0, SOON);
        owners.delete(1);
        owners.update(0, 1);
        owners.delete(0, coversFirst ? owners.copies[1].read() : old);
        owners.merge();
        expect([owners.shownAt(2), owners.expiryAt(2)]).toEqual([[0, 1], NEVER]);
      }
    });
  },
);
