import type { Service } from '../../serving/service.ts';
import { CommandError } from '../commands/command-error.ts';
import type { CommandGate } from '../connection/command-gate.ts';
import type { Session } from '../connection/session.ts';
import type { KeyQueue } from '../keys/key-queue.ts';
import type { Done, Failure, Reply } from '../protocol/reply.ts';
import { channelUserOf, checkChannel } from './channel-rights.ts';
import { introspection } from './introspection.ts';
import type { Publication } from './messages.ts';
import { publicationOf } from './publications.ts';
import { hasPublications, Publisher } from './publisher.ts';
import type { Relay } from './relay.ts';
import { type PushTarget, Subscriber } from './subscriber.ts';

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
  readonly publisher: Publisher;

  constructor(private readonly deps: PubSubDeps) {
    this.subscriber = new Subscriber(deps.service, deps.relay.subscriptions, deps.session, deps.target);
    this.publisher = new Publisher(deps.service, deps.relay, deps.queue, deps.failureOf);
  }

  /** RESP2 cannot tell messages from replies, so it allows few commands while there are subscriptions. */
  get isInSubscribedMode(): boolean {
    return this.subscriber.isSubscribed && this.deps.session.version === 2;
  }

  introspect(args: readonly string[], done: Done): void {
    const { service, relay, session, queue, failureOf } = this.deps;
    const work = introspection(service, relay, channelUserOf(session), args);
    queue.addExclusive(() => work().catch(failureOf), done);
  }

  /**
   * Wraps the callback for the reply of a script or of `EXEC`, so that its messages are published. `isInOrder`: the
   * reply comes only after all earlier commands have ended.
   */
  publishing(done: Done, { isInOrder } = { isInOrder: true }): Done {
    const { session, queue } = this.deps;
    const publish = this.publisher.after(channelUserOf(session), done);
    if (isInOrder) return publish;
    return (reply) => (hasPublications(reply) ? queue.whenIdle((failure) => publish(failure ?? reply)) : done(reply));
  }

  /** Returns the message of `PUBLISH` or `SPUBLISH`, if the client may publish it. */
  checked(name: string, args: readonly string[]): Publication {
    const { service, session } = this.deps;
    const publication = publicationOf(name, args, service.options.limits.valueBytes);
    checkChannel(service, channelUserOf(session), 'write', publication.channel);
    return publication;
  }

  /**
   * Changes subscriptions once all earlier commands have their replies, in one step with the confirmation: no message
   * passes those. Later commands wait, since the change decides which of them are allowed.
   */
  change(apply: () => Reply, done: Done): void {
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
