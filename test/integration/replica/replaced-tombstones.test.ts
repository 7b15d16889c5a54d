/** The state table has values and tombstones under different keys, so a checkpoint must remove the one that is replaced. */

import { expect, it } from 'vitest';
import { encodeContainer } from '../../../src/core/causality/container.ts';
import { EMPTY_DOTS } from '../../../src/core/causality/dot-set.ts';
import { objectStateKey, tombstoneStateKey } from '../../../src/storage/state/state-format.ts';
import { versionOf } from '../../support/causality.ts';
import { checkpointed, dot, key, openTestStore, p1 } from '../../support/storage.ts';

it.each([
  ['a value that follows a tombstone', [true, false]],
  ['a tombstone that follows a value', [false, true]],
])('%s is the only record of its key', async (_, areTombstones) => {
  const { store, state, clock } = await openTestStore();
  for (const [index, isTombstone] of areTombstones.entries()) {
    const siblings = [{ dot: dot(index + 1), version: versionOf('', { isTombstone }) }];
    store.apply(p1, key('k'), Uint8Array.from(encodeContainer({ siblings, context: EMPTY_DOTS })), [dot(index + 1)]);
    await checkpointed(store, clock);
    const stateKeys = [tombstoneStateKey(p1, key('k')), objectStateKey(p1, key('k'))];
    expect(stateKeys.map((one) => state.get(one) !== undefined)).toEqual([isTombstone, !isTombstone]);
  }
});
