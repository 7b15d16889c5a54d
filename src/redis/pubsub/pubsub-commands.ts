import type { Service } from '../../serving/service.ts';
import { CommandError, wrongArity } from '../commands/command.ts';
import type { CommandGate } from '../connection/command-gate.ts';
import type { Session } from '../connection/session.ts';
import type { KeyQueue } from '../keys/key-queue.ts';
import { type Failure, Publishing, type Reply } from '../protocol/reply.ts';
import { channelUserOf, checkChannel } from './channel-rights.ts';
import { introspection } from './introspection.ts';
import type { Publication, SubscriptionKind } from './messages.ts';
import { isPublish, publicationOf } from './publications.ts';
import { hasPublications, Publisher } from './publisher.ts';
import type { Relay } from './relay.ts';
import { type PushTarget, Subscriber } from './subscriber.ts';

type Done = (reply: Reply) => void;

const CHANGES: ReadonlyMap<string, readonly [change: 'subscribe' | 'unsubscribe', SubscriptionKind]> = new Map([
  ['SUBSCRIBE', ['subscribe', 'channel']],
  ['PSUBSCRIBE', ['subscribe', 'pattern']],
  ['SSUBSCRIBE', ['subscribe', 'shard']],
  ['UNSUBSCRIBE', ['unsubscribe', 'channel']],
  ['PUNSUBSCRIBE', ['unsubscribe', 'pattern']],
  ['SUNSUBSCRIBE', ['unsubscribe', 'shard']],
]);

export const PUBSUB_COMMANDS: ReadonlySet<string> = new Set([...CHANGES.keys(), 'PUBLISH', 'SPUBLISH', 'PUBSUB']);

const WHILE_SUBSCRIBED: ReadonlySet<string> = new Set([...CHANGES.keys(), 'PING', 'QUIT', 'RESET']);

export interface PubSubDeps {
  readonly service: Service;
  readonly relay: Relay;
  readonly session: Session;
  readonly queue: KeyQueue;
  readonly gate: CommandGate;
  readonly target: PushTarget;
  readonly failureOf: (error: unknown) => Failure;
}

/** The pub/sub commands of one connection. Errors of all methods: {@link CommandError}; `unauthorized`, `forbidden`. */
export class PubSubCommands {
  readonly subscriber: Subscriber;
  private readonly publisher: Publisher;

  constructor(private readonly deps: PubSubDeps) {
    this.subscriber = new Subscriber(deps.service, deps.relay.subscriptions, deps.session, deps.target);
    this.publisher = new Publisher(deps.service, deps.relay, deps.queue, deps.failureOf);
  }

  /** RESP2 cannot tell messages from replies, so it allows few commands while there are subscriptions. */
  get isInSubscribedMode(): boolean {
    return this.subscriber.isSubscribed && this.deps.session.version === 2;
  }

  /** Call it for every command. */
  admit(name: string): void {
    if (!isPublish(name)) this.publisher.endBatch();
    if (!this.isInSubscribedMode || WHILE_SUBSCRIBED.has(name)) return;
    throw new CommandError(
      `ERR Can't execute '${name.slice(0, 64).toLowerCase()}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
    );
  }

  /** Runs one of {@link PUBSUB_COMMANDS}. */
  run(name: string, args: readonly string[], done: Done): void {
    const { service, session, queue, failureOf } = this.deps;
    const [change, kind] = CHANGES.get(name) ?? [];
    if (change !== undefined && kind !== undefined) {
      if (change === 'subscribe' && args.length === 0) throw wrongArity(name);
      return this.change(() => this.subscriber[change](kind, args), done);
    }
    if (isPublish(name)) return this.publisher.publish(session.channelBucket, this.checked(name, args), done);
    const work = introspection(service, this.deps.relay, channelUserOf(session), args);
    queue.addExclusive(() => work().catch(failureOf), done);
  }

  /** The reply of one of {@link PUBSUB_COMMANDS} within a transaction, until that is published. */
  inTransaction(name: string, args: readonly string[]): Reply {
    if (!isPublish(name)) throw new CommandError(`ERR ${name} is not supported within MULTI`);
    return new Publishing([this.checked(name, args)]);
  }

  /**
   * Wraps the callback for the reply of a script or of `EXEC`, so that its messages are published. `isInOrder`: the
   * reply comes only after all earlier commands have ended.
   */
  publishing(done: Done, isInOrder = true): Done {
    const { session, queue } = this.deps;
    const publish = this.publisher.after(channelUserOf(session), done);
    if (isInOrder) return publish;
    return (reply) => (hasPublications(reply) ? queue.whenIdle((failure) => publish(failure ?? reply)) : done(reply));
  }

  private checked(name: string, args: readonly string[]): Publication {
    const { service, session } = this.deps;
    const publication = publicationOf(name, args, service.options.limits.valueBytes);
    checkChannel(service, channelUserOf(session), 'write', publication.channel);
    return publication;
  }

  /**
   * Changes subscriptions once all earlier commands have their replies, in one step with the confirmation: no message
   * passes those. Later commands wait, since the change decides which of them are allowed.
   */
  private change(apply: () => Reply, done: Done): void {
    const { gate, failureOf } = this.deps;
    const applied = (): Reply => {
      try {
        return apply();
      } catch (error) {
        return failureOf(error);
      }
    };
    gate.closeFor(
      () => this.publisher.replied,
      (rejection) => done(rejection ?? applied()),
    );
  }
}
