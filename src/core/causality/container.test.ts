import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  actor,
  anyContainer,
  anyDot,
  anyDotSet,
  bytesOf,
  containerOf,
  damaged,
  dot,
  dots,
  nextDot,
  ReplicaCopy,
  siblingOf,
  textsOf,
  versionOf,
} from '../../../test/support/causality.ts';
import { runs } from '../../../test/support/times.ts';
import { ByteReader, ByteWriter, DecodeError } from '../bytes.ts';
import {
  type Container,
  coordinateWrite,
  decodeContainer,
  dotsOf,
  EMPTY_CONTAINER,
  encodeContainer,
  fill,
  isEmptyContainer,
  merge,
  mergeRemote,
  readContainer,
  sameSiblings,
  strip,
  writeContainer,
} from './container.ts';
import { type Dot, formatDot, sameDot } from './dot.ts';
import { addDot, type DotSet, dotSetOf, EMPTY_DOTS, hasDot, isSubset, subtract, union } from './dot-set.ts';

const has = (container: Container, at: Dot) => container.siblings.some((sibling) => sameDot(sibling.dot, at));
const encode = (container: Container) => Uint8Array.from(encodeContainer(container));

describe('container', () => {
  it('law 1: merge is associative, commutative and idempotent (one-merge)', () => {
    fc.assert(
      fc.property(anyContainer, anyContainer, anyContainer, (a, b, c) => {
        expect(merge(merge(a, b), c)).toEqual(merge(a, merge(b, c)));
        expect(merge(a, b)).toEqual(merge(b, a));
        expect(merge(a, structuredClone(a))).toEqual(a);
        expect(merge(merge(a, b), b)).toEqual(merge(a, b));
        expect(merge(a, EMPTY_CONTAINER)).toEqual(a);
      }),
      { numRuns: runs(500) },
    );
  });

  it('law 2: keeps a sibling that both have, or that one has and the other does not cover', () => {
    fc.assert(
      fc.property(anyContainer, anyContainer, (a, b) => {
        const merged = merge(a, b);
        for (const { dot: at } of [...a.siblings, ...b.siblings]) {
          const kept =
            (has(a, at) && has(b, at)) ||
            (has(a, at) && !hasDot(b.context, at)) ||
            (has(b, at) && !hasDot(a.context, at));
          expect(has(merged, at)).toBe(kept);
        }
        for (const { dot: at } of merged.siblings) expect(has(a, at) || has(b, at)).toBe(true);
        expect(merged.context).toEqual(union(a.context, b.context));
      }),
      { numRuns: runs(500) },
    );
  });

  it('law 3: the context covers every sibling, and stripping undoes filling', () => {
    fc.assert(
      fc.property(anyContainer, anyContainer, anyDotSet, anyDot, anyDotSet, (a, b, causalClock, at, context) => {
        fc.pre(!hasDot(a.context, at));
        const written = fill(coordinateWrite(a, EMPTY_DOTS, at, bytesOf('x'), context).stored, dotSetOf([at]));
        for (const container of [merge(a, b), fill(a, causalClock), written])
          expect(isSubset(dotsOf(container), container.context)).toBe(true);
        const stored = strip(fill(a, causalClock), causalClock);
        expect(strip(fill(stored, causalClock), causalClock)).toEqual(stored);
        expect(subtract(stored.context, causalClock)).toEqual(stored.context);
      }),
    );
  });

  it('law 3: of a clock with many holes the context is left as it is, and stripped once they are filled', () => {
    const every = (step: number): DotSet =>
      dotSetOf(Array.from({ length: 200 / step }, (_, i) => ({ actor: actor(1), counter: step * i + 1 })));
    const odd = every(2);
    const filled = { siblings: [], context: every(1) };
    const stored = strip(filled, odd);
    expect(stored.context).toEqual(filled.context);
    expect(strip(fill(stored, odd), odd)).toEqual(stored);
    expect(strip(stored, filled.context).context).toEqual([]);
  });

  it('law 4: a write adds at most one sibling, removes what its context has, and adds no other dots to the context', () => {
    const anyContext = fc.option(anyDotSet, { nil: undefined });
    fc.assert(
      fc.property(
        anyContainer,
        anyDotSet,
        anyDot,
        anyContext,
        fc.boolean(),
        (before, causalClock, at, context, deletes) => {
          // Nothing may have seen the dot of the new write yet.
          for (const seen of [before.context, causalClock, context ?? EMPTY_DOTS]) fc.pre(!hasDot(seen, at));
          const version = deletes ? undefined : bytesOf(formatDot(at));
          const { stored, covered } = coordinateWrite(before, causalClock, at, version, context);
          const filled = fill(stored, addDot(causalClock, at));
          expect(covered).toEqual(context ?? dotsOf(before));
          for (const sibling of before.siblings) expect(has(filled, sibling.dot)).toBe(!hasDot(covered, sibling.dot));
          expect(has(filled, at)).toBe(!deletes);
          const kept = before.siblings.filter((sibling) => !hasDot(covered, sibling.dot));
          expect(filled.siblings.length).toBe(kept.length + (deletes ? 0 : 1));
          expect(filled.context).toEqual(addDot(union(fill(before, causalClock).context, covered), at));
          expect(stored).toEqual(strip(filled, addDot(causalClock, at)));
        },
      ),
      { numRuns: runs(500) },
    );
  });

  it('a blind write replaces everything it finds and claims no more than that', () => {
    const before = containerOf([dot('1.1.1'), dot('2.1.1')], dots('9.1.1'));
    const { stored, covered } = coordinateWrite(before, EMPTY_DOTS, dot('1.1.2'), bytesOf('new'), undefined);
    expect(stored.siblings).toEqual([{ dot: dot('1.1.2'), version: bytesOf('new') }]);
    expect(covered).toEqual(dots('1.1.1', '2.1.1'));
  });

  it('a write with an empty context is a sibling of all', () => {
    const before = containerOf([dot('2.1.1')]);
    const { stored } = coordinateWrite(before, EMPTY_DOTS, dot('1.1.1'), versionOf('1.1.1'), EMPTY_DOTS);
    expect(stored.siblings).toEqual([siblingOf(dot('1.1.1')), siblingOf(dot('2.1.1'))]);
  });

  it('absence with the dot in the context means deleted, and wins over the sibling', () => {
    const [deleted, stale] = [containerOf([], dots('1.1.1')), containerOf([dot('1.1.1')])];
    expect(merge(deleted, stale).siblings).toEqual([]);
    expect(merge(EMPTY_CONTAINER, stale)).toEqual(stale);
  });

  it('is void without siblings and context only', () => {
    expect(isEmptyContainer(EMPTY_CONTAINER)).toBe(true);
    expect(isEmptyContainer(containerOf([], dots('1.1.1')))).toBe(false);
    expect(isEmptyContainer({ siblings: [siblingOf(dot('1.1.1'))], context: EMPTY_DOTS })).toBe(false);
  });

  it('tells whether two containers have the same siblings', () => {
    const [one, two] = [dot('1.1.1'), dot('1.1.2')];
    expect(sameSiblings(containerOf([one]), containerOf([one], dots('3.1.1')))).toBe(true);
    expect(sameSiblings(containerOf([one]), containerOf([two]))).toBe(false);
    expect(sameSiblings(containerOf([one]), containerOf([one, two]))).toBe(false);
  });

  it('decodes what it encoded, filled or stripped', () => {
    fc.assert(
      fc.property(anyContainer, anyDotSet, (container, causalClock) => {
        for (const form of [container, strip(container, causalClock)]) {
          const back = decodeContainer(encode(form));
          expect(encode(back)).toEqual(encode(form));
          expect(back.context).toEqual(form.context);
          expect(sameSiblings(back, form)).toBe(true);
          expect(back.siblings.map(({ version }) => Uint8Array.from(version))).toEqual(
            form.siblings.map(({ version }) => version),
          );
        }
      }),
    );
  });

  it('decodes anything else to an error, or to a container that encodes to the same bytes', () => {
    fc.assert(
      fc.property(damaged(anyContainer.map(encode)), (bytes) => {
        let container: Container;
        try {
          container = decodeContainer(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
          return;
        }
        expect(encode(container)).toEqual(bytes);
      }),
      { numRuns: runs(3000) },
    );
  });

  it('refuses siblings that do not ascend, one twice, and more of them than bytes', () => {
    const sibling = (at: string) => [...encode({ siblings: [siblingOf(dot(at))], context: EMPTY_DOTS }).slice(2)];
    expect(() => decodeContainer(Uint8Array.from([0, 2, ...sibling('1.1.2'), ...sibling('1.1.1')]))).toThrow('ascend');
    expect(() => decodeContainer(Uint8Array.from([0, 2, ...sibling('1.1.1'), ...sibling('1.1.1')]))).toThrow('ascend');
    expect(() => decodeContainer(Uint8Array.from([0, 99, ...sibling('1.1.1')]))).toThrow('more siblings than bytes');
    expect(() => decodeContainer(Uint8Array.from([0, 1, ...sibling('1.1.1'), 7]))).toThrow(DecodeError);
  });

  it('reads from a larger message and leaves the rest', () => {
    const out = new ByteWriter();
    writeContainer(out, containerOf([dot('1.1.1')]));
    const source = new ByteReader(out.string('rest').copy());
    expect(readContainer(source).context).toEqual(dots('1.1.1'));
    expect(source.string()).toBe('rest');
  });
});

const [a, b] = [actor(1), actor(2)];

describe('a coordinated write', () => {
  it('gets the next dot of its actor, and adds exactly that to the clock', () => {
    const copy = new ReplicaCopy();
    expect([copy.write(a, 'x').dot, copy.write(a, 'y').dot]).toEqual([dot('1.1.1'), dot('1.1.2')]);
    expect(copy.causalClock).toEqual(dots('1.1.1', '1.1.2'));
    expect(copy.write(b, 'z').dot).toEqual(dot('2.1.1'));
  });

  it('gets a dot above the highest counter, not in a gap', () => {
    expect(nextDot(dots('1.1.1', '1.1.5'), a)).toEqual(dot('1.1.6'));
    expect(nextDot(EMPTY_DOTS, a)).toEqual(dot('1.1.1'));
  });

  it('crashes rather than mint a dot that its own object has already', () => {
    const ahead = { siblings: [siblingOf(dot('1.1.3'))], context: dots('1.1.3') };
    const write = (at: string) => coordinateWrite(ahead, dots('1.1.1', '1.1.2'), dot(at), bytesOf('x'), EMPTY_DOTS);
    expect(() => write('1.1.3')).toThrow('minted once');
    expect(() => write('1.1.2')).toThrow('minted once');
  });

  it('is stored stripped and sent filled', () => {
    const copy = new ReplicaCopy();
    copy.causalClock = dots('9.1.1');
    const { stored, filled } = copy.write(a, 'x', dots('7.1.7'));
    expect([stored.context, filled.context]).toEqual([dots('7.1.7'), dots('9.1.1', '7.1.7', '1.1.1')]);
  });

  it('leaves nothing of a deleted key', () => {
    const copy = new ReplicaCopy();
    copy.write(a, 'x');
    copy.write(b, undefined);
    expect(isEmptyContainer(copy.stored())).toBe(true);
    expect(copy.causalClock).toEqual(dots('1.1.1', '2.1.1'));
  });

  it('remembers what it deletes unseen until the clock has it', () => {
    const copy = new ReplicaCopy();
    copy.write(b, undefined, dots('1.1.1'));
    expect(copy.stored()).toEqual({ siblings: [], context: dots('1.1.1') });
    copy.merge(containerOf([dot('1.1.1')]), [dot('1.1.1')]);
    expect(isEmptyContainer(copy.stored())).toBe(true);
  });

  it('leaves exactly two siblings when two writers go on with what each last wrote (replace-only-seen)', () => {
    const copy = new ReplicaCopy();
    const contexts: DotSet[] = [EMPTY_DOTS, EMPTY_DOTS];
    for (let turn = 0; turn < 100; turn++) {
      const { dot: minted, covered } = copy.write(turn % 3 === 0 ? a : b, 'x', contexts[turn % 2]);
      contexts[turn % 2] = addDot(covered, minted);
      expect(copy.stored().siblings.length).toBe(Math.min(turn + 1, 2));
    }
  });
});

describe('a container from another replica', () => {
  it('adds the named dots and those of the siblings to the clock, never its context', () => {
    const remote = containerOf([dot('1.1.3')], dots('1.1.1', '1.1.2', '2.1.1'));
    expect(mergeRemote(EMPTY_CONTAINER, EMPTY_DOTS, remote, [dot('2.1.1')])).toEqual({
      stored: { siblings: [siblingOf(dot('1.1.3'))], context: dots('1.1.1', '1.1.2') },
      added: [dot('2.1.1'), dot('1.1.3')],
    });
  });

  it('adds a dot once that it both names and has as a sibling', () => {
    const named = [dot('1.1.1'), dot('3.1.1')];
    const merged = mergeRemote(EMPTY_CONTAINER, dots('3.1.1'), containerOf([dot('1.1.1')]), named);
    expect(merged?.added).toEqual([dot('1.1.1')]);
  });

  it('is merged with the clock as it was before', () => {
    const remote = containerOf([dot('1.1.1'), dot('1.1.2')]);
    const merged = mergeRemote(EMPTY_CONTAINER, dots('1.1.1'), remote, [dot('1.1.2')]);
    expect(textsOf(merged?.stored.siblings.map((sibling) => sibling.dot) ?? [])).toEqual(['1.1.2']);
  });

  it('changes nothing the second time', () => {
    const copy = new ReplicaCopy();
    const remote = containerOf([dot('1.1.3')], dots('2.1.1'));
    expect(copy.merge(remote, [dot('1.1.3')])).toBeDefined();
    expect(copy.merge(remote, [dot('1.1.3')])).toBeUndefined();
    expect(copy.merge(containerOf([], dots('1.1.3')), [], 'other')).toBeUndefined();
  });

  it('strips a stored context again once the clock has grown over a part of it', () => {
    const stored = { siblings: [], context: dots('1.1.1', '1.1.2') };
    const expected = { stored: { siblings: [], context: dots('1.1.2') }, added: [] };
    expect(mergeRemote(stored, dots('1.1.1'), EMPTY_CONTAINER, [])).toEqual(expected);
  });

  it('can remove a sibling without a new dot', () => {
    const stored = { siblings: [siblingOf(dot('1.1.1'))], context: EMPTY_DOTS };
    const merged = mergeRemote(stored, dots('1.1.1'), containerOf([], dots('1.1.1')), []);
    expect(merged).toEqual({ stored: EMPTY_CONTAINER, added: [] });
  });
});
