/** Every node acts as a Redis Sentinel: it names the master, and tells its own subscribers when that changes. */

import type { ClientNode } from '../../../admin/api.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Service } from '../../serving/service.ts';
import { CommandError, unknownSubcommand } from '../commands/command-error.ts';
import type { Session } from '../connection/session.ts';
import { addressing, byAddress, nameOf, nodesFor, requireReady } from '../discovery/client-nodes.ts';
import { Pairs, type Reply } from '../protocol/reply.ts';
import type { Subscriber } from '../pubsub/subscriber.ts';
import { failoverEvents } from './events.ts';

export interface Listener {
  readonly session: Session;
  readonly subscriber: Pick<Subscriber, 'isSubscribed' | 'notify'>;
}

/** The master name in most configurations. */
const DEFAULT_NAME = 'mymaster';
const NAME = /^\S{1,256}$/;
/** Limits on what is remembered for events. Those that were used longest ago are forgotten. */
const NAMES_MAX = 16;
const BUCKETS_MAX = 1024;

export class Sentinel {
  private choice = new MasterChoice();
  private master: ClientNode | undefined;
  /** The master names that clients have asked for, by bucket. A subscription does not tell the name. */
  private readonly names = new Map<string, readonly string[]>();

  constructor(
    private readonly service: Service,
    private readonly listeners: () => Iterable<Listener>,
  ) {}

  /** Runs `SENTINEL`. Accepts any name that a client gives to its master. */
  run(session: Session, [word = '', name = DEFAULT_NAME]: readonly string[]): Reply {
    const subcommand = word.toUpperCase();
    // StackExchange.Redis probes with this command whether a server is a sentinel.
    if (subcommand === 'MASTERS' && session.hasAskedForDatabases)
      throw new CommandError("ERR unknown command 'SENTINEL'");
    // Set before anything can fail: a node that is not ready is still a sentinel.
    if (subcommand === 'MASTERS' && !session.hasSentServerCommand) session.expectsSentinel = true;
    const { service } = this;
    const others = requireReady(service, nodesFor({ service, session })).filter(
      ({ id, isReady }) => isReady && id !== service.options.node,
    );
    const master = addressing({ service, session })(this.currentMaster());
    const counts = { 'num-slaves': '0', 'num-other-sentinels': String(others.length), quorum: '1' };
    this.remember(session.channelBucket, name);
    switch (subcommand) {
      case 'GET-MASTER-ADDR-BY-NAME':
        return [master.host, String(master.http)];
      case 'MASTER':
        return this.entry(master, { name, flags: 'master', ...counts });
      case 'MASTERS':
        return [this.entry(master, { name: DEFAULT_NAME, flags: 'master', ...counts })];
      case 'SENTINELS':
        return others.map((node) => this.entry(node, { name: nameOf(service, node), flags: 'sentinel' }));
      case 'REPLICAS':
      case 'SLAVES':
        return [];
      default:
        throw unknownSubcommand('SENTINEL', word);
    }
  }

  /** Publishes a change of the master. Call it often while there are clients, and {@link reset} afterwards. */
  poll(): void {
    try {
      this.currentMaster();
    } catch (error) {
      // The change is published once a node is ready.
      if (!(error instanceof StoreError)) throw error;
    }
  }

  /** Forgets the choice, which holds only while the nodes are observed. */
  reset(): void {
    this.choice = new MasterChoice();
    this.master = undefined;
  }

  /** Errors: not-ready. */
  private currentMaster(): ClientNode {
    const { api, options } = this.service;
    const master = this.choice.update(byAddress(api.clientNodes(), options.node), options.clock.monotonicMs());
    if (master === undefined) throw new StoreError('not-ready', 'no node is ready');
    const before = this.master;
    this.master = master;
    if (before !== undefined && before.number !== master.number) this.publish(before, master);
    return master;
  }

  private publish(from: ClientNode, to: ClientNode): void {
    for (const { session, subscriber } of this.listeners()) {
      if (!subscriber.isSubscribed) continue;
      const addressed = addressing({ service: this.service, session });
      const names = [DEFAULT_NAME, ...(this.names.get(session.channelBucket) ?? [])];
      for (const [channel, text] of failoverEvents(names, addressed(from), addressed(to)))
        subscriber.notify(channel, text);
    }
  }

  private remember(bucket: string, name: string): void {
    // An event separates its fields by spaces.
    if (name === DEFAULT_NAME || !NAME.test(name)) return;
    const earlier = this.names.get(bucket)?.filter((other) => other !== name) ?? [];
    this.names.delete(bucket);
    this.names.set(bucket, [...earlier, name].slice(-NAMES_MAX));
    const [oldest = ''] = this.names.keys();
    if (this.names.size > BUCKETS_MAX) this.names.delete(oldest);
  }

  private entry(node: ClientNode, { name, ...more }: { readonly name: string; readonly flags: string }): Pairs {
    const entry = { name, ip: node.host, port: String(node.http), runid: nameOf(this.service, node), ...more };
    return new Pairs(Object.entries(entry).flat());
  }
}

/** How long a better node must have been ready before it replaces a master that is still ready. */
export const SETTLE_MS = 10_000;

/**
 * Chooses the node that Sentinel clients use: the ready one that has run longest. All nodes have the same record of
 * starts, so they agree without a message, and a node that restarts does not take the role back. Every node serves all
 * keys, so a disagreement is harmless.
 */
export class MasterChoice {
  private master: ClientNode | undefined;
  private challenger: { readonly number: number; readonly sinceMs: number } | undefined;

  /** Returns the master, given the present state of the nodes. Undefined if none is ready. */
  update(nodes: readonly ClientNode[], nowMs: number): ClientNode | undefined {
    const ready = nodes.filter(({ isReady }) => isReady);
    const [best] = ready.sort((one, other) => one.incarnation - other.incarnation);
    if (best === undefined) return undefined;
    if (this.challenger?.number !== best.number) this.challenger = { number: best.number, sinceMs: nowMs };
    const isSettled = nowMs - this.challenger.sinceMs >= SETTLE_MS;
    this.master = isSettled ? best : (ready.find(({ number }) => number === this.master?.number) ?? best);
    return this.master;
  }
}
