import { type NodeId, nodeId, type ObjectKey } from '../../../src/core/ids.ts';
import { MissingPages, type Page } from '../../../src/core/pages/page.ts';
import { NO_BALLOT } from '../../../src/features/linearizable/paxos/ballot.ts';
import {
  type LinearizableOutcome,
  type ProposerReply,
  QueuedRequest,
} from '../../../src/features/linearizable/proposer/key-queues.ts';
import { PaxosRound } from '../../../src/features/linearizable/proposer/paxos-round.ts';
import type { AcceptorMessage, AcceptorReply } from '../../../src/features/linearizable/proposer/phase.ts';
import type { ProposalStorage } from '../../../src/features/linearizable/proposer/proposal-storage.ts';
import type { RoundMessage } from '../../../src/features/linearizable/proposer/round-machine.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { OutcomeListener } from '../../../src/replication/coordinator/api.ts';
import type { RequestEvent } from '../../../src/replication/coordinator/driver/machine.ts';
import type { RegisterOutput } from '../../simulator/linearizability/linearizable-register.ts';
import type { Client } from './paxos-clients.ts';
import { type Owner, PARTITION } from './paxos-owner.ts';
import type { PaxosWorld } from './paxos-world.ts';

type Event = RequestEvent<RoundMessage, AcceptorReply>;

/** Rivals could preempt each other for ever, since no time passes while they back off. */
const BACKOFFS_MAX = 6;
/** The timers of requests never fire, as in a paused process. The round must enforce their deadlines by itself. */
const IDLE_TIMER = { cancel() {} };

/** The product's round, with the world in place of the driver. Full disks and pages are made up. */
export class ScheduledRound {
  readonly key: ObjectKey;
  private readonly round: PaxosRound;
  private hasEnded = false;
  private backoffs = 0;
  /** Counts the timers that were set. Only the last one fires. */
  private timers = 0;
  private lastSent: AcceptorMessage | undefined;
  private unstored: readonly Page[] = [];

  static of(world: PaxosWorld, at: Owner, clients: readonly Client[]): ScheduledRound {
    const clock = { monotonicMs: () => world.nowMs, after: () => IDLE_TIMER };
    const requests = clients.map((client) => {
      const { key, write, sent, origin, mayHaveBegun: isHedge, endMs } = client;
      const task = { partition: PARTITION, key, write, sent, origin, isHedge, timeoutMs: endMs - world.nowMs };
      client.open++;
      return new QueuedRequest(clock, { ...task, level: 'quorum' }, client.sender ?? listenerOf(world, client));
    });
    return new ScheduledRound(world, at, requests);
  }

  private constructor(
    private readonly world: PaxosWorld,
    readonly at: Owner,
    requests: readonly QueuedRequest[],
  ) {
    this.key = (requests[0] as QueuedRequest).task.key;
    this.round = new PaxosRound({ ...world.depsOf(at), proposalStorage: this.storage() }, requests, (retryAlone) => {
      this.hasEnded = true;
      world.underWay.delete(this);
      world.reached.split += retryAlone.length;
      for (const request of retryAlone) new ScheduledRound(world, at, [request]).start();
    });
    world.underWay.add(this);
  }

  start(): void {
    this.step({ kind: 'start' });
  }

  /** Makes the round begin another ballot, as any rival could at any time. */
  preempt(): void {
    const { lastSent: message } = this;
    if (message === undefined) return;
    if (message.kind === 'query') this.step({ kind: 'timer' });
    else this.step({ kind: 'reply', from: nodeId('rival'), message, reply: NO_BALLOT, ms: 0 });
  }

  abandon(): void {
    this.step({ kind: 'deadline' });
  }

  private step(event: Event): void {
    if (this.hasEnded) return;
    const effects = this.round.step(event);
    if (this.hasEnded && event.kind === 'reply' && event.message.kind === 'accept' && event.reply === undefined)
      this.world.clients.chosen(event.message.version);
    for (const effect of effects) {
      if (effect.kind === 'send') this.send(effect.to, effect.message);
      else if (effect.kind === 'wait' && ++this.backoffs >= BACKOFFS_MAX) this.abandon();
      else if (effect.kind === 'wait' || effect.kind === 'hedge') this.setTimer();
    }
  }

  private setTimer(): void {
    const timer = ++this.timers;
    const fire = () => timer === this.timers && this.step({ kind: 'timer' });
    if (this.world.dice.chance(0.8)) fire();
    else this.world.carry(this.at, fire);
  }

  private send(to: NodeId, message: RoundMessage): void {
    const { world, at } = this;
    if (!('address' in message))
      return world.carry(at, () => {
        world.reached[message.kind === 'store-pages' ? 'storedPages' : 'fetchedPages']++;
        if (message.kind === 'store-pages') this.unstored = [];
        this.step({ kind: 'reply', from: to, message, reply: undefined, ms: 0 });
      });
    if (message.kind === 'accept' && this.unstored.length > 0) throw new Error('a version was sent before its pages');
    if (message.kind === 'accept' && this.lastSent === undefined) world.reached.followed++;
    this.lastSent = message;
    world.ask(at, to, message, (event) => this.step(event));
  }

  private storage(): ProposalStorage {
    const { dice } = this.world;
    const read = (name: string): Uint8Array => {
      if (dice.chance(0.15)) throw new MissingPages([name]);
      return new Uint8Array(0);
    };
    const byWorld = () => Promise.reject(new Error('the world carries these messages'));
    return {
      check: ({ electorate }) => {
        if (dice.chance(0.01)) throw new StoreError('disk-full', 'no space');
        return dice.chance(0.02) ? [dice.pick(electorate.owners.filter((one) => one !== this.at.name))] : [];
      },
      pagesOf: () => ({
        pages: { read },
        newId: () => '',
        bytesMax: undefined,
        add: (pages) => {
          this.unstored = [...this.unstored, ...pages];
        },
        discard: () => {
          this.unstored = [];
        },
        unstoredOf: () => this.unstored,
        fetch: byWorld,
        store: byWorld,
      }),
    };
  }
}

/** Tells the client what has become of its request. */
export function listenerOf({ clients, reached }: PaxosWorld, client: Client): OutcomeListener<ProposerReply> {
  const outputOf = ({ verdict, current, reply }: LinearizableOutcome): RegisterOutput => {
    const value = clients.learned(client.key, current);
    if (verdict === 'repeated') reached.repeated++;
    if (verdict === 'read') return { kind: 'value', value };
    if (verdict === 'unmet') return clients.refused(client, value);
    if (reply === undefined) return { kind: 'written' };
    if (verdict === 'repeated') reached.swaps++;
    return { kind: 'value', value: reply.length === 0 ? null : Buffer.from(reply).toString() };
  };
  return {
    done(reply) {
      if ('verdict' in reply) clients.ended(client, outputOf(reply));
      else clients.ended(client, 'proposed' in reply ? 'unknown' : 'not applied');
    },
    failed: (error: StoreError) =>
      clients.ended(client, error.details.outcome === 'unknown' ? 'unknown' : 'not applied'),
  };
}
