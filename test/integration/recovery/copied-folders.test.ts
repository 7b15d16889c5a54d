/** Data folders that are put back from file copies or disk snapshots. */
import { beforeEach, describe, expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
beforeEach(async () => {
  cluster = new InProcessCluster();
  await cluster.start();
  await write('n1', 'k', 'monday', 'all');
});

const membershipOf = (id: string) => cluster.node(id).membership;
const write = (node: string, key: string, value: string, w: number | 'all' = 2, more = {}) =>
  cluster.settle(cluster.node(node).api.keys.write(put(key, value, { w, ...more })));
const read = (node: string, key: string, r: number | 'all' = 2) =>
  cluster.settle(cluster.node(node).api.keys.get(get(key, { r })));
const stop = async (ids: readonly string[] = cluster.ids) => {
  for (const id of ids) await cluster.stop(id);
};
const hasRejoined = (id: string): boolean =>
  cluster.log.some((line) => line.includes(`${id} warn this data folder is older`));
const areWhole = () =>
  cluster.until(() => {
    const epochs = new Set(cluster.ids.map((id) => membershipOf(id).view?.epoch));
    const serve = cluster.ids.every((id) => membershipOf(id).servingState.mayCoordinate && membershipOf(id).leader);
    return serve && epochs.size === 1;
  }, 'all nodes to serve');

/** Returns the function that puts the copies back. */
function copy(ids: readonly string[]): () => void {
  const copies = ids.map((id) => [id, cluster.disk(id).copy()] as const);
  return () => {
    for (const [id, disk] of copies) cluster.restore(id, disk);
  };
}

it('after all folders have gone back, a context of the lost time replaces no later write (unique-dots)', async () => {
  await stop();
  const putBack = copy(cluster.ids);
  await cluster.start();
  await write('n1', 'k', 'tuesday', 'all');
  const { context } = await read('n1', 'k');
  await stop();
  await cluster.pass(3000);
  putBack();
  await cluster.start();
  await write('n1', 'k', 'wednesday', 'all');
  await write('n1', 'k', 'late', 'all', { context });
  expect(valuesOf(await read('n1', 'k', 'all'))).toEqual(['wednesday', 'late']);
});

describe('a majority that has gone back, and has written since (forks-are-noticed)', () => {
  const MAJORITY = ['n1', 'n2'];

  /** `changes`: how many more epochs the lost history has. */
  async function fork(changes: number, leave: () => Promise<void>): Promise<void> {
    await stop();
    const putBack = copy(MAJORITY);
    await cluster.start();
    for (let at = 0; at < changes; at++)
      await cluster.settle(membershipOf('n3').proposals.changeBucket(`lost${at}`, { properties: { r: 1 } }, 5000));
    await write('n1', 'other', 'tuesday', 'all');
    await leave();
    await stop(MAJORITY);
    await cluster.pass(3000);
    putBack();
    await cluster.start(MAJORITY);
    await write('n1', 'k', 'wednesday');
    await cluster.settle(membershipOf('n1').proposals.changeBucket('kept', { properties: { r: 1 } }, 5000));
  }

  async function expectOneHistory(): Promise<void> {
    await cluster.until(() => hasRejoined('n3'), 'n3 to notice');
    await areWhole();
    await cluster.pass(15_000);
    for (const id of cluster.ids) {
      expect([...(membershipOf(id).view?.state.buckets.keys() ?? [])]).toEqual(['kept']);
      expect([valuesOf(await read(id, 'k', 1)), valuesOf(await read(id, 'other', 1))]).toEqual([
        ['wednesday'],
        ['tuesday'],
      ]);
    }
    expect([MAJORITY.filter(hasRejoined), [...cluster.fatal]]).toEqual([[], []]);
  }

  it.each([0, 1, 9])('gets the values of a node that starts with %i changes that it has lost', async (changes) => {
    await fork(changes, () => stop(['n3']));
    await cluster.launch('n3');
    await expectOneHistory();
  });

  it.each([0, 9])('gets those of a node that was cut off meanwhile, with %i such changes', async (changes) => {
    await fork(changes, async () => {
      for (const id of MAJORITY) cluster.cut('n3', id);
    });
    for (const id of MAJORITY) cluster.mend('n3', id);
    await expectOneHistory();
  });

  it('is named, with the remedy, while neither history has a leader', async () => {
    await fork(1, () => stop(['n3']));
    await stop(['n1']);
    await cluster.pass(5000);
    await cluster.launch('n3');
    await cluster.pass(10_000);
    for (const id of ['n2', 'n3'])
      expect(membershipOf(id).metadata?.whyNoLeader).toMatch(/another history.*start all members.*quorate recover/);
    await cluster.launch('n1');
    await expectOneHistory();
  });
});

describe('a snapshot that was taken while its node ran (loss-is-noticed)', () => {
  /** n1 and n2 acknowledge a write that n3 misses. */
  async function writeWithoutN3(): Promise<void> {
    await stop(['n3']);
    await write('n1', 'k', 'tuesday');
    await cluster.pass(1000);
  }

  it('resyncs before it counts towards a quorum', async () => {
    const putBack = copy(['n2']);
    await writeWithoutN3();
    await cluster.crash('n2');
    putBack();
    await cluster.launch('n2');
    await cluster.pass(50);
    expect([hasRejoined('n2'), membershipOf('n2').catchUp.isDone]).toEqual([true, false]);
  });

  describe('while the only peer that knows better is cut off from it, but seen by the leader', () => {
    beforeEach(async () => {
      const putBack = copy(['n2']);
      await writeWithoutN3();
      await cluster.crash('n2');
      putBack();
      await cluster.start(['n3']);
      await cluster.until(
        () => membershipOf('n1').transferLeadership() || membershipOf('n3').leader === 'n3',
        'a transfer',
      );
      await cluster.until(() => membershipOf('n3').leader === 'n3', 'n3 to lead');
      cluster.cut('n1', 'n2');
      await cluster.launch('n2');
    });

    it.each([
      ['waits for that peer', 4000, false],
      ['serves in the end, and resyncs as soon as that peer connects', 8000, true],
    ])('%s', async (_name, cutMs, serves) => {
      await cluster.pass(cutMs);
      expect([hasRejoined('n2'), membershipOf('n2').servingState.mayRead]).toEqual([false, serves]);
      cluster.mend('n1', 'n2');
      await cluster.until(() => !membershipOf('n2').catchUp.isDone, 'n2 to notice', 100);
      await areWhole();
      expect(valuesOf(await read('n2', 'k', 1))).toEqual(['tuesday']);
    });
  });

  it('resyncs once, and keeps its Raft log, if it has got an incarnation without that peer', async () => {
    const putBack = copy(['n2']);
    // So many that the log of n2 is still shorter at its second start.
    for (let round = 0; round < 200; round++) await write('n1', 'busy', `round ${round}`, 'all');
    await writeWithoutN3();
    await cluster.crash('n2');
    putBack();
    for (const id of ['n2', 'n3']) cluster.cut('n1', id);
    await cluster.start(['n2', 'n3']);
    await cluster.until(() => membershipOf('n2').servingState.mayCoordinate, 'an incarnation of n2');
    for (const id of ['n2', 'n3']) cluster.mend('n1', id);
    await cluster.until(() => cluster.log.some((line) => line.includes('n2 warn a peer has seen')), 'n2 to notice');
    await areWhole();
    expect(valuesOf(await read('n2', 'k', 1))).toEqual(['tuesday']);
    await cluster.pass(1000);
    await cluster.crash('n2');
    await cluster.start(['n2']);
    await cluster.pass(1000);
    expect(hasRejoined('n2')).toBe(false);
  });

  it('is not suspected after power cuts that lose what was not flushed', async () => {
    for (let round = 0; round < 3; round++) {
      cluster.disk('n2').hold();
      await write('n1', 'k', `round ${round}`);
      await cluster.pass(800);
      await cluster.crash('n2');
      await cluster.start(['n2']);
    }
    await cluster.pass(3000);
    expect(hasRejoined('n2')).toBe(false);
  });
});
