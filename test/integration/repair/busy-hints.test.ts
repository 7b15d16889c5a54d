/** The hints of keys that are written all through an outage: pruned, extended by deltas, and delivered whole. */

import { beforeEach, describe, expect, it } from 'vitest';
import { runCount } from '../../../src/core/causality/dot-set.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { DELTAS } from '../../../src/replication/replica/hints/hint-format.ts';
import { backupOf, restoreFolders, type TakenBackup } from '../../support/backups.ts';
import { increment } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const FIELDS = 100;

let cluster: InProcessCluster;
let owners: string[];
let others: string[];
let rounds: number;

const running = () => cluster.ids.filter((id) => cluster.isRunning(id));
const hintsOf = (key: string) => running().flatMap((id) => cluster.node(id).hints.hintsOf(objectKey('b', key)));
const deltaCount = () => running().flatMap((id) => cluster.store(id).metaWithPrefix(DELTAS)).length;

async function start(nodes: number): Promise<void> {
  cluster = new InProcessCluster({ nodes, partitions: 1, zones: nodes, sloppy: true });
  await cluster.start();
  await cluster.pass(3000);
  owners = [...cluster.node('n1').api.ringOf('b', 'map').owners];
  others = cluster.ids.filter((id) => !owners.includes(id));
  rounds = 0;
}

async function crash(...ids: readonly string[]): Promise<void> {
  for (const id of ids) await cluster.crash(id);
  await cluster.pass(3000);
}

/** Each round overwrites one key, and increments a counter in a map of the same partition. */
async function writeRounds(count: number, through: readonly string[], more: Partial<WriteRequest> = {}): Promise<void> {
  for (const end = rounds + count; rounds < end; rounds++) {
    const { keys } = cluster.node(through[rounds % through.length] ?? '').api;
    const operation = { type: 'map', steps: [increment(1, `f${rounds % FIELDS}`)] } as const;
    await cluster.settle(keys.write(put('value', `v${rounds}`, more)));
    await cluster.settle(keys.write(put('map', '', { ...more, change: { kind: 'operate', operation } })));
  }
}

async function expectAllAtEachOwner(): Promise<void> {
  await cluster.until(() => running().every((id) => cluster.node(id).hints.isEmpty), 'hints are delivered');
  await cluster.pass(15_000);
  for (const id of cluster.node('n1').api.ringOf('b', 'map').owners) {
    const read = async (key: string) =>
      valuesOf(await cluster.settle(cluster.node(id).api.keys.get(get(key, { r: 1 }))));
    const counts = Object.values<number>(JSON.parse((await read('map'))[0] ?? '{}'));
    expect([await read('value'), counts.reduce((a, b) => a + b, 0)]).toEqual([[`v${rounds - 1}`], rounds]);
    const causalClock = cluster.store(id).causalClock(partition(0));
    expect(runCount(causalClock), 'the clock has no gaps').toBe(causalClock.length);
  }
  expect(deltaCount()).toBe(0);
}

describe.each([3, 5])('with one of %i nodes down', (nodes) => {
  beforeEach(async () => {
    await start(nodes);
    await crash(...owners.slice(2));
    await writeRounds(400, owners.slice(0, 2));
  });

  it('hints do not keep a dot for each write (hints-list-dots)', async () => {
    await cluster.pass(1000);
    expect(Math.max(...hintsOf('value').map(({ dots }) => runCount(dots)))).toBeLessThan(20);
    await cluster.start(owners.slice(2));
    await expectAllAtEachOwner();
  });

  it('a restore brings what they hold', async () => {
    const taken: TakenBackup[] = [];
    for (const id of running()) taken.push(await backupOf(cluster, id));
    const nowMs = cluster.clock.monotonicMs();
    cluster = new InProcessCluster({ nodes, partitions: 1, zones: nodes, sloppy: true });
    cluster.clock.advance(nowMs);
    await restoreFolders(cluster, taken);
    await cluster.start();
    await expectAllAtEachOwner();
  });
});

describe('with two of five nodes down', () => {
  beforeEach(async () => {
    await start(5);
    await crash(...owners.slice(1));
  });

  it('the fallbacks have every write, through a crash and a pause, when the last owner loses its disk', async () => {
    const [last = '', [first = '', second = '']] = [owners[0], others];
    await writeRounds(300, [last], { w: 3 });
    await cluster.crash(first);
    await cluster.launch(first);
    await cluster.pass(5000);
    cluster.pause(second);
    await cluster.pass(5000);
    cluster.resume(second);
    await cluster.pass(5000);
    await writeRounds(300, [last], { w: 3 });
    expect(deltaCount()).toBeGreaterThan(0);
    await cluster.crash(last);
    cluster.wipe(last);
    await cluster.start(owners.slice(1));
    await cluster.start([last]);
    await expectAllAtEachOwner();
  });
});

describe('with all owners down', () => {
  it('a write costs the fallbacks as much late as early, and its dot reaches the owners', async () => {
    await start(5);
    await crash(...owners);
    const logged = () => others.reduce((sum, id) => sum + cluster.store(id).stats().logBytes, 0);
    const costOf = async (count: number): Promise<number> => {
      const before = logged();
      await writeRounds(count, others.slice(0, 1));
      return (logged() - before) / count;
    };
    await costOf(300);
    const early = await costOf(500);
    await costOf(700);
    expect(await costOf(1000)).toBeLessThan(1.2 * early);
    await cluster.start(owners);
    await expectAllAtEachOwner();
  });
});
