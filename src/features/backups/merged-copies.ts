/** The merge of what several backups have of one key. */

import { tryDecode } from '../../core/bytes.ts';
import {
  type Container,
  decodeContainer,
  EMPTY_CONTAINER,
  fill,
  merge,
  strip,
} from '../../core/causality/container.ts';
import { type DotSet, EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { NO_TIMESTAMP } from '../../core/causality/timestamp.ts';
import { bucketsDeletedSince, type CopyEpochs } from '../../core/cluster/bucket-deletion.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { bucketOf, type ObjectKey, type Partition } from '../../core/ids.ts';
import { isPageKey, ownerKeyOf } from '../../core/pages/page-keys.ts';
import { withSharedTouches } from '../../core/races/shared-touches.ts';
import { acceptedIn } from '../../core/reduction/linearizable.ts';
import { reduce } from '../../core/reduction/reduction.ts';
import { ballotTimestampOf } from '../../core/versions/encoded-version.ts';
import { predateBucket } from '../../replication/replica/deleted-buckets.ts';

/** What one backup has of a key, with the clock of its partition. */
export interface Copy {
  readonly value: Uint8Array | undefined;
  readonly causalClock: DotSet;
}

/**
 * Merges and reduces the copies of a key as a replica does (rule one-merge). `causalClock` is the union of the clocks
 * of all backups. `votes`: see `votesOf`.
 *
 * The settings in a backup may be outdated, so nothing is dropped by LWW or by expiry. The restored owners do that, and
 * delete the losers of racing puts, which takes a write.
 */
export function mergeCopies(
  state: ClusterState,
  key: ObjectKey,
  copies: readonly Copy[],
  causalClock: DotSet,
  votes = 1,
): Container {
  const { siblings, context } = isPageKey(key) ? anyPage(copies) : strip(joined(copies, votes), causalClock);
  const isLww = (): boolean => state.buckets.get(bucketOf(key))?.conflict === 'lww';
  // One malformed version must not prevent the restore of all other keys.
  const reduced = tryDecode(() => reduce(withSharedTouches(siblings, siblings, isLww), NO_TIMESTAMP)) ?? siblings;
  return { siblings: predateBucket(state, key, siblings) ? [] : reduced, context };
}

/**
 * A page stays if any backup has it. Its deletion is valid only with the version that no longer reaches it (rule
 * sweep-older-pages), and a backup may have the one without the other. The restored owners sweep the pages that they do
 * not need.
 */
function anyPage(copies: readonly Copy[]): Container {
  const stored = copies.flatMap(({ value }) => (value ? [decodeContainer(value).siblings] : []));
  return { siblings: stored.find((siblings) => siblings.length > 0) ?? [], context: EMPTY_DOTS };
}

function joined(copies: readonly Copy[], votes: number): Container {
  const first = copies[0]?.value;
  // Most keys are equal in all backups.
  if (first !== undefined && copies.every(({ value }) => value !== undefined && Buffer.compare(value, first) === 0))
    return decodeContainer(first);
  return withoutUnchosen(copies, votes)
    .map(({ value, causalClock }) => fill(value ? decodeContainer(value) : EMPTY_CONTAINER, causalClock))
    .reduce(merge, EMPTY_CONTAINER);
}

/** Leaves out the copies of a linearizable key whose ballot too few owners have reached: no client could read them. */
function withoutUnchosen(copies: readonly Copy[], votes: number): readonly Copy[] {
  if (votes <= 1) return copies;
  const ballots = copies.map(({ value }) => {
    const accepted = value && acceptedIn(decodeContainer(value).siblings);
    return accepted === undefined ? 0 : ballotTimestampOf(accepted.version);
  });
  const reached = ballots.toSorted((a, b) => b - a)[votes - 1] ?? Number.POSITIVE_INFINITY;
  return copies.filter((_, index) => (ballots[index] ?? 0) <= reached);
}

/** Tells what a backup contributes: nothing to a bucket that was deleted after it was copied (rule bucket-stays-deleted). */
export class Contribution {
  private readonly deletedInHints: ReadonlySet<string>;
  private readonly deletedInPartitions: readonly ReadonlySet<string>[];

  /** `state`: the latest of all backups. */
  constructor(state: ClusterState, { hints, partitions }: CopyEpochs) {
    this.deletedInHints = bucketsDeletedSince(state, hints);
    this.deletedInPartitions = partitions.map((since) => bucketsDeletedSince(state, since));
  }

  /** False if the backup has no replica of the partition, or one with an earlier bucket of that name. */
  hasCopyOf(partition: Partition, causalClock: DotSet, key: ObjectKey): boolean {
    return causalClock.length > 0 && !this.deletedInPartitions[partition]?.has(bucketOf(ownerKeyOf(key)));
  }

  keepsHintsOf(key: ObjectKey): boolean {
    return !this.deletedInHints.has(bucketOf(key));
  }
}
