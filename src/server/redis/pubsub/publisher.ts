import type { Service } from '../../serving/service.ts';
import type { KeyQueue } from '../keys/key-queue.ts';
import { type Done, Failure, Publishing, type Reply } from '../protocol/reply.ts';
import { type ChannelUser, checkChannel } from './channel-rights.ts';
import type { Publication } from './messages.ts';
import type { Relay } from './relay.ts';

/** Successive commands that travel together. */
interface Batch {
  readonly publications: Publication[];
  readonly dones: Done[];
  bytes: number;
}

/** One batch is delivered to all subscribers of a node in one step. */
const BATCH_MESSAGES = 128;
const BATCH_BYTES = 128 * 1024;

/** Publishes the messages of one connection, in order with its other commands. */
export class Publisher {
  /** Resolves when the scripts and transactions that have published so far have their replies. */
  replied = Promise.resolve();
  private open: Batch | undefined;

  constructor(
    private readonly service: Service,
    private readonly relay: Relay,
    private readonly queue: KeyQueue,
    private readonly failureOf: (error: unknown) => Failure,
  ) {}

  /** Call it for every other command: later messages must not overtake that. */
  endBatch(): void {
    this.open = undefined;
  }

  publish(user: ChannelUser, publication: Publication, done: Done): void {
    const batch = this.open ?? this.newBatch(user);
    batch.publications.push(publication);
    batch.dones.push(done);
    batch.bytes += publication.channel.length + publication.text.length;
    this.open = batch.bytes < BATCH_BYTES && batch.dones.length < BATCH_MESSAGES ? batch : undefined;
  }

  /**
   * Wraps the callback for the reply of a script or of `EXEC`: its messages are published first. A script's writes stay
   * if the client may not publish, since only its reply names the channels.
   */
  after(user: ChannelUser, done: Done): Done {
    return (reply) => {
      if (!hasPublications(reply)) return done(reply);
      const parts = (Array.isArray(reply) ? reply : [reply]).map((one: Reply) => this.permitted(user, one));
      const publications = parts.flatMap((one) => (one instanceof Publishing ? one.publications : []));
      const earlier = this.replied;
      this.replied = this.relay.publish(user.bucket, publications).then((receivers) => {
        let published = 0;
        const replies = parts.map((one) => {
          if (!(one instanceof Publishing)) return one;
          published += one.publications.length;
          return one.reply === undefined ? (receivers[published - 1] ?? 0) : one.reply;
        });
        done(Array.isArray(reply) ? replies : (replies[0] ?? null));
        return earlier;
      });
    };
  }

  private permitted(user: ChannelUser, reply: Reply): Reply {
    if (!(reply instanceof Publishing)) return reply;
    try {
      for (const { channel } of reply.publications) checkChannel(this.service, user, 'write', channel);
      return reply;
    } catch (error) {
      return new Failure(`${this.failureOf(error).text}; nothing was published, but writes were applied`);
    }
  }

  private newBatch(user: ChannelUser): Batch {
    const batch: Batch = { publications: [], dones: [], bytes: 0 };
    const close = (): void => {
      if (this.open === batch) this.open = undefined;
    };
    const work = (): Promise<Reply> => {
      close();
      const rejection = this.service.guard?.rejection(user);
      if (rejection !== undefined) return Promise.resolve(this.failureOf(rejection));
      return this.relay.publish(user.bucket, batch.publications);
    };
    this.queue.addExclusive(work, (reply) => {
      close();
      for (const [at, done] of batch.dones.entries()) done(Array.isArray(reply) ? reply[at] : reply);
    });
    return batch;
  }
}

export const hasPublications = (reply: Reply): boolean =>
  reply instanceof Publishing || (Array.isArray(reply) && reply.some((one) => one instanceof Publishing));
