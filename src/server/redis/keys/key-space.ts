import { DELETE } from '../../../core/key-change.ts';
import { isAscii } from '../../../features/collections/types/json-form.ts';
import { typeOf } from '../../../features/collections/types/stored-value.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { ListedEntry, ListKeysRequest } from '../../../replication/coordinator/api.ts';
import { countDemand, itemsDemand, listingDemand } from '../../serving/admission/demand.ts';
import { CommandError } from '../commands/command-error.ts';
import { type Glob, glob } from '../commands/glob.ts';
import { type InfoSource, info } from '../discovery/server-info.ts';
import { partlyApplied, wrongBucket } from '../protocol/errors.ts';
import { OK, type Reply } from '../protocol/reply.ts';
import type { Buckets } from './buckets.ts';
import { nameOf } from './key-names.ts';

/** What the commands on a whole database need, such as `SCAN` and `FLUSHDB`. */
export interface KeySpace extends InfoSource {
  readonly buckets: Buckets;
  readonly bucket: string;
  /** The buckets that the command affects, by database. */
  readonly used: ReadonlyMap<number, string>;
}

export type SpaceCommand = (space: KeySpace, args: readonly string[]) => Promise<Reply>;

export const PAGE_KEYS = 1000;
const DELETES_AT_ONCE = 100;
const LISTINGS_AT_ONCE = 16;
export const NAMES_BYTES_MAX = 16 * 1024 * 1024;

interface Wanted extends Partial<Pick<ListKeysRequest, 'order' | 'partition' | 'partitionCount' | 'cursor' | 'limit'>> {
  readonly pattern: Glob;
  /** Set if content types are needed as well, to filter by type. */
  readonly type?: string | undefined;
}

/** Lists one page of keys. Errors: `quorum-impossible` if keys may be missing. */
export const page = (space: KeySpace, wanted: Wanted) =>
  space.buckets.read(space.bucket, () => listPage(space, wanted));

async function listPage({ service, buckets, bucket }: KeySpace, { pattern, type, ...where }: Wanted) {
  // The store takes a prefix as text, and one that is not ASCII may end within a UTF-8 character.
  const prefix = isAscii(pattern.prefix) ? pattern.prefix : undefined;
  const timeoutMs = service.options.limits.requestTimeoutMs;
  const isEventual = !buckets.isLinearizable(bucket);
  const request: ListKeysRequest = {
    bucket,
    prefix,
    limit: PAGE_KEYS,
    ...where,
    timeoutMs,
    values: type === undefined ? false : 'heads',
  };
  const found = await service.admission.run(listingDemand(request, service.api.keys), () =>
    service.api.keys.list(request),
  );
  if (!found.isComplete)
    throw new StoreError('quorum-impossible', 'too few owners of some keys can be reached: some keys may be missing');
  if (isEventual && found.entries.length > 0) throw wrongBucket(bucket, 'it is used over HTTP already');
  return found;
}

async function* pages(space: KeySpace, wanted: Wanted): AsyncGenerator<readonly ListedEntry[]> {
  let cursor: string | undefined;
  do {
    const found = await page(space, { ...wanted, cursor });
    yield found.entries;
    cursor = found.cursor;
  } while (cursor !== undefined);
}

/** Undefined if the key does not match the pattern, or has another type. */
export function matchingName({ key, found }: ListedEntry, pattern: Glob, type?: string): string | undefined {
  if (type !== undefined && !found?.siblings.some(({ contentType }) => typeOf(contentType) === type)) return undefined;
  const name = nameOf(key);
  return pattern.matches(name) ? name : undefined;
}

/** Takes the owners' counts where they are exact, and lists the other partitions. */
export async function countKeys(space: KeySpace): Promise<number> {
  const { service, buckets, bucket } = space;
  const { api, options } = service;
  await buckets.whenReadable(bucket);
  const { keys, uncounted } = await service.admission.run(countDemand(bucket), () =>
    api.keys.countKeys(bucket, options.limits.requestTimeoutMs),
  );
  // Keys in a bucket that is not linearizable are an error, which the listing reports.
  const isUsable = keys === 0 || buckets.isLinearizable(bucket);
  if (!isUsable || uncounted.length > api.partitionCount() / 2) return countListed(space, {});
  let count = keys;
  for (let at = 0; at < uncounted.length; at += LISTINGS_AT_ONCE) {
    const some = uncounted.slice(at, at + LISTINGS_AT_ONCE);
    for (const listed of await Promise.all(some.map((partition) => countListed(space, { partition })))) count += listed;
  }
  return count;
}

async function countListed(space: KeySpace, where: Pick<Wanted, 'partition'>): Promise<number> {
  let count = 0;
  for await (const entries of pages(space, { pattern: glob('*'), ...where })) count += entries.length;
  return count;
}

export async function infoWithKeys(space: KeySpace, requested: readonly string[]): Promise<Reply> {
  const counts = new Map<number, number>();
  for (const [database, bucket] of space.used) {
    const count = await countKeys({ ...space, bucket });
    if (count > 0) counts.set(database, count);
  }
  return info(space, requested, counts);
}

export async function keys(space: KeySpace, [text = '']: readonly string[]): Promise<Reply> {
  const pattern = glob(text);
  const names: string[] = [];
  let bytes = 0;
  for await (const entries of pages(space, { pattern }))
    for (const entry of entries) {
      const name = matchingName(entry, pattern);
      if (name === undefined) continue;
      bytes += name.length;
      if (bytes > NAMES_BYTES_MAX) throw new CommandError('ERR too many keys for one reply: use SCAN');
      names.push(name);
    }
  return names;
}

export async function randomKey(space: KeySpace): Promise<Reply> {
  const { random } = space.service.options;
  const partitions = space.service.api.partitionCount();
  const first = Math.floor(random.next() * partitions);
  for (const partition of [first, undefined]) {
    const { entries } = await page(space, { pattern: glob('*'), ...(partition === undefined ? {} : { partition }) });
    const entry = entries[Math.floor(random.next() * entries.length)];
    if (entry !== undefined) return nameOf(entry.key);
  }
  return null;
}

/** Deletes the keys one by one. Concurrent writes may survive. */
export async function flush(space: KeySpace): Promise<Reply> {
  const { api, options, admission } = space.service;
  const timeoutMs = options.limits.requestTimeoutMs;
  const common = { timeoutMs, change: DELETE, context: undefined, returnValue: false };
  let hasBegun = false;
  try {
    for (const bucket of space.used.values())
      for await (const entries of pages({ ...space, bucket }, { pattern: glob('*') })) {
        for (let at = 0; at < entries.length; at += DELETES_AT_ONCE) {
          const some = entries.slice(at, at + DELETES_AT_ONCE);
          const requests = some.map(({ key }) => ({ bucket, key, ...common }));
          hasBegun = true;
          await admission.run(itemsDemand(bucket, requests.length, Number.POSITIVE_INFINITY), () =>
            Promise.all(api.keys.writeAll(requests)),
          );
        }
      }
  } catch (error) {
    if (hasBegun && error instanceof StoreError) return partlyApplied(error.message);
    throw error;
  }
  return OK;
}
