import type { Registry } from 'prom-client';
import { liveCounter, liveGauge } from '../../platform/system/live-metrics.ts';

interface PubSubCounts {
  readonly subscriptions: { readonly count: number; readonly delivered: number };
  readonly dropped: number;
}

export class RedisMetrics {
  /** Connections closed because of input that is not a command. */
  malformed = 0;
  /** Connections closed because the client did not read its replies, or held too much memory. */
  cutOff = 0;
  /** All connections since the start. */
  accepted = 0;
  private readonly commands = new Map<string, number>();
  private readonly errors = new Map<string, number>();

  constructor(
    registry: Registry,
    readonly connections: () => number,
    relay: PubSubCounts,
  ) {
    const { subscriptions } = relay;
    liveGauge(
      registry,
      'quorate_redis_subscriptions',
      'Subscriptions of Redis clients to channels and patterns.',
      () => subscriptions.count,
    );
    liveCounter(
      registry,
      'quorate_redis_messages_total',
      'Pub/sub messages, by outcome: delivered to a local subscriber, or dropped for an unreachable or slow node.',
      ['outcome'],
      () => [
        [{ outcome: 'delivered' }, subscriptions.delivered],
        [{ outcome: 'dropped' }, relay.dropped],
      ],
    );
    liveGauge(registry, 'quorate_redis_connections', 'Open connections of Redis clients.', connections);
    liveCounter(
      registry,
      'quorate_redis_commands_total',
      'Redis commands by name; unknown ones count as other.',
      ['command'],
      () => Array.from(this.commands, ([command, count]) => [{ command }, count]),
    );
    liveCounter(
      registry,
      'quorate_redis_errors_total',
      'Errors that Redis clients got, by their first word.',
      ['word'],
      () => Array.from(this.errors, ([word, count]) => [{ word }, count]),
    );
    liveCounter(
      registry,
      'quorate_redis_clients_cut_off_total',
      'Redis clients disconnected, by reason: protocol for malformed commands, unread for replies or messages that they did not read.',
      ['reason'],
      () => [
        [{ reason: 'protocol' }, this.malformed],
        [{ reason: 'unread' }, this.cutOff],
      ],
    );
  }

  get commandCount(): number {
    return Array.from(this.commands.values()).reduce((sum, count) => sum + count, 0);
  }

  count(command: string): void {
    this.commands.set(command, (this.commands.get(command) ?? 0) + 1);
  }

  failed(text: string): void {
    const word = /^[A-Z]+/.exec(text)?.[0] ?? 'ERR';
    this.errors.set(word, (this.errors.get(word) ?? 0) + 1);
  }
}
