import { expect, it } from 'vitest';
import { bucketCommand, createCommand, History, incarnationCommand, n1 } from '../../../test/support/cluster-states.ts';
import { epoch } from '../ids.ts';
import {
  deletionOf,
  ENDED_DELETIONS_MAX,
  waitsFor,
  wasDeletedSince,
  withDeletion,
  withPurge,
} from './bucket-deletion.ts';
import type { ClusterState, RunningDeletion } from './cluster-state.ts';
import { recoveredState } from './recovery.ts';

const { present } = new History(createCommand(), incarnationCommand('a', []), bucketCommand(1, 'b', { r: 1 }));

/** The state after the first `reports` members have purged the bucket. */
const deleting = (state: ClusterState, bucket: string, reports: number): ClusterState =>
  state.members
    .slice(0, reports)
    .reduce(
      (before, { number }) => withPurge(before, deletionOf(before, bucket) as RunningDeletion, number),
      withDeletion(state, bucket),
    );

it('ends with the last report, and takes the properties with it', () => {
  const states = [2, 3].map((reports) => deleting(present, 'b', reports));
  expect(states.map((state) => [state.buckets.has('b'), deletionOf(state, 'b') !== undefined])).toEqual([
    [true, true],
    [false, false],
  ]);
});

it('rejects what is older than the end, and all buckets once it has forgotten which were deleted', () => {
  let state = deleting(present, 'b', 3);
  const since = [epoch(state.epoch - 1), state.epoch];
  const verdicts = () => ['b', 'other'].map((bucket) => since.map((one) => wasDeletedSince(state, bucket, one)));
  expect(verdicts().flat()).toEqual([true, false, false, false]);
  for (let i = 0; i < ENDED_DELETIONS_MAX; i++) state = deleting(state, `b${i}`, 3);
  expect(verdicts().flat()).toEqual([true, true, true, true]);
});

it('begins again after a recovery, although the survivor has reported', () => {
  const { state } = recoveredState(deleting(present, 'b', 2), n1, 'folder', 2 ** 40);
  expect(waitsFor(state, deletionOf(state, 'b') as RunningDeletion)).toHaveLength(3);
});
