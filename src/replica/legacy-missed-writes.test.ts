import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../test/support/causality.ts';
import { createCommand, History } from '../../test/support/cluster-states.ts';
import { clientWrite, plainVersions } from '../../test/support/replicas.ts';
import { openTestStore } from '../../test/support/storage.ts';
import { runs } from '../../test/support/times.ts';
import { ByteReader } from '../core/bytes.ts';
import { fill } from '../core/causality/container.ts';
import { sameDot } from '../core/causality/dot.ts';
import { type DotSet, hasDot } from '../core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAfter } from '../core/causality/timestamp.ts';
import { epoch, nodeId, objectKey, partition } from '../core/ids.ts';
import { LWW_FOREVER } from '../core/kinds/kind.ts';
import type { BlindWrite } from '../core/kinds/legacy-missed-writes.ts';
import {
  addMissed,
  followUpTimestamp,
  type MissedWrites,
  readMissedWrites,
} from '../core/kinds/legacy-missed-writes.ts';
import { decodeVersion } from '../core/kinds/version.ts';
import { MembershipView } from '../membership/membership-view.ts';
import { blindWriteOf, LegacyMissedWrites } from './legacy-missed-writes.ts';
import { NewVersions } from './new-versions.ts';
import { Replicas, type LocalWrite as StoredWrite } from './replicas.ts';

type LocalWrite = StoredWrite & { readonly blind?: BlindWrite | undefined };

const address = { epoch: epoch(1), partition: partition(0), key: objectKey('b', 'k') };
const view = new MembershipView(new History(createCommand()).present);
const REMEMBERED = 8;

let timestamp: Timestamp;
/** The stamp up to which the last write wins. */
let until: Timestamp;

class Owner {
  private constructor(
    private readonly number: number,
    private readonly versions: NewVersions,
    private readonly replicas: Replicas,
  ) {}

  static async open(number: number): Promise<Owner> {
    const next = () => {
      timestamp = timestampAfter(timestamp, 0);
      return timestamp;
    };
    const versions = new NewVersions({
      ...{ hlc: { next, reserve: (sequence: number) => sequence }, nowMs: () => 0 },
      ...{ lwwUntil: () => until, receiptMs: 600_000, isUpgraded: () => false },
      ...{ checksum32: () => 0, hash64: () => 0n },
    });
    const { store, clock } = await openTestStore();
    const limits = { siblings: 100, objectBytes: 1e6, valueBytes: 1e6 };
    const replicas = new Replicas({
      ...{ self: nodeId(`n${number}`), store, limits, clock, currentView: () => view },
      ...{ ...plainVersions(), versions, hashOf: () => 0, ownActor: () => undefined, onOwnWriteLost: () => {} },
      ...{ lwwUntil: () => until, settingsKnownUntil: () => timestamp, isUpgraded: () => false },
    });
    return new Owner(number, versions, replicas);
  }

  write(idempotencyKey: string | undefined, value: string | undefined, context?: DotSet): LocalWrite {
    const write = { ...clientWrite(address, value, context), idempotencyKey };
    const written = this.replicas.coordinate(write, actor(this.number));
    return { ...written, blind: blindWriteOf(write, written, until === LWW_FOREVER) };
  }

  take({ dots, filled }: LocalWrite): void {
    this.replicas.merge({ ...address, dots, container: filled });
  }

  /** Takes the write from its coordinator, and adds what it names to what others have named (C13). */
  acknowledge({ dot, dots, filled, blind }: LocalWrite, before?: MissedWrites): MissedWrites | undefined {
    const { replicas } = this;
    const missed = new LegacyMissedWrites({
      replicas,
      hints: { mergedHint: () => undefined },
      admit: () => {},
      permissions: { isCatchingUp: () => false },
      hlc: { last: NO_TIMESTAMP },
    });
    const write = { ...address, dots, container: filled };
    const reply = blind && missed.atOwner(write, blind);
    replicas.merge(write);
    return reply?.length ? addMissed(before, readMissedWrites(new ByteReader(reply)), dot) : before;
  }

  /** The second write of a blind one. */
  cover({ dot, blind }: LocalWrite, missed: MissedWrites | undefined): LocalWrite[] {
    if (blind === undefined || missed === undefined || missed.dots.length === 0) return [];
    this.replicas.merge({ ...address, dots: [], container: missed.container });
    const timestamp = followUpTimestamp(blind, hasDot(missed.dots, dot));
    return [
      this.replicas.coordinate({ ...clientWrite(address, undefined, missed.dots), timestamp }, actor(this.number)),
    ];
  }

  get shown(): string[] {
    const siblings = this.replicas.visible(address.key, this.filled.siblings);
    return siblings.map(({ version }) => Buffer.from(decodeVersion(version).value).toString());
  }

  get causalClock(): DotSet {
    return this.replicas.read(address).causalClock;
  }

  get filled() {
    return fill(this.replicas.of(address.partition).container(address.key), this.causalClock);
  }

  knows(idempotencyKey: string): boolean {
    const write = { ...clientWrite(address, ''), idempotencyKey };
    return this.versions.dotsOfFirstAttempt(write, this.filled) !== undefined;
  }
}

interface Step {
  readonly at: number;
  readonly isNamed: boolean;
  readonly isDelete: boolean;
  /** Which of the reads so far the client's context is from, counted from the last one. Undefined: none. */
  readonly context: number | undefined;
  readonly arrives: readonly [boolean, boolean];
  /** From now on the bucket keeps siblings, or lets the last write win. */
  readonly isOtherwise: boolean;
}

interface Named {
  readonly key: string;
  readonly write: LocalWrite;
}

const anyStep: fc.Arbitrary<Step> = fc.record({
  at: fc.nat({ max: 2 }),
  isNamed: fc.constantFrom(true, true, true, false),
  isDelete: fc.constantFrom(false, false, false, false, true),
  context: fc.option(fc.nat({ max: 6 }), { nil: undefined }),
  arrives: fc.tuple(fc.boolean(), fc.boolean()),
  isOtherwise: fc.nat({ max: 12 }).map((one) => one === 12),
});

describe.each([
  ['where siblings are kept', NO_TIMESTAMP],
  ['where the last write wins', LWW_FOREVER],
])('%s', (_, first) => {
  it('each owner knows the writes whose value is there and the last 8 others again, in whatever order they were joined', async () => {
    const run = async (steps: readonly Step[]) => {
      [timestamp, until] = [NO_TIMESTAMP, first];
      const all = await Promise.all([1, 2, 3].map((number) => Owner.open(number)));
      const named: Named[] = [];
      const reads = all.map((): DotSet[] => []);
      for (const [i, { at, isNamed, isDelete, context, arrives, isOtherwise }] of steps.entries()) {
        if (isOtherwise) until = until === LWW_FOREVER ? timestamp : LWW_FOREVER;
        const owner = all[at] as Owner;
        const seen = context === undefined ? undefined : reads[at]?.at(-1 - context);
        const write = owner.write(isNamed ? `${i}` : undefined, isDelete ? undefined : 'v', seen);
        if (isNamed) named.push({ key: `${i}`, write });
        for (const [other, isThere] of arrives.entries()) if (isThere) all[(at + 1 + other) % 3]?.take(write);
        for (const [one, list] of reads.entries()) list.push(all[one]?.filled.context ?? []);
      }
      for (const owner of all) {
        const { siblings } = owner.filled;
        const known = named.filter(({ write: { dot } }) => hasDot(owner.filled.context, dot));
        const isThere = ({ write: { dot } }: Named) => siblings.some((sibling) => sameDot(sibling.dot, dot));
        const others = known.filter((one) => !isThere(one)).slice(-REMEMBERED);
        const forgotten = [...known.filter(isThere), ...others].filter(({ key }) => !owner.knows(key));
        expect(forgotten.map(({ key }) => key)).toEqual([]);
      }
    };
    await fc.assert(fc.asyncProperty(fc.array(anyStep, { maxLength: 30, size: 'max' }), run), { numRuns: runs(200) });
  });
});

it('of two writes at once neither is forgotten for the sake of what both have replaced', async () => {
  for (const each of [NO_TIMESTAMP, LWW_FOREVER]) {
    [timestamp, until] = [NO_TIMESTAMP, each];
    const [one, two] = await Promise.all([1, 2].map((number) => Owner.open(number)));
    if (one === undefined || two === undefined) throw new Error('two owners');
    for (let i = 0; i < REMEMBERED; i++) two.take(one.write(`earlier ${i}`, 'v'));
    const seen = one.filled.context;
    const both = [one.write('x', 'v', seen), two.write('y', 'v', seen)] as const;
    two.take(both[0]);
    one.take(both[1]);
    one.write('later', 'v');
    expect(['x', 'y', 'later', 'earlier 7'].filter((key) => !one.knows(key))).toEqual([]);
  }
});

async function threeOwners(): Promise<readonly [Owner, Owner, Owner]> {
  [timestamp, until] = [NO_TIMESTAMP, NO_TIMESTAMP];
  return Promise.all([Owner.open(1), Owner.open(2), Owner.open(3)]);
}

/** Once every owner has every write. */
function shownInTheEnd(all: readonly Owner[], writes: readonly LocalWrite[]): string[][] {
  for (const owner of all) for (const write of writes) owner.take(write);
  return all.map(({ shown }) => shown);
}

describe.each([
  ['a context', []],
  ['no context', undefined],
])('a put with %s that several owners coordinate at once', (_, context) => {
  interface Attempt {
    readonly by: Owner;
    readonly write: LocalWrite;
    missed?: MissedWrites | undefined;
    isDone?: boolean;
  }
  const anyEvent = fc.record({
    kind: fc.constantFrom('attempt', 'arrives', 'arrives', 'repairs', 'ends'),
    owner: fc.nat({ max: 2 }),
    attempt: fc.nat({ max: 11 }),
  });

  it('is one value on all of them, in whatever order its copies arrive', async () => {
    const anyRun = fc.asyncProperty(fc.array(anyEvent, { maxLength: 40, size: 'max' }), async (events) => {
      const all = await threeOwners();
      const attempts: Attempt[] = [];
      for (const event of events) {
        const owner = all[event.owner] as Owner;
        const one = attempts[event.attempt % attempts.length];
        if (event.kind === 'attempt') attempts.push({ by: owner, write: owner.write('once', 'v', context) });
        else if (one === undefined || one.by === owner) continue;
        else if (event.kind === 'repairs') owner.take(one.write);
        else if (event.kind === 'arrives') one.missed = owner.acknowledge(one.write, one.missed);
        else if (!one.isDone) {
          one.isDone = true;
          attempts.push(...one.by.cover(one.write, one.missed).map((write) => ({ by: one.by, write })));
        }
      }
      const writes = attempts.map(({ write }) => write);
      expect(shownInTheEnd(all, writes)).toEqual(all.map(() => (writes.length === 0 ? [] : ['v'])));
    });
    await fc.assert(anyRun, { numRuns: runs(300) });
  });
});

describe('retried puts without a context leave a value', () => {
  it("when each has replaced the other's first copy", async () => {
    const all = await threeOwners();
    const [one, two] = all;
    const firsts = [one.write('x', 'x'), two.write('y', 'y')];
    const [y, x] = [one.write('y', 'y'), two.write('x', 'x')];
    const [namedToY, namedToX] = [two.acknowledge(y), one.acknowledge(x)];
    const seconds = [...one.cover(y, namedToY), ...two.cover(x, namedToX)];
    expect(shownInTheEnd(all, [...firsts, y, x, ...seconds])).toEqual([['x'], ['x'], ['x']]);
  });

  it('when the duplicate has replaced the write that had replaced its first copy', async () => {
    const all = await threeOwners();
    const [one, two, three] = all;
    const first = two.write('x', 'x');
    const later = three.write(undefined, 'later');
    const covering = three.cover(later, two.acknowledge(later, one.acknowledge(later)));
    for (const write of covering) two.take(write);
    const duplicate = one.write('x', 'x');
    const second = one.cover(duplicate, three.acknowledge(duplicate, two.acknowledge(duplicate)));
    expect(shownInTheEnd(all, [first, later, ...covering, duplicate, ...second])).toEqual([['x'], ['x'], ['x']]);
  });

  it('when one owner holds the duplicate already, and another names it', async () => {
    const all = await threeOwners();
    const [one, two, three] = all;
    const first = two.write('x', 'x');
    const later = two.write(undefined, 'later');
    three.take(later);
    const duplicate = one.write('x', 'x');
    two.take(duplicate);
    const second = one.cover(duplicate, three.acknowledge(duplicate, two.acknowledge(duplicate)));
    expect(shownInTheEnd(all, [first, later, duplicate, ...second])).toEqual([['later'], ['later'], ['later']]);
  });
});

it.each([
  ['an unacknowledged value', 'v'],
  ['a delete', undefined],
])('a retry does not bring a deleted value back, though it has replaced %s at its coordinator', async (_, value) => {
  const all = await threeOwners();
  const [one, two] = all;
  const before = [one.write('other', value), two.write('x', 'x'), two.write('delete', undefined)];
  const duplicate = one.write('x', 'x');
  const second = one.cover(duplicate, two.acknowledge(duplicate));
  expect(shownInTheEnd(all, [...before, duplicate, ...second])).toEqual([[], [], []]);
});
