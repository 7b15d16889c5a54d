import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor, dot, versionOf } from '../../../test/support/causality.ts';
import { runs } from '../../../test/support/times.ts';
import { type Container, coordinateWrite, dotsOf, EMPTY_CONTAINER, fill } from '../causality/container.ts';
import { type Actor, type Dot, formatDot } from '../causality/dot.ts';
import { addDots, type DotSet, dotSetOf, dotsIn, EMPTY_DOTS, hasDot, lastCounter } from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { isTombstone } from '../versions/encoded-version.ts';
import { LWW_FOREVER } from '../versions/kind.ts';
import { EncodedReceipt } from '../versions/receipt.ts';
import { ALL_ZONES, decodeVersion, encodeVersion, type Version } from '../versions/version.ts';
import { type OwnerFacts, ownDeletesOf, type PendingChange, pendingChange, reconcile, settle } from './reconcile.ts';
import type { Arrival } from './replacement.ts';

const at = (time: number) => time as Timestamp;

/** An owner of one key, so all dots of its clock are writes to that key. */
class Owner implements OwnerFacts {
  causalClock = EMPTY_DOTS;
  stored = EMPTY_CONTAINER;
  hasActor = true;
  verifiesReplacements = true;

  constructor(
    readonly actor: Actor,
    private readonly until = NO_TIMESTAMP,
  ) {}

  lwwUntil = () => this.until;
  provenLwwUntil = () => this.until;
  nowMs = () => 0;
  keepsWinners = () => this.until !== LWW_FOREVER;
  safeActor = () => (this.hasActor ? this.actor : undefined);
  writingActor = () => this.safeActor();
  lastOwnCounter = (of: Actor) => lastCounter(this.causalClock, of);

  get nextDot(): Dot {
    return { actor: this.actor, counter: this.lastOwnCounter(this.actor) + 1 };
  }

  get message(): Arrival {
    return { container: fill(this.stored, this.causalClock), dots: [...dotsIn(this.causalClock)] };
  }

  write(version: Uint8Array | undefined, context: DotSet): void {
    const { nextDot } = this;
    const { stored } = coordinateWrite(this.stored, this.causalClock, nextDot, version, context);
    this.store(pendingChange(stored, [nextDot]));
  }

  touch(timestamp: Timestamp): void {
    const touch = { timestamp, dot: this.nextDot };
    const touched = ({ dot, version }: Sibling): Sibling => ({
      dot,
      version: isTombstone(version) ? version : encodeVersion({ ...decodeVersion(version), touch, expiresMs: 2e12 }),
    });
    this.store(pendingChange({ ...this.stored, siblings: this.stored.siblings.map(touched) }, [touch.dot]));
  }

  /** Whether anything has changed. */
  receive(theirs: Arrival): boolean {
    const { kind, change } = reconcile(this.stored, theirs, this);
    if (kind === 'changed') this.store(change);
    return kind === 'changed';
  }

  private store(made: PendingChange): void {
    const change = settle(made, this);
    this.causalClock = addDots(this.causalClock, change.added);
    for (const own of change.ownWrites.flatMap(({ dots }) => dots)) {
      expect(own).toEqual(this.nextDot);
      this.causalClock = addDots(this.causalClock, [own]);
    }
    this.stored = change.stored;
  }
}

const anyOwner = fc.nat(2);
const anyStep = fc.record({
  kind: fc.constantFrom(
    'put',
    'blind put',
    'keyed put',
    'copy',
    'delete',
    'touch',
    'send',
    'send',
    'deliver',
    'deliver',
  ),
  /** The owner that takes the step. */
  by: anyOwner,
  /** The owner that the client has read. */
  read: anyOwner,
  /** Chooses among earlier messages or puts. Messages come late, twice, or never. */
  choice: fc.nat(50),
});

type Step = typeof anyStep extends fc.Arbitrary<infer One> ? One : never;

/** Returns the owners after the steps, and the dots of the values that clients have replaced. */
function run(steps: readonly Step[], until: Timestamp) {
  const owners = [1, 2, 3].map((member) => new Owner(actor(member, 1), until));
  const messages: Arrival[] = [];
  const keyed: { timestamp: Timestamp; context: DotSet }[] = [];
  const replaced: Dot[] = [];
  for (const [i, { kind, by, read, choice }] of steps.entries()) {
    const [owner, seen] = [owners[by], owners[read]];
    if (owner === undefined || seen === undefined) throw new Error('no such owner');
    const timestamp = at(1000 + 10 * i);
    const { context } = seen.message.container;
    if (kind === 'send') messages.push(owner.message);
    else if (kind === 'deliver') owner.receive(messages[choice % messages.length] ?? seen.message);
    else if (kind === 'touch') owner.touch(timestamp);
    else if (kind === 'copy') storeKeyed(owner, keyed[choice % keyed.length]);
    else {
      replaced.push(...dotsIn(dotsOf(seen.stored)));
      if (kind === 'keyed put') storeKeyed(owner, keyed[keyed.push({ timestamp, context }) - 1]);
      else if (kind === 'delete' && until === NO_TIMESTAMP) owner.write(undefined, context);
      else {
        const majorityZone = kind === 'blind put' ? ALL_ZONES : undefined;
        owner.write(versionOf(kind, { timestamp, majorityZone, isTombstone: kind === 'delete' }), context);
      }
    }
  }
  return { owners, replaced };
}

/** Stores one copy of a put that may be stored by several owners. */
function storeKeyed(owner: Owner, put: { timestamp: Timestamp; context: DotSet } | undefined): void {
  if (put === undefined) return;
  const { timestamp, context } = put;
  const receipt = EncodedReceipt.of({ idempotencyKey: `put-${timestamp}`, tag: 0, dot: owner.nextDot, timestamp });
  owner.write(versionOf('keyed', { timestamp, majorityZone: ALL_ZONES, receipts: [receipt] }), context);
}

/** Syncs all pairs until nothing changes. False if that does not end. */
function converge(owners: readonly Owner[]): boolean {
  for (let round = 0; round < 10; round++) {
    const changes = owners.flatMap((to) => owners.map((from) => from !== to && to.receive(from.message)));
    if (!changes.includes(true)) return true;
  }
  return false;
}

describe.each([
  ['siblings', NO_TIMESTAMP],
  ['last-write-wins', LWW_FOREVER],
])('owners of a key with %s', (_, until) => {
  it('converge, and keep no value that a client has replaced (replicas-converge, no-resurrection)', () => {
    const property = fc.property(fc.array(anyStep, { maxLength: 40, size: 'max' }), (steps) => {
      const { owners, replaced } = run(steps, until);
      expect(converge(owners)).toBe(true);
      const states = owners.map(({ causalClock, stored }) => ({
        causalClock,
        values: stored.siblings.filter(({ version }) => !isTombstone(version)),
      }));
      for (const state of states) expect(state).toEqual(states[0]);
      for (const { stored } of owners) expect(replaced.filter((one) => hasDot(dotsOf(stored), one))).toEqual([]);
    });
    fc.assert(property, { numRuns: runs(300) });
  });
});

describe('the own writes of a merge', () => {
  const value = (name: string, time: number, more: Partial<Version> = {}): Sibling => ({
    dot: dot(name),
    version: versionOf(name, { timestamp: at(time), ...more }),
  });
  const holding = (sibling: Sibling, until = NO_TIMESTAMP): Owner => {
    const owner = new Owner(actor(1, 1), until);
    owner.receive(arrival([sibling], []));
    return owner;
  };
  const arrival = (siblings: readonly Sibling[], covered: readonly string[], dots: readonly string[] = []): Arrival => {
    const context = dotSetOf([...siblings.map((one) => one.dot), ...[...covered, ...dots].map(dot)]);
    return { container: { siblings, context }, dots: dots.map(dot) };
  };
  const summary = (owner: Owner, theirs: Arrival) => {
    const { kind, change: merged } = reconcile(owner.stored, theirs, owner);
    const change = settle(merged, owner);
    const ownWrites = change.ownWrites.map(({ reason, dots }) => `${reason} ${dots.map(formatDot)}`);
    return { kind, siblings: names(change.stored), ownWrites };
  };
  const names = ({ siblings }: Container) => siblings.map((one) => formatDot(one.dot));
  const CHECKED = { majorityZone: ALL_ZONES };

  it('are none for an overwrite, and a duplicate changes nothing', () => {
    const owner = holding(value('2.1.1', 5));
    const overwrite = arrival([value('2.1.2', 6)], ['2.1.1']);
    expect(summary(owner, overwrite)).toEqual({ kind: 'changed', siblings: ['2.1.2'], ownWrites: [] });
    owner.receive(overwrite);
    expect(summary(owner, overwrite).kind).toBe('unchanged');
  });

  it('delete the loser of a race, which stays while the owner may not write', () => {
    const owner = holding(value('2.1.1', 5, CHECKED));
    const winner = arrival([value('3.1.1', 6, CHECKED)], []);
    expect(summary(owner, winner)).toEqual({ kind: 'changed', siblings: ['3.1.1'], ownWrites: ['race 1.1.1'] });
    owner.hasActor = false;
    expect(summary(owner, winner)).toEqual({ kind: 'changed', siblings: ['2.1.1', '3.1.1'], ownWrites: [] });
  });

  it('keep the receipt of a replaced put in a tombstone, and cannot wait for an actor', () => {
    const receipts = [EncodedReceipt.of({ idempotencyKey: 'a', tag: 0, dot: dot('2.1.1'), timestamp: at(5) })];
    const owner = holding(value('2.1.1', 5, { receipts }));
    const removal = arrival([], ['2.1.1'], ['3.1.1']);
    expect(summary(owner, removal)).toEqual({ kind: 'changed', siblings: ['1.1.1'], ownWrites: ['remnants 1.1.1'] });
    owner.hasActor = false;
    expect(summary(owner, removal).kind).toBe('needs-actor');
  });

  it('end a value whose touch arrives after it was dropped', () => {
    const owner = holding(value('2.1.1', 5));
    owner.stored = EMPTY_CONTAINER;
    const touched = value('2.1.1', 5, { expiresMs: 2e12, touch: { timestamp: at(6), dot: dot('2.1.2') } });
    const late = arrival([touched], [], ['2.1.2']);
    expect(summary(owner, late)).toEqual({ kind: 'changed', siblings: [], ownWrites: ['late-touch 1.1.1'] });
  });

  it('record that last-write-wins has dropped a value, as soon as the owner may write', () => {
    const owner = holding(value('2.1.1', 5), LWW_FOREVER);
    const winner = arrival([value('3.1.1', 6)], []);
    expect(summary(owner, winner)).toEqual({ kind: 'changed', siblings: ['3.1.1'], ownWrites: ['upkeep 1.1.1'] });
    owner.hasActor = false;
    const owing = settle(reconcile(owner.stored, winner, owner).change, owner);
    expect(owing).toMatchObject({ owesWrite: true, ownWrites: [] });
    owner.hasActor = true;
    const written = settle(owing, owner);
    expect(written).toMatchObject({ owesWrite: false, ownWrites: [{ dots: [dot('1.1.1')] }] });
    expect(ownDeletesOf(written)).toEqual([]);
  });
});
