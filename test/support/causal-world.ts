import { expect } from 'vitest';
import {
  type Container,
  coordinateWrite,
  decodeContainer,
  EMPTY_CONTAINER,
  encodeContainer,
  fill,
  isEmptyContainer,
  merge,
  mergeRemote,
  strip,
} from '../../src/core/causality/container.ts';
import { type Actor, actorIncarnation, actorMember, type Dot, formatDot } from '../../src/core/causality/dot.ts';
import {
  addDot,
  addDots,
  type DotSet,
  EMPTY_DOTS,
  equalDotSets,
  floorOf,
  hasDot,
  restrictedTo,
  subtract,
  union,
} from '../../src/core/causality/dot-set.ts';
import { adoptableFloors, isStray, mergeRetirements, type Retirement } from '../../src/core/causality/retirement.ts';
import { logIndex, partition } from '../../src/core/ids.ts';
import { actor, bytesOf, nextDot } from './causality.ts';

/**
 * A model of the owners of one partition and a few keys, under any schedule of writes, reads, repairs, lost, late and
 * repeated messages, full comparisons, restarts, power cuts, wiped disks and retirements. A ledger of all writes says
 * what a replica must hold at every moment. For a write d of the key:
 *
 *   sibling d             =>  d was put, is in the context, and no write in the clock covers d     (no phantom, no resurrection)
 *   d put, in the context =>  sibling d, or a write in the context covers d                        (nothing lost)
 *
 * The first line says clock and not context: a blind write's answer covers what it replaced, not what that had replaced
 * before, so a context that a client hands on may name a write and not what it covers. Once the clocks are equal the
 * lines meet. A write that nobody has when its actor is retired is lost (rule agreed-retirement): it is not a sibling,
 * and what it covered is there, unless something that is there covered the lost write.
 */
interface Write {
  readonly key: string;
  readonly dot: Dot;
  readonly covered: DotSet;
  /** Undefined deletes. */
  readonly value: string | undefined;
}

interface Message {
  readonly to: Replica;
  readonly key: string;
  readonly container: Uint8Array;
  readonly dots: readonly Dot[];
}

class Replica {
  causalClock: DotSet = EMPTY_DOTS;
  readonly objects = new Map<string, Container>();
  /**
   * The replicas with which a wiped one must still exchange before it may be read, or asked for its data (rule
   * catch-up-after-loss).
   */
  readonly missing = new Set<Replica>();
  actor: Actor;

  constructor(
    private readonly member: number,
    incarnation: number,
  ) {
    this.actor = actor(member, incarnation);
  }

  restart(incarnation: number): void {
    this.actor = actor(this.member, incarnation);
  }

  stored(key: string): Container {
    return this.objects.get(key) ?? EMPTY_CONTAINER;
  }

  filled(key: string): Container {
    return fill(this.stored(key), this.causalClock);
  }

  keep(key: string, stored: Container, added: readonly Dot[]): void {
    this.causalClock = addDots(this.causalClock, added);
    expect(subtract(stored.context, this.causalClock), 'is stored stripped').toEqual(stored.context);
    this.put(key, stored);
  }

  merge(key: string, container: Container, dots: readonly Dot[]): boolean {
    const update = mergeRemote(this.stored(key), this.causalClock, container, dots);
    if (update !== undefined) this.keep(key, update.stored, update.added);
    return update !== undefined;
  }

  /** A full comparison: every key that either has, then the clock, which lets stored contexts be stripped. */
  takeAllFrom(sender: Replica): void {
    for (const key of new Set([...this.objects.keys(), ...sender.objects.keys()]))
      this.merge(key, sender.filled(key), []);
    this.causalClock = union(this.causalClock, sender.causalClock);
    if (sender.missing.size === 0) this.missing.delete(sender);
    for (const [key, stored] of this.objects) this.put(key, strip(stored, this.causalClock));
  }

  /** Remembers the present state. The function that it returns puts it back, as after a power cut. */
  memory(): () => void {
    const [causalClock, objects] = [this.causalClock, new Map(this.objects)];
    return () => {
      this.causalClock = causalClock;
      this.objects.clear();
      for (const [key, stored] of objects) this.objects.set(key, stored);
    };
  }

  wipe(others: readonly Replica[]): void {
    this.causalClock = EMPTY_DOTS;
    this.objects.clear();
    for (const other of others) this.missing.add(other);
  }

  fold(retirements: Iterable<Retirement>): void {
    this.causalClock = union(this.causalClock, adoptableFloors(this.causalClock, PARTITION, retirements));
    for (const [key, stored] of this.objects) this.put(key, strip(stored, this.causalClock));
  }

  private put(key: string, stored: Container): void {
    if (isEmptyContainer(stored)) this.objects.delete(key);
    else this.objects.set(key, stored);
  }
}

export class World {
  readonly replicas: readonly Replica[];
  readonly writes: Write[] = [];
  readonly messages: Message[] = [];
  private readonly retirements = new Map<number, Retirement>();
  private readonly lost = new Set<Write>();
  private readonly minted = new Set<string>();
  private readonly contexts = new Map<string, DotSet[]>();
  private incarnations: number;

  constructor(size: number) {
    this.replicas = Array.from({ length: size }, (_, i) => new Replica(i + 1, i + 1));
    this.incarnations = size;
  }

  replica(pick: number): Replica {
    const replica = this.replicas[pick % this.replicas.length];
    if (replica === undefined) throw new Error('a world without replicas');
    return replica;
  }

  /**
   * Returns the context that the writer is told: the dots that the write covers, and its own. `cut`: the power fails
   * before the write is flushed.
   */
  write(at: Replica, key: string, deletes: boolean, context: DotSet | undefined, cut = false): DotSet {
    const restore = at.memory();
    const value = deletes ? undefined : `value ${this.writes.length}`;
    const dot = nextDot(at.causalClock, at.actor);
    const version = value === undefined ? value : bytesOf(value);
    const { stored, covered } = coordinateWrite(at.stored(key), at.causalClock, dot, version, context);
    expect(this.minted.has(formatDot(dot)), 'a dot is minted once').toBe(false);
    this.minted.add(formatDot(dot));
    if (context !== undefined) expect(covered).toEqual(context);
    this.writes.push({ key, dot, covered, value });
    at.keep(key, stored, [dot]);
    for (const to of this.replicas) if (to !== at) this.send(to, key, at.filled(key), [dot]);
    const told = addDot(covered, dot);
    if (!cut) this.contextsOf(key).push(told);
    else {
      restore();
      this.restart(at);
    }
    return told;
  }

  read(asked: readonly Replica[], key: string, repairs: boolean): void {
    const from = asked.filter(({ missing }) => missing.size === 0);
    if (from.length === 0) return;
    const merged = from.map((replica) => replica.filled(key)).reduce(merge);
    this.expectTruth(key, merged, from.map((replica) => replica.causalClock).reduce(union));
    for (const { dot } of this.writesOf(key)) {
      const holders = this.replicas.filter((replica) => hasDot(replica.causalClock, dot)).length;
      if (holders + from.length > this.replicas.length) expect(hasDot(merged.context, dot), 'quorums meet').toBe(true);
    }
    this.contextsOf(key).push(merged.context);
    if (repairs) for (const to of from) this.send(to, key, merged, []);
  }

  /** A context that was obtained for the key earlier, however stale. Empty if there is none. */
  contextOf(key: string, pick: number): DotSet {
    const contexts = this.contextsOf(key);
    return contexts[pick % Math.max(1, contexts.length)] ?? EMPTY_DOTS;
  }

  deliver(pick: number, again: boolean): void {
    const at = pick % Math.max(1, this.messages.length);
    const message = this.messages[at];
    if (message === undefined) return;
    if (!again) this.messages.splice(at, 1);
    if (this.isRejected(message)) return;
    message.to.merge(message.key, decodeContainer(message.container), message.dots);
    expect(message.dots.every((dot) => hasDot(message.to.causalClock, dot))).toBe(true);
  }

  drop(pick: number): void {
    if (this.messages.length > 0) this.messages.splice(pick % this.messages.length, 1);
  }

  restart(replica: Replica): void {
    this.incarnations++;
    replica.restart(this.incarnations);
  }

  /**
   * Wipes the disk of a replica, one at a time. Writes that it alone had are lost. Repairs of reads that it had
   * answered are dropped: they name no write, so if one arrived after all clocks are equal, only a comparison of
   * contents would notice it (rule compare-content).
   */
  wipe(replica: Replica): void {
    const others = this.replicas.filter((other) => other !== replica);
    if (others.length === 0 || others.some(({ missing }) => missing.size > 0)) return;
    replica.wipe(others);
    for (const message of [...this.messages])
      if (message.dots.length === 0) this.messages.splice(this.messages.indexOf(message), 1);
    this.restart(replica);
  }

  /** The actors of the replica that have ended, if all replicas hold the same writes of them. */
  retire(ended: Replica): void {
    const [member, floor] = [actorMember(ended.actor), logIndex(actorIncarnation(ended.actor) - 1)];
    const [entries = EMPTY_DOTS, ...others] = this.replicas.map(({ causalClock }) =>
      restrictedTo(causalClock, member, floor),
    );
    if (floor <= (this.retirements.get(member)?.floor ?? 0)) return;
    if (this.replicas.some(({ missing }) => missing.size > 0)) return;
    if (!others.every((dots) => equalDotSets(dots, entries))) return;
    const next = { member, floor, entries: new Map([[PARTITION, entries]]) };
    this.retirements.set(member, mergeRetirements(this.retirements.get(member), next, Number.POSITIVE_INFINITY));
    for (const write of this.writes) {
      const { actor: of } = write.dot;
      const isRetired = actorMember(of) === member && actorIncarnation(of) <= floor;
      if (isRetired && !hasDot(entries, write.dot)) this.lost.add(write);
    }
  }

  fold(replica: Replica): void {
    replica.fold(this.retirements.values());
  }

  private isRejected({ container, dots }: Message): boolean {
    const named = [...dots, ...decodeContainer(container).siblings.map(({ dot }) => dot)];
    return named.some((dot) => {
      const retirement = this.retirements.get(actorMember(dot.actor));
      return retirement !== undefined && isStray(retirement, PARTITION, dot);
    });
  }

  check(): void {
    for (const replica of this.replicas)
      for (const key of KEYS) this.expectTruth(key, replica.filled(key), replica.causalClock);
  }

  /** Every pair compares in full, all actors are retired, and then the messages still in flight arrive. */
  settle(): void {
    for (const to of this.replicas) for (const from of this.replicas) if (to !== from) to.takeAllFrom(from);
    this.check();
    this.retireAll();
    this.checkSettled();
    for (const message of this.messages) {
      const { to, key, container, dots } = message;
      // A write that came through its power cut in nothing but this message is news.
      if (this.isRejected(message) || !dots.every((dot) => hasDot(to.causalClock, dot))) continue;
      expect(to.merge(key, decodeContainer(container), dots), 'a late message changes nothing').toBe(false);
    }
  }

  /** Removes dots that no replica has from the stored contexts too. */
  private retireAll(): void {
    for (const replica of this.replicas) {
      this.restart(replica);
      this.retire(replica);
      expect(this.retirements.get(actorMember(replica.actor))?.floor).toBe(actorIncarnation(replica.actor) - 1);
    }
    for (const replica of this.replicas) this.fold(replica);
  }

  private checkSettled(): void {
    this.check();
    const floors = Array.from(this.retirements.values(), ({ member, floor }) => floorOf(member, floor));
    const everything = floors.reduce(union, EMPTY_DOTS);
    for (const replica of this.replicas) {
      expect(replica.causalClock).toEqual(everything);
      for (const key of KEYS) {
        expect(encoded(replica.stored(key))).toEqual(encoded(this.replica(0).stored(key)));
        expect(replica.stored(key).context, 'context is empty at rest').toEqual(EMPTY_DOTS);
        const { siblings } = replica.stored(key);
        expect(replica.objects.has(key), 'a deleted key costs nothing').toBe(siblings.length > 0);
      }
    }
  }

  private expectTruth(key: string, { siblings, context }: Container, causalClock: DotSet): void {
    const writes = this.writesOf(key);
    const held = new Map(siblings.map(({ dot, version }) => [formatDot(dot), Buffer.from(version).toString()]));
    for (const { dot, value } of writes) {
      const covering = writes.filter((other) => hasDot(other.covered, dot)).map((other) => other.dot);
      const found = held.get(formatDot(dot));
      held.delete(formatDot(dot));
      if (found !== undefined) {
        expect(found, 'a phantom').toBe(value);
        expect(hasDot(context, dot), 'the context covers the siblings').toBe(true);
        expect(
          covering.some((other) => hasDot(causalClock, other)),
          `${formatDot(dot)} lives again`,
        ).toBe(false);
      } else if (value !== undefined && hasDot(context, dot)) {
        expect(this.isCovered(key, dot, context), `${formatDot(dot)} is lost`).toBe(true);
      }
    }
    expect([...held.keys()], 'a phantom').toEqual([]);
  }

  /**
   * Whether a write in the context covers this one and has had its effect. A lost write has, if it was overwritten or
   * deleted where it was made.
   */
  private isCovered(key: string, dot: Dot, context: DotSet): boolean {
    return this.writes.some((other) => {
      if (other.key !== key || !hasDot(other.covered, dot) || !hasDot(context, other.dot)) return false;
      return !this.lost.has(other) || other.value === undefined || this.isCovered(key, other.dot, context);
    });
  }

  private writesOf(key: string): readonly Write[] {
    return this.writes.filter((write) => write.key === key && !this.lost.has(write));
  }

  private contextsOf(key: string): DotSet[] {
    const contexts = this.contexts.get(key) ?? [];
    this.contexts.set(key, contexts);
    return contexts;
  }

  private send(to: Replica, key: string, container: Container, dots: readonly Dot[]): void {
    this.messages.push({ to, key, container: encoded(container), dots });
  }
}

const encoded = (container: Container) => Uint8Array.from(encodeContainer(container));

export const KEYS = ['a', 'b', 'c'];
const PARTITION = partition(0);
