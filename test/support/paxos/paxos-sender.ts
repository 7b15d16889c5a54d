import { timestampAt } from '../../../src/core/causality/timestamp.ts';
import type { NodeId } from '../../../src/core/ids.ts';
import type { ProposerReply } from '../../../src/features/linearizable/proposer/key-queues.ts';
import { fastRead } from '../../../src/features/linearizable/proposer/paxos-round.ts';
import {
  type Attempt,
  RequestMachine,
  type RequestMessage,
  type RequestReply,
} from '../../../src/features/linearizable/requests/request-machine.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import { Rejection } from '../../../src/platform/rpc/transport/rejection.ts';
import type { RequestEvent } from '../../../src/replication/coordinator/driver/machine.ts';
import { tryRead } from '../../../src/replication/replica/partition/record-errors.ts';
import type { Client } from './paxos-clients.ts';
import { type Owner, PARTITION } from './paxos-owner.ts';
import type { PaxosWorld } from './paxos-world.ts';
import { listenerOf, ScheduledRound } from './scheduled-round.ts';

type Event = RequestEvent<RequestMessage, RequestReply>;

/** How far the clock of a sender may be off. Proposers take an origin that is up to a second ahead. */
const OFFSETS_MS = [0, 0, 0, 0, 500, 500, -500, 180_000, -180_000];

/**
 * The node that has received a request, with the product's machine. Its timer fires whenever the world likes, and its
 * attempts have no deadline: no clock of any rate could do worse.
 */
export class Sender {
  private readonly machine: RequestMachine;
  private hasEnded = false;

  /** `owners`: in the order in which it tries them. A read is received by the first. */
  constructor(
    private readonly world: PaxosWorld,
    private readonly client: Client,
    private readonly owners: readonly Owner[],
  ) {
    const [at] = owners;
    const key = { partition: PARTITION, key: client.key, level: 'quorum' } as const;
    const read = at && client.write === undefined ? tryRead(() => fastRead(world.depsOf(at), key, false)) : undefined;
    this.machine = new RequestMachine({
      write: client.write,
      origin: client.write && timestampAt(world.nowMs + world.dice.pick(OFFSETS_MS)),
      isRetry: false,
      withValue: true,
      needsAll: false,
      fastRead: read instanceof StoreError ? undefined : read,
      proposers: () => owners.map(({ name }) => name),
      isOverdue: () => true,
    });
    client.open++;
    this.step({ kind: 'start' });
  }

  fire(kind: 'timer' | 'deadline'): void {
    if (!this.hasEnded) this.step({ kind });
  }

  private step(event: Event): void {
    const { world, client } = this;
    for (const effect of this.machine.step(event)) {
      if (effect.kind === 'send') {
        if (effect.message.kind === 'attempt') this.send(effect.message);
        else world.ask(this.owners[0] as Owner, effect.to, effect.message, (vote) => this.step(vote));
      }
      if (effect.kind !== 'respond' && effect.kind !== 'fail') continue;
      this.hasEnded = true;
      if (effect.kind === 'respond') listenerOf(world, client).done(effect.result.outcome);
      else listenerOf(world, client).failed(effect.error);
    }
  }

  private send(attempt: Attempt): void {
    const { world } = this;
    const at = this.owners.find((owner) => owner.name === attempt.to);
    if (at === undefined) throw new Error(`${attempt.to} is no owner`);
    if (attempt.isHedge) world.reached.hedges++;
    const reply = (outcome: ProposerReply | StoreError): void => {
      if ('nextOrigin' in outcome) world.reached.outOfRange++;
      if ('verdict' in outcome && outcome.isCancelled === true) world.reached.cancelled++;
      world.carry(undefined, () => this.step(eventOf(attempt.to, attempt, outcome, 0)));
    };
    const sender = { done: reply, failed: reply };
    const copy = { ...this.client, origin: attempt.origin, mayHaveBegun: attempt.isHedge, endMs: Infinity, sender };
    world.carry(at, () => ScheduledRound.of(world, at, world.roundWith(copy)).start());
  }
}

/** What the driver makes of a reply or an error. */
export function eventOf<M, R>(from: NodeId, message: M, reply: R | StoreError, ms: number): RequestEvent<M, R> {
  if (!(reply instanceof StoreError)) return { kind: 'reply', from, message, reply, ms };
  const { message: reason, code, details } = reply;
  const error = reply instanceof Rejection ? undefined : reply;
  return { kind: 'failure', from, message, reason, code, error, mayHaveBegun: details.outcome !== 'not_applied', ms };
}
