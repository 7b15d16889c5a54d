import type { Sibling } from '../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../src/core/causality/timestamp.ts';
import { epoch, type ObjectKey } from '../../src/core/ids.ts';
import type { Update } from '../../src/core/key-change.ts';
import type { PromiseReply } from '../../src/features/linearizable/paxos/acceptor.ts';
import { baselineVersion, compareToBaseline, expandReply } from '../../src/features/linearizable/paxos/acceptor.ts';
import { type Ballot, ballotOf, isNack, NO_BALLOT, nextBallot } from '../../src/features/linearizable/paxos/ballot.ts';
import { hasExpired } from '../../src/features/linearizable/paxos/linearizable-write.ts';
import { Proposer, type RequestResult, type Step } from '../../src/features/linearizable/paxos/proposer.ts';
import type { RegisterOutput } from '../simulator/linearizability/agreed-register.ts';
import { accept, promise } from './paxos-acceptor.ts';
import type { Client } from './paxos-clients.ts';
import { type Owner, PARTITION } from './paxos-owner.ts';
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
    const requests = clients.map((client) => ({ ...client, isHedge: client.mayHaveBegun }));
    this.proposer = new Proposer(at.id, requests, {
      historyOf: (present) => at.histories.historyOf(key, present),
      floor: () => at.promises.floorOf(PARTITION),
      latest: () => at.timestamps.last,
    });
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
    const [held] = at.store.container(key).siblings;
    const isOwn = held?.dot.actor === at.actor && at.ownVersions.has(key, held.dot, epoch(at.stage));
    if (isRead && this.world.dice.chance(0.7)) this.askWithoutBallot();
    else if (held && isOwn) {
      const answers = this.proposer.evaluate(held, at.wallMs());
      if (this.proposer.needsVersion(answers)) this.proposeNext(held);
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
      (owner) => promise(owner, this.key, ballot),
      (by, answer) => {
        if (phase !== this.phase || this.isOver) return;
        if (answer === undefined) this.follow(proposer.onUnreachable(by), stage, ballot);
        else if (isNack(answer)) this.follow(proposer.onNack(answer), stage, ballot);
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
      (owner) => accept(owner, this.key, version),
      (by, answer) => {
        if (phase !== this.phase || this.isOver) return;
        if (answer === undefined) return this.follow(proposer.onUnreachable(by), stage, ballot);
        const step = answer === 'accepted' ? proposer.onAccepted(by) : proposer.onNack(answer);
        if (step.kind === 'done') {
          at.ownVersions.onChosen(this.key, version.dot, epoch(stage));
          world.clients.chosen(version);
        }
        this.follow(step, stage, ballot);
      },
    );
  }

  private answer({ results }: Extract<Step, { kind: 'done' }>): void {
    const { world, proposer, at } = this;
    this.clients.forEach((client, index) => {
      const result = results[index] ?? UNKNOWN;
      const hasProposed = proposer.hasProposed(index);
      const output = outputOf(world, client, result);
      if (client.sender === undefined) this.end(client, output ?? (hasProposed ? 'unknown' : 'not applied'));
      else if (this.close(client))
        client.sender({
          result,
          hasProposed,
          nextOrigin: at.timestamps.next(proposer.latestKnown),
          proposed: proposer.proposedReplyOf(index),
        });
    });
  }

  private end(client: Client, outcome: RegisterOutput | 'unknown' | 'not applied'): void {
    if (!this.close(client)) return;
    if (client.sender === undefined) this.world.clients.ended(client, outcome);
    else client.sender({ result: UNKNOWN, hasProposed: outcome === 'unknown', nextOrigin: NO_TIMESTAMP });
  }

  private close(client: Client): boolean {
    if (!this.open.delete(client)) return false;
    if (this.open.size === 0) this.world.ended(this);
    return true;
  }
}

const UNKNOWN: RequestResult = { verdict: 'unknown', current: undefined };

/** What the client is told. Undefined if the result decides nothing. */
export function outputOf(
  { clients, reached }: PaxosWorld,
  { key }: Client,
  { verdict, current, reply }: RequestResult,
): RegisterOutput | undefined {
  if (verdict === 'unknown' || verdict === 'out-of-range' || verdict === 'cancelled') {
    reached.undecided++;
    return undefined;
  }
  const value = clients.learned(key, current);
  if (verdict === 'repeated') reached.repeated++;
  if (verdict === 'read') return { kind: 'value', value };
  if (reply === undefined) return { kind: verdict === 'unmet' ? 'unmet' : 'written' };
  if (verdict === 'repeated') reached.swaps++;
  return { kind: 'value', value: reply.length === 0 ? null : Buffer.from(reply).toString() };
}

/** An update whose answer is the value before. */
export function swapFor(name: string): Update {
  const put = { kind: 'put', value: Uint8Array.from(Buffer.from(name)), contentType: '', meta: [] } as const;
  return {
    kind: 'update',
    input: put.value,
    apply: (before) => ({ change: put, lifeMs: undefined, reply: before?.value ?? NOTHING, shortReply: 1 }),
  };
}

const NOTHING = new Uint8Array(0);
