import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor, containerOf, dot, dots, floor, siblingOf } from '../../../test/support/causality.ts';
import { type Container, dotsOf, fill, replaceCovered } from '../causality/container.ts';
import type { Dot } from '../causality/dot.ts';
import { addDot, type DotSet, dotSetOf, isSubset, runCount, subtract } from '../causality/dot-set.ts';
import { contextOfWrite, UNCONFIRMED_RUNS_MAX } from './write-context.ts';

function written(before: Container, covered: DotSet, own: Dot, confirmed = before.context) {
  const filled = fill(replaceCovered(before, [], covered, [siblingOf(own)]), dotSetOf([own]));
  const { context, unconfirmed } = contextOfWrite({ covered, dots: [own], before, causalClock: [], filled, confirmed });
  return { before, filled, context, unconfirmed, confirmed, seen: addDot(covered, own) };
}

const anyDot = fc.record({ actor: fc.constantFrom(actor(1), actor(2)), counter: fc.integer({ min: 1, max: 90 }) });
const anySet = fc.array(anyDot, { maxLength: 80, size: 'max' }).map(dotSetOf);
const ALL = [1, 2].map((member) => ({ actor: actor(member), runs: [1, 90] }));
const anyWrite = fc
  .tuple(anyDot, anySet, anySet, anySet, fc.boolean())
  .map(([sibling, missed, read, confirmed, isSeen]) =>
    written(
      containerOf([sibling], subtract(ALL, missed)),
      isSeen ? addDot(read, sibling) : read,
      dot('1.1.91'),
      confirmed,
    ),
  );
const always = (law: (write: ReturnType<typeof written>) => boolean) => fc.assert(fc.property(anyWrite, law));

describe('the context of a write', () => {
  it('lacks only seen dots that were replaced before (law 1)', () =>
    always(({ seen, context, before }) => isSubset(subtract(seen, context), subtract(before.context, dotsOf(before)))));

  it('gains nothing beside an unseen value (law 2)', () =>
    always(({ seen, context, filled }) => filled.siblings.length === 1 || isSubset(context, seen)));

  it('gains only dots that the coordinator has applied, and that are no siblings (law 3)', () =>
    always(({ seen, context, filled }) => isSubset(subtract(context, seen), subtract(filled.context, dotsOf(filled)))));

  it('lacks only seen dots that are confirmed (law 4)', () =>
    always(({ seen, context, confirmed }) => isSubset(subtract(seen, context), confirmed)));

  it('lets a majority confirm only dots that were replaced before', () =>
    always(({ unconfirmed, before }) => isSubset(unconfirmed, subtract(before.context, dotsOf(before)))));

  it('keeps the oldest and the newest runs of each actor at its limit', () => {
    const evens = (member: number, count: number) =>
      Array.from({ length: count }, (_, i) => dot(`${member}.1.${2 * i + 2}`));
    const [many, few] = [evens(1, 1000), evens(2, 30)];
    const covered = dotSetOf([...many, ...few]);
    const { context, unconfirmed } = written(containerOf([dot('3.1.1')], covered), covered, dot('1.1.3000'), []);
    expect(runCount(unconfirmed)).toBe(UNCONFIRMED_RUNS_MAX);
    expect(isSubset(dotSetOf([...many.slice(0, 200), ...many.slice(-8), ...few]), context)).toBe(true);
  });

  it.each([[[]], [[dot('2.1.1')]]])('does not grow with restarts, beside the siblings %j', (siblings) => {
    let last = { filled: containerOf(siblings), context: dots() };
    for (let start = 2; start < 100; start++)
      last = written(fill(last.filled, floor(1, start - 1)), last.context, dot(`1.${start}.1`));
    expect(runCount(last.context)).toBeLessThan(20);
  });
});
