import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { createCommand, History } from '../../../test/support/cluster-states.ts';
import { add, increment, remove } from '../../../test/support/crdts.ts';
import { clientWrite, plainVersions } from '../../../test/support/replicas.ts';
import { openTestStore } from '../../../test/support/storage.ts';
import { runs } from '../../../test/support/times.ts';
import { type Container, fill, merge } from '../../core/causality/container.ts';
import type { Dot } from '../../core/causality/dot.ts';
import {
  type DotSet,
  dotSetOf,
  dotsIn,
  equalDotSets,
  hasDot,
  isSubset,
  subtract,
} from '../../core/causality/dot-set.ts';
import { MissingVersions } from '../../core/causality/partial-container.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAfter } from '../../core/causality/timestamp.ts';
import { openContext, sealContext, TOKEN_MAC_BYTES } from '../../core/contexts/context-token.ts';
import { coverable } from '../../core/crdt/entries.ts';
import { mergedValues } from '../../core/crdt/merged-value.ts';
import type { Step } from '../../core/crdt/operation.ts';
import type { SumState } from '../../core/crdt/sum-states.ts';
import { epoch, nodeId, objectKey, partition } from '../../core/ids.ts';
import { TIMEOUT_MS_MAX } from '../../core/timeout.ts';
import { isCrdtEntry } from '../../core/versions/encoded-version.ts';
import { LWW_FOREVER } from '../../core/versions/kind.ts';
import { type CrdtType, decodeVersion } from '../../core/versions/version.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { MembershipView } from '../membership/membership-view.ts';
import { siblingHash } from './partition/content-hash.ts';
import { type LocalWrite, Replicas } from './replicas.ts';
import { NewVersions } from './writes/new-versions.ts';

const address = { epoch: epoch(1), partition: partition(0), key: objectKey('b', 'k') };
const hashes = await loadHashes();
const view = new MembershipView(new History(createCommand()).present);
const limits = { siblings: 3, objectBytes: 1e7, valueBytes: 1e6 };

let nowMs: number;
let timestamp: Timestamp;

const members = (count: number): readonly Step[] => Array.from({ length: count }, (_, i) => add(`member ${i}`));

/** One owner's replica of the key. */
class Owner {
  private constructor(
    readonly number: number,
    readonly replicas: Replicas,
  ) {}

  static async open(number: number, until = NO_TIMESTAMP): Promise<Owner> {
    const next = () => {
      timestamp = timestampAfter(timestamp, nowMs);
      return timestamp;
    };
    const observe = (other: typeof timestamp) => {
      if (other > timestamp) timestamp = other;
    };
    const hlc = { next, observe, reserve: (sequence: number) => sequence, last: NO_TIMESTAMP };
    const deps = {
      ...{
        hlc,
        nowMs: () => nowMs,
        lwwUntil: () => until,
        receiptMs: 600_000,
        objectBytes: 1 << 24,
        hasFormat: () => true,
      },
      ...hashes,
    };
    const { store } = await openTestStore();
    const replicas = new Replicas({
      ...{ self: nodeId(`n${number}`), store, limits, clock: { monotonicMs: () => 0 }, currentView: () => view },
      ...{ ...plainVersions(until, () => nowMs), versions: new NewVersions(deps) },
      ...{ hashOf: siblingHash(hashes.checksum32), ownActor: () => undefined, onOwnWriteLost: () => {} },
    });
    replicas.of(address.partition).content.beginScan();
    replicas.of(address.partition).content.endScan();
    return new Owner(number, replicas);
  }

  operate(
    type: CrdtType,
    steps: readonly Step[],
    more: { ttlMs?: number; idempotencyKey?: string; context?: DotSet } = {},
  ) {
    const change = { kind: 'operate', operation: { type, steps } } as const;
    return this.replicas.storeWrite({ ...clientWrite(address, ''), change, ...more }, actor(this.number));
  }

  take({ sentDots: dots, delta: change, filled }: LocalWrite): void {
    try {
      this.replicas.merge({ ...address, dots, container: change ?? filled, deltaClock: change && filled.context });
    } catch (error) {
      if (!(error instanceof MissingVersions)) throw error;
      this.replicas.merge({ ...address, dots, container: filled });
    }
  }

  /** Merges the other owner's container of the key, as a read repair does. */
  exchange(other: Owner): void {
    this.replicas.merge({ ...address, dots: [], container: other.filled });
  }

  /** Merges the writes that it lacks and the other owner has, as anti-entropy does. */
  pull(other: Owner): void {
    const missing = subtract(other.causalClock, this.causalClock);
    if (missing.length > 0)
      this.replicas
        .of(address.partition)
        .sync.mergeKey(address.key, other.replicas.of(address.partition).container(address.key), other.causalClock, [
          ...dotsIn(missing),
        ]);
  }

  get causalClock(): DotSet {
    return this.replicas.read(address).causalClock;
  }

  get filled(): Container {
    return fill(this.replicas.of(address.partition).container(address.key), this.causalClock);
  }

  /** What a read tells the client. */
  read(): { readonly context: DotSet; readonly sums: readonly SumState[] } {
    const { context, siblings } = this.filled;
    return { context: coverable(context, siblings), sums: mergedValues(siblings).flatMap(({ sums }) => sums) };
  }

  /** Whatever the key holds. */
  get shown(): string {
    const siblings = this.replicas.visible(address.key, this.filled.siblings);
    const values = siblings
      .filter(({ version }) => !isCrdtEntry(version))
      .map(({ version }) => decodeVersion(version).value);
    return JSON.stringify([values.map(String), mergedValues(siblings).map(({ json }) => json)]);
  }

  get value(): unknown {
    return this.valueOf(this.filled);
  }

  valueOf({ siblings }: Container): unknown {
    const [value] = mergedValues(this.replicas.visible(address.key, siblings));
    return value === undefined ? undefined : JSON.parse(value.json);
  }
}

async function owners(): Promise<readonly [Owner, Owner]> {
  [nowMs, timestamp] = [0, NO_TIMESTAMP];
  return [await Owner.open(1), await Owner.open(2)];
}

describe('a large counter, set or map', () => {
  it('is the same at an owner that has missed a write before', async () => {
    const [one, two] = await owners();
    two.take(one.operate('set', members(200)));
    one.operate('set', [add('member 0')]);
    two.take(one.operate('set', [remove('member 0')]));
    expect(two.value).toEqual(one.value);
  });

  it('keeps what it had at an owner that has missed the write before', async () => {
    const [one, two] = await owners();
    const steps = [...members(200).map((step) => ({ ...step, field: 'members' })), increment(1, 'visits')];
    two.take(one.operate('map', steps));
    const missed = one.operate('map', [increment(1, 'visits')]);
    two.take(one.operate('map', [increment(1, 'others')]));
    // The second write replaces the expiry entry of the missed one, so it comes with the whole map.
    expect(two.value).toEqual({ ...(one.value as object), visits: 2 });
    two.take(missed);
    expect(two.value).toEqual(one.value);
  });

  it('loses nothing when an operation comes again at an owner that has only heard of the next one', async () => {
    const [one, two] = await owners();
    const three = await Owner.open(3);
    const all = [one, two, three];
    const first = one.operate('set', members(200));
    for (const owner of all) owner.take(first);
    one.operate('set', [add('x')], { idempotencyKey: 'x' });
    const next = one.operate('set', [add('y')], { idempotencyKey: 'y' });
    for (const owner of all) owner.take(next);
    const again = two.operate('set', [add('x')], { idempotencyKey: 'x' });
    for (const owner of all) owner.take(again);
    one.exchange(three);
    for (const owner of all) expect(owner.value).toContain('x');
  });

  it('does not come back once it has expired, though another owner has dropped it earlier', async () => {
    const [one, two] = await owners();
    for (let i = 0; i < 100; i++)
      two.take(one.operate('counter', [increment(1)], { ttlMs: 1000, idempotencyKey: `${i}` }));
    nowMs = 2000;
    one.replicas.of(address.partition).dropExpired(address.key, nowMs, { isStable: () => true });
    two.take(one.operate('counter', [increment(1)]));
    expect([one.value, two.value]).toEqual([1, 1]);
  });
});

interface Operated {
  readonly at: number;
  /** Whether each of the two others gets it immediately. */
  readonly arrives: readonly boolean[];
  readonly what: string;
  /** An earlier operation, or one that arrives late after all. */
  readonly pick: number;
}

const anyOperated: fc.Arbitrary<Operated> = fc.record({
  at: fc.nat({ max: 2 }),
  arrives: fc.tuple(fc.boolean(), fc.boolean()),
  what: fc.constantFrom('increment', 'add', 'remove', 'remove what another owner shows', 'repeat'),
  pick: fc.nat({ max: 100 }),
});

it('any two of three owners show what two have acknowledged, whatever was missed, late or repeated', async () => {
  const changes = (what: string, i: number): readonly Step[] => [
    ...(what === 'increment' ? [increment(2 ** (i % 30), 'total')] : []),
    what.startsWith('remove') ? remove('often', 'tags') : add('often', 'tags'),
    add(`${i}`, 'log'),
  ];
  const run = async (operations: readonly Operated[]) => {
    [nowMs, timestamp] = [0, NO_TIMESTAMP];
    const all = await Promise.all([1, 2, 3].map((number) => Owner.open(number)));
    const at = (i: number): Owner => all[i % 3] as Owner;
    const late: (() => void)[] = [];
    const acknowledged = new Set<number>();
    for (const [i, { at: by, arrives, what, pick }] of operations.entries()) {
      const repeated = what === 'repeat' ? pick % (i + 1) : i;
      const steps = changes(operations[repeated]?.what ?? what, repeated);
      const context = what === 'remove what another owner shows' ? { context: at(pick).filled.context } : {};
      const written = at(by).operate('map', steps, { idempotencyKey: `${repeated}`, ...context });
      for (const [other, isThere] of arrives.entries()) {
        const take = () => at(by + 1 + other).take(written);
        if (isThere) take();
        else late.push(take);
      }
      if (arrives.includes(true)) acknowledged.add(repeated);
      if (pick % 4 === 0) late.splice(pick % Math.max(1, late.length), 1)[0]?.();
      for (const one of [0, 1, 2]) {
        const both = at(one).valueOf(merge(at(one).filled, at(one + 1).filled)) as { log?: string[]; total?: number };
        for (const each of acknowledged) {
          expect(both.log).toContain(`${each}`);
          if (operations[each]?.what === 'increment')
            expect(Math.floor((both.total ?? 0) / 2 ** (each % 30)) % 2).toBe(1);
        }
      }
    }
  };
  await fc.assert(fc.asyncProperty(fc.array(anyOperated, { maxLength: 25, size: 'max' }), run), { numRuns: runs(300) });
});

interface Happening {
  readonly what: string;
  readonly at: number;
  readonly arrives: readonly string[];
  readonly ttlMs: number | undefined;
  readonly pick: number;
}

const anyArrival = fc.constantFrom('now', 'now', 'now', 'never', 'never', 'late');
const anyHappening: fc.Arbitrary<Happening> = fc.record({
  what: fc.constantFrom(
    'write',
    'write',
    'write',
    'remove',
    'late message',
    'exchange',
    'drop',
    'drop',
    'wait',
    'wait',
  ),
  at: fc.nat({ max: 2 }),
  arrives: fc.tuple(anyArrival, anyArrival),
  ttlMs: fc.constantFrom(undefined, 1000),
  pick: fc.nat({ max: 100 }),
});

/**
 * An owner has one part of a value that expires, and lacks the others. That part does not say when the value expires.
 */
const partUnheard: Happening[] = [
  { what: 'write', at: 2, arrives: ['never', 'now'], ttlMs: undefined, pick: 0 },
  { what: 'write', at: 0, arrives: ['now', 'now'], ttlMs: 1000, pick: 1 },
  { what: 'wait', at: 0, arrives: [], ttlMs: undefined, pick: 1 },
  { what: 'write', at: 0, arrives: ['never', 'now'], ttlMs: undefined, pick: 2 },
  { what: 'drop', at: 1, arrives: [], ttlMs: undefined, pick: 0 },
];

describe.each([
  ['values', NO_TIMESTAMP],
  ['values of which the last one wins', LWW_FOREVER],
  ['counter', NO_TIMESTAMP],
  ['set', NO_TIMESTAMP],
] as const)('owners of %s', (type, until) => {
  it('that know of the same writes have the same contents, whatever was missed, late or has expired', async () => {
    const run = async (happenings: readonly Happening[]) => {
      [nowMs, timestamp] = [0, NO_TIMESTAMP];
      const all = await Promise.all([1, 2, 3].map((number) => Owner.open(number, until)));
      const at = (i: number): Owner => all[i % 3] as Owner;
      const late: (() => void)[] = [];
      const written: (LocalWrite & { readonly timestamp: Timestamp })[] = [];
      const check = () => {
        for (const { replicas } of all) replicas.of(address.partition).dropLosers();
        const known = all.map(
          (owner) => [owner.causalClock, owner.replicas.of(address.partition).contentHash()] as const,
        );
        for (const [causalClock, hash] of known)
          for (const [other, otherHash] of known)
            if (equalDotSets(causalClock, other)) expect(hash ?? otherHash).toBe(otherHash ?? hash);
      };
      const dropEnded = (owner: Owner) => {
        const unheard = written.filter(({ sentDots }) => !isSubset(dotSetOf(sentDots), owner.causalClock));
        const isStable = (upTo: Timestamp) => late.length === 0 && unheard.every((one) => one.timestamp > upTo);
        owner.replicas.of(address.partition).dropExpired(address.key, nowMs, { isStable });
      };
      for (const [i, { what, at: by, arrives, ttlMs, pick }] of happenings.entries()) {
        if (what === 'late message') late.splice(pick % Math.max(1, late.length), 1)[0]?.();
        else if (what === 'exchange') at(by).pull(at(pick));
        else if (what === 'drop') dropEnded(at(by));
        else if (what === 'wait') nowMs += pick % 4 === 0 ? 1000 : 70_000;
        else {
          const next = write(at(by), what === 'remove', i, pick, ttlMs);
          written.push({ ...next, timestamp });
          for (const [other, how] of arrives.entries()) {
            const take = () => at(by + 1 + other).take(next);
            if (how === 'now') take();
            else if (how === 'late') late.push(take);
          }
        }
        check();
      }
      for (const take of late.splice(0)) take();
      for (const one of [...all, ...all]) for (const other of all) one.pull(other);
      for (const owner of [undefined, ...all]) {
        if (owner !== undefined) dropEnded(owner);
        check();
        expect(new Set(all.map(({ shown }) => shown)).size).toBe(1);
      }
    };
    await fc.assert(fc.asyncProperty(fc.array(anyHappening, { maxLength: 25, size: 'max' }), run), {
      numRuns: runs(300),
      examples: [[partUnheard]],
    });
  });

  const write = (owner: Owner, isRemoval: boolean, i: number, pick: number, ttlMs?: number): LocalWrite => {
    const more = ttlMs === undefined ? {} : { ttlMs };
    if (type === 'counter' && !isRemoval) return owner.operate(type, [increment(2 ** i)], more);
    if (type === 'set') return owner.operate(type, [isRemoval ? remove(`${pick % 3}`) : add(`${pick % 3}`)], more);
    const request = clientWrite(
      address,
      isRemoval ? undefined : `${i}`,
      pick % 2 === 0 ? undefined : owner.filled.context,
    );
    return owner.replicas.storeWrite({ ...request, ...(isRemoval ? {} : more) }, actor(owner.number));
  };
});

describe('a value that expires', () => {
  const half = 'x'.repeat(limits.valueBytes / 2 + 1);

  it('loses nothing at an owner that has not heard that it was prolonged, and all of it lives as long as the last write says', async () => {
    const [one, two] = await owners();
    two.take(one.operate('set', [add('a')], { ttlMs: 1000 }));
    const prolonged = one.operate('set', [add('b')], { ttlMs: 3000 });
    nowMs = 1000;
    const added = two.operate('set', [add('c')], { ttlMs: 4000 });
    expect(two.value).toEqual(['c']);
    two.take(prolonged);
    one.take(added);
    expect([one.value, two.value]).toEqual([
      ['a', 'b', 'c'],
      ['a', 'b', 'c'],
    ]);
    two.take(one.operate('set', [add('d')], { ttlMs: 8000 }));
    one.take(two.operate('set', [remove('d')]));
    nowMs = 8999;
    expect([one.value, two.value]).toEqual([
      ['a', 'b', 'c'],
      ['a', 'b', 'c'],
    ]);
    nowMs = 9000;
    expect([one.value, two.value]).toEqual([undefined, undefined]);
  });

  it('does not come back with a write at an owner that had not heard of all of it', async () => {
    const [one, two] = await owners();
    two.take(one.operate('counter', [increment(1)], { ttlMs: 1000 }));
    const unheard = one.operate('counter', [increment(5)], { ttlMs: 1000 });
    nowMs = 1000;
    const later = two.operate('counter', [increment(1)]);
    two.take(unheard);
    one.take(later);
    expect([one.value, two.value]).toEqual([1, 1]);
    one.take(two.operate('counter', [increment(1)]));
    two.take(one.operate('counter', [increment(1)]));
    for (const { replicas } of [one, two])
      replicas.of(address.partition).dropExpired(address.key, nowMs, { isStable: () => true });
    expect([one.value, two.value]).toEqual([3, 3]);
  });

  it('does not come back in part, where an owner that had not heard of that part takes the next write', async () => {
    const [one, two] = await owners();
    two.operate('counter', [increment(1)]);
    two.take(one.operate('counter', [increment(2)], { ttlMs: 1000 }));
    for (const i of [1, 2]) {
      nowMs += 100_000;
      two.take(one.operate('counter', [increment(4)], { ttlMs: 1000 }));
      expect([one.value, two.value, i]).toEqual([4, 4, i]);
    }
  });

  it('does not come back with a write of a node that knows nothing of the key', async () => {
    const [one, unaware] = await owners();
    one.operate('set', [add('a')], { ttlMs: 1000 });
    nowMs = 1000;
    one.take(unaware.operate('set', [add('b')]));
    expect(one.value).toEqual(['b']);
  });

  it('is prolonged also by a node that knows nothing of the key, be it the first value or a later one', async () => {
    const [one] = await owners();
    for (const startMs of [0, 10_000]) {
      nowMs = startMs;
      const unaware = await Owner.open(startMs === 0 ? 2 : 3);
      one.operate('set', [add('a')], { ttlMs: 1000 });
      nowMs += 500;
      one.take(unaware.operate('set', [add('b')], { ttlMs: 2000 }));
      nowMs += 1999;
      expect(one.value).toEqual(['a', 'b']);
      nowMs += 1;
      expect(one.value).toEqual(undefined);
    }
  });

  it('does not end before it is written where a node has started beside one whose clock is behind', async () => {
    const [one] = await owners();
    nowMs = 3_600_000;
    one.operate('set', [add('a')]);
    nowMs = 1;
    one.operate('set', [add('b')], { ttlMs: 1000 });
    nowMs = 3_600_999;
    expect(one.value).toEqual(['a', 'b']);
  });

  it('takes no room from the next one', async () => {
    const [one] = await owners();
    one.operate('set', [add(half)], { ttlMs: 1000 });
    expect(() => one.operate('set', [add(`${half}y`)])).toThrow(/the limit is/);
    nowMs = 1000;
    expect(() => one.operate('set', [add(`${half}y`)])).not.toThrow();
  });
});

describe('a deleted counter', () => {
  const anyEvent = fc.record({
    kind: fc.constantFrom('count', 'count', 'read', 'delete', 'take', 'take'),
    at: fc.nat({ max: 2 }),
    pick: fc.nat({ max: 1000 }),
  });

  it('is what was counted since its client had read it, at whichever owners, and leaves nothing else behind', async () => {
    const run = async (events: readonly { kind: string; at: number; pick: number }[]): Promise<void> => {
      const all = [...(await owners()), await Owner.open(3)] as const;
      const increments: { readonly by: number; readonly dot: Dot }[] = [];
      const reads: ReturnType<Owner['read']>[] = [];
      const seen: DotSet[] = [];
      const late: { readonly to: Owner; readonly write: LocalWrite }[] = [];
      const send = (from: Owner, write: LocalWrite): void => {
        for (const to of all) if (to !== from) late.push({ to, write });
      };
      for (const { kind, at, pick } of events) {
        const owner = all[at % all.length] ?? all[0];
        if (kind === 'read') reads.push(owner.read());
        else if (kind === 'count') {
          const write = owner.operate('counter', [increment(pick)]);
          increments.push({ by: pick, dot: write.dot });
          send(owner, write);
        } else if (kind === 'delete') {
          const read = reads[pick % (reads.length + 1)];
          seen.push((read ?? owner.read()).context);
          send(owner, owner.replicas.storeWrite({ ...clientWrite(address, undefined), ...read }, actor(owner.number)));
        } else for (const { to, write } of late.splice(pick % Math.max(1, late.length), 1)) to.take(write);
      }
      for (const { to, write } of late) to.take(write);
      const left = increments.filter(({ dot }) => !seen.some((context) => hasDot(context, dot)));
      const total = left.length === 0 ? undefined : left.reduce((sum, { by }) => sum + by, 0);
      for (const owner of all) {
        expect(owner.value).toBe(total);
        owner.replicas
          .of(address.partition)
          .dropExpired(address.key, nowMs + 2 * TIMEOUT_MS_MAX, { isStable: () => true });
        expect(owner.value).toBe(total);
        if (total === undefined) expect(owner.filled.siblings).toEqual([]);
      }
    };
    await fc.assert(fc.asyncProperty(fc.array(anyEvent, { maxLength: 30, size: 'max' }), run), { numRuns: runs(300) });
  });

  it('loses what its client had counted itself, though others have counted on', async () => {
    const [one, two] = await owners();
    two.take(one.operate('counter', [increment(1)]));
    const counted = one.operate('counter', [increment(3)]);
    two.take(counted);
    two.take(one.operate('counter', [increment(5)]));
    const seen = { context: counted.context, sums: counted.sums };
    one.take(two.replicas.storeWrite({ ...clientWrite(address, undefined), ...seen }, actor(2)));
    expect([one.value, two.value]).toEqual([5, 5]);
  });

  it('keeps what its client had not seen, also if that client has added to it', async () => {
    const [one] = await owners();
    const { context } = one.read();
    one.operate('counter', [increment(1)]);
    const counted = one.operate('counter', [increment(3)], { context });
    const seen = { context: counted.context, sums: counted.sums };
    one.replicas.storeWrite({ ...clientWrite(address, undefined), ...seen }, actor(1));
    expect(one.value).toBe(4);
  });
});

it('a removal that waits is not taken away by a delete at an owner that has yet to hear of it', async () => {
  const [one, two] = await owners();
  const added = two.operate('set', [add('a')]);
  const removed = one.operate('set', [remove('a')], { context: added.context });
  const token = sealContext(address.key, removed.filled.context, NO_TIMESTAMP, removed.filled.siblings, mac);
  const context = openContext(address.key, token, mac)?.context;
  const three = await Owner.open(3);
  const deleted = three.replicas.storeWrite(clientWrite(address, undefined, context), actor(3));
  for (const write of [removed, deleted, added]) for (const owner of [one, three]) owner.take(write);
  expect([one.value, three.value]).toEqual([undefined, undefined]);
});

const mac = () => ' '.repeat(TOKEN_MAC_BYTES);
