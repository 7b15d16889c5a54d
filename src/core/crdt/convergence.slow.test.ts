import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor, floor } from '../../../test/support/causality.ts';
import {
  add,
  assign,
  increment,
  type OperationOptions,
  remove,
  type Sent,
  TypedCopy,
} from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { actorIncarnation, type Dot } from '../causality/dot.ts';
import { type DotSet, EMPTY_DOTS, equalDotSets, hasDot, union } from '../causality/dot-set.ts';
import { decodeEntries } from './entries.ts';
import type { Step } from './operation.ts';

const OWNERS = 3;
const MEMBERS = ['a', 'b', 'c'];

type Event =
  | { readonly kind: 'operate'; readonly at: number; readonly what: number; readonly by: number; readonly seen: number }
  | { readonly kind: 'read'; readonly at: number }
  | { readonly kind: 'remove'; readonly at: number; readonly pick: number }
  | { readonly kind: 'repeat'; readonly at: number; readonly pick: number }
  | { readonly kind: 'deliver' | 'drop'; readonly pick: number }
  | { readonly kind: 'compare'; readonly at: number; readonly pick: number }
  | { readonly kind: 'restart' | 'power cut'; readonly at: number };

const pick = fc.nat({ max: 1000 });
const at = fc.nat({ max: OWNERS - 1 });
const anyEvent: fc.Arbitrary<Event> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('operate'),
      at,
      what: pick,
      by: fc.integer({ min: -5, max: 9 }),
      seen: pick,
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('repeat'), at, pick }) },
  { weight: 5, arbitrary: fc.record({ kind: fc.constant('deliver'), pick }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('drop'), pick }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('compare'), at, pick }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom('restart', 'power cut'), at }) },
) as fc.Arbitrary<Event>;
const anyRemoval: fc.Arbitrary<Event> = fc.oneof(
  fc.record({ kind: fc.constant('read' as const), at }),
  fc.record({ kind: fc.constant('remove' as const), at, pick }),
);

/**
 * Three owners of one key, under any schedule of operations, retries, lost and late messages, comparisons and restarts.
 */
class Owners {
  readonly copies = Array.from({ length: OWNERS }, (_, i) => new TypedCopy(actor(i + 1, 1)));
  readonly messages: { readonly to: TypedCopy; readonly sent: Sent }[] = [];
  private incarnation = 1;

  copy(i: number): TypedCopy {
    const copy = this.copies[i % OWNERS];
    if (copy === undefined) throw new Error('an owner');
    return copy;
  }

  send(from: TypedCopy, sent: Sent): void {
    for (const to of this.copies) if (to !== from) this.messages.push({ to, sent });
  }

  happen(event: Exclude<Event, { readonly kind: 'operate' | 'repeat' | 'read' | 'remove' }>): void {
    if (event.kind === 'compare') this.copy(event.at).takeAllFrom(this.copy(event.pick));
    else if (!('pick' in event)) {
      if (event.kind === 'power cut') this.copy(event.at).forgetLast();
      this.copy(event.at).actor = actor((event.at % OWNERS) + 1, ++this.incarnation);
    } else {
      const [message] = this.messages.splice(event.pick % Math.max(1, this.messages.length), 1);
      if (event.kind === 'deliver' && message !== undefined) message.to.take(message.sent);
    }
  }

  /** Delivers the messages still in flight, and compares every pair of owners in full. */
  settle(): void {
    for (const { to, sent } of this.messages.splice(0)) to.take(sent);
    for (const to of [...this.copies, ...this.copies])
      for (const from of this.copies) if (to !== from) to.takeAllFrom(from);
  }

  /** The actors before the present ones, which all owners know by now. */
  retire(): void {
    const [first, ...others] = this.copies;
    expect(others.every(({ copy }) => equalDotSets(copy.causalClock, first?.copy.causalClock ?? EMPTY_DOTS))).toBe(
      true,
    );
    const floors = this.copies.flatMap((copy, i) => {
      const incarnation = actorIncarnation(copy.actor) - 1;
      return incarnation === 0 ? [] : [floor(i + 1, incarnation)];
    });
    for (const copy of this.copies) copy.takeClock(floors.reduce(union, EMPTY_DOTS));
  }
}

/** An increment, which counts once, however often it is retried. */
interface Increment {
  readonly by: number;
  dots: readonly Dot[];
}

/** A removal removes exactly what its client had seen. */
interface Removed {
  readonly seen: DotSet;
  dots: readonly Dot[];
}

/** Clients of one counter, alone or in a map, and its expected value. */
class Counting {
  readonly owners = new Owners();
  private readonly increments: Increment[] = [];
  private readonly removals: Removed[] = [];
  private readonly reads: ReturnType<TypedCopy['read']>[] = [];

  constructor(private readonly isInMap: boolean) {}

  happen(event: Event): void {
    const { owners } = this;
    if (event.kind === 'read') this.reads.push(owners.copy(event.at).read());
    else if (event.kind === 'remove')
      this.remove(owners.copy(event.at), this.reads[event.pick % (this.reads.length + 1)]);
    else if (event.kind === 'operate') this.increment(event, this.increments.push({ by: event.by, dots: [] }) - 1);
    // Only those with an odd number were sent with an `Idempotency-Key`.
    else if (event.kind === 'repeat') this.increment(event, (event.pick % Math.max(1, this.increments.length)) | 1);
    else owners.happen(event);
  }

  private increment({ at }: { readonly at: number }, fingerprint: number): void {
    const [one, copy] = [this.increments[fingerprint], this.owners.copy(at)];
    if (one === undefined || copy.receiptOf(fingerprint) !== undefined) return;
    const receipt = fingerprint % 2 === 1 ? { fingerprint, digest: 0, expiresMs: 1000 } : undefined;
    // Owners switch to the new receipts one after the other.
    const hasLegacyReceipts = this.increments.length <= 5 * (at + 1);
    one.dots = [...one.dots, ...this.operate(copy, increment(one.by, this.field), { receipt, hasLegacyReceipts })];
  }

  /** `read`: what the client had seen. Undefined: what the owner holds. */
  private remove(copy: TypedCopy, read: ReturnType<TypedCopy['read']> | undefined): void {
    const seen = read?.context ?? copy.copy.filled().context;
    this.removals.push({ seen, dots: this.operate(copy, remove(undefined, this.field), read) });
  }

  private operate(copy: TypedCopy, step: Step, more?: OperationOptions): readonly Dot[] {
    const sent = copy.operate({ type: this.isInMap ? 'map' : 'counter', steps: [step] }, more);
    this.owners.send(copy, sent);
    return sent.dots;
  }

  private get field(): string {
    return this.isInMap ? 'milk' : '';
  }

  check(): void {
    const { owners, increments, removals } = this;
    owners.settle();
    // A power cut loses writes that no other owner has received.
    const { causalClock } = owners.copy(0).copy;
    for (const one of [...increments, ...removals]) one.dots = one.dots.filter((dot) => hasDot(causalClock, dot));
    const isGone = ({ dots }: Increment): boolean =>
      removals.some((removal) => removal.dots.length > 0 && dots.some((dot) => hasDot(removal.seen, dot)));
    const left = increments.filter((one) => one.dots.length > 0 && !isGone(one));
    const total = left.reduce((sum, { by }) => sum + by, 0);
    for (const copy of owners.copies) {
      for (const isTidy of [false, true]) {
        if (isTidy) copy.dropExpired();
        const { value } = copy;
        expect((this.isInMap ? (value as { milk?: unknown } | undefined)?.milk : value) ?? 0).toBe(total);
      }
    }
  }
}

/** Two of the names have the same hash. */
const FIELDS = ['costarring', 'liquid', 'milk'];
/** An amount is a power of this, so that a total shows how often it has each increment. */
const BASE = 4;
const HEDGED_MAX = 20;

/** Clients of a map whose operations are each applied by up to three owners, at once or much later. */
class Hedging {
  readonly owners = new Owners();
  private readonly operations: { readonly fields: readonly string[]; readonly sentMs: number; dots: readonly Dot[] }[] =
    [];
  private readonly removals: (Removed & { readonly field: string })[] = [];
  private readonly reads: ReturnType<TypedCopy['read']>[] = [];
  private nowMs = 0;

  happen(event: Event): void {
    const { owners, operations } = this;
    if (event.kind === 'read') this.reads.push(owners.copy(event.at).read());
    else if (event.kind === 'remove') this.remove(owners.copy(event.at), event.pick);
    else if (event.kind === 'repeat') this.apply(event.pick % Math.max(1, operations.length), event.at);
    else if (event.kind !== 'operate') owners.happen(event);
    else if (operations.length < HEDGED_MAX) {
      const fields = FIELDS.filter((_, i) => ((1 + (event.what % 7)) >> i) & 1);
      const number = operations.push({ fields, sentMs: this.nowMs, dots: [] }) - 1;
      for (let i = 0; i <= event.seen % OWNERS; i++) this.apply(number, event.at + i);
    }
    for (const copy of owners.copies) this.checkRead(copy);
  }

  /** A client retries only while its receipts live. */
  private apply(fingerprint: number, at: number): void {
    const [one, copy] = [this.operations[fingerprint], this.owners.copy(at)];
    if (one?.sentMs !== this.nowMs || copy.receiptOf(fingerprint) !== undefined) return;
    const steps = one.fields.map((field) => increment(BASE ** fingerprint, field));
    const receipt = { fingerprint, digest: 0, expiresMs: this.nowMs + 1000 };
    one.dots = [...one.dots, ...this.operate(copy, steps, { receipt }).slice(0, 1)];
  }

  private remove(copy: TypedCopy, pick: number): void {
    const field = FIELDS[pick % FIELDS.length] ?? '';
    const read = this.reads[(pick >> 2) % (this.reads.length + 1)];
    const seen = read?.context ?? copy.copy.filled().context;
    this.removals.push({ field, seen, dots: this.operate(copy, [remove(undefined, field)], read) });
  }

  private operate(copy: TypedCopy, steps: readonly Step[], more?: OperationOptions): readonly Dot[] {
    const sent = copy.operate({ type: 'map', steps }, more);
    this.owners.send(copy, sent);
    return sent.dots;
  }

  private checkRead(copy: TypedCopy): void {
    for (const total of Object.values(copy.value ?? {}))
      if (!/^[01]+$/.test(total.toString(BASE)))
        throw new Error(`a read shows ${total.toString(BASE)} in base ${BASE}`);
  }

  /** Lets the owners agree and all receipts expire. They drop them one after the other. */
  check(): void {
    const { owners } = this;
    owners.settle();
    const { causalClock } = owners.copy(0).copy;
    for (const one of [...this.operations, ...this.removals])
      one.dots = one.dots.filter((dot) => hasDot(causalClock, dot));
    const totals = FIELDS.map((field) => this.totalOf(field));
    const totalsAt = ({ value = {} }: TypedCopy) =>
      FIELDS.map((field) => (value as Record<string, number>)[field] ?? 0);
    this.nowMs += 2000;
    for (const copy of owners.copies) {
      expect(totalsAt(copy)).toEqual(totals);
      copy.nowMs = this.nowMs;
      copy.dropExpired();
      expect(totalsAt(copy)).toEqual(totals);
      owners.settle();
    }
  }

  private totalOf(field: string): number {
    const removals = this.removals.filter((one) => one.field === field && one.dots.length > 0);
    const isLeft = (dots: readonly Dot[]): boolean =>
      dots.length > 0 && !removals.some(({ seen }) => dots.some((dot) => hasDot(seen, dot)));
    return this.operations.reduce(
      (sum, one, i) => sum + (one.fields.includes(field) && isLeft(one.dots) ? BASE ** i : 0),
      0,
    );
  }
}

describe('counter', () => {
  it('counts an increment once in every read, if most are applied by several owners and names share a hash', () => {
    const events = fc.array(fc.oneof({ weight: 9, arbitrary: anyEvent }, { weight: 2, arbitrary: anyRemoval }), {
      maxLength: 30,
      size: 'max',
    });
    fc.assert(
      fc.property(fc.array(events, { minLength: 3, maxLength: 3 }), (rounds) => {
        const hedging = new Hedging();
        for (const round of rounds) {
          for (const event of round) hedging.happen(event);
          hedging.check();
          hedging.owners.retire();
        }
      }),
      { numRuns: runs(150) },
    );
  });

  it('is the sum of what was counted and not seen by a removal, whatever is repeated, lost, late or restarted', () => {
    const events = fc.array(fc.oneof({ weight: 9, arbitrary: anyEvent }, { weight: 2, arbitrary: anyRemoval }), {
      maxLength: 60,
      size: 'max',
    });
    fc.assert(
      fc.property(events, events, fc.boolean(), (before, after, isInMap) => {
        const counting = new Counting(isInMap);
        for (const event of before) counting.happen(event);
        counting.check();
        counting.owners.retire();
        for (const event of after) counting.happen(event);
        counting.check();
      }),
      { numRuns: runs(1000) },
    );
  });

  it('has one sum for each member in the end, however often it restarts', () => {
    const owners = new Owners();
    for (let i = 0; i < 30; i++) {
      const copy = owners.copy(i);
      owners.send(copy, copy.operate({ type: 'counter', steps: [increment(1)] }));
      owners.happen({ kind: 'restart', at: i });
      owners.settle();
      owners.retire();
    }
    expect(owners.copy(0).value).toBe(30);
    expect(owners.copy(0).siblings).toHaveLength(OWNERS);
  });
});

interface Added {
  readonly member: string;
  readonly dot: Dot;
  isGone: boolean;
}

describe('set and map', () => {
  it('have what was added and not seen by a removal', () => {
    fc.assert(
      fc.property(fc.array(anyEvent, { maxLength: 80, size: 'max' }), fc.boolean(), (events, isMap) => {
        const owners = new Owners();
        const field = isMap ? 'tags' : '';
        const type = isMap ? ('map' as const) : ('set' as const);
        const added: Added[] = [];
        const contexts: DotSet[] = [];
        for (const event of events) {
          if (event.kind === 'repeat') contexts.push(owners.copy(event.at).copy.filled().context);
          else if (event.kind === 'power cut') owners.happen({ ...event, kind: 'restart' });
          else if (event.kind === 'read' || event.kind === 'remove') continue;
          else if (event.kind !== 'operate') owners.happen(event);
          else {
            const copy = owners.copy(event.at);
            const member = MEMBERS[event.what % MEMBERS.length] ?? 'a';
            if (event.by < 3) {
              const context = contexts[event.seen % (contexts.length + 1)];
              const isAll = isMap && event.by < 0;
              for (const one of added) {
                const isSeen = context === undefined ? copy.has(one.dot) : hasDot(context, one.dot);
                if (isSeen && (isAll || one.member === member)) one.isGone = true;
              }
              owners.send(
                copy,
                copy.operate({ type, steps: [remove(isAll ? undefined : member, field)] }, { context }),
              );
            } else {
              for (const one of added) if (one.member === member && copy.has(one.dot)) one.isGone = true;
              const sent = copy.operate({ type, steps: [add(member, field)] });
              const [dot] = sent.dots;
              if (dot !== undefined) added.push({ member, dot, isGone: false });
              owners.send(copy, sent);
            }
          }
        }
        owners.settle();
        const members = [...new Set(added.flatMap((one) => (one.isGone ? [] : [one.member])))].sort();
        for (const copy of owners.copies) {
          const value = isMap ? (copy.value as { tags?: unknown } | undefined)?.tags : copy.value;
          expect(value ?? []).toEqual(members);
        }
      }),
      { numRuns: runs(1000) },
    );
  });

  it('a removed field that comes again has none of its old contents (riak_dt: a map whose fields came back)', () => {
    const owners = new Owners();
    const [one, two] = [owners.copy(0), owners.copy(1)];
    owners.send(
      one,
      one.operate({ type: 'map', steps: [add('old', 'tags'), increment(5, 'visits'), assign('name', 'Ada')] }),
    );
    owners.settle();
    owners.send(two, two.operate({ type: 'map', steps: [remove(undefined, 'tags'), remove(undefined, 'visits')] }));
    owners.settle();
    expect(one.value).toEqual({ name: 'Ada' });
    owners.send(one, one.operate({ type: 'map', steps: [add('new', 'tags'), increment(1, 'visits')] }));
    owners.settle();
    for (const copy of owners.copies) expect(copy.value).toEqual({ name: 'Ada', tags: ['new'], visits: 1 });
    one.dropExpired();
    expect(decodeEntries(one.siblings).entries).toHaveLength(4);
  });
});

describe('a value that expires', () => {
  const anyStep = fc.record({
    afterMs: fc.integer({ min: 1, max: 40 }),
    member: fc.constantFrom(...MEMBERS),
    ttlMs: fc.option(fc.integer({ min: 1, max: 100 }), { nil: undefined }),
    /** `unaware`: a node that has never heard of the key. */
    by: fc.constantFrom('one', 'two', 'unaware'),
    isRemoval: fc.boolean(),
    dropsAt: fc.constantFrom('one', 'two', undefined),
  });

  it('is over when its last write says so, also where a node has written that knew nothing of it', () => {
    fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 30, size: 'max' }), (steps) => {
        const owners = { one: new TypedCopy(actor(1)), two: new TypedCopy(actor(2)) };
        let nowMs = 1;
        let due: { members: Set<string>; expiresMs: number | undefined } = { members: new Set(), expiresMs: undefined };
        const check = (): void => {
          if (due.expiresMs !== undefined && due.expiresMs <= nowMs) due = { members: new Set(), expiresMs: undefined };
          const value = due.members.size === 0 ? undefined : [...due.members].sort();
          for (const copy of Object.values(owners)) {
            copy.nowMs = nowMs;
            expect(copy.value).toEqual(value);
          }
        };
        for (const [i, { afterMs, member, ttlMs, by, isRemoval, dropsAt }] of steps.entries()) {
          nowMs += afterMs;
          check();
          if (dropsAt !== undefined) owners[dropsAt].dropExpired();
          const at = by === 'unaware' ? new TypedCopy(actor(3 + i)) : owners[by];
          at.nowMs = nowMs;
          const expiresMs = ttlMs === undefined ? undefined : nowMs + ttlMs;
          const isRemoved = isRemoval && by !== 'unaware';
          const step = isRemoved ? remove(member) : add(member);
          const sent = at.operate({ type: 'set', steps: [step] }, { expiresMs });
          for (const copy of Object.values(owners)) if (copy !== at) copy.take(sent);
          if (isRemoved) due.members.delete(member);
          else due.members.add(member);
          due.expiresMs = expiresMs ?? due.expiresMs;
          check();
        }
      }),
      { numRuns: runs(300) },
    );
  });
});
