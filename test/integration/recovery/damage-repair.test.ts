/** The sources from which a damaged record is restored when the other owners have not seen all of its writes. */

import { describe, expect, it } from 'vitest';
import { ByteWriter } from '../../../src/core/bytes.ts';
import { decodeContainer, writeContainer } from '../../../src/core/causality/container.ts';
import { dotSetOf, writeDotSet } from '../../../src/core/causality/dot-set.ts';
import { epoch } from '../../../src/core/ids.ts';
import {
  damage,
  damagedAt,
  except,
  flip,
  holds,
  KEY,
  lose,
  loseHints,
  type Setting,
  started,
  write,
  writeWithout,
} from '../../support/damaged-records.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

/** Another key of the partition. */
function neighbour({ cluster, partition, first }: Setting): string {
  const { api } = cluster.node(first);
  for (let i = 0; ; i++) if (api.ringOf('b', `key-${i}`).partition === partition) return `key-${i}`;
}

async function allHold(setting: Setting, value: string): Promise<void> {
  const { cluster, first, others } = setting;
  const { recovery } = cluster.node(first);
  await cluster.until(() => recovery.restored === 1, 'the damaged record to be restored', 90_000);
  // The other owners merge the first one's clock, and take the writes that it has lost for deleted.
  loseHints(setting);
  await cluster.pass(10_000);
  cluster.loses = () => false;
  await cluster.until(() => [first, ...others].every((node) => holds(setting, node, value)), `all to hold ${value}`);
  expect(cluster.fatal).toEqual(new Map());
}

it('a damaged record is restored from fallbacks that acknowledged a write for the other owners (hints-never-expire)', async () => {
  const setting = await started(5);
  const { cluster, others } = setting;
  await writeWithout(setting, others, 'acknowledged', 2);
  await damage(setting);
  loseHints(setting);
  await cluster.start([...others, setting.first]);
  await allHold(setting, 'acknowledged');
});

it('a damaged record is not restored until a fallback that may have acknowledged a write replies (catch-up-after-loss)', async () => {
  const setting = await started(5);
  const { cluster, others, first, fallbacks } = setting;
  await writeWithout(setting, others, 'acknowledged', 2);
  await damage(setting);
  lose(setting, METHOD.replicate, METHOD.readHint);
  await cluster.start([...others, first]);
  await cluster.until(() => damagedAt(setting) === 1, 'the damage to be found');
  await cluster.pass(30_000);
  expect([damagedAt(setting), fallbacks.length]).toEqual([1, 2]);
  loseHints(setting);
  await allHold(setting, 'acknowledged');
});

it('a damaged record is restored from the hints of its own node, for a write that only this node acknowledged', async () => {
  const setting = await started(3);
  const { cluster, others } = setting;
  await writeWithout(setting, others, 'acknowledged', 1);
  await damage(setting);
  loseHints(setting);
  await cluster.start([...others, setting.first]);
  await allHold(setting, 'acknowledged');
});

it('a damaged record is restored from a resyncing owner that holds a write which the third owner never received', async () => {
  const setting = await started(3);
  const { cluster, others, first } = setting;
  const [second = first, third = first] = others;
  await writeWithout(setting, [third], 'acknowledged', 2);
  // The second is restored from a copy that has this write, but lacks a later one.
  await cluster.stop(second);
  const reply = cluster.disk(second).copy();
  await cluster.start([second]);
  await cluster.settle(cluster.node(first).api.keys.write(put(neighbour(setting), 'later', { w: 2 })));
  await cluster.stop(second);
  cluster.restore(second, reply);
  await damage(setting);
  // Only the repair of the damaged record runs: no node tells the third of the write.
  lose(setting, METHOD.replicate, METHOD.missing, METHOD.compare);
  for (const node of [second, third, first]) await cluster.launch(node);
  await allHold(setting, 'acknowledged');
});

it('a damaged record is restored from a former owner that still has the only other copy', async () => {
  const setting = await started(3, 1);
  const { cluster, partition, first: former, fallbacks } = setting;
  const [next = former] = fallbacks;
  await write(setting, 'acknowledged', 1);
  const { membership } = cluster.node(next);
  const { state } = membership.view ?? {};
  if (state === undefined) throw new Error('a view');
  const owners = state.members.filter(({ id }) => id === next).map(({ number }) => number);
  const ownership = state.ownership.map((present) => present.owners).with(partition, owners);
  await cluster.settle(membership.proposals.apply(state.epoch, ownership, 5000));
  const isFormer = (): boolean => membership.view?.state.ownership[partition]?.former !== undefined;
  await cluster.until(isFormer, 'the partition to have its next owner');
  // After a restart it has to ask again whether the next owner has everything, and gets no answer.
  await cluster.stop(former);
  lose(setting, METHOD.sync);
  await damage(setting, next);
  await cluster.start([former, next]);
  await cluster.until(() => cluster.node(next).recovery.restored === 1, 'the damaged record to be restored');
  expect(holds(setting, next, 'acknowledged')).toBe(true);
});

describe('a record that is damaged at two owners is restored from the others', () => {
  it('immediately, if they have seen all of its writes', async () => {
    const setting = await started(3);
    const { cluster, first, others } = setting;
    const [second = first] = others;
    await write(setting, 'acknowledged', 3);
    await damage(setting);
    await damage(setting, second);
    await cluster.start([first, second]);
    const isMended = (node: string): boolean => cluster.node(node).recovery.restored === 1;
    await cluster.until(() => isMended(first) && isMended(second), 'both to be restored', 10_000);
    expect([first, second].map((node) => holds(setting, node, 'acknowledged'))).toEqual([true, true]);
  });

  it('only after the delay for rereading it, however long a third owner was unreachable', async () => {
    const setting = await started(3);
    const { cluster, first, others } = setting;
    const [second = first, third = first] = others;
    await writeWithout(setting, [third], 'acknowledged', 2);
    for (const node of [first, second]) await damage(setting, node);
    lose(setting, METHOD.replicate, METHOD.missing, METHOD.compare);
    await cluster.start([first, second]);
    await cluster.pass(90_000);
    await cluster.start([third]);
    await cluster.pass(20_000);
    expect(damagedAt(setting)).toBe(1);
    await flip(setting, second);
    await cluster.until(() => damagedAt(setting) === 0, 'the damaged record to be restored', 90_000);
    expect(holds(setting, first, 'acknowledged')).toBe(true);
  });

  it('only after the delay for rereading it, if they have not seen all of its writes', async () => {
    const setting = await started(3);
    const { cluster, first, others } = setting;
    const [second = first, third = first] = others;
    await writeWithout(setting, [third], 'acknowledged', 2);
    await damage(setting);
    await damage(setting, second);
    // No node tells the third of the write.
    lose(setting, METHOD.replicate, METHOD.missing, METHOD.compare);
    for (const node of [second, third, first]) await cluster.launch(node);
    await cluster.until(() => damagedAt(setting) === 1, 'the damage to be found');
    await cluster.pass(30_000);
    expect(damagedAt(setting)).toBe(1);
  });
});

it('a damaged record that release 0.1.0 partly restored keeps its remaining values when it is restored', async () => {
  const setting = await started(3);
  const { cluster, first, others, partition } = setting;
  await writeWithout(setting, others, 'alone', 1);
  const store = cluster.store(first);
  const { siblings } = decodeContainer(store.read(partition, KEY) ?? new Uint8Array());
  const out = new ByteWriter();
  writeContainer(out, { siblings, context: dotSetOf(siblings.map(({ dot }) => dot)) });
  // The dots that the record lacked came after its container.
  writeDotSet(out, store.causalClock(partition));
  store.apply(partition, KEY, out.copy(), []);
  const { hints } = cluster.node(first);
  for (const hint of hints.hintsOf(KEY)) hints.delivered(hint);
  await cluster.stop(first);
  await cluster.start([...others, first]);
  const { recovery } = cluster.node(first);
  await cluster.until(() => recovery.restored === 1, 'the record to be restored', 90_000);
  await cluster.pass(10_000);
  for (const node of cluster.ids) {
    const found = await cluster.settle(cluster.node(node).api.keys.get(get('k', { r: 1 })));
    expect(valuesOf(found).toSorted()).toEqual(['alone', 'before']);
  }
});

it('a damaged record is not restored from an owner that lost its data folder before the delay for rereading it ends', async () => {
  const setting = await started(3, 2);
  const { cluster, first, others } = setting;
  const [second = first] = others;
  await write(setting, 'acknowledged', 2);
  await cluster.stop(second);
  cluster.wipe(second);
  await damage(setting);
  for (const node of [first, second]) await cluster.launch(node);
  await cluster.pass(10_000);
  await flip(setting, first);
  await cluster.until(() => damagedAt(setting) === 0, 'the record to be read again');
  await cluster.pass(10_000);
  expect([first, second].map((node) => holds(setting, node, 'acknowledged'))).toEqual([true, true]);
});

it('a damaged record without another owner remains an error, and is never reported as absent (loss-is-noticed)', async () => {
  const setting = await started(3, 1);
  const { cluster, first, partition } = setting;
  await write(setting, 'acknowledged', 1);
  await damage(setting);
  await cluster.start([first]);
  await cluster.until(() => damagedAt(setting) === 1, 'the damage to be found');
  await cluster.pass(90_000);
  expect(damagedAt(setting)).toBe(1);
  expect(() => cluster.store(first).read(partition, KEY)).toThrow('damaged');
});

describe('with an owner that is presumed lost, a damaged record is restored', () => {
  it('from the other owners, once an operator has said not to wait for that owner', async () => {
    const setting = await started(5);
    const { cluster, first, others } = setting;
    const [dead = first] = others;
    await write(setting, 'acknowledged', 3);
    await cluster.crash(dead);
    await damage(setting);
    await cluster.start([first]);
    await cluster.until(() => damagedAt(setting) === 1, 'the damage to be found');
    await cluster.pass(10_000);
    expect(damagedAt(setting)).toBe(1);
    expect((await except(setting, first, dead)).excepted).toEqual([dead]);
    await cluster.until(() => damagedAt(setting) === 0, 'the damaged record to be restored');
    expect(holds(setting, first, 'acknowledged')).toBe(true);
    expect(cluster.node(first).api.catchUp().excepted).toEqual([]);
  });

  it('from the other owners, once a replacement is assigned and before it has any data', async () => {
    const setting = await started(5);
    const { cluster, first, others, fallbacks } = setting;
    const [dead = first] = others;
    const [spare = first] = fallbacks;
    await write(setting, 'acknowledged', 3);
    await cluster.crash(dead);
    await damage(setting);
    await cluster.start([first]);
    await cluster.until(() => damagedAt(setting) === 1, 'the damage to be found');
    const { api, membership } = cluster.node(first);
    // The change of owners may in turn be waiting for the record.
    lose(setting, METHOD.sync);
    await cluster.settle(api.changes.stage({ kind: 'replace', dead, with: spare }, 5000));
    await cluster.settle(api.changes.apply(membership.view?.epoch ?? epoch(0), 5000));
    await cluster.until(() => damagedAt(setting) === 0, 'the damaged record to be restored');
    expect(membership.view?.member(dead)).toMatchObject({ state: 'down' });
    expect(holds(setting, first, 'acknowledged')).toBe(true);
  });

  it('from that owner, if it does return', async () => {
    const setting = await started(5);
    const { cluster, first, others } = setting;
    const [dead = first, third = first] = others;
    await writeWithout(setting, [third], 'acknowledged', 2);
    await cluster.crash(dead);
    await damage(setting);
    // The third, which has not seen the write, does not answer before the other one is back.
    lose(setting, METHOD.replicate, METHOD.read);
    await cluster.start([first, third]);
    await cluster.until(() => damagedAt(setting) === 1, 'the damage to be found');
    await except(setting, first, dead);
    await cluster.start([dead]);
    expect(damagedAt(setting)).toBe(1);
    loseHints(setting);
    await allHold(setting, 'acknowledged');
  });

  it('permanently: if that owner returns after all, all owners agree about the writes that only it had', async () => {
    const setting = await started(3);
    const { cluster, first, others } = setting;
    const [dead = first, third = first] = others;
    await writeWithout(setting, [third], 'acknowledged', 2);
    await cluster.crash(dead);
    await damage(setting);
    await cluster.start([first, third]);
    await cluster.until(() => damagedAt(setting) === 1, 'the damage to be found');
    await except(setting, first, dead);
    await cluster.until(() => damagedAt(setting) === 0, 'the damaged record to be restored');
    await cluster.start([dead]);
    await cluster.pass(60_000);
    const found = cluster.ids.map((node) => cluster.settle(cluster.node(node).api.keys.get(get('k', { r: 1 }))));
    const [one = [], ...rest] = (await Promise.all(found)).map(valuesOf);
    expect(one.length).toBeGreaterThan(0);
    expect(rest).toEqual([one, one]);
  });

  it('so that an owner that lost its data folder can resync the damaged partition', async () => {
    const setting = await started(5);
    const { cluster, first, others } = setting;
    const [dead = first, lost = first] = others;
    await write(setting, 'acknowledged', 3);
    await cluster.crash(dead);
    await damage(setting);
    await cluster.start([first]);
    await cluster.crash(lost);
    cluster.wipe(lost);
    await cluster.launch(lost);
    const { catchUp, servingState } = cluster.node(lost).membership;
    await cluster.until(() => servingState.actor !== undefined, 'the lost one to be granted');
    await except(setting, lost, dead);
    await cluster.pass(5000);
    expect(catchUp.isDone).toBe(false);
    await except(setting, first, dead);
    await cluster.until(() => catchUp.isDone, 'the lost one to have caught up', 90_000);
    expect(damagedAt(setting)).toBe(0);
  });
});
