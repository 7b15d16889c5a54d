import { expect, it } from 'vitest';
import { MemoryLogDevice, MemoryStateTable } from '../../../test/support/memory-devices.ts';
import { bytes, checkpointed, key, openTestStore, p1, type TestStore } from '../../../test/support/storage.ts';
import type { StateWrite } from '../devices.ts';
import { isMarksKey, isObjectKey, marksBounds, marksKey } from '../state/state-format.ts';
import { READS_ALL_KEYS } from './table-repair.ts';

class ObservedTable extends MemoryStateTable {
  objectsRead = 0;
  hasSpaceForMarks = true;

  override *keys(start: Uint8Array, end: Uint8Array): Generator<Uint8Array, void> {
    for (const one of super.keys(start, end)) {
      if (isObjectKey(one)) this.objectsRead++;
      yield one;
    }
  }

  override async write(batch: readonly StateWrite[]): Promise<void> {
    if (this.hasSpaceForMarks || !batch.some((one) => isMarksKey(one.key))) return super.write(batch);
    throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  }
}

const KEYS = 600;
const RECORD = marksKey(p1, 1);

it('a start does not read the keys of objects', async () => {
  const world = await filled();
  await change(world, 0, 100, undefined);
  await expectStart(world, 'loads', KEYS - 100);
  expect(world.state.objectsRead).toBe(2);
});

it.each<[string, (state: MemoryStateTable) => void]>([
  ['missing', (state) => state.spoil(RECORD, undefined)],
  ['damaged', (state) => state.spoil(RECORD, bytes('damaged'))],
  ['renamed', (state) => state.misname(RECORD, marksKey(p1, 9))],
])('one scan replaces a record of marks that is %s', async (_, damage) => {
  const world = await filled();
  damage(world.state);
  await expectStart(await expectStart(world, 'scans', KEYS), 'loads', KEYS);
});

it('marks that the previous release has left behind are not trusted, even if their number is right', async () => {
  const world = await filled();
  const before = [...world.state.range(...marksBounds(p1))];
  await change(world, 0, 10, undefined);
  await change(world, KEYS, KEYS + 10, bytes('new'));
  await world.state.write(before);
  const upgraded = await expectStart(world, 'scans', KEYS);
  expect(upgraded.store.read(p1, key('k0'))).toBeUndefined();
  await expectStart(upgraded, 'loads', KEYS);
});

it('keys that come and go leave no marks behind', async () => {
  let world: TestStore = await filled();
  for (let from = 0; from < 1000; from += 200) {
    await change(world, KEYS + from, KEYS + from + 200, bytes('new'));
    await change(world, from, from + 200, undefined);
    world = await expectStart(world, 'loads', KEYS);
    expect(world.state.count(...marksBounds(p1))).toBeLessThanOrEqual(5);
  }
  await change(world, 1000, 1000 + KEYS, undefined);
  await world.store.close();
  expect(world.state.count(...marksBounds(p1))).toBe(0);
});

it('a disk without space for marks takes removals, and gets the marks once it has space', async () => {
  const world = await filled();
  world.state.hasSpaceForMarks = false;
  await change(world, 0, 10, undefined);
  const next = await expectStart(world, 'scans', KEYS - 10);
  world.state.hasSpaceForMarks = true;
  await change(next, 10, 20, undefined);
  await expectStart(next, 'loads', KEYS - 20);
});

async function filled() {
  const state = new ObservedTable();
  const world = { ...(await openTestStore({ state, log: new MemoryLogDevice(1 << 16) })), state };
  await change(world, 0, KEYS, bytes('value'));
  return world;
}

function change({ store, clock }: TestStore, from: number, to: number, value: Uint8Array | undefined): Promise<void> {
  for (let i = from; i < to; i++) store.apply(p1, key(`k${i}`), value, []);
  return checkpointed(store, clock);
}

async function expectStart({ log, state }: TestStore, how: 'loads' | 'scans', objects: number): Promise<TestStore> {
  const world = await openTestStore({ log: log.afterPowerCut(() => 0), state });
  const { store, logger } = world;
  const found = logger.lines.some(({ message }) => message === READS_ALL_KEYS) ? 'scans' : 'loads';
  expect([found, store.stats().objects, store.vanished]).toEqual([how, objects, []]);
  return world;
}
