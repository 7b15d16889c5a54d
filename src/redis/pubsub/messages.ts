/** What nodes tell each other about pub/sub. Channels, patterns and texts are byte strings: one character per byte. */

import { type ByteReader, type ByteWriter, DecodeError } from '../../core/bytes.ts';
import { defineMethod } from '../../rpc/method.ts';

export const PUBLISH_MESSAGES = defineMethod('publish', 60);
export const COUNT_SUBSCRIBERS = defineMethod('subscribers', 61);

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

function readKind(source: ByteReader): SubscriptionKind {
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

export function writeCensusQuery(out: ByteWriter, { bucket, kind, names, pattern }: CensusQuery): void {
  out.string(bucket).u8(SUBSCRIPTION_KINDS.indexOf(kind)).latin1(pattern);
  for (const name of names) out.latin1(name);
}

export function readCensusQuery(source: ByteReader): CensusQuery {
  const [bucket, kind, pattern] = [source.string(), readKind(source), source.latin1()];
  const names: string[] = [];
  while (source.remaining > 0) names.push(source.latin1());
  return { bucket, kind, names, pattern };
}

export function writeCensus(out: ByteWriter, census: Census): void {
  for (const [name, subscribers] of census) out.latin1(name).varint(subscribers);
}

export function readCensus(source: ByteReader): Census {
  const census = new Map<string, number>();
  while (source.remaining > 0) census.set(source.latin1(), source.varint());
  return census;
}
