import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyContainer, containerOf, dot, dots, omitVersions, textsOf } from '../../../test/support/causality.ts';
import { logIndex, memberNumber } from '../ids.ts';
import { type Container, EMPTY_CONTAINER, fill, merge, mergeRemote, sameSiblings } from './container.ts';
import { addDots, type DotSet, dotSetOf, dotsIn, EMPTY_DOTS, hasDot, restrictedTo } from './dot-set.ts';
import { MergedReplies, NO_HIDDEN_WRITES } from './merged-replies.ts';

/** Named by their place in the list. One of them tells of late writes. */
function repliesOf(
  containers: readonly Container[],
  by = 0,
  deletions: DotSet = EMPTY_DOTS,
  hinted: DotSet = EMPTY_DOTS,
): MergedReplies<number> {
  const replies = new MergedReplies<number>();
  for (const [i, container] of containers.entries())
    replies.add(i, container, i === by ? { deletions, hinted } : NO_HIDDEN_WRITES);
  return replies;
}

const dotsOnly = (container: Container): Container => omitVersions(container, () => true);
const [one, two] = [dot('1.1.1'), dot('2.1.1')];
const someDeletions = fc.subarray([dot('1.1.1'), dot('1.1.3'), dot('2.1.2'), dot('9.9.9')]).map(dotSetOf);
const someContainers = fc.array(anyContainer, { minLength: 1, maxLength: 5 });

describe('merged answers', () => {
  it('law 1: are the merge of all', () => {
    fc.assert(
      fc.property(someContainers, (containers) => {
        expect(repliesOf(containers).container).toEqual(containers.reduce(merge));
      }),
    );
  });

  it('law 2: are behind when their siblings differ from the merged ones, or a dot that is known or kept is new to them', () => {
    fc.assert(
      fc.property(someContainers, fc.nat(4), someDeletions, someDeletions, (containers, by, deletions, kept) => {
        const replies = repliesOf(containers, by, deletions, kept);
        const late = by < containers.length ? [...dotsIn(kept)] : [];
        const told = by < containers.length ? [...dotsIn(deletions)] : [];
        const known = containers.some((each) => !sameSiblings(each, containers[0] ?? EMPTY_CONTAINER))
          ? containers.flatMap(({ siblings }) => siblings.map((sibling) => sibling.dot)).concat(told)
          : told;
        expect(new Set(textsOf(replies.keyDots))).toEqual(new Set(textsOf(known)));
        const stale = containers.flatMap((held, index) => {
          const lacks =
            !sameSiblings(held, replies.container) || [...known, ...late].some((each) => !hasDot(held.context, each));
          return lacks ? [index] : [];
        });
        expect(replies.stale()).toEqual(stale);
      }),
    );
  });

  it('law 3: are behind no more when they were brought what was merged, as a replica merges it', () => {
    fc.assert(
      fc.property(someContainers, fc.nat(4), (containers, by) => {
        // A replica's own late writes are in its clock.
        const causalClock = containers[by]?.context ?? [];
        const deletions = restrictedTo(causalClock, memberNumber(1), logIndex(1));
        const kept = restrictedTo(causalClock, memberNumber(2), logIndex(1));
        const replies = repliesOf(containers, by, deletions, kept);
        const { container, keyDots } = replies;
        const stale = replies.stale();
        for (const index of stale) replies.markRepaired(index);
        expect(replies.stale()).toEqual([]);
        const repaired = containers.map((held, index) => {
          if (!stale.includes(index)) return held;
          const update = mergeRemote({ ...held, context: [] }, held.context, container, keyDots);
          return update === undefined ? held : fill(update.stored, addDots(held.context, update.added));
        });
        expect(repliesOf(repaired, by, deletions, kept).stale()).toEqual([]);
      }),
    );
  });

  it('law 4: show a sibling with its version, once anyone told it, and know who can tell it till then', () => {
    const mixed = fc.array(fc.tuple(anyContainer, fc.boolean()), { minLength: 1, maxLength: 5 });
    fc.assert(
      fc.property(mixed, (containers) => {
        const replies = new MergedReplies<number>();
        for (const [i, [each, isDotsOnly]] of containers.entries()) replies.add(i, isDotsOnly ? dotsOnly(each) : each);
        for (let known = 0; !replies.isComplete; known++) {
          expect(known).toBeLessThanOrEqual(containers.length);
          const holder = replies.holderOfOmitted() ?? -1;
          expect(containers[holder]?.[1]).toBe(true);
          expect(replies.holderOfOmitted([...containers.keys()])).toBeUndefined();
          replies.replace(holder, containers[holder]?.[0] ?? EMPTY_CONTAINER);
        }
        expect(replies.holderOfOmitted()).toBeUndefined();
        expect(replies.container).toEqual(containers.map(([each]) => each).reduce(merge));
      }),
    );
  });

  it('law 4: know no version of what its only holder has overwritten meanwhile, and show it no more', () => {
    const replies = repliesOf([containerOf([])]);
    replies.add(1, dotsOnly(containerOf([one])));
    expect([replies.isComplete, replies.holderOfOmitted(), replies.stale()]).toEqual([false, 1, [0]]);
    replies.replace(1, containerOf([two], dots('1.1.1')));
    expect([replies.isComplete, replies.stale()]).toEqual([true, [0]]);
    expect(replies.container).toEqual(containerOf([two], dots('1.1.1')));
  });

  it('are not behind for what their replica lacks of other keys', () => {
    const replies = repliesOf([containerOf([one], dots('3.1.1')), containerOf([one], dots('3.1.2'))]);
    expect(replies.stale()).toEqual([]);
    expect(replies.container.context).toEqual(dots('1.1.1', '3.1.1', '3.1.2'));
  });

  it('are behind with a value that another has seen overwritten, and without one that it covers', () => {
    const replies = repliesOf([containerOf([one]), containerOf([two], dots('1.1.1')), containerOf([two])]);
    expect(replies.container).toEqual(containerOf([two], dots('1.1.1')));
    expect(replies.stale()).toEqual([0, 2]);
  });

  it('are behind again when a later answer brings more', () => {
    const replies = repliesOf([containerOf([one]), containerOf([])]);
    replies.markRepaired(1);
    replies.add(2, containerOf([two]));
    expect(replies.stale()).toEqual([0, 1, 2]);
  });

  it('build nothing while they are equal', () => {
    const first = containerOf([one], dots('3.1.9'));
    const replies = repliesOf([first, containerOf([one], dots('3.1.9'))]);
    expect(replies.container).toBe(first);
    expect(replies.stale()).toBe(repliesOf([]).stale());
  });
});
