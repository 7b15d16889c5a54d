import { expect, it } from 'vitest';
import { ballot, put, versionBy } from '../../../test/support/paxos.ts';
import { encodeContainer } from '../../core/causality/container.ts';
import { dotSetOf } from '../../core/causality/dot-set.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { objectKey } from '../../core/ids.ts';
import { type Copy, mergeCopies } from './merged-copies.ts';

const STATE = { buckets: new Map() } as unknown as ClusterState;
const chosen = versionBy(put('chosen'), ballot(1));
const proposed = versionBy(put('proposed'), ballot(2), chosen);

function copyWith(...seen: readonly Sibling[]): Copy {
  const value = seen.length === 0 ? undefined : Buffer.from(encodeContainer({ siblings: seen.slice(-1), context: [] }));
  return { value, causalClock: dotSetOf(seen.map(({ dot }) => dot)) };
}

it.each([
  ['one of three owners has', [copyWith(chosen, proposed), copyWith(chosen), copyWith()], 2, chosen],
  ['two owners have', [copyWith(chosen, proposed), copyWith(chosen, proposed), copyWith(chosen)], 2, proposed],
  ['the owner without a copy may have too', [copyWith(chosen, proposed), copyWith(chosen)], 1, proposed],
])('judges a linearizable version that %s', (_, copies, votes, shown) => {
  const { siblings } = mergeCopies(STATE, objectKey('b', 'k'), copies, dotSetOf([chosen.dot, proposed.dot]), votes);
  expect(siblings.map(({ dot }) => dot)).toEqual([shown.dot]);
});
