import { expect, it } from 'vitest';
import { siblingOf } from '../../../../test/support/causality.ts';
import { checkpointed, dot, key, openTestStore, p1 } from '../../../../test/support/storage.ts';
import { type Container, EMPTY_CONTAINER, encodeContainer, replaceCovered } from '../../../core/causality/container.ts';
import { dotSetOf, EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { StoredContainers } from './stored-containers.ts';

const K = key('k');
const MEMBERS = 2000;
const hexOf = (container: Container): string => Buffer.from(encodeContainer(container)).toString('hex');

async function withLargeSet() {
  const { store, clock } = await openTestStore();
  const containers = new StoredContainers(store);
  const siblings = Array.from({ length: MEMBERS }, (_, i) => siblingOf(dot(i + 1)));
  containers.replace(p1, K, EMPTY_CONTAINER, { siblings, context: EMPTY_DOTS }, []);
  /** Replaces one member by a new one. */
  const change = (i: number): Container => {
    const before = containers.read(p1, K);
    const after = replaceCovered(before, dotSetOf([dot(37 * i)]), dotSetOf([dot(37 * i)]), [
      siblingOf(dot(MEMBERS + i)),
    ]);
    containers.replace(p1, K, before, after, []);
    return after;
  };
  return { store, clock, containers, change };
}

it('stores the changes of a large set exactly, and logs little more than them', async () => {
  const { store, clock, containers, change } = await withLargeSet();
  const first = change(1);
  const firstHex = hexOf(first);
  await store.durable(store.lastSequence, 'flush');
  const { logBytes } = store.stats();
  let last = first;
  for (let i = 2; i < 12; i++) last = change(i);
  await store.durable(store.lastSequence, 'flush');
  expect(store.stats().logBytes - logBytes).toBeLessThan(2000);
  await checkpointed(store, clock);
  expect(Buffer.from(store.read(p1, K) ?? []).toString('hex')).toBe(hexOf(last));
  expect(containers.read(p1, K)).toBe(last);
  expect(hexOf(first)).toBe(firstHex);
});

it.each([false, true])('notices a change that it has not made (after a checkpoint: %s)', async (isCheckpointed) => {
  const { store, clock, containers, change } = await withLargeSet();
  const earlier = change(1);
  change(2);
  store.apply(p1, K, encodeContainer(earlier), []);
  if (isCheckpointed) await checkpointed(store, clock);
  expect(hexOf(containers.read(p1, K))).toBe(hexOf(earlier));
});
