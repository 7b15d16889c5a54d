import type { RequestEvent } from '../../src/coordinator/driver/machine.ts';
import { timestampAt } from '../../src/core/causality/timestamp.ts';
import { epoch, nodeId } from '../../src/core/ids.ts';
import type { ProposerReply } from '../../src/features/linearizable/proposer/key-queues.ts';
import {
  type Attempt,
  RequestMachine,
  type RequestMessage,
  type RequestReply,
} from '../../src/features/linearizable/requests/request-machine.ts';
import type { AttemptReport, Client } from './paxos-clients.ts';
import type { Owner } from './paxos-owner.ts';
import { outputOf, Request } from './paxos-request.ts';
import type { PaxosWorld } from './paxos-world.ts';

type Event = RequestEvent<RequestMessage, RequestReply>;

const QUORUM = { required: 2, owners: 2, fallbacks: 0, hedged: 0, epoch: epoch(1), timings: [] };
/** How far the clock of a sender may be off. Proposers take an origin that is up to a second ahead. */
const OFFSETS_MS = [0, 0, 0, 0, 500, 500, -500, 180_000, -180_000];

/**
 * The node that has received a write, with the product's machine. Its timer fires whenever the world likes, and its
 * attempts have no deadline: no clock of any rate could do worse.
 */
export class Sender {
  private readonly machine: RequestMachine;
  private hasEnded = false;

  /** `owners`: in the order in which it tries them. */
  constructor(
    private readonly world: PaxosWorld,
    private readonly client: Client,
    private readonly owners: readonly Owner[],
  ) {
    this.machine = new RequestMachine({
      write: client.write,
      origin: client.write && timestampAt(world.nowMs + world.dice.pick(OFFSETS_MS)),
      isRetry: false,
      needsAll: false,
      fastRead: undefined,
      proposers: () => owners.map(nameOf),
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
      if (effect.kind === 'send' && effect.message.kind === 'attempt') this.send(effect.message);
      if (effect.kind !== 'respond' && effect.kind !== 'fail') continue;
      this.hasEnded = true;
      if (effect.kind === 'respond')
        world.clients.ended(client, outputOf(world, client, effect.result.outcome) ?? 'unknown');
      else world.clients.ended(client, effect.error.details.outcome === 'unknown' ? 'unknown' : 'not applied');
    }
  }

  private send(attempt: Attempt): void {
    const { world } = this;
    const at = this.owners.find((owner) => nameOf(owner) === attempt.to);
    if (at === undefined) throw new Error(`${attempt.to} is no owner`);
    if (attempt.isHedge) world.reached.hedges++;
    const sender = (report: AttemptReport): void =>
      world.carry(undefined, () => this.step(this.eventOf(attempt, report)));
    const copy = { ...this.client, origin: attempt.origin, mayHaveBegun: attempt.isHedge, endMs: Infinity, sender };
    world.carry(at, () => new Request(world, at, world.roundWith(copy)).start());
  }

  /** As `src/features/linearizable/proposer/paxos-round.ts` replies. */
  private eventOf(message: Attempt, { result, hasProposed, nextOrigin, proposed }: AttemptReport): Event {
    const { verdict } = result;
    const common = { from: message.to, message, ms: 0 };
    const replied = (reply: ProposerReply): Event => ({ ...common, kind: 'reply', reply });
    if (result.isCancelled === true) this.world.reached.cancelled++;
    if (verdict === 'out-of-range' && proposed !== undefined) return replied({ proposed });
    if (verdict === 'cancelled' || (verdict === 'out-of-range' && !hasProposed)) {
      this.world.reached.outOfRange++;
      return replied({ nextOrigin, isCancelled: verdict === 'cancelled' });
    }
    if (verdict === 'unknown' || verdict === 'out-of-range')
      return {
        ...common,
        kind: 'failure',
        reason: 'lost',
        code: undefined,
        error: undefined,
        mayHaveBegun: hasProposed,
      };
    return replied({ ...result, verdict, durable: 'flush', quorum: QUORUM });
  }
}

const nameOf = ({ id }: Owner) => nodeId(`n${id}`);
