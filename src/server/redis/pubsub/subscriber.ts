import { StoreError } from '../../../platform/contracts/errors.ts';
import { LARGE_SHARE, SMALL_BYTES } from '../../serving/body-budget.ts';
import type { Service } from '../../serving/service.ts';
import { CommandError, noMemory } from '../commands/command-error.ts';
import { glob } from '../commands/glob.ts';
import type { Session } from '../connection/session.ts';
import { Encoded, encodeReply, Push, type Reply, type RespVersion } from '../protocol/reply.ts';
import { isSentinelChannel } from '../sentinel/events.ts';
import { type ChannelUser, channelUserOf, checkChannel } from './channel-rights.ts';
import { SUBSCRIPTION_KINDS, type SubscriptionKind } from './messages.ts';
import type { Receiver, Subscriptions } from './subscriptions.ts';

/** The connection, as far as subscriptions need it. */
export interface PushTarget {
  /** Sends a message after the replies that are complete. Returns false if the connection is closed, also by this. */
  push(text: string): boolean;
  destroy(): void;
}

const PREFIXES: Readonly<Record<SubscriptionKind, string>> = { channel: '', shard: 's', pattern: 'p' };
/** The approximate memory of a subscription, and of each character of its name: patterns are compiled. */
const SUBSCRIPTION_BYTES = 300;
const CHARACTER_BYTES: Readonly<Record<SubscriptionKind, number>> = { channel: 1, shard: 1, pattern: 100 };

/** The subscriptions of one connection. */
export class Subscriber implements Receiver {
  heldBytes = 0;
  /** Who has subscribed. Undefined while there is no subscription. */
  private user: ChannelUser | undefined;

  constructor(
    private readonly service: Service,
    private readonly subscriptions: Subscriptions,
    private readonly session: Session,
    private readonly target: PushTarget,
  ) {}

  get isSubscribed(): boolean {
    return this.user !== undefined;
  }

  /** Subscribes to all names, or to none. Errors: {@link CommandError}; `unauthorized`, `forbidden`. */
  subscribe(kind: SubscriptionKind, names: readonly string[]): Reply {
    const user = channelUserOf(this.session);
    if (this.user !== undefined && (this.user.bucket !== user.bucket || this.user.token !== user.token))
      throw new CommandError('ERR this connection has subscriptions of another login: unsubscribe first');
    const bytes = names.reduce((sum, name) => sum + bytesOf(kind, name), 0);
    if (bytes > SMALL_BYTES && !this.service.budget.makeRoom(bytes, LARGE_SHARE)) throw noMemory('subscriptions');
    for (const name of names) this.check(user, kind, name);
    this.user ??= user;
    const added: string[] = [];
    try {
      return this.confirm(`${PREFIXES[kind]}subscribe`, kind, names, (name) => {
        if (this.session.subscribed[kind].has(name)) return;
        this.subscriptions.add(user.bucket, kind, name, this);
        this.session.subscribed[kind].add(name);
        this.heldBytes += bytesOf(kind, name);
        added.push(name);
      });
    } catch (error) {
      for (const name of added) this.remove(kind, name);
      throw error;
    } finally {
      if (this.heldBytes === 0) this.user = undefined;
    }
  }

  /** Without names: from all of this kind. */
  unsubscribe(kind: SubscriptionKind, names: readonly string[]): Reply {
    const word = `${PREFIXES[kind]}unsubscribe`;
    const leaving = names.length > 0 ? names : [...this.session.subscribed[kind]];
    if (leaving.length === 0) return new Push([word, null, this.countFor(kind)]);
    return this.confirm(word, kind, leaving, (name) => this.remove(kind, name));
  }

  clear(): void {
    for (const kind of SUBSCRIPTION_KINDS) for (const name of this.session.subscribed[kind]) this.remove(kind, name);
  }

  receive(encoded: (version: RespVersion) => string): boolean {
    return this.checkRights() && this.target.push(encoded(this.session.version));
  }

  /** Passes on a message of the node itself, if it matches a subscription. */
  notify(channel: string, text: string): void {
    const send = (...items: string[]) => this.receive((version) => encodeReply(new Push(items), version));
    if (this.session.subscribed.channel.has(channel)) send('message', channel, text);
    for (const pattern of this.session.subscribed.pattern)
      if (glob(pattern).matches(channel)) send('pmessage', pattern, channel, text);
  }

  /** Closes the connection if its token was revoked, as Redis does. Cheap unless tokens have changed. */
  checkRights(): boolean {
    const { user, service } = this;
    if (user === undefined || service.guard === undefined || user.auth?.state === service.guard.version) return true;
    try {
      for (const kind of SUBSCRIPTION_KINDS)
        for (const name of this.session.subscribed[kind]) this.check(user, kind, name);
      return true;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.clear();
      this.target.destroy();
      return false;
    }
  }

  private check(user: ChannelUser, kind: SubscriptionKind, name: string): void {
    // Every client may ask for the master, so it needs no right to hear of a new one.
    if (kind === 'channel' && isSentinelChannel(name)) this.service.guard?.check(user);
    else checkChannel(this.service, user, 'read', kind === 'pattern' ? glob(name).prefix : name);
  }

  private remove(kind: SubscriptionKind, name: string): void {
    if (this.user === undefined || !this.session.subscribed[kind].delete(name)) return;
    this.subscriptions.remove(this.user.bucket, kind, name, this);
    this.heldBytes -= bytesOf(kind, name);
    if (this.heldBytes === 0) this.user = undefined;
  }

  /** One confirmation for each name, with the number of subscriptions after its change. */
  private confirm(
    word: string,
    kind: SubscriptionKind,
    names: readonly string[],
    change: (name: string) => void,
  ): Reply {
    const confirmations = names.map((name) => {
      change(name);
      return encodeReply(new Push([word, name, this.countFor(kind)]), this.session.version);
    });
    return new Encoded(confirmations.join(''));
  }

  private countFor(kind: SubscriptionKind): number {
    const { channel, shard, pattern } = this.session.subscribed;
    return kind === 'shard' ? shard.size : channel.size + pattern.size;
  }
}

const bytesOf = (kind: SubscriptionKind, name: string): number =>
  SUBSCRIPTION_BYTES + CHARACTER_BYTES[kind] * name.length;
