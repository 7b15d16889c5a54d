import { StoreError } from '../../../platform/contracts/errors.ts';
import { CommandError } from '../commands/command-error.ts';
import { type Glob, glob } from '../commands/glob.ts';
import { encodeReply, Push, type RespVersion } from '../protocol/reply.ts';
import type { Census, CensusQuery, Publication, SubscriptionKind } from './messages.ts';

export interface Receiver {
  /** Returns false if it takes no messages any more. */
  receive(encoded: (version: RespVersion) => string): boolean;
}

interface Topic {
  readonly receivers: Set<Receiver>;
  /** Only for a pattern. */
  readonly glob: Glob | undefined;
}

/** Each message is matched against all patterns of its bucket. */
const PATTERNS_MAX = 10_000;
const CENSUS_BYTES_MAX = 16 * 1024 * 1024;
const NO_TOPICS: ReadonlyMap<string, Topic> = new Map();

/** Who on this node has subscribed to what. */
export class Subscriptions {
  count = 0;
  /** Messages that were passed to subscribers, since the start. */
  delivered = 0;
  /** By {@link namespaceOf}, and then by channel or pattern. */
  private readonly namespaces = new Map<string, Map<string, Topic>>();

  /** The receiver must not have this subscription yet. Errors: {@link CommandError} at the limit of patterns. */
  add(bucket: string, kind: SubscriptionKind, name: string, receiver: Receiver): void {
    const topics = this.namespaces.get(namespaceOf(bucket, kind)) ?? new Map<string, Topic>();
    if (kind === 'pattern' && topics.size >= PATTERNS_MAX && !topics.has(name))
      throw new CommandError(`ERR a node can have at most ${PATTERNS_MAX} different patterns for one bucket`);
    const topic = topics.get(name) ?? { receivers: new Set(), glob: kind === 'pattern' ? glob(name) : undefined };
    topic.receivers.add(receiver);
    this.namespaces.set(namespaceOf(bucket, kind), topics.set(name, topic));
    this.count++;
  }

  remove(bucket: string, kind: SubscriptionKind, name: string, receiver: Receiver): void {
    const topics = this.namespaces.get(namespaceOf(bucket, kind));
    const receivers = topics?.get(name)?.receivers;
    if (topics === undefined || !receivers?.delete(receiver)) return;
    this.count--;
    if (receivers.size === 0) topics.delete(name);
    if (topics.size === 0) this.namespaces.delete(namespaceOf(bucket, kind));
  }

  /** Returns the number of receivers. */
  deliver(bucket: string, { kind, channel, text }: Publication): number {
    const topic = this.topicsOf(bucket, kind).get(channel);
    let count = topic === undefined ? 0 : push(topic, [kind === 'shard' ? 'smessage' : 'message', channel, text]);
    for (const [pattern, one] of kind === 'shard' ? NO_TOPICS : this.topicsOf(bucket, 'pattern'))
      if (one.glob?.matches(channel)) count += push(one, ['pmessage', pattern, channel, text]);
    this.delivered += count;
    return count;
  }

  /** Errors: value-too-large. */
  census({ bucket, kind, names, pattern }: CensusQuery): Census {
    const topics = this.topicsOf(bucket, kind);
    const { matches } = glob(pattern);
    const found = names.length > 0 ? names.filter((name) => topics.has(name)) : [...topics.keys()].filter(matches);
    if (found.reduce((bytes, name) => bytes + name.length, 0) > CENSUS_BYTES_MAX)
      throw new StoreError('value-too-large', 'there are too many channels to list: give a pattern');
    return new Map(found.map((name) => [name, topics.get(name)?.receivers.size ?? 0]));
  }

  private topicsOf(bucket: string, kind: SubscriptionKind): ReadonlyMap<string, Topic> {
    return this.namespaces.get(namespaceOf(bucket, kind)) ?? NO_TOPICS;
  }
}

const namespaceOf = (bucket: string, kind: SubscriptionKind): string => `${kind} ${bucket}`;

/** Encodes the message once for all receivers with the same protocol. Returns how many have taken it. */
function push({ receivers }: Topic, items: readonly string[]): number {
  const texts: Partial<Record<RespVersion, string>> = {};
  const encoded = (version: RespVersion): string => {
    texts[version] ??= encodeReply(new Push(items), version);
    return texts[version];
  };
  let count = 0;
  for (const receiver of receivers) count += Number(receiver.receive(encoded));
  return count;
}
