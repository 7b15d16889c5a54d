import { fill, mergeRemote } from '../../../src/core/causality/container.ts';
import type { Dot } from '../../../src/core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, hasDot, isSubset, union } from '../../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../../src/core/causality/timestamp.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { epoch, type NodeId } from '../../../src/core/ids.ts';
import { reduce, withoutExpired } from '../../../src/core/reduction/reduction.ts';
import { floorAfterLoss } from '../../../src/features/linearizable/paxos/acceptor.ts';
import { Electorate } from '../../../src/features/linearizable/paxos/electorate.ts';
import type { PaxosRoundDeps } from '../../../src/features/linearizable/proposer/paxos-round.ts';
import type { AcceptorMessage, AcceptorReply, Voters } from '../../../src/features/linearizable/proposer/phase.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { Sequence } from '../../../src/platform/contracts/ports.ts';
import type { RequestEvent } from '../../../src/replication/coordinator/driver/machine.ts';
import { tryRead } from '../../../src/replication/replica/partition/record-errors.ts';
import type { Dice } from '../../simulator/world/chance.ts';
import { type Client, Clients } from './paxos-clients.ts';
import { KEYS, NEW, nameOf, OLD, Owner, type OwnerStore, PARTITION, SIDES } from './paxos-owner.ts';
import { eventOf, Sender } from './paxos-sender.ts';
import { ScheduledRound } from './scheduled-round.ts';

const ALL = [0, 1, 2, 3];

type Vote = RequestEvent<AcceptorMessage, AcceptorReply>;

const MINUTE_MS = 60_000;
/** More writes than a version has receipts. */
const BURST = 10;

export interface WorldOptions {
  readonly changesOwners?: boolean;
  readonly losesDisks?: boolean;
  /** Many writes follow each other, and impatient clients send theirs to another owner as well. */
  readonly isBusy?: boolean;
  /** Answers take up to a minute, while owners forget the deletes of keys. */
  readonly isSlow?: boolean;
  /** Owners crash, or go on with another key, while others compete for one. */
  readonly competes?: boolean;
  /** Writes go to several owners, at any moment. Clocks run at different rates. */
  readonly hedges?: boolean;
}

/**
 * Two keys of a partition and its owners, with the product's requests, rounds and acceptors. All else is made up:
 * messages that are
 * lost, late or doubled, links that break, owners that are cut off and go on writing, crashes that lose what was not
 * flushed, clocks that differ, repairs, forgotten deletes, lost disks, and other owners.
 */
export class PaxosWorld {
  readonly reached = {
    rounds: 0,
    crashes: 0,
    lostPromises: 0,
    forgotten: 0,
    forgottenInRounds: 0,
    alone: 0,
    losses: 0,
    stages: 0,
    repeated: 0,
    followed: 0,
    doubts: 0,
    impatient: 0,
    bursts: 0,
    split: 0,
    storedPages: 0,
    fetchedPages: 0,
    swaps: 0,
    hedges: 0,
    cancelled: 0,
    outOfRange: 0,
  };
  readonly clients: Clients;
  private readonly owners: readonly Owner[];
  private messages: { readonly to: () => void; readonly isLate: boolean }[] = [];
  private readonly cut = new Map<number, number>();
  /** An owner that reaches nobody, for so many steps, and then goes on. */
  private alone: { readonly owner: Owner; readonly goOn: () => void; steps: number } | undefined;
  /** All that is sent to them comes late. */
  private waiting: readonly Owner[] = [];
  readonly underWay = new Set<ScheduledRound>();
  private readonly senders: Sender[] = [];
  private stage = 0;
  /** The part of the time that has passed in small steps. The rates of clocks apply to it. */
  private tickedMs = 0;
  nowMs = MINUTE_MS;
  private restarts = 0;

  constructor(
    readonly dice: Dice,
    private readonly options: WorldOptions = {},
  ) {
    this.owners = ALL.map((id) => {
      const skewMs = dice.whole(0, 400);
      const drift = options.hedges === true ? dice.pick([0, 0.3, 0.9, 1, 1, 1.1, 3]) - 1 : 0;
      return new Owner(id, ++this.restarts, () => this.nowMs + skewMs + drift * this.tickedMs);
    });
    const sentMs = () => dice.pick(this.owners).wallMs();
    this.clients = new Clients(dice, () => this.nowMs, sentMs, options.isSlow === true || options.hedges === true);
  }

  run(requests: number): void {
    const { dice } = this;
    let begun = 0;
    for (let step = 0; step < 900 && (this.messages.length > 0 || this.isUnflushed || begun < requests); step++) {
      this.pass();
      const isIdle = this.messages.length === 0 && !this.isUnflushed;
      if (begun < requests && dice.chance(isIdle ? 0.4 : 0.04)) {
        begun++;
        this.request();
      } else if (dice.chance(0.08)) this.happen();
      else if (dice.chance(0.4)) dice.pick(this.owners).flush();
      else this.deliver();
    }
    for (const request of this.underWay) request.abandon();
    for (const sender of this.senders) sender.fire('deadline');
    this.cut.clear();
    this.alone = undefined;
    for (const key of KEYS) for (const owner of this.voters) this.serveAtOnce(owner, this.clients.reading(key));
  }

  private pass(): void {
    const { dice, alone } = this;
    if (this.options.hedges === true) this.nowMs++;
    else if (this.options.isSlow === true) this.nowMs += dice.chance(0.04) ? dice.whole(0, 20_000) : 1;
    else this.nowMs += dice.chance(0.005) ? dice.whole(0, 5000) : dice.whole(0, 3);
    this.tickedMs++;
    if (alone === undefined || --alone.steps > 0) return;
    this.alone = undefined;
    alone.goOn();
  }

  private get isUnflushed(): boolean {
    return this.owners.some(({ waiting }) => waiting.length > 0);
  }

  private happen(): void {
    const { dice, options } = this;
    const x = dice.next();
    if (x < 0.12) this.cut.set(dice.whole(0, 3), dice.whole(0, 6));
    else if (x < 0.15) this.cutOff();
    else if (x < 0.16) this.stop(dice.pick(this.owners));
    else if (x < 0.2) this.crash(dice.pick(this.owners));
    else if (x < 0.4) this.exchange(this.inNeed ?? dice.pick(this.owners), dice.pick(this.owners));
    else if (x < 0.5) this.forget(dice.pick(this.owners));
    else if (x < 0.52) this.wait();
    else if (x < 0.7 && options.hedges === true) this.overtake();
    else if (x < 0.95 && this.senders.length > 0) dice.pick(this.senders.slice(-3)).fire('timer');
    else if (x < 0.57 && options.isBusy === true) this.burst();
    else if (x < 0.6 && options.isSlow === true) this.repairAll();
    else if (x < 0.75 && options.isSlow === true) this.deleteMeanwhile();
    else if (x < 0.95 && options.competes === true) this.compete();
    else if (x < 0.8 && options.changesOwners === true) this.changeOwners();
    else if (x < 0.85 && options.losesDisks === true) this.loseDisk();
    else if (this.underWay.size > 0) dice.pick([...this.underWay]).preempt();
  }

  /** An owner that has lost promises exchanges more often than others do. */
  private get inNeed(): Owner | undefined {
    return this.owners.find(({ fetched, doubtful }) => fetched !== undefined || doubtful !== undefined);
  }

  private deliver(): void {
    const { dice } = this;
    const isLate = !this.messages.some((one) => !one.isLate) || dice.chance(0.06);
    const queue = this.messages.filter((one) => one.isLate === isLate);
    const message = queue[isLate ? dice.whole(0, queue.length - 1) : dice.whole(0, Math.min(2, queue.length - 1))];
    if (message === undefined) return;
    this.messages = this.messages.filter((one) => one !== message);
    message.to();
  }

  /** Carries the sender's hybrid clock, as all messages do. */
  private send(from: Owner, to: Owner, received: () => void): void {
    const { dice, alone } = this;
    if (dice.chance(0.08) || this.cut.get(from.id) === to.id || alone?.owner === from || alone?.owner === to) return;
    const { last } = from.timestamps;
    const arrive = (): void => {
      to.timestamps.observe(last);
      received();
    };
    this.messages.push({ to: arrive, isLate: this.waiting.includes(to) || dice.chance(0.12) });
    if (dice.chance(0.03)) this.messages.push({ to: arrive, isLate: true });
  }

  /** `done` is called once that change is on the disk, unless the owner stops before. */
  private durable(owner: Owner, sequence: Sequence, done: () => void): void {
    const { life, store } = owner;
    if (sequence > store.disk.sequence) owner.waiting.push(done);
    else this.messages.push({ to: () => owner.life === life && done(), isLate: false });
  }

  /** Its clients go on writing through it, each write in place of the one before, and others write elsewhere. */
  private cutOff(): void {
    const { dice } = this;
    const [owner, other] = this.someVoters;
    if (owner === undefined || other === undefined) return;
    const key = this.anyKey;
    this.reached.alone++;
    this.serveAtOnce(owner, this.clients.writing(key));
    const next = () => ScheduledRound.of(this, owner, [this.clients.writing(key, foundAt(owner, key))]);
    this.alone = { owner, goOn: () => next().start(), steps: dice.whole(1, 60) };
    for (let left = dice.whole(1, 5); left > 0; left--) {
      const request = next();
      request.start();
      request.abandon();
    }
    this.serveAtOnce(other, this.clients.writing(key));
  }

  /**
   * While the round of a write waits for answers, others delete the value. The owners forget that as soon as they may,
   * and the round goes on.
   */
  private deleteMeanwhile(): void {
    const { dice } = this;
    const [owner, other] = this.someVoters;
    if (owner === undefined || other === undefined) return;
    const key = this.anyKey;
    const request = ScheduledRound.of(this, owner, [this.clients.writing(key)]);
    request.start();
    for (let left = dice.whole(1, 5); left > 0; left--) this.deliverInTime();
    this.waiting = [owner];
    this.serveAtOnce(other, this.clients.reading(key));
    this.serveAtOnce(other, this.clients.deleting(key, foundAt(other, key)));
    this.waiting = [];
    this.nowMs += dice.whole(0, MINUTE_MS);
    this.repairAll();
    request.preempt();
  }

  /**
   * Two coordinators that do not reach each other write the same key. The third owner, whose votes decide, crashes
   * meanwhile, or writes the other key while its answers are on their way.
   */
  private compete(): void {
    const { dice } = this;
    const [one, other, third] = this.someVoters;
    if (one === undefined || other === undefined || third === undefined) return;
    const [key, otherKey] = dice.chance(0.5) ? KEYS : [KEYS[1], KEYS[0]];
    const crashes = dice.chance(0.5);
    this.cut.set(one.id, other.id).set(other.id, one.id);
    if (!crashes) this.waiting = [one, other];
    for (const owner of [one, other])
      ScheduledRound.of(this, owner, [this.clients.writing(key, foundAt(owner, key))]).start();
    for (let left = dice.whole(2, 3); left > 0; left--) this.deliverInTime();
    this.waiting = [];
    if (crashes) this.crash(third);
    else this.serveAtOnce(third, this.clients.writing(otherKey));
  }

  /**
   * The first owner of a write hears nothing while a hedge overtakes it. Then the key changes, so often that no version
   * has the receipt, or it is deleted and purged.
   */
  private overtake(): void {
    const { dice, clients } = this;
    const owners = this.someVoters;
    const [slow, other] = owners;
    if (slow === undefined || other === undefined) return;
    const key = this.anyKey;
    this.waiting = [slow];
    const sender = new Sender(
      this,
      dice.chance(0.5) ? clients.writing(key) : clients.writing(key, [undefined]),
      owners,
    );
    this.senders.push(sender);
    sender.fire('timer');
    if (dice.chance(0.7)) for (let left = 8; left > 0; left--) this.deliverInTime();
    const deletes = dice.chance(0.6);
    if (deletes) this.serveAtOnce(other, clients.deleting(key, foundAt(other, key)));
    else for (let i = 0; i < BURST; i++) this.serveAtOnce(other, clients.writing(key));
    this.waiting = [];
    if (!deletes || dice.chance(0.5)) return;
    this.nowMs += 11 * MINUTE_MS;
    this.repairAll();
    if (dice.chance(0.5)) this.serveAtOnce(other, clients.writing(key));
  }

  private get someVoters(): readonly Owner[] {
    const voters = this.voters.filter(({ fetched }) => fetched === undefined);
    const first = this.dice.whole(0, 2);
    return [...voters.slice(first), ...voters.slice(0, first)];
  }

  private stop(owner: Owner): void {
    owner.promises.persistAll();
    owner.store.disk = owner.store.memory;
    this.restart(owner);
  }

  private crash(owner: Owner): void {
    this.reached.crashes++;
    if (owner.promises.size > 0) this.reached.lostPromises++;
    this.restart(owner);
  }

  private restart(owner: Owner): void {
    this.abandonAt(owner);
    owner.restart(++this.restarts);
  }

  private abandonAt(owner: Owner): void {
    for (const request of this.underWay) if (request.at === owner) request.abandon();
  }

  /** Long enough for receipts to end, and for repairs. No request lasts as long, but messages may. */
  private wait(): void {
    for (const request of this.underWay) request.abandon();
    this.nowMs += 11 * MINUTE_MS;
    this.repairAll();
  }

  private repairAll(): void {
    for (let round = 0; round < 2; round++) {
      for (const owner of this.owners) owner.flush();
      for (const to of this.owners)
        for (const from of this.owners) if (this.dice.chance(0.95)) this.fetch(to, from, from.store.disk);
    }
    for (const owner of this.owners) if (this.dice.chance(0.9)) this.forget(owner);
  }

  /** `to` fetches all that `from` has on its disk. */
  private exchange(to: Owner, from: Owner): void {
    const { life } = to;
    const { life: theirLife, store } = from;
    const { disk } = store;
    this.send(from, to, () => {
      if (to.life === life && from.life === theirLife) this.fetch(to, from, disk);
    });
  }

  private fetch(to: Owner, from: Owner, theirs: OwnerStore['disk']): void {
    if (to === from) return;
    const { causalClock } = to.store.memory;
    const known = union(causalClock, theirs.causalClock);
    for (const key of KEYS) {
      const stored = to.store.container(key);
      const filled = fill(to.store.container(key, theirs), theirs.causalClock);
      const { siblings } = mergeRemote(stored, causalClock, filled, [])?.stored ?? stored;
      to.put(key, { siblings: reduce(siblings, NO_TIMESTAMP), context: EMPTY_DOTS }, known);
    }
    to.covered.set(from.id, theirs.causalClock);
    if (to.fetched === undefined) return this.endDoubt(to);
    to.fetched.add(from.id);
    if (!this.othersOf(to).every(({ id }) => to.fetched?.has(id))) return;
    to.promises.onDataLoss(PARTITION, floorAfterLoss(to.timestamps.last, to.wallMs()));
    to.fetched = undefined;
  }

  private othersOf(owner: Owner): readonly Owner[] {
    const holders = new Set((SIDES[this.stage] ?? []).flat());
    return this.owners.filter((one) => one !== owner && holders.has(one.id));
  }

  private forget(owner: Owner): void {
    const hasAll = (known: Dot | undefined): boolean =>
      known !== undefined &&
      this.stage % 3 === 0 &&
      this.othersOf(owner).every(({ id }) => hasDot(owner.covered.get(id) ?? EMPTY_DOTS, known));
    for (const key of KEYS) {
      const stored = owner.store.container(key);
      const { siblings } = withoutExpired(stored.siblings, NO_TIMESTAMP, owner.wallMs(), (_, known) => hasAll(known));
      if (stored.siblings.length === 0 || siblings.length > 0) continue;
      this.reached.forgotten++;
      if ([...this.underWay].some((request) => request.key === key)) this.reached.forgottenInRounds++;
      owner.put(key, { ...stored, siblings });
    }
  }

  private loseDisk(): void {
    const owner = this.owners[this.dice.whole(0, 2)];
    if (owner === undefined || this.owners.some(({ fetched }) => fetched !== undefined)) return;
    this.reached.losses++;
    this.abandonAt(owner);
    owner.loseDisk(++this.restarts);
  }

  /** What `src/features/linearizable/proposer/promise-resolver.ts` does. */
  private endDoubt(owner: Owner): void {
    const { life, promises, stage } = owner;
    promises.onRestart([PARTITION]);
    const [, timestamp = NO_TIMESTAMP] = promises.partitionsInDoubt()[0] ?? [];
    const [side = [], ...otherSide] = SIDES[stage] ?? [];
    if (
      timestamp === NO_TIMESTAMP ||
      timestamp >= owner.timestamps.last ||
      otherSide.length > 0 ||
      !side.includes(owner.id)
    )
      return;
    const others = this.owners.filter((one) => one !== owner && side.includes(one.id));
    const { doubtful } = owner;
    if (
      doubtful?.timestamp === timestamp &&
      doubtful.stage === stage &&
      others.every(({ id }) => doubtful.clocks.has(id))
    ) {
      if (![...doubtful.clocks.values()].every((clock) => isSubset(clock, owner.store.memory.causalClock))) return;
      this.reached.doubts++;
      owner.doubtful = undefined;
      return promises.resolveDoubt(PARTITION, timestamp);
    }
    const clocks = new Map<number, DotSet>();
    owner.doubtful = { timestamp, stage, clocks };
    for (const other of others)
      this.send(owner, other, () => {
        if (other.fetched !== undefined || stage < other.earliestStage) return;
        const { causalClock } = other.store.memory;
        other.promises.raiseFloor(PARTITION, timestamp);
        this.durable(other, other.store.memory.sequence, () =>
          this.send(other, owner, () => {
            if (owner.life === life) clocks.set(other.id, causalClock);
          }),
        );
      });
  }

  private readonly moved = new Set<string>();

  /** One step of what `src/core/cluster/ownership-change.ts` describes. */
  private changeOwners(): void {
    const { dice, owners } = this;
    const one = dice.pick(owners);
    if (dice.chance(0.5)) one.stage = Math.max(one.stage, this.stage);
    else one.earliestStage = Math.max(one.earliestStage, one.stage);
    if (this.stage === 0) this.enter(1);
    else if (this.stage === 1) {
      const to = owners[dice.pick(NEW)];
      const from = owners[dice.pick(OLD)];
      if (to === undefined || from === undefined || from.earliestStage < 1 || to.fetched || from.fetched) return;
      // The exchange itself is as all others. Only that it took place once `from` rejects earlier stages counts.
      if (from.store.disk !== from.store.memory) return;
      this.fetch(to, from, from.store.disk);
      to.flush();
      this.moved.add(`${to.id} ${from.id}`);
      if (this.moved.size === OLD.length * NEW.length) this.enter(2);
    } else if (this.stage === 2 && owners.every(({ earliestStage }) => earliestStage >= 2)) this.enter(3);
  }

  private enter(stage: number): void {
    this.stage = stage;
    this.reached.stages++;
  }

  /** Most requests are for one of them. */
  private get anyKey(): ObjectKey {
    return this.dice.chance(0.75) ? KEYS[0] : KEYS[1];
  }

  private request(): void {
    const { dice } = this;
    if (this.options.hedges === true) {
      this.senders.push(new Sender(this, this.clients.drawn(this.anyKey), this.someVoters));
      return;
    }
    const client = this.clients.retried() ?? this.clients.drawn(this.anyKey);
    const views = this.owners.filter(
      ({ stage, id, fetched }) => fetched === undefined && (SIDES[stage] ?? []).flat().includes(id),
    );
    if (views.length === 0) return;
    const isRepeated = this.options.isBusy === true && client.write !== undefined && dice.chance(0.4);
    const first = ScheduledRound.of(this, dice.pick(views), this.roundWith(client));
    if (!isRepeated) return first.start();
    this.reached.impatient++;
    // It waits for its turn, or in the network.
    this.messages.push({ to: () => first.start(), isLate: true });
    ScheduledRound.of(this, dice.pick(views), this.roundWith(client)).start();
  }

  /** Others may have waited for the same turn, before or behind it. */
  roundWith(client: Client): readonly [Client, ...Client[]] {
    const { dice } = this;
    const others = dice.chance(0.3)
      ? Array.from({ length: dice.whole(1, 4) }, () => this.clients.drawn(client.key))
      : [];
    if (others.length > 0) this.reached.rounds++;
    const [first = client, ...rest] = others.toSpliced(dice.whole(0, others.length), 0, client);
    return [first, ...rest];
  }

  /** So many writes follow each other that no version remembers all of them. Whatever is late stays so. */
  private burst(): void {
    const at = this.dice.pick(this.voters);
    const key = this.anyKey;
    this.reached.bursts++;
    for (let i = 0; i < BURST; i++) this.serveAtOnce(at, this.clients.writing(key));
  }

  private serveAtOnce(at: Owner, client: Client): void {
    ScheduledRound.of(this, at, [client]).start();
    for (let round = 0; round < 6 && client.open > 0; round++) this.deliverInTime();
  }

  private deliverInTime(): void {
    for (const owner of this.owners) owner.flush();
    const inTime = this.messages.filter(({ isLate }) => !isLate);
    this.messages = this.messages.filter(({ isLate }) => isLate);
    for (const message of inTime) message.to();
  }

  private get voters(): readonly Owner[] {
    const { owners } = this.electorateAt(this.stage);
    return this.owners.filter(({ name }) => owners.includes(name));
  }

  // What requests need.

  /** A message between a sender and a proposer. `to` is undefined for a reply. */
  carry(to: Owner | undefined, received: () => void): void {
    const isLate = (to !== undefined && this.waiting.includes(to)) || this.dice.chance(0.12);
    if (!this.dice.chance(0.04)) this.messages.push({ to: received, isLate });
  }

  private electorateAt(stage: number): Electorate<NodeId> {
    const sides = (SIDES[stage] ?? []).map((side) => side.map(nameOf));
    return new Electorate(sides, { total: 'quorum', owners: 0 }, () => 'a', 'a');
  }

  depsOf(at: Owner): Omit<PaxosRoundDeps, 'proposalStorage'> {
    const { name: self, timestamps: hlc, acceptors, promises, histories, archive, ownVersions } = at;
    const votersOf = (): Voters => {
      const electorate = this.electorateAt(at.stage);
      const others = electorate.owners.filter((one) => one !== self);
      if (this.dice.chance(0.5)) others.reverse();
      return { self, electorate, others, othersNeeded: electorate.required - 1 };
    };
    return {
      self,
      hlc,
      acceptors,
      promises,
      histories,
      archive,
      ownVersions,
      lockQueues: { add: (request, outcome) => request.done(outcome) },
      keptReplies: at.keptReplies,
      removals: { needsQuorum: false, recordsAlone: false, onAccepted() {}, recordAlone() {} },
      acceptorCalls: { addressOf: ({ partition, key }) => ({ epoch: epoch(at.stage), partition, key }), votersOf },
      clock: { monotonicMs: () => this.nowMs },
      peerClocks: { nowMs: at.wallMs },
      random: this.dice,
      store: { isBehind: false },
      currentView: () => undefined,
    };
  }

  /** Carries a message to an acceptor. It may arrive twice, but `heard` gets at most one outcome, as from the driver. */
  ask(from: Owner, to: NodeId, message: AcceptorMessage, heard: (event: Vote) => void): void {
    const { life } = from;
    const sentMs = this.nowMs;
    const owner = this.owners.find(({ name }) => name === to) as Owner;
    let isHeard = false;
    const hear = (reply: AcceptorReply | StoreError): void => {
      if (isHeard || from.life !== life) return;
      isHeard = true;
      heard(eventOf(to, message, reply, this.nowMs - sentMs));
    };
    if (owner === from) return this.durable(from, message.own.sequence, () => hear(message.own.reply));
    this.send(from, owner, () => {
      const vote = tryRead(() => owner.vote(message));
      if (vote instanceof StoreError) this.send(owner, from, () => hear(vote));
      else this.durable(owner, vote.sequence, () => this.send(owner, from, () => hear(vote.reply)));
    });
  }
}

const foundAt = (owner: Owner, key: ObjectKey): readonly [Sibling | undefined] => {
  const [held] = owner.store.container(key).siblings;
  return [held];
};
