import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { add, assign, type OperationOptions, remove, type Sent, TypedCopy } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import type { Dot } from '../causality/dot.ts';
import { type DotSet, hasDot } from '../causality/dot-set.ts';
import { decodeEntries } from './entries.ts';
import type { Step } from './operation.ts';

const RECEIPTS_END_MS = 600_000;

const RECEIPT = { digest: 0, expiresMs: RECEIPTS_END_MS, standing: 'checked' } as const;

const keyed = (fingerprint: number, more: OperationOptions = {}): OperationOptions => ({
  receipt: { ...RECEIPT, fingerprint },
  ...more,
});

/** Three owners of a map. Their clocks agree, and advance with each operation. */
class Owners {
  readonly copies = [1, 2, 3].map((member) => new TypedCopy(actor(member))) as [TypedCopy, TypedCopy, TypedCopy];

  operate(at: number, steps: readonly Step[], options?: OperationOptions): Sent {
    this.passTo(this.copies[0].nowMs + 1);
    return this.at(at).operate({ type: 'map', steps }, options);
  }

  at(index: number): TypedCopy {
    return this.copies[index] ?? this.copies[0];
  }

  passTo(nowMs: number): void {
    for (const copy of this.copies) copy.nowMs = nowMs;
  }

  /** The value once all owners have all writes. */
  merged(): unknown {
    for (const to of [...this.copies, ...this.copies]) for (const from of this.copies) to.takeAllFrom(from);
    for (const copy of this.copies) expect(copy.value).toEqual(this.copies[0].value);
    return this.copies[0].value;
  }

  /** The value once the receipts have expired, and an owner has deleted all that they hide. */
  mergedAfterReceipts(): unknown {
    this.merged();
    this.passTo(RECEIPTS_END_MS);
    const [first] = this.copies;
    while (first.deleteHidden());
    first.dropExpired();
    expect(decodeEntries(first.siblings).receipts).toEqual([]);
    return this.merged();
  }
}

const TEA = [add('tea', 'items')];
const NO_TEA = [remove('tea', 'items')];

/** The first owner applies an addition. The second applies its retry, and then removes it. */
function afterRemoval(first = keyed(1), retry = keyed(1)): Owners {
  const owners = new Owners();
  owners.operate(0, TEA, first);
  owners.operate(1, TEA, retry);
  owners.operate(1, NO_TEA);
  return owners;
}

describe('an entry whose twin is gone', () => {
  it('is hidden', () => {
    expect(afterRemoval().merged()).toBeUndefined();
  });

  it('leaves the other entries of its operation', () => {
    const owners = new Owners();
    for (const at of [0, 1]) owners.operate(at, [...TEA, add('milk', 'items'), assign('name', 'Ada')], keyed(1));
    owners.operate(1, [...NO_TEA, remove(undefined, 'name')]);
    expect(owners.merged()).toEqual({ items: ['milk'] });
  });

  it('is shown if two operations each remove it and add it again, and their retries cross', () => {
    const owners = new Owners();
    for (const [at, name] of [
      [0, 1],
      [0, 2],
      [1, 2],
      [1, 1],
    ] as const)
      owners.operate(at, [...NO_TEA, ...TEA], keyed(name));
    expect(owners.merged()).toEqual({ items: ['tea'] });
  });

  it('does not hide a later addition', () => {
    const owners = afterRemoval();
    owners.operate(2, TEA, keyed(2));
    expect(owners.merged()).toEqual({ items: ['tea'] });
  });

  it.each([
    ['a receipt from before folder format 8', { standing: undefined }],
    ['the receipt of another operation with the same name', { digest: 1 }],
    ['a receipt that had expired before the entry was written', { expiresMs: 1 }],
  ])('is shown if the twin has %s', (_, fields) => {
    const retry = { receipt: { ...RECEIPT, fingerprint: 1, ...fields } };
    expect(afterRemoval(keyed(1), retry).merged()).toEqual({ items: ['tea'] });
  });

  it('is shown if the twin has expired', () => {
    const owners = new Owners();
    owners.operate(0, TEA, keyed(1, { expiresMs: 100 }));
    owners.passTo(200);
    owners.operate(1, TEA, keyed(1, { expiresMs: 300 }));
    owners.at(0).dropExpired();
    expect(owners.merged()).toEqual({ items: ['tea'] });
  });

  it('is shown for good if an unchecked write may have taken the twin, even if that receipt expires first', () => {
    const owners = new Owners();
    for (const at of [0, 1]) owners.operate(at, TEA, keyed(1));
    owners.at(2).takeAllFrom(owners.at(1));
    owners.operate(2, NO_TEA, { receipt: { fingerprint: 2, digest: 0, expiresMs: 1000, standing: 'unchecked' } });
    for (const nowMs of [100, 1000, RECEIPTS_END_MS, RECEIPTS_END_MS + 1]) {
      owners.merged();
      owners.passTo(nowMs);
      owners.at(0).dropExpired();
      expect(owners.merged()).toEqual({ items: ['tea'] });
    }
    expect(decodeEntries(owners.at(0).siblings).receipts).toEqual([]);
  });

  it('keeps its receipts until it is deleted, which waits for their expiry to be stable', () => {
    const owners = afterRemoval();
    owners.merged();
    const copy = owners.at(0);
    expect(copy.deleteHidden()).toBe(false);
    owners.passTo(RECEIPTS_END_MS);
    copy.dropExpired();
    expect([copy.value, copy.deleteHidden(() => false), copy.deleteHidden()]).toEqual([undefined, false, true]);
  });
});

describe('an entry that has replaced other entries than its twin', () => {
  /** The first owner applies two additions. The second applies their retries in the other order, and removes them. */
  function afterCrossedRetries(options = keyed): Owners {
    const owners = new Owners();
    for (const name of [1, 2]) owners.operate(0, TEA, options(name));
    for (const name of [2, 1]) owners.operate(1, TEA, options(name));
    owners.operate(1, NO_TEA);
    return owners;
  }

  it('is hidden if that twin is later', () => {
    expect(afterCrossedRetries().merged()).toBeUndefined();
  });

  it('is shown if it was written before folder format 10, since an older owner would show it', () => {
    const old = (fingerprint: number) => ({ receipt: { ...RECEIPT, fingerprint }, isBeforeFormat10: true });
    expect(afterCrossedRetries(old).merged()).toEqual({ items: ['tea'] });
  });

  it('is shown if that twin is earlier, since it may have replaced an addition that followed the removal', () => {
    const owners = new Owners();
    owners.operate(1, TEA, keyed(1));
    owners.operate(1, NO_TEA);
    owners.operate(0, TEA, keyed(2));
    owners.operate(0, TEA, keyed(1));
    expect(owners.merged()).toEqual({ items: ['tea'] });
  });

  it.each([[[1]], [[2, 1]]])(
    'is shown if it stands for an addition without a read, which a slow clock has dated before the removal: %j',
    (lateOperations) => {
      const owners = new Owners();
      owners.passTo(1000);
      owners.operate(1, TEA, keyed(1));
      owners.operate(1, NO_TEA);
      owners.passTo(500);
      owners.operate(0, TEA);
      for (const name of lateOperations) owners.operate(0, TEA, keyed(name));
      expect(owners.merged()).toEqual({ items: ['tea'] });
    },
  );

  it('is hidden if such an addition is older than clocks can differ', () => {
    const owners = new Owners();
    owners.operate(0, TEA);
    owners.passTo(5000);
    for (const at of [0, 1]) owners.operate(at, TEA, keyed(1));
    owners.operate(1, NO_TEA);
    expect(owners.merged()).toBeUndefined();
  });

  it("does not take an owner's delete of a later twin for a removal", () => {
    const owners = new Owners();
    owners.operate(0, TEA, keyed(1));
    owners.operate(0, TEA, keyed(2));
    owners.operate(1, TEA, keyed(2));
    owners.operate(1, TEA, keyed(1));
    owners.operate(2, TEA, keyed(1));
    expect(owners.mergedAfterReceipts()).toEqual({ items: ['tea'] });
  });
});

/** Operations of several clients on the same members and field. */
const OPERATIONS: readonly (readonly Step[])[] = [
  TEA,
  [add('milk', 'items')],
  [...TEA, add('milk', 'items')],
  NO_TEA,
  [remove(undefined, 'items')],
  [...NO_TEA, ...TEA],
  [remove('milk', 'items'), ...TEA],
  [...NO_TEA, add('milk', 'items')],
  [assign('name', '')],
  [remove(undefined, 'name'), assign('name', '')],
  [remove(undefined, 'name')],
];

const pick = fc.nat({ max: 1000 });
const owner = fc.nat({ max: 2 });

/** An attempt of an operation, or the delivery of a message, a comparison or a read. */
const eventsOf = (operations: readonly (readonly Step[])[]) =>
  fc.array(
    fc.oneof(
      {
        weight: 4,
        arbitrary: fc.record({ kind: fc.constant('new'), at: owner, pick, steps: fc.constantFrom(...operations) }),
      },
      { weight: 7, arbitrary: fc.record({ kind: fc.constant('retry'), at: owner, pick }) },
      { weight: 3, arbitrary: fc.record({ kind: fc.constantFrom('deliver', 'compare', 'read'), at: owner, pick }) },
    ),
    { maxLength: 24, size: 'max' },
  );

interface Applied {
  readonly steps: readonly Step[];
  /** From its client's read. Undefined: each attempt removes what its owner has. */
  readonly context: DotSet | undefined;
  /** For each attempt, the dots that it has written, and those that its owner had. */
  readonly attempts: { readonly dots: readonly Dot[]; readonly seen: DotSet }[];
}

function play(events: readonly { kind: string; at: number; pick: number; steps?: readonly Step[] }[]) {
  const owners = new Owners();
  const operations: Applied[] = [];
  const messages: Sent[] = [];
  const contexts: (DotSet | undefined)[] = [undefined];
  for (const { kind, at, pick, steps = [] } of events) {
    const copy = owners.at(at);
    if (kind === 'read') contexts.push(copy.read().context);
    if (kind === 'compare') copy.takeAllFrom(owners.at(pick % 3));
    if (kind === 'deliver') for (const sent of messages.slice(pick % messages.length).slice(0, 1)) copy.take(sent);
    if (kind === 'new') {
      const named = steps.map((step) => (step.kind === 'assign' ? assign(step.field, operations.length) : step));
      operations.push({ steps: named, context: contexts[pick % contexts.length], attempts: [] });
    }
    const number = kind === 'new' ? operations.length - 1 : pick % operations.length;
    const operation = kind === 'new' || kind === 'retry' ? operations[number] : undefined;
    if (operation === undefined || copy.receiptOf(number) !== undefined) continue;
    const seen = copy.copy.filled().context;
    const sent = owners.operate(at, operation.steps, keyed(number, { context: operation.context }));
    operation.attempts.push({ dots: sent.dots, seen });
    messages.push(sent);
  }
  const value = (owners.merged() ?? {}) as { items?: string[]; name?: number };
  return { owners, value, operations, stored: decodeEntries(owners.at(0).siblings).entries };
}

const writes = ({ steps }: Applied, name: string): boolean =>
  steps.some((step) => (step.kind === 'add' ? step.member === name : step.kind === 'assign' && step.field === name));

const removes = ({ steps }: Applied, name: string): boolean =>
  steps.some(
    (step) =>
      step.kind === 'remove' && (step.member ?? step.field) === (step.member || name === 'name' ? name : 'items'),
  );

/** Whether an attempt of `later` has removed or replaced an entry of `earlier`. */
function takes(later: Applied, earlier: Applied, name: string): boolean {
  const written = earlier.attempts.flatMap(({ dots }) => dots.slice(0, 1));
  const hasSeen = (seen: DotSet): boolean => written.some((dot) => hasDot(seen, dot));
  return later.attempts.some(
    ({ seen }) => (removes(later, name) && hasSeen(later.context ?? seen)) || (writes(later, name) && hasSeen(seen)),
  );
}

describe('with several clients that retry at any owner', () => {
  it('a member or field goes only if each write of it leads to a removal that does not write it again', () => {
    fc.assert(
      fc.property(eventsOf(OPERATIONS), (events) => {
        const { value, operations } = play(events);
        for (const name of ['tea', 'milk', 'name']) {
          if (name === 'name' ? value.name !== undefined : value.items?.includes(name)) continue;
          const ended = new Set(operations.filter((one) => removes(one, name) && !writes(one, name)));
          // The set grows during the loop.
          for (const later of ended)
            for (const one of operations) if (writes(one, name) && takes(later, one, name)) ended.add(one);
          expect(operations.filter((one) => writes(one, name) && !ended.has(one))).toEqual([]);
        }
      }),
      { numRuns: runs(1500) },
    );
  });

  it('the delete of hidden entries changes no value', () => {
    fc.assert(
      fc.property(eventsOf(OPERATIONS), (events) => {
        const { owners, value } = play(events);
        expect(owners.mergedAfterReceipts() ?? {}).toEqual(value);
      }),
      { numRuns: runs(1000) },
    );
  });

  it('operations that each move an element never leave the set empty', () => {
    const moves = OPERATIONS.filter((steps) => steps.some(({ kind }) => kind === 'add'));
    fc.assert(
      fc.property(eventsOf(moves), (events) => {
        const { value, stored } = play(events);
        if (stored.some(({ entry }) => entry.kind === 'member')) expect(value.items).toBeDefined();
      }),
      { numRuns: runs(1500) },
    );
  });

  it('a field never shows an assignment all of whose attempts were over before another one began', () => {
    fc.assert(
      fc.property(eventsOf([[assign('name', '')]]), (events) => {
        const { value, operations } = play(events);
        const shown = operations[value.name ?? -1];
        const hasSeenAll = ({ seen }: Applied['attempts'][number]): boolean =>
          shown?.attempts.every(({ dots }) => dots.every((dot) => hasDot(seen, dot))) === true;
        expect(shown === undefined).toBe(operations.length === 0);
        expect(operations.filter((one) => one !== shown && one.attempts.every(hasSeenAll))).toEqual([]);
      }),
      { numRuns: runs(1000) },
    );
  });
});
