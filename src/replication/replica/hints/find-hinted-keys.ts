/** Asks a member for the keys of records that the sender's disk has lost, and of which it knows only the fingerprints. */

import { type ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { type ObjectKey, type Partition, partition as partitionOf } from '../../../core/ids.ts';
import { type Fingerprint, fingerprintOf } from '../../../core/key-fingerprint.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import type { Pacer } from '../../../platform/scheduling/pacer.ts';
import { readKey } from '../messages/key-address.ts';
import type { HintStore } from './hint-store.ts';

/** Any member replies, whatever its role and view: a key alone changes nothing. */
export const FIND_HINTED_KEYS = defineMethod('findHintedKeys', 46, { isLong: true });

/** In one request. It limits the size of the reply. */
export const FINGERPRINTS_MAX = 1000;
const HINTS_PER_STEP = 10_000;

export interface HintedKeysQuery {
  readonly partition: Partition;
  readonly fingerprints: ReadonlySet<Fingerprint>;
}

export interface HintedKeysDeps {
  readonly hints: Pick<HintStore, 'names' | 'damaged'>;
  readonly pacer: Pacer;
}

/**
 * The keys with these fingerprints for which this node has a hint, readable or not. It misses none that it has
 * throughout the search.
 */
export async function findHintedKeys(
  { hints, pacer }: HintedKeysDeps,
  query: HintedKeysQuery,
): Promise<readonly ObjectKey[]> {
  const found = new Set<ObjectKey>();
  const addUnreadable = (): void => {
    for (const key of hints.damaged.list()) if (query.fingerprints.has(fingerprintOf(key))) found.add(key);
  };
  // Before and after the others, since a hint may become readable or unreadable meanwhile.
  addUnreadable();
  const job = pacer.job();
  let visited = 0;
  for (const { partition, key } of hints.names()) {
    if (partition === query.partition && query.fingerprints.has(fingerprintOf(key))) found.add(key);
    if (++visited % HINTS_PER_STEP === 0) await job.rest();
  }
  addUnreadable();
  return [...found];
}

export function hintedKeysHandler(deps: HintedKeysDeps): RequestHandler {
  return async (body, request) => {
    const keys = await findHintedKeys(deps, readHintedKeysQuery(body));
    const out = new ByteWriter().varint(keys.length);
    for (const key of keys) out.string(key);
    request.reply(out.view());
  };
}

export function writeHintedKeysQuery(out: ByteWriter, { partition, fingerprints }: HintedKeysQuery): void {
  out.varint(partition).varint(fingerprints.size);
  for (const fingerprint of fingerprints) out.varint(fingerprint);
}

function readHintedKeysQuery(source: ByteReader): HintedKeysQuery {
  const partition = partitionOf(source.varint());
  const fingerprints = new Set(Array.from({ length: source.count('fingerprints') }, () => source.varint()));
  source.end();
  return { partition, fingerprints };
}

export function readHintedKeys(source: ByteReader): readonly ObjectKey[] {
  const keys = Array.from({ length: source.count('keys') }, () => readKey(source));
  source.end();
  return keys;
}
