import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  actor,
  anyContainer,
  anyDotSet,
  bytesOf,
  containerOf,
  dot,
  dots,
  ReplicaCopy,
  siblingOf,
  textsOf,
} from '../../../test/support/causality.ts';
import { fillForKey, repairSiblings, withoutReplaced } from './anti-entropy.ts';
import { type Container, dotsOf, EMPTY_CONTAINER, merge, strip } from './container.ts';
import { type Dot, formatDot } from './dot.ts';
import { type DotSet, EMPTY_DOTS, hasDot, union } from './dot-set.ts';

const KEYS = ['a', 'b', 'c'];

const step = fc.record({
  at: fc.nat(1),
  key: fc.constantFrom(...KEYS),
  value: fc.option(fc.constantFrom('x', 'y'), { nil: undefined }),
  context: fc.constantFrom('none', 'seen', 'empty'),
  arrives: fc.boolean(),
});

/** Two owners that write, and receive only some of each other's writes. */
function diverged(steps: readonly (typeof step extends fc.Arbitrary<infer T> ? T : never)[]) {
  const copies = [new ReplicaCopy(), new ReplicaCopy()] as const;
  const keyOf = new Map<string, string>();
  for (const { at, key, value, context, arrives } of steps) {
    const [mine, other] = at === 0 ? copies : [copies[1], copies[0]];
    const seen = mine.filled(key).context;
    const sent = context === 'none' ? undefined : context === 'seen' ? seen : EMPTY_DOTS;
    const { filled, dot: own } = mine.write(actor(at + 1), value, sent, key);
    keyOf.set(formatDot(own), key);
    if (arrives) other.merge(filled, [own], key);
  }
  return { mine: copies[0], theirs: copies[1], keyOf };
}

describe('an exchange', () => {
  it('leaves what a merge of the whole containers and clocks would leave', () => {
    fc.assert(
      fc.property(fc.array(step, { maxLength: 25 }), (steps) => {
        const { mine, theirs, keyOf } = diverged(steps);
        const causalClock = union(mine.causalClock, theirs.causalClock);
        const expected = KEYS.map((key) => {
          const whole = merge(mine.filled(key), theirs.filled(key));
          return strip(whole, causalClock);
        });
        const missing = new Map<string, Dot[]>();
        for (const [name, key] of keyOf) {
          const one = dot(name);
          if (hasDot(theirs.causalClock, one) && !hasDot(mine.causalClock, one)) {
            missing.set(key, [...(missing.get(key) ?? []), one]);
          }
        }
        for (const [key, named] of missing) {
          mine.merge(fillForKey(theirs.stored(key), theirs.causalClock, mine.stored(key), named), named, key);
        }
        expect(mine.causalClock).toEqual(causalClock);
        expect(KEYS.map((key) => textsOf(mine.stored(key).siblings.map((s) => s.dot)))).toEqual(
          expected.map(({ siblings }) => textsOf(siblings.map((s) => s.dot))),
        );
        for (const key of KEYS) expect(strip(mine.stored(key), mine.causalClock).context).toEqual([]);
      }),
    );
  });

  it('fills in only the dots that concern the key', () => {
    const mine = { siblings: [siblingOf(dot('1.1.1')), siblingOf(dot('1.1.9'))], context: dots('1.1.1', '1.1.9') };
    const theirs = { siblings: [siblingOf(dot('2.1.4'))], context: EMPTY_DOTS };
    const theirClock = dots('1.1.1', '1.1.2', '2.1.1', '2.1.2', '2.1.3', '2.1.4');
    expect(fillForKey(theirs, theirClock, mine, [dot('2.1.3')]).context).toEqual(dots('1.1.1', '2.1.3', '2.1.4'));
  });
});

describe('a key that a comparison has passed', () => {
  const startClock = dots('2.1.1', '2.1.2');

  it('takes a late copy of a write that the other owner has seen for gone', () => {
    const late = containerOf([dot('2.1.1')]);
    expect(withoutReplaced(late, EMPTY_CONTAINER, startClock)).toEqual(containerOf([], dots('2.1.1')));
  });

  it('takes in what is new to the other owner, and keeps what it has', () => {
    const arriving = containerOf([dot('2.1.2'), dot('3.1.1')]);
    expect(withoutReplaced(arriving, containerOf([dot('2.1.2')]), startClock)).toBe(arriving);
  });
});

/** Siblings whose versions may differ under the same dot, as damage makes them. */
const damagedContainer: fc.Arbitrary<Container> = fc
  .tuple(anyContainer, fc.infiniteStream(fc.constantFrom('', 'a', 'ab', 'b')))
  .map(([{ siblings, context }, versions]) => ({
    siblings: siblings.map((sibling) => ({ ...sibling, version: bytesOf(versions.next().value ?? '') })),
    context,
  }));

const everything = (...containers: readonly Container[]): DotSet => containers.map(dotsOf).reduce(union);

const shown = ({ siblings }: Container): string[] =>
  siblings.map(({ dot, version }) => `${formatDot(dot)}=${Buffer.from(version).toString()}`);

describe('mending two copies', () => {
  it('leaves the same siblings on both sides, in whatever order copies are mended', () => {
    fc.assert(
      fc.property(damagedContainer, damagedContainer, damagedContainer, (a, b, c) => {
        const shared = everything(a, b, c);
        expect(shown(repairSiblings(a, b, shared))).toEqual(shown(repairSiblings(b, a, shared)));
        expect(shown(repairSiblings(repairSiblings(a, b, shared), c, shared))).toEqual(
          shown(repairSiblings(a, repairSiblings(b, c, shared), shared)),
        );
      }),
    );
  });

  it('changes nothing the second time, and nothing where copies are equal', () => {
    fc.assert(
      fc.property(damagedContainer, damagedContainer, anyDotSet, (a, b, shared) => {
        const mended = repairSiblings(a, b, shared);
        expect(repairSiblings(mended, b, shared)).toBe(mended);
        expect(repairSiblings(a, a, shared)).toBe(a);
      }),
    );
  });

  it('keeps every sibling there is, and takes in those that both clocks have, and no others', () => {
    fc.assert(
      fc.property(damagedContainer, damagedContainer, anyDotSet, (a, b, shared) => {
        const mended = repairSiblings(a, b, shared);
        const expected = new Set([
          ...a.siblings.map(({ dot }) => formatDot(dot)),
          ...b.siblings.filter(({ dot }) => hasDot(shared, dot)).map(({ dot }) => formatDot(dot)),
        ]);
        expect(new Set(mended.siblings.map(({ dot }) => formatDot(dot)))).toEqual(expected);
        expect(mended.context).toBe(a.context);
      }),
    );
  });

  it('gives back what one side has lost, where a merge would take it from the other', () => {
    const healthy = containerOf([dot('1.1.1')]);
    const lost = { ...EMPTY_CONTAINER, context: dots('1.1.1') };
    expect(merge(healthy, lost).siblings).toEqual([]);
    expect(repairSiblings(lost, healthy, dots('1.1.1')).siblings).toEqual(healthy.siblings);
    expect(repairSiblings(healthy, lost, dots('1.1.1'))).toBe(healthy);
  });

  it('takes the greater of two versions of one dot on both sides', () => {
    const of = (text: string): Container => ({
      siblings: [{ dot: dot('1.1.1'), version: bytesOf(text) }],
      context: [],
    });
    for (const [less, greater] of [
      ['a', 'b'],
      ['a', 'aa'],
      ['', 'a'],
      ['az', 'b'],
    ] as const) {
      expect(shown(repairSiblings(of(less), of(greater), dots('1.1.1')))).toEqual([`1.1.1=${greater}`]);
      expect(shown(repairSiblings(of(greater), of(less), dots('1.1.1')))).toEqual([`1.1.1=${greater}`]);
    }
  });
});
