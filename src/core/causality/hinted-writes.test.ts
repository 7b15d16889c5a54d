import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyContainer, anyDotSet, bytesOf, containerOf, dot, dots, textsOf } from '../../../test/support/causality.ts';
import { ByteReader, ByteWriter } from '../bytes.ts';
import { type Container, coordinateWrite, dotsOf, EMPTY_CONTAINER, fill, merge, mergeRemote } from './container.ts';
import { actorIncarnation, actorMember } from './dot.ts';
import { addDot, type DotSet, dotSetOf, dotsIn, EMPTY_DOTS, floorOf, isSubset, subtract, union } from './dot-set.ts';
import {
  deltaOf,
  type HintedWrites,
  hintedWrites,
  mergeAllHinted,
  mergeHinted,
  pruned,
  readHinted,
  writeHinted,
} from './hinted-writes.ts';

/** A coordinator's container has the dots that it speaks of in its context. */
const anyHinted = fc
  .tuple(anyContainer, anyDotSet)
  .map(([{ siblings, context }, named]) => hintedWrites({ siblings, context: union(context, named) }, named));

function encoded(hinted: HintedWrites): Uint8Array {
  const out = new ByteWriter();
  writeHinted(out, hinted);
  return out.copy();
}

const expectSame = (a: HintedWrites, b: HintedWrites) => expect(encoded(a)).toEqual(encoded(b));

describe('what is kept for an owner', () => {
  it('merges associatively, commutatively and idempotently, containers as replicas do (law 1)', () => {
    fc.assert(
      fc.property(anyHinted, anyHinted, anyHinted, (a, b, c) => {
        expectSame(mergeHinted(mergeHinted(a, b), c), mergeHinted(a, mergeHinted(b, c)));
        expectSame(mergeHinted(a, b), mergeHinted(b, a));
        expectSame(mergeHinted(a, a), a);
        expect(mergeHinted(a, b).container).toEqual(merge(a.container, b.container));
      }),
    );
  });

  it('names every dot of every write merged in, all of them in the context (law 2)', () => {
    fc.assert(
      fc.property(anyHinted, anyHinted, (a, b) => {
        const { dots: named, container } = mergeHinted(a, b);
        for (const part of [a.dots, b.dots, dotsOf(container)]) expect(isSubset(part, named)).toBe(true);
        expect(isSubset(named, container.context)).toBe(true);
      }),
    );
  });

  it('leaves no hole in the clock of the owner that takes it in, also for writes that were overwritten meanwhile', () => {
    const first = hintedWrites(containerOf([dot('1.1.1')]), dots('1.1.1'));
    const second = hintedWrites(containerOf([dot('1.1.2')], dots('1.1.1')), dots('1.1.2'));
    const { container, dots: named } = mergeHinted(first, second);
    expect(textsOf(dotsIn(dotsOf(container)))).toEqual(['1.1.2']);
    const merged = mergeRemote(EMPTY_CONTAINER, EMPTY_DOTS, container, [...dotsIn(named)]);
    expect(textsOf(merged?.added ?? [])).toEqual(['1.1.1', '1.1.2']);
    expect(merged?.stored.context).toEqual(EMPTY_DOTS);
  });

  it('is the same if many are merged in pairs (law 1)', () => {
    fc.assert(
      fc.property(fc.array(anyHinted, { minLength: 1 }), (all) => {
        expectSame(mergeAllHinted(all), all.reduce(mergeHinted));
      }),
    );
  });

  it('is read back as it was written', () => {
    fc.assert(
      fc.property(anyHinted, (hinted) => {
        expectSame(readHinted(new ByteReader(encoded(hinted))), hinted);
      }),
    );
  });

  it('is the same with the delta of some writes as with the writes (law 3)', () => {
    fc.assert(
      fc.property(anyHinted, anyHinted, (a, b) => {
        const merged = mergeHinted(a, b);
        const delta = deltaOf(a, b, merged);
        expectSame(delta === undefined ? a : mergeHinted(a, delta.writes), merged);
        expect(deltaOf(merged, b, mergeHinted(merged, b))).toBeUndefined();
      }),
    );
  });

  it('keeps the siblings of retired actors when the delta brings their floor (law 3)', () => {
    fc.assert(
      fc.property(anyHinted, anyHinted, fc.nat(), (a, other, pick) => {
        const actors = a.container.context.map(({ actor }) => actor);
        const actor = actors[pick % actors.length];
        fc.pre(actor !== undefined);
        const floor = floorOf(actorMember(actor), actorIncarnation(actor));
        const later = mergeHinted(a, other);
        const b = { ...later, container: fill(later.container, floor) };
        const merged = mergeHinted(a, b);
        expectSame(mergeHinted(a, deltaOf(a, b, merged)?.writes ?? a), merged);
      }),
    );
  });

  it('omits only replaced writes that every clock has, and not the latest of an actor (law 4)', () => {
    const all = dots('1.1.1', '1.1.3', '1.1.5', '1.1.7', '1.1.9', '2.1.4');
    const hint = hintedWrites(containerOf([dot('1.1.3')], all), all);
    const { dots: kept, container } = pruned(hint, [all, subtract(all, dots('1.1.5'))]);
    expect(textsOf(dotsIn(kept))).toEqual(['1.1.3', '1.1.5', '1.1.9', '2.1.4']);
    expect(container).toBe(hint.container);
  });
});

describe('a write at a fallback', () => {
  /** Coordinates a write at a fallback, which has hints and no clock. */
  const write = (held: Container, at: string, value: string | undefined, context?: DotSet) => {
    const version = value === undefined ? value : bytesOf(value);
    const { stored, covered } = coordinateWrite(held, EMPTY_DOTS, dot(at), version, context);
    return { filled: fill(stored, dots(at)), covered };
  };

  it('covers what its hints hold and the client has seen, its own dot, and nothing else', () => {
    fc.assert(
      fc.property(anyContainer, fc.option(anyDotSet, { nil: undefined }), (held, context) => {
        const { filled, covered } = write(held, '77.1.9', 'v', context);
        expect(covered).toEqual(context ?? dotsOf(held));
        expect(filled.context).toEqual(addDot(union(held.context, covered), dot('77.1.9')));
      }),
    );
  });

  it('without hints replaces nothing, not even what it wrote itself before (exact-dot-sets)', () => {
    const later = write(EMPTY_CONTAINER, '7.1.2', 'later').filled;
    expect(later.context).toEqual(dots('7.1.2'));
    expect(textsOf(dotsIn(dotsOf(merge(containerOf([dot('7.1.1')]), later))))).toEqual(['7.1.1', '7.1.2']);
  });

  it('that deletes adds no sibling', () => {
    const held = containerOf([dot('1.1.1')]);
    expect(write(held, '7.1.1', undefined).filled).toEqual(containerOf([], dots('1.1.1', '7.1.1')));
  });
});

describe('the dots in a set', () => {
  it('are those it was made of', () => {
    fc.assert(
      fc.property(anyDotSet, (set) => {
        const short = set.filter(isShort);
        expect(dotSetOf(dotsIn(short))).toEqual(short);
      }),
    );
  });
});

/** Excludes sets that would take forever to enumerate. */
const isShort = ({ runs }: { readonly runs: readonly number[] }): boolean => (runs.at(-1) ?? 0) - (runs[0] ?? 0) < 100;
