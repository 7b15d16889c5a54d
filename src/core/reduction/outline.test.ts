import fc from 'fast-check';
import { expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { add, increment, remove, TypedCopy } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { decodeContainer, encodeContainer } from '../causality/container.ts';
import { dotSetOf, EMPTY_DOTS } from '../causality/dot-set.ts';
import type { Siblings } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, timestampAt } from '../causality/timestamp.ts';
import { hasCrdtEntries } from '../versions/encoded-version.ts';
import { LWW_FOREVER } from '../versions/kind.ts';
import { decodeVersion, encodeVersion } from '../versions/version.ts';
import { outline, outlineOf } from './outline.ts';
import { visible } from './reduction.ts';

const times = fc.integer({ min: 1, max: 12 });
const expiries = fc.option(times, { nil: undefined, freq: 2 });

const values = fc
  .array(fc.record({ atMs: times, expiresMs: expiries, isTombstone: fc.boolean() }), { maxLength: 3 })
  .map(
    (all): Siblings =>
      all.map(({ atMs, expiresMs, isTombstone }, i) => ({
        dot: { actor: actor(3, 1), counter: i + 1 },
        version: encodeVersion({
          timestamp: timestampAt(atMs),
          expiresMs,
          isTombstone,
          receipts: [],
          contentType: 'text/plain',
          meta: [['place', `${i}`]],
          value: Buffer.alloc(100),
        }),
      })),
  );

/** The entries of a map that two owners have changed, each unaware of the other. */
const entries = fc
  .array(
    fc.record({
      owner: fc.nat(1),
      step: fc.constantFrom(add('a', 's'), add('b', 's'), remove('a', 's'), increment(1, 'c'), remove(undefined, 'c')),
      expiresMs: expiries,
      hasReceipt: fc.boolean(),
      hasRead: fc.boolean(),
    }),
    { maxLength: 6 },
  )
  .map((operations): Siblings => {
    const [one, other] = [new TypedCopy(actor(1, 1)), new TypedCopy(actor(2, 1))];
    for (const [i, { owner, step, expiresMs, hasReceipt, hasRead }] of operations.entries()) {
      const [copy, peer] = owner === 0 ? [one, other] : [other, one];
      const receipt = hasReceipt ? { fingerprint: i, digest: 0, expiresMs: 8 } : undefined;
      copy.nowMs = 2 * i;
      copy.operate({ type: 'map', steps: [step] }, { expiresMs, receipt, ...(hasRead ? peer.read() : {}) });
    }
    return [...one.siblings, ...other.siblings];
  });

it('is visible exactly when its container is', () => {
  fc.assert(
    fc.property(
      entries,
      values,
      fc.constantFrom(NO_TIMESTAMP, timestampAt(6), LWW_FOREVER),
      (crdt, plain, lwwUntil) => {
        const siblings = [...crdt, ...plain];
        const outlined = decodeContainer(encodeContainer(outline({ siblings, context: EMPTY_DOTS }))).siblings;
        expect(hasCrdtEntries(outlined)).toBe(crdt.length > 0);
        for (let nowMs = 0; nowMs < 14; nowMs++)
          expect(visible(outlined, lwwUntil, nowMs).length > 0).toBe(visible(siblings, lwwUntil, nowMs).length > 0);
      },
    ),
    { numRuns: runs(500), seed: 1 },
  );
});

it('has the context, and everything of a plain version except its value', () => {
  fc.assert(
    fc.property(values, (siblings) => {
      const context = dotSetOf([{ actor: actor(4, 1), counter: 7 }]);
      const outlined = decodeContainer(Buffer.from(encodeContainer(outline({ siblings, context }))));
      expect(outlined.context).toEqual(context);
      expect(outlined.siblings.map(({ dot, version }) => [dot, decodeVersion(version)])).toEqual(
        siblings.map(({ dot, version }) => [dot, { ...decodeVersion(version), value: Buffer.alloc(0) }]),
      );
    }),
    { numRuns: runs(50), seed: 1 },
  );
});

it('does not exist for bytes that are not a container', () => {
  expect(outlineOf(Buffer.alloc(1000, 0xff))).toBeUndefined();
});
