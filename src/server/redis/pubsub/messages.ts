/** What nodes tell each other about pub/sub. Channels, patterns and texts are byte strings: one character per byte. */

import { type ByteReader, type ByteWriter, DecodeError } from '../../../core/bytes.ts';

/** Sharded channels are a namespace of their own. Patterns match only the others. */
export const SUBSCRIPTION_KINDS = ['channel', 'shard', 'pattern'] as const;
export type SubscriptionKind = (typeof SUBSCRIPTION_KINDS)[number];

export interface Publication {
  readonly kind: Exclude<SubscriptionKind, 'pattern'>;
  readonly channel: string;
  readonly text: string;
}

/** Asks for the subscribers of these names; without names, of all that match the glob pattern. */
export interface CensusQuery {
  readonly bucket: string;
  readonly kind: SubscriptionKind;
  readonly names: readonly string[];
  readonly pattern: string;
}

/** The number of subscribers by name. Names without any are absent. */
export type Census = ReadonlyMap<string, number>;

export function readKind(source: ByteReader): SubscriptionKind {
  const kind = SUBSCRIPTION_KINDS[source.u8()];
  if (kind === undefined) throw new DecodeError('an unknown kind of subscription');
  return kind;
}

export function writePublication(out: ByteWriter, { kind, channel, text }: Publication): void {
  out.u8(SUBSCRIPTION_KINDS.indexOf(kind)).latin1(channel).latin1(text);
}

export function readPublication(source: ByteReader): Publication {
  const kind = readKind(source);
  if (kind === 'pattern') throw new DecodeError('a message to a pattern');
  return { kind, channel: source.latin1(), text: source.latin1() };
}
