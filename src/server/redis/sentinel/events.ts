import type { ClientAddress } from '../../../core/cluster/cluster-state.ts';

type Message = (name: string, from: string, to: string) => string;

/** The events of a failover by channel, in their order. */
const EVENTS: Readonly<Record<string, Message>> = {
  /** node-redis reacts to this one. */
  '+sdown': (name, from) => `master ${name} ${from}`,
  '+switch-master': (name, from, to) => `${name} ${from} ${to}`,
  /** Lettuce reacts to this one for any name, so also at a node that it has never told its master's name. */
  'failover-end': (name, from) => `master ${name} ${from}`,
};

/** Clients subscribe to these together with `+switch-master`. There are no such events here. */
const SILENT_CHANNELS: readonly string[] = ['+sentinel', '+slave-reconf-done', '+replica-reconf-done'];

/** Only nodes publish on these channels: a client could send the others, with their tokens, to any address. */
export const isSentinelChannel = (channel: string): boolean =>
  Object.hasOwn(EVENTS, channel) || SILENT_CHANNELS.includes(channel);

export function failoverEvents(
  names: readonly string[],
  from: ClientAddress,
  to: ClientAddress,
): readonly (readonly [channel: string, text: string])[] {
  const [before, after] = [`${from.host} ${from.http}`, `${to.host} ${to.http}`];
  return Object.entries(EVENTS).flatMap(([channel, message]) =>
    names.map((name) => [channel, message(name, before, after)] as const),
  );
}
