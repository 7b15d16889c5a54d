import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyClock, anyContainer, containerOf, dot, dots, omitVersions } from '../../../test/support/causality.ts';
import { runs } from '../../../test/support/times.ts';
import { type Container, EMPTY_CONTAINER, fill, merge, strip } from './container.ts';
import { type DotSet, EMPTY_DOTS, hasDot, union } from './dot-set.ts';
import { addVersions, MissingVersions, omittedDot, restoreVersions } from './partial-container.ts';

const withoutSeen = (container: Container, seen: DotSet): Container =>
  omitVersions(container, (one) => hasDot(seen, one));

/** The dots of versions that must be sent. */
function missingFrom(restore: () => Container): DotSet {
  try {
    restore();
    return EMPTY_DOTS;
  } catch (error) {
    if (!(error instanceof MissingVersions)) throw error;
    return error.dots;
  }
}

describe('a partial container', () => {
  it('is merged like the whole one, once the versions that it names as missing are added', () => {
    let [wholes, partials] = [0, 0];
    fc.assert(
      fc.property(anyContainer, anyClock, anyContainer, anyClock, (mine, more, theirs, seen) => {
        const causalClock = union(mine.context, more);
        const stored = strip(mine, causalClock);
        const partial = withoutSeen(theirs, seen);
        const missing = missingFrom(() => restoreVersions(partial, stored, causalClock));
        if (missing.length === 0) wholes++;
        else partials++;
        const source = { siblings: theirs.siblings.filter((sibling) => hasDot(missing, sibling.dot)) };
        const restored = restoreVersions(addVersions(partial, source), stored, causalClock);
        expect(merge(fill(stored, causalClock), restored)).toEqual(merge(fill(stored, causalClock), theirs));
      }),
      { numRuns: runs(500) },
    );
    expect(Math.min(wholes, partials)).toBeGreaterThan(20);
  });

  it('lacks nothing if all that was left out is in the clock of the receiver', () => {
    fc.assert(
      fc.property(anyContainer, anyClock, anyContainer, (mine, more, theirs) => {
        const causalClock = union(mine.context, more);
        const partial = withoutSeen(theirs, causalClock);
        expect(missingFrom(() => restoreVersions(partial, strip(mine, causalClock), causalClock))).toEqual([]);
      }),
    );
  });

  it('lacks a version if the receiver has lost its data since it showed its clock', () => {
    const seen = dots('1.1.1', '1.1.2');
    const partial = withoutSeen(containerOf([dot('1.1.1'), dot('1.1.2')]), seen);
    expect(omittedDot(partial)).toEqual(dot('1.1.1'));
    expect(missingFrom(() => restoreVersions(partial, EMPTY_CONTAINER, dots('1.1.1')))).toEqual(dots('1.1.2'));
    expect(restoreVersions(partial, EMPTY_CONTAINER, seen).siblings).toEqual([]);
  });
});
