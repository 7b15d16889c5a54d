import fc from 'fast-check';
import { expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { add, assign, increment, remove } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { type Container, EMPTY_CONTAINER, replaceCovered } from '../causality/container.ts';
import type { Actor } from '../causality/dot.ts';
import { EMPTY_DOTS } from '../causality/dot-set.ts';
import { difference, LONG_LIST } from '../causality/sibling-list.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { encodeVersion, NO_CONTENT } from '../versions/version.ts';
import { applyOperation, type OperationContext, type OperationDelta } from './apply-operation.ts';
import { affectedBy, moveIndex } from './entry-index.ts';
import type { Operation, Step } from './operation.ts';

interface Change {
  readonly by: Actor;
  readonly steps: readonly Step[];
  readonly ttlMs: number | undefined;
  readonly repeats: boolean;
}

const FIELDS = ['', 'tags', 'visits', 'name'];
const members = fc.integer({ min: 0, max: LONG_LIST + 20 }).map((i) => `member ${i}`);
const stepOn = (field: string) =>
  fc.oneof(
    { weight: 6, arbitrary: members.map((member) => add(member, field)) },
    { weight: 4, arbitrary: members.map((member) => remove(member, field)) },
    fc.constant(remove(undefined, field)),
    fc.integer({ min: -3, max: 3 }).map((by) => increment(by, field)),
    fc.integer().map((value) => assign(field, value)),
  );
const changes = fc.array(
  fc.record({
    by: fc.constantFrom(actor(1, 1), actor(2, 1)),
    steps: fc.array(fc.constantFrom(...FIELDS).chain(stepOn), { minLength: 1, maxLength: 3 }),
    ttlMs: fc.option(fc.constantFrom(5, 1000, Number.POSITIVE_INFINITY), { nil: undefined, freq: 2 }),
    repeats: fc.boolean(),
  }),
  { maxLength: 30 },
);

const outcome = (run: () => OperationDelta): unknown => {
  try {
    return run();
  } catch (error) {
    return String(error);
  }
};

it('finds all that decides what an operation changes', () => {
  let found = 0;
  fc.assert(
    fc.property(changes, fc.constantFrom(undefined, 1000), fc.boolean(), (all, ttlMs, isDeleted) => {
      let container: Container = EMPTY_CONTAINER;
      let count = 1;
      let nowMs = 0;
      const change = ({ by, steps, ttlMs, repeats }: Change): void => {
        const operation: Operation = { type: 'map', steps };
        const operator: OperationContext = {
          dot: { actor: by, counter: count },
          ...{
            timestamp: (++nowMs * 1024) as Timestamp,
            nowMs,
            causalClock: EMPTY_DOTS,
            context: undefined,
            sums: [],
          },
          expiresMs: ttlMs === undefined ? undefined : nowMs + ttlMs,
          continues: (earlier) => earlier.actor === by,
          receipt: repeats ? { fingerprint: count, digest: 0, expiresMs: 1e6 } : undefined,
        };
        const { siblings } = container;
        const concerned = affectedBy(siblings, operation, nowMs);
        const whole = outcome(() => applyOperation(siblings, operation, operator));
        if (concerned !== undefined) {
          found++;
          expect(outcome(() => applyOperation(concerned.siblings, operation, operator))).toEqual(whole);
        }
        if (typeof whole === 'string') return;
        const { covered, added } = whole as OperationDelta;
        const next = replaceCovered(container, EMPTY_DOTS, covered, added);
        moveIndex(siblings, next.siblings, difference(siblings, next.siblings));
        container = next;
        count += added.length + 1;
      };
      const first = Array.from({ length: LONG_LIST + 10 }, (_, i) => add(`member ${i}`, 'tags'));
      change({ by: actor(1, 1), steps: [...first, increment(1, 'visits')], ttlMs, repeats: false });
      // A delete that has seen nothing.
      const version = encodeVersion({
        ...NO_CONTENT,
        timestamp: 1025 as Timestamp,
        expiresMs: 1e6,
        isTombstone: true,
        receipts: [],
      });
      if (isDeleted)
        container = replaceCovered(container, EMPTY_DOTS, EMPTY_DOTS, [
          { dot: { actor: actor(3, 1), counter: 1 }, version },
        ]);
      for (const one of all) change(one);
    }),
    { numRuns: runs(300) },
  );
  expect(found).toBeGreaterThan(runs(300));
});
