/** An owner's disk loses or damages a record whose only other copy is a hint (rules loss-is-noticed, drop-on-proof). */
import { expect, it } from 'vitest';
import { UNREADABLE_MS } from '../../../src/replication/recovery/damage-repair.ts';
import { LOST_FOR_GOOD } from '../../../src/replication/recovery/lost-key-search.ts';
import { metaBounds, metaStateKey, objectStateKey } from '../../../src/storage/state/state-format.ts';
import { except, flip, holds, KEY, loseHints, type Setting, started, write } from '../../support/damaged-records.ts';
import { get, valuesOf } from '../../support/requests.ts';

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

it('the record counts as deleted once the fallback is declared lost', async () => {
  const { setting, cluster, first, second, fallback } = await withLostRecord();
  await cluster.stop(fallback);
  for (const id of [first, second]) await cluster.launch(id);
  await cluster.pass(LONG_MS);
  expect(isGivenUp(setting)).toBe(false);
  await except(setting, first, fallback);
  await cluster.pass(LONG_MS);
  expect(isGivenUp(setting)).toBe(true);
});

/** Both owners are stopped. The first has acknowledged a write with the fallback, and has lost or damaged its record. */
async function withLostRecord(how: 'lost' | 'damaged' = 'lost') {
  const setting = await started(3, 2);
  const { cluster, partition, first, others, fallbacks } = setting;
  const [second = first] = others;
  const [fallback = first] = fallbacks;
  await cluster.stop(second);
  await write(setting, 'acknowledged', 2);
  await cluster.stop(first);
  const { state } = cluster.disk(first);
  if (how === 'lost') state.spoil(objectStateKey(partition, KEY), undefined);
  else await flip(setting, first);
  for (const record of [metaStateKey(`dot-log/${partition}`), ...state.keys(...metaBounds('hint/'))])
    state.spoil(record, undefined);
  return { setting, cluster, first, second, fallback };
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
