import type { Sibling } from '../../src/core/causality/sibling-list.ts';
import { epoch, type ObjectKey } from '../../src/core/ids.ts';
import type { Update } from '../../src/core/key-change.ts';
import type { PromiseReply } from '../../src/core/paxos/acceptor.ts';
import { baselineVersion, compareToBaseline, expandReply } from '../../src/core/paxos/acceptor.ts';
import { type Ballot, ballotOf, isNack, NO_BALLOT, nextBallot } from '../../src/core/paxos/ballot.ts';
import { hasExpired } from '../../src/core/paxos/linearizable-write.ts';
import { Proposer, type Step } from '../../src/core/paxos/proposer.ts';
import type { RegisterOutput } from '../simulator/linearizability/agreed-register.ts';
import type { Client } from './paxos-clients.ts';
import type { Owner } from './paxos-owner.ts';
import type { PaxosWorld } from './paxos-world.ts';

const ATTEMPTS_MAX = 6;

/** The requests of a round at their coordinator. */
export class Request {
  private readonly proposer: Proposer<number>;
  private attempts = 0;
  private phase = 0;
  readonly key: ObjectKey;
  /** Those that still wait. */
  private readonly open: Set<Client>;

  constructor(
    private readonly world: PaxosWorld,
    readonly at: Owner,
    private readonly clients: readonly [Client, ...Client[]],
  ) {
    const [{ key }] = clients;
    this.key = key;
    this.proposer = new Proposer(at.id, clients, (present) => at.histories.historyOf(key, present));
    this.open = new Set(clients);
    for (const client of clients) world.begun(this, client);
  }

  /** No request goes on after its time. */
  private get isOver(): boolean {
    this.clients.forEach((client, index) => {
      if (!this.open.has(client) || client.endMs > this.world.nowMs) return;
      this.end(client, this.proposer.hasProposed(index) ? 'unknown' : 'not applied');
      this.proposer.exclude(index);
    });
    return this.open.size === 0;
  }

  start(): void {
    if (this.isOver) return;
    const { at, key } = this;
    const [first] = this.clients;
    const isRead = this.clients.length === 1 && first.write === undefined;
    const mayHaveBegun = this.clients.some((client) => client.mayHaveBegun);
    const [held] = at.store.container(key).siblings;
    const isOwn = held?.dot.actor === at.actor && at.ownVersions.has(key, held.dot, epoch(at.stage));
    if (isRead && this.world.dice.chance(0.7)) this.askWithoutBallot();
    else if (held && isOwn && !mayHaveBegun) {
      const answers = this.proposer.evaluate(held, at.wallMs());
      if (answers.some(({ verdict }) => verdict === 'change')) this.proposeNext(held);
      else this.askForPromises(NO_BALLOT);
    } else this.askForPromises(NO_BALLOT);
  }

  private proposeNext(held: Sibling): void {
    const { world, at, proposer } = this;
    world.reached.followed++;
    const ballot = nextBallot(held);
    at.timestamps.observe(ballot.timestamp);
    proposer.skipPrepare(ballot, world.electorateAt(at.stage), held, at.wallMs());
    this.propose(at.stage, ballot);
  }

  /** Some answer has not come in time. */
  again(): void {
    this.askForPromises(NO_BALLOT);
  }

  abandon(): void {
    this.clients.forEach((client, index) => {
      this.end(client, this.proposer.hasProposed(index) ? 'unknown' : 'not applied');
    });
  }

  /** A read that needs no round if the owners agree. */
  private askWithoutBallot(): void {
    const { world, at } = this;
    const { stage } = at;
    const electorate = world.electorateAt(stage);
    const told = new Map<number, PromiseReply>();
    const phase = ++this.phase;
    const named = baselineVersion(at.acceptorOf(this.key).accepted, at.store.unflushed(this.key) === 0);
    const tell = (owner: Owner) => ({ reply: owner.acceptorOf(this.key), sequence: owner.store.unflushed(this.key) });
    world.ask(at, stage, tell, (by, answer) => {
      if (phase !== this.phase || this.isOver || answer === undefined) return;
      const comparison = compareToBaseline(ballotOf(named), answer.accepted);
      const isWhole = by === at.id || comparison === 'later';
      told.set(by, isWhole ? answer : expandReply(named, comparison, answer.promised));
      const { current: present, isChosen: isSettled } = electorate.highestAccepted(told);
      if (isSettled && !hasExpired(present, at.wallMs()))
        for (const client of this.clients)
          this.end(client, { kind: 'value', value: world.clients.learned(this.key, present) });
      else if (electorate.isQuorum([...told.keys()])) this.askForPromises(NO_BALLOT);
    });
  }

  private askForPromises(after: Ballot): void {
    const { world, at, proposer } = this;
    if (this.isOver) return;
    if (this.attempts++ >= ATTEMPTS_MAX) return this.abandon();
    const { stage } = at;
    const electorate = world.electorateAt(stage);
    if (!electorate.owners.includes(at.id)) return this.abandon();
    const ballot = { timestamp: at.timestamps.next(after.timestamp), actor: at.actor };
    proposer.prepare(ballot, electorate);
    const phase = ++this.phase;
    world.ask(
      at,
      stage,
      (owner) => world.promise(owner, this.key, ballot),
      (by, answer) => {
        if (phase !== this.phase || this.isOver) return;
        if (answer === undefined) this.follow(proposer.onUnreachable(by), stage, ballot);
        else if (isNack(answer)) this.follow(proposer.onNack(by, answer), stage, ballot);
        else this.follow(proposer.onPromise(by, answer, at.wallMs()), stage, ballot);
      },
    );
  }

  private follow(step: Step, stage: number, ballot: Ballot): void {
    switch (step.kind) {
      case 'propose':
        return this.propose(stage, ballot);
      case 'retry':
        return this.askForPromises(step.after);
      case 'done':
        return this.answer(step);
      case 'fail':
        return this.abandon();
      case 'wait':
    }
  }

  private propose(stage: number, ballot: Ballot): void {
    const { world, at, proposer } = this;
    const version = proposer.propose(at.nextDot);
    const phase = ++this.phase;
    world.ask(
      at,
      stage,
      (owner) => world.accept(owner, this.key, version),
      (by, answer) => {
        if (phase !== this.phase || this.isOver) return;
        if (answer === undefined) return this.follow(proposer.onUnreachable(by), stage, ballot);
        const step = answer === 'accepted' ? proposer.onAccepted(by) : proposer.onNack(by, answer);
        if (step.kind === 'done') at.ownVersions.onChosen(this.key, version.dot, epoch(stage));
        this.follow(step, stage, ballot);
      },
    );
  }

  private answer({ results: answers }: Extract<Step, { kind: 'done' }>): void {
    const { world, proposer } = this;
    this.clients.forEach((client, index) => {
      const { verdict, current: present, reply: answer } = answers[index] ?? { verdict: 'unknown', current: undefined };
      const value = world.clients.learned(this.key, present);
      if (verdict === 'unknown') world.reached.undecided++;
      if (verdict === 'repeated') world.reached.repeated++;
      if (verdict === 'unknown') this.end(client, proposer.hasProposed(index) ? 'unknown' : 'not applied');
      else if (verdict === 'read') this.end(client, { kind: 'value', value });
      else if (answer !== undefined) {
        if (verdict === 'repeated') world.reached.swaps++;
        this.end(client, { kind: 'value', value: answer.length === 0 ? null : Buffer.from(answer).toString() });
      } else this.end(client, { kind: verdict === 'unmet' ? 'unmet' : 'written' });
    });
  }

  private end(client: Client, outcome: RegisterOutput | 'unknown' | 'not applied'): void {
    if (!this.open.delete(client)) return;
    if (this.open.size === 0) this.world.ended(this);
    this.world.clients.ended(client, outcome);
  }
}

/** An update whose answer is the value before. */
export function swapFor(name: string): Update {
  const put = { kind: 'put', value: Uint8Array.from(Buffer.from(name)), contentType: '', meta: [] } as const;
  return {
    kind: 'update',
    input: put.value,
    apply: (before) => ({ change: put, lifeMs: undefined, reply: before?.value ?? NOTHING, summary: 1 }),
  };
}

const NOTHING = new Uint8Array(0);
