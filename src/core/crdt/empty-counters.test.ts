import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { increment, remove, TypedCopy } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { visibleUntilMs } from './crdt-kind.ts';
import { decodeEntries } from './entries.ts';
import { orphanedExpiries } from './expiry-entry.ts';

const RECEIPTS_END_MS = 600_000;

/** Two owners of a map with the counter `likes`. The first attempts of `late` reach `other` only after a removal. */
class Owners {
  readonly late = new TypedCopy(actor(1));
  readonly other = new TypedCopy(actor(2));
  private names = 0;

  constructor(private readonly isBeforeFormat10 = false) {}

  /** Each of the owners applies the increment, with one `Idempotency-Key`. */
  keyed(by: number, owners: readonly TypedCopy[]): void {
    const { isBeforeFormat10 } = this;
    const receipt = { fingerprint: ++this.names, digest: 0, expiresMs: RECEIPTS_END_MS };
    for (const one of owners)
      one.operate({ type: 'map', steps: [increment(by, 'likes')] }, { receipt, isBeforeFormat10 });
  }

  retried(by: number): void {
    this.keyed(by, [this.late, this.other]);
  }

  plain(by: number): void {
    this.late.operate({ type: 'map', steps: [increment(by, 'likes')] });
  }

  removeCounter(): void {
    this.other.operate({ type: 'map', steps: [remove(undefined, 'likes')] });
  }

  merged(): unknown {
    this.other.takeAllFrom(this.late);
    this.late.takeAllFrom(this.other);
    expect(this.late.value).toEqual(this.other.value);
    return this.other.value;
  }

  expireReceipts(): void {
    this.other.nowMs = RECEIPTS_END_MS;
    this.late.nowMs = RECEIPTS_END_MS;
  }
}

function afterRemoval(owners = new Owners()): Owners {
  owners.retried(5);
  owners.removeCounter();
  owners.merged();
  return owners;
}

describe('a counter with nothing but duplicates and removed amounts', () => {
  it('is missing, for reads and listings', () => {
    const { other } = afterRemoval();
    expect([other.value, visibleUntilMs(other.siblings)]).toEqual([undefined, 0]);
  });

  it('is shown as 0 if its receipts are from before folder format 10', () => {
    expect(afterRemoval(new Owners(true)).merged()).toEqual({ likes: 0 });
  });

  it('begins again with the next increment', () => {
    const owners = afterRemoval();
    owners.plain(0);
    expect(owners.merged()).toEqual({ likes: 0 });
  });

  it('is deleted once the expiry of its receipts is stable, and leaves no more than a removal does', () => {
    const owners = afterRemoval();
    const { other } = owners;
    expect(other.deleteHidden()).toBe(false);
    owners.expireReceipts();
    other.dropExpired();
    expect([other.value, other.deleteHidden(() => false), other.deleteHidden()]).toEqual([undefined, false, true]);
    other.dropExpired();
    expect(other.siblings).toEqual(orphanedExpiries(other.siblings));
  });

  it('counts only the new amount if an increment races its delete', () => {
    const owners = afterRemoval();
    owners.expireReceipts();
    owners.other.deleteHidden();
    owners.other.dropExpired((_timestamp, dot) => dot === undefined);
    expect(decodeEntries(owners.other.siblings).receipts).toEqual([]);
    owners.plain(2);
    expect(owners.merged()).toEqual({ likes: 2 });
  });
});

it('a counter exists if and only if it has an increment that the removal has not seen, even if its total is 0', () => {
  const anyStep = fc.record({
    kind: fc.constantFrom('retried', 'retried', 'retried', 'keyed', 'plain', 'sync'),
    by: fc.integer({ min: -1, max: 1 }),
  });
  fc.assert(
    fc.property(fc.array(anyStep, { maxLength: 8 }), (steps) => {
      const owners = new Owners();
      let unseen: number | undefined;
      for (const { kind, by } of steps) {
        if (kind === 'sync') owners.merged();
        else if (kind === 'retried') owners.retried(by);
        else if (kind === 'keyed') owners.keyed(by, [owners.late]);
        else owners.plain(by);
        if (kind !== 'retried') unseen = kind === 'sync' ? undefined : (unseen ?? 0) + by;
      }
      owners.removeCounter();
      const expected = unseen === undefined ? undefined : { likes: unseen };
      expect(owners.merged()).toEqual(expected);
      owners.expireReceipts();
      owners.other.deleteHidden();
      owners.other.dropExpired();
      expect(owners.merged()).toEqual(expected);
    }),
    { numRuns: runs(300) },
  );
});
