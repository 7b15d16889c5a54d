/** The keys and bytes of buckets in the whole cluster, summed from the counts that owners keep. */

import { dotCount, equalDotSets } from '../../core/causality/dot-set.ts';
import { consistencyOf, propertiesIn } from '../../core/cluster/bucket-properties.ts';
import { compareKeys, type NodeId, type Partition } from '../../core/ids.ts';
import { majorityOf } from '../../core/quorum/quorum-spec.ts';
import type { Accuracy, BucketPage, BucketUsage, KeyCount, UsageOfBucket } from '../../replication/coordinator/api.ts';
import { requireView } from '../../replication/coordinator/coordinator-deps.ts';
import { requireClientView } from '../../replication/coordinator/outdated-view.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { checkNotDeleting } from '../../replication/replica/deleted-buckets.ts';
import type { ListingDeps } from '../listings/key-search.ts';
import { partitionsOf } from '../listings/partition-groups.ts';
import { type BucketRow, COUNT_KEYS, type CountsRequest, type PartitionCounts } from './owned-counts.ts';

/** The most buckets without properties in one page. */
export const BUCKETS_MAX = 1000;
/** After this time, one reply for a partition is enough: further ones could only confirm it. */
const CONFIRMATION_MS = 500;
/** Owners differ for as long as a write is in flight, so a second try often finds them equal. */
const AGREEMENT_TRIES = 3;

/** Lists buckets after the named one, until the page is full or half of the time is over. Errors: not-ready. */
export async function listBuckets(deps: ListingDeps, after: string, timeoutMs: number): Promise<BucketPage> {
  const view = requireClientView(deps);
  const configured = configuredBuckets(view);
  const census = new Census(deps, timeoutMs);
  const found = new Map<string, BucketUsage>();
  const others: string[] = [];
  let missingPartitions = 0;
  let last: string | undefined = after;
  do {
    const from: string = last;
    const sums: Sums = new Sums(await census.take('after', from, partitionsOf(view)));
    missingPartitions = Math.max(missingPartitions, sums.missingPartitions);
    last = sums.last;
    for (const bucket of sums.bucketsWith(configured, from)) {
      const usage = sums.usageOf(bucket);
      if (usage.keys === 0 && !configured.has(bucket)) continue;
      if (!configured.has(bucket) && others.push(bucket) > BUCKETS_MAX) {
        last = [...found.keys()].at(-1);
        break;
      }
      found.set(bucket, usage);
    }
  } while (last !== undefined && others.length <= BUCKETS_MAX && census.leftMs > timeoutMs / 2);
  return {
    others: others.slice(0, BUCKETS_MAX),
    isComplete: last === undefined && missingPartitions === 0,
    counted: { usage: [...found.values()], missingPartitions, next: last },
  };
}

/** Errors: not-ready. */
export async function usageOf(deps: ListingDeps, bucket: string, timeoutMs: number): Promise<UsageOfBucket> {
  const view = requireClientView(deps);
  const sums = new Sums(await new Census(deps, timeoutMs).take('one', bucket, partitionsOf(view)));
  return { ...sums.usageOf(bucket), missingPartitions: sums.missingPartitions };
}

/** The bucket's bytes in all but the given partitions, from one owner of each. Errors: not-ready. */
export async function bytesOutside(
  deps: ListingDeps,
  bucket: string,
  excluded: ReadonlySet<Partition>,
  timeoutMs: number,
): Promise<{ readonly bytes: number; readonly isComplete: boolean }> {
  const partitions = partitionsOf(requireView(deps)).filter((partition) => !excluded.has(partition));
  const sums = new Sums(await new Census(deps, timeoutMs).take('one', bucket, partitions, 1));
  return { bytes: sums.usageOf(bucket).bytes, isComplete: sums.missingPartitions === 0 };
}

/**
 * Counts the keys of a linearizable bucket as a listing would. A partition's count is certain if a majority of its
 * owners have equal causal clocks: then they have every acknowledged write. Equal counts would not prove that, since
 * each owner may lack another key. Errors: not-ready; conflict while the bucket is being deleted.
 */
export async function countKeys(deps: ListingDeps, bucket: string, timeoutMs: number): Promise<KeyCount> {
  const view = requireClientView(deps);
  checkNotDeleting(view.state, bucket);
  let uncounted = partitionsOf(view);
  let keys = 0;
  const selection = consistencyOf(view.state, bucket) === 'eventual' ? 'one' : 'unexpired';
  const census = new Census(deps, timeoutMs);
  for (let tries = 0; tries < AGREEMENT_TRIES && uncounted.length > 0; tries++) {
    const polls = await census.take(selection, bucket, uncounted);
    const certain = new Set(polls.filter(isCertain));
    for (const { replies } of certain) keys += replies[0]?.rows[0]?.keys ?? 0;
    uncounted = polls.filter((poll) => !certain.has(poll)).map(({ partition }) => partition);
    if (polls.some(({ missing }) => missing > 0)) break;
  }
  return { keys, uncounted };
}

function isCertain({ missing, replies: [first, ...others] }: Poll): boolean {
  if (missing > 0 || first === undefined) return false;
  const keysOf = ({ rows }: PartitionCounts): number => rows[0]?.keys ?? 0;
  return others.every((one) => equalDotSets(one.causalClock, first.causalClock) && keysOf(one) === keysOf(first));
}

/** Not every record counts: a bucket that was LWW, or has touches, keeps one even without properties. */
function configuredBuckets({ state }: MembershipView): ReadonlySet<string> {
  const hasProperties = (bucket: string) => Object.keys(propertiesIn(state.buckets.get(bucket))).length > 0;
  return new Set([...state.buckets.keys()].filter(hasProperties));
}

/** What the owners of one partition have replied. */
interface Poll {
  readonly partition: Partition;
  readonly owners: readonly NodeId[];
  /** How many more exact replies are wanted. */
  missing: number;
  readonly replies: PartitionCounts[];
  /** A reply that is not exact. It only names buckets: its numbers may count a restored record twice. */
  stale: PartitionCounts | undefined;
}

/** Asks owners for their counts, within one deadline. */
class Census {
  private readonly endMs: number;

  constructor(
    private readonly deps: ListingDeps,
    timeoutMs: number,
  ) {
    this.endMs = deps.clock.monotonicMs() + timeoutMs;
  }

  get leftMs(): number {
    return this.endMs - this.deps.clock.monotonicMs();
  }

  async take(
    selection: CountsRequest['selection'],
    bucket: string,
    partitions: readonly Partition[],
    required = majorityOf(requireView(this.deps).state.n),
  ): Promise<readonly Poll[]> {
    const view = requireView(this.deps);
    const polls = partitions.map((partition): Poll => {
      const owners = this.deps.plans.plan(view, partition, false).contacts.map(({ node }) => node.id);
      return { partition, owners, missing: required, replies: [], stale: undefined };
    });
    const request = { epoch: view.epoch, selection, bucket };
    await this.ask(request, polls, Math.min(this.leftMs, CONFIRMATION_MS));
    const silent = polls.filter(({ replies, stale }) => replies.length === 0 && stale === undefined);
    for (const poll of silent) poll.missing = 1;
    await this.ask(request, silent, this.leftMs);
    for (const poll of silent) poll.missing += required - 1;
    return polls;
  }

  private async ask(request: Omit<CountsRequest, 'partitions'>, polls: readonly Poll[], timeoutMs: number) {
    if (polls.length === 0) return;
    await this.deps.ownerQueries.ask(COUNT_KEYS, {
      queries: polls,
      timeoutMs,
      requestFor: (batch) => ({ ...request, partitions: batch.map(({ partition }) => partition) }),
      accept(_owner, batch, found) {
        const replies = new Map(found.map((reply) => [reply.partition, reply]));
        for (const poll of batch) {
          const reply = replies.get(poll.partition);
          if (reply === undefined || poll.missing === 0) continue;
          if (reply.isExact) {
            poll.missing--;
            poll.replies.push(reply);
          } else poll.stale = reply;
        }
      },
    });
  }
}

/** Sums the partitions. Each counts with the reply of the owner that has seen most writes. */
class Sums {
  /** The last bucket of which all replies are complete. Undefined if no reply has more. */
  readonly last: string | undefined;
  readonly missingPartitions: number;
  private readonly totals = new Map<string, { keys: number; bytes: number }>();
  private readonly disputed = new Set<string>();
  private readonly hasMajorities: boolean;

  constructor(polls: readonly Poll[]) {
    const all = polls.flatMap(({ replies, stale }) => (replies.length > 0 ? replies : (stale ?? [])));
    [this.last] = all.flatMap(({ rows, hasMore }) => (hasMore ? (rows.at(-1)?.bucket ?? []) : [])).sort(compareKeys);
    this.missingPartitions = polls.filter(({ replies }) => replies.length === 0).length;
    this.hasMajorities = polls.every(({ missing }) => missing === 0);
    for (const { replies, stale } of polls) {
      const [best, ...others] = replies.toSorted((a, b) => dotCount(b.causalClock) - dotCount(a.causalClock));
      for (const row of best?.rows ?? stale?.rows.map((one) => ({ ...one, keys: 0, bytes: 0 })) ?? []) this.add(row);
      for (const { rows } of others) this.compare(best?.rows ?? [], rows);
    }
  }

  /** The counted buckets and the named ones, after `after` and up to {@link Sums.last}, ascending. */
  bucketsWith(named: Iterable<string>, after: string): readonly string[] {
    const { last } = this;
    return [...new Set([...this.totals.keys(), ...named])]
      .filter((bucket) => bucket > after && (last === undefined || bucket <= last))
      .sort(compareKeys);
  }

  usageOf(bucket: string): BucketUsage {
    return { bucket, keys: 0, bytes: 0, ...this.totals.get(bucket), accuracy: this.accuracyOf(bucket) };
  }

  private accuracyOf(bucket: string): Accuracy {
    if (this.missingPartitions > 0) return 'partial';
    return this.hasMajorities && !this.disputed.has(bucket) ? 'exact' : 'approximate';
  }

  private add({ bucket, keys, bytes }: BucketRow): void {
    const total = this.totals.get(bucket) ?? { keys: 0, bytes: 0 };
    this.totals.set(bucket, { keys: total.keys + keys, bytes: total.bytes + bytes });
  }

  private compare(some: readonly BucketRow[], others: readonly BucketRow[]): void {
    const unmatched = new Map(some.map((row) => [row.bucket, row]));
    for (const { bucket, keys, bytes } of others) {
      const row = unmatched.get(bucket);
      if (row?.keys === keys && row.bytes === bytes) unmatched.delete(bucket);
      else this.disputed.add(bucket);
    }
    for (const bucket of unmatched.keys()) this.disputed.add(bucket);
  }
}
