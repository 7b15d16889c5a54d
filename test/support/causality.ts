import fc from 'fast-check';
import {
  type Container,
  type CoordinatedWrite,
  coordinateWrite,
  EMPTY_CONTAINER,
  fill,
  type MergedWrite,
  mergeRemote,
} from '../../src/core/causality/container.ts';
import { type Actor, actorOf, compareDots, type Dot, formatDot, parseDot } from '../../src/core/causality/dot.ts';
import {
  addDot,
  addDots,
  type DotSet,
  dotSetOf,
  EMPTY_DOTS,
  floorOf,
  lastCounter,
  union,
} from '../../src/core/causality/dot-set.ts';
import { NO_VERSION } from '../../src/core/causality/partial-container.ts';
import type { Sibling } from '../../src/core/causality/sibling-list.ts';
import { timestampAt } from '../../src/core/causality/timestamp.ts';
import { logIndex, memberNumber } from '../../src/core/ids.ts';
import { encodeVersion, type Version } from '../../src/core/versions/version.ts';

/** Builders of dots, versions and containers for tests. */
export const actor = (member: number, incarnation = 1): Actor => actorOf(memberNumber(member), logIndex(incarnation));

/** Parses `member.grant.counter`. */
export function dot(text: string): Dot {
  const parsed = parseDot(text);
  if (parsed === undefined) throw new Error(`not a dot: ${text}`);
  return parsed;
}

export const dots = (...texts: string[]): DotSet => dotSetOf(texts.map(dot));
/** Every dot of the member's actors with this grant or a lower one. */
export const floor = (member: number, incarnation: number): DotSet =>
  floorOf(memberNumber(member), logIndex(incarnation));
export const textsOf = (set: Iterable<Dot>): string[] => [...set].map(formatDot).sort();

/** A value's bytes; one dot names one value, so that the dot's text makes a good one. */
export const bytesOf = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text));
/** A version with this text as its value, as a client has written it. */
export const versionOf = (text: string, more: Partial<Version> = {}): Uint8Array =>
  Uint8Array.from(encodeVersion({ ...PLAIN_VERSION, value: bytesOf(text), ...more }));
export const siblingOf = (at: Dot): Sibling => ({ dot: at, version: versionOf(formatDot(at)) });

const PLAIN_VERSION = {
  ...{ timestamp: timestampAt(1), expiresMs: undefined, isTombstone: false, receipts: [], contentType: '', meta: [] },
};

/** A container with these siblings, its context all of `context` and the siblings' dots. */
export function containerOf(siblings: readonly Dot[], context: DotSet = EMPTY_DOTS): Container {
  const unique = [...new Map(siblings.map((at) => [formatDot(at), at])).values()].toSorted(compareDots);
  return { siblings: unique.map(siblingOf), context: union(context, dotSetOf(siblings)) };
}

/** A replica's copy of a partition. Most tests need only one key of it. */
export class ReplicaCopy {
  causalClock: DotSet = EMPTY_DOTS;
  private readonly objects = new Map<string, Container>();

  stored(key = 'k'): Container {
    return this.objects.get(key) ?? EMPTY_CONTAINER;
  }

  filled(key = 'k'): Container {
    return fill(this.stored(key), this.causalClock);
  }

  write(
    by: Actor,
    value: string | undefined,
    context?: DotSet,
    key = 'k',
  ): CoordinatedWrite & { readonly dot: Dot; readonly filled: Container } {
    const at = nextDot(this.causalClock, by);
    const version = value === undefined ? undefined : bytesOf(value);
    const written = coordinateWrite(this.stored(key), this.causalClock, at, version, context);
    this.keep(written.stored, addDot(this.causalClock, at), key);
    return { dot: at, filled: this.filled(key), ...written };
  }

  merge(remote: Container, named: readonly Dot[] = [], key = 'k'): MergedWrite | undefined {
    const merged = mergeRemote(this.stored(key), this.causalClock, remote, named);
    if (merged !== undefined) this.keep(merged.stored, addDots(this.causalClock, merged.added), key);
    return merged;
  }

  keep(stored: Container, causalClock: DotSet, key = 'k'): void {
    this.objects.set(key, stored);
    this.causalClock = causalClock;
  }
}

const anyActor = fc.constantFrom(actor(1), actor(1, 7), actor(2), actor(300, 70_000), actor(2 ** 20 - 1, 2 ** 32 - 1));
const anyCounter = fc.oneof(
  { weight: 9, arbitrary: fc.integer({ min: 1, max: 12 }) },
  { weight: 1, arbitrary: fc.integer({ min: Number.MAX_SAFE_INTEGER - 5, max: Number.MAX_SAFE_INTEGER }) },
);

/**
 * Few actors and small counters, so that sets overlap, touch and leave gaps; occasionally the largest possible ones.
 */
export const anyDot: fc.Arbitrary<Dot> = fc.record({ actor: anyActor, counter: anyCounter });
export const anyDots: fc.Arbitrary<Dot[]> = fc.array(anyDot, { maxLength: 24, size: 'max' });
export const anyDotSet: fc.Arbitrary<DotSet> = anyDots.map(dotSetOf);
export const anyFloor: fc.Arbitrary<{ readonly member: number; readonly incarnation: number }> = fc.constantFrom(
  { member: 1, incarnation: 1 },
  { member: 1, incarnation: 3 },
  { member: 1, incarnation: 7 },
  { member: 2, incarnation: 1 },
  { member: 300, incarnation: 69_999 },
  { member: 300, incarnation: 70_000 },
  { member: 7, incarnation: 2 },
);
/** A set of dots with floors. */
export const anyClock: fc.Arbitrary<DotSet> = fc
  .tuple(anyDotSet, fc.array(anyFloor, { maxLength: 2 }))
  .map(([set, floors]) => floors.map(({ member, incarnation }) => floor(member, incarnation)).reduce(union, set));
/** A filled container. */
export const anyContainer: fc.Arbitrary<Container> = fc
  .tuple(fc.array(anyDot, { maxLength: 6, size: 'max' }), anyDotSet)
  .map(([siblings, context]) => containerOf(siblings, context));

/**
 * Corrupted encodings: one byte changed, removed, inserted or made an overlong varint; truncated input; or random
 * bytes.
 */
export function damaged(encodings: fc.Arbitrary<Uint8Array>): fc.Arbitrary<Uint8Array> {
  const near = fc
    .tuple(encodings, fc.nat(), fc.nat({ max: 255 }), fc.nat({ max: 4 }))
    .map(([bytes, where, byte, how]) => {
      const at = where % Math.max(1, bytes.length);
      const [before, after] = [[...bytes.slice(0, at)], [...bytes.slice(at + 1)]];
      const middles = [[byte], [], [bytes[at] ?? 0, byte], [(bytes[at] ?? 0) | 0x80, 0]];
      return Uint8Array.from([...before, ...(middles[how] ?? []), ...(how === 4 ? [] : after)]);
    });
  return fc.oneof({ weight: 4, arbitrary: near }, { weight: 1, arbitrary: fc.uint8Array({ maxLength: 40 }) });
}

export function nextDot(causalClock: DotSet, actor: Actor): Dot {
  return { actor, counter: lastCounter(causalClock, actor) + 1 };
}

export function omitVersions({ siblings, context }: Container, isOmitted: (dot: Dot) => boolean): Container {
  return {
    siblings: siblings.map((sibling) => (isOmitted(sibling.dot) ? { dot: sibling.dot, version: NO_VERSION } : sibling)),
    context,
  };
}
