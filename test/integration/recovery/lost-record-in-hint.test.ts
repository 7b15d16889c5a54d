/** An owner's disk loses or damages a record whose only other copy is a hint (rules loss-is-noticed, drop-on-proof). */
import { expect, it } from 'vitest';
import { UNREADABLE_MS } from '../../../src/replication/recovery/damage-repair.ts';
import { LOST_FOR_GOOD, SEARCH_WAITS } from '../../../src/replication/recovery/lost-key-search.ts';
import { metaBounds, metaStateKey, objectStateKey } from '../../../src/storage/state/state-format.ts';
import { except, flip, holds, KEY, loseHints, type Setting, started, write } from '../../support/damaged-records.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const LONG_MS = 2 * UNREADABLE_MS;

it('the value is restored if the hint is for an owner that cannot catch up without the lost record', async () => {
  const { setting, cluster, first, second } = await withLostRecord();
  cluster.wipe(second);
  for (const id of [first, second]) await cluster.launch(id);
  await expectRestored(setting);
});

it('the value is restored if the fallback is down for long', async () => {
  const { setting, cluster, first, second, fallback } = await withLostRecord();
  await cluster.stop(fallback);
  for (const id of [first, second]) await cluster.launch(id);
  await cluster.pass(LONG_MS);
  await cluster.launch(fallback);
  await expectRestored(setting);
});

it('the value is restored if the hint does not get through for long', async () => {
  const { setting, cluster, first, second } = await withLostRecord();
  loseHints(setting);
  for (const id of [first, second]) await cluster.launch(id);
  await cluster.pass(LONG_MS);
  cluster.loses = () => false;
  await expectRestored(setting);
});

it('the value is restored if the hint is for an owner that was declared lost', async () => {
  const { setting, cluster, first, second } = await withLostRecord();
  await cluster.launch(first);
  await cluster.pass(LONG_MS);
  await except(setting, first, second);
  await cluster.pass(LONG_MS);
  expect(holds(setting, first, 'acknowledged')).toBe(true);
  expect(isGivenUp(setting)).toBe(false);
});

it.each(['lost', 'damaged'] as const)(
  'a %s record is restored from the hint of a node that replaces the owner for which it is kept',
  async (how) => {
    const { setting, cluster, first, second, fallback } = await withLostRecord(how);
    await cluster.launch(first);
    await cluster.pass(LONG_MS);
    const { api } = cluster.node(fallback);
    await cluster.settle(api.changes.stage({ kind: 'replace', dead: second, with: fallback }, 5000));
    await cluster.settle(api.changes.apply(api.cluster().epoch, 5000));
    await expectRestored({ ...setting, others: [fallback] });
  },
);

it('the value is restored from the hint if both owners have lost the record', async () => {
  const setting = await started(3, 2);
  const { cluster, partition, first, others } = setting;
  const [second = first] = others;
  await write(setting, 'before', 2);
  await cluster.stop(second);
  await write(setting, 'acknowledged', 2);
  await cluster.stop(first);
  loseHints(setting);
  // With a write that the first owner lacks, the second also searches the hints.
  await cluster.launch(second);
  await cluster.pass(8000);
  const { api } = cluster.node(second);
  const neighbour = Array.from({ length: 100 }, (_, i) => `n${i}`).find(
    (key) => api.ringOf('b', key).partition === partition,
  );
  await cluster.settle(api.keys.write(put(neighbour ?? '', 'other', { w: 2 })));
  await cluster.stop(second);
  for (const id of [first, second]) {
    cluster.disk(id).state.spoil(objectStateKey(partition, KEY), undefined);
    loseOtherTraces(setting, id);
  }
  for (const id of [first, second]) await cluster.launch(id);
  await cluster.pass(LONG_MS);
  cluster.loses = () => false;
  await expectRestored(setting);
});

it('the record counts as deleted once the fallback is declared lost', async () => {
  const { setting, cluster, first, second, fallback } = await withLostRecord();
  await cluster.stop(fallback);
  for (const id of [first, second]) await cluster.launch(id);
  await cluster.pass(LONG_MS);
  expect(isGivenUp(setting)).toBe(false);
  expect(cluster.log.filter((line) => line.includes(SEARCH_WAITS))).toEqual([expect.stringContaining(fallback)]);
  await except(setting, first, fallback);
  await cluster.pass(LONG_MS);
  expect(isGivenUp(setting)).toBe(true);
});

it('the keys of the other owners are listed ever more rarely while a member stays down', async () => {
  const { setting, cluster, first, second, fallback } = await withLostRecord();
  await cluster.stop(fallback);
  for (const id of [first, second]) await cluster.launch(id);
  await cluster.pass(LONG_MS);
  let listings = 0;
  cluster.loses = (from, _to, message) => {
    if (from === first && requestMethod(message) === METHOD.compare) listings++;
    return false;
  };
  await cluster.pass(LONG_MS);
  expect(listings).toBeLessThanOrEqual(2);
  await cluster.launch(fallback);
  await cluster.until(() => holds(setting, first, 'acknowledged'), 'the repair', 20_000);
});

it.each(['lost', 'damaged'] as const)('a %s record waits for a hint that is unreadable for long', async (how) => {
  const { setting, cluster, first, second, fallback } = await withLostRecord(how);
  await cluster.stop(fallback);
  const { state } = cluster.disk(fallback);
  const records = [...state.keys(...metaBounds('hint/'))];
  expect(records).not.toEqual([]);
  const flipHints = async (): Promise<void> => {
    for (const key of records) {
      const value = Buffer.from(state.get(key) ?? []);
      value[value.length >> 1] = (value[value.length >> 1] ?? 0) ^ 1;
      await state.write([{ key, value }]);
    }
  };
  await flipHints();
  for (const id of [first, second, fallback]) await cluster.launch(id);
  await cluster.pass(2 * LONG_MS);
  expect([cluster.node(fallback).hints.damaged.count, cluster.node(first).replicas.damaged.count]).toEqual([1, 1]);
  await flipHints();
  await expectRestored(setting);
});

it.each(['lost', 'damaged'] as const)(
  'a refill that waits for a %s record names the dead member, until that is replaced',
  async (how) => {
    const setting = await started(5);
    const { cluster, partition, first, others, fallbacks } = setting;
    const [refilled = first, third = first] = others;
    const [dead = first, spare = first] = fallbacks;
    for (const id of [dead, ...others]) await cluster.stop(id);
    await cluster.settle(cluster.node(first).api.keys.write(put('k', 'v', { w: 1, sloppy: false })));
    await cluster.stop(first);
    await cluster.stop(spare);
    for (const id of [first, spare]) loseOtherTraces(setting, id);
    if (how === 'lost') cluster.disk(first).state.spoil(objectStateKey(partition, KEY), undefined);
    else await flip(setting, first);
    cluster.wipe(refilled);
    for (const id of [first, refilled, third, spare]) await cluster.launch(id);
    await cluster.pass(30_000);
    await except(setting, refilled, dead);
    await cluster.pass(LONG_MS);

    const { api } = cluster.node(refilled);
    expect(api.catchUp()).toMatchObject({
      partitions: [{ partition, waitsFor: [first] }],
      repairs: [{ node: first, waitsFor: [dead] }],
    });
    const { changes } = cluster.node(spare).api;
    expect(cluster.node(spare).api.health().problems).toContainEqual(
      expect.objectContaining({
        problem: `the repair of damaged records on ${first} waits for ${dead}`,
        action: expect.stringContaining(`quorate replace --dead ${dead}`),
      }),
    );
    await cluster.settle(changes.stage({ kind: 'replace', dead, with: spare }, 5000));
    await cluster.settle(changes.apply(api.cluster().epoch, 5000));
    await cluster.pass(LONG_MS);
    expect(api.catchUp()).toEqual({ node: refilled, partitions: [], excepted: [] });
  },
);

/** Both owners are stopped. The first has acknowledged a write with the fallback, and has lost or damaged its record. */
async function withLostRecord(how: 'lost' | 'damaged' = 'lost') {
  const setting = await started(3, 2);
  const { cluster, partition, first, others, fallbacks } = setting;
  const [second = first] = others;
  const [fallback = first] = fallbacks;
  await cluster.stop(second);
  await write(setting, 'acknowledged', 2);
  await cluster.stop(first);
  if (how === 'lost') cluster.disk(first).state.spoil(objectStateKey(partition, KEY), undefined);
  else await flip(setting, first);
  loseOtherTraces(setting, first);
  return { setting, cluster, first, second, fallback };
}

/** Removes the node's other records that would name the key. */
function loseOtherTraces({ cluster, partition }: Setting, node: string): void {
  const { state } = cluster.disk(node);
  for (const record of [metaStateKey(`dot-log/${partition}`), ...state.keys(...metaBounds('hint/'))])
    state.spoil(record, undefined);
}

const isGivenUp = ({ cluster }: Setting): boolean => cluster.log.some((line) => line.includes(LOST_FOR_GOOD));

async function expectRestored(setting: Setting): Promise<void> {
  const { cluster, first, others } = setting;
  await cluster.pass(LONG_MS);
  expect(valuesOf(await cluster.settle(cluster.node(first).api.keys.get(get('k', { r: 2 }))))).toEqual([
    'acknowledged',
  ]);
  expect([first, ...others].map((id) => holds(setting, id, 'acknowledged'))).toEqual([true, true]);
  expect(isGivenUp(setting)).toBe(false);
}
