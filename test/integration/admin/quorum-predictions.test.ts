import { afterEach, describe, expect, it } from 'vitest';
import { cheapest, type QuorumAim, type QuorumRow } from '../../../src/admin/quorums-view.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put } from '../../support/requests.ts';

describe('the quorums of a cluster', () => {
  const cluster = new InProcessCluster();
  afterEach(() => expect(cluster.fatal.size).toBe(0));
  const query = (aim: QuorumAim = {}, node = 'n1') => cluster.settle(cluster.node(node).api.quorums(aim));

  it('are predicted from what the nodes have measured, once that is enough', async () => {
    await cluster.start();
    const idle = await query({ stale: 0.1 });
    expect(idle).toMatchObject({ node: 'n1', n: 3, runs: 0, rows: [], aim: { stale: 0.1 }, best: null });
    expect(idle.waitsFor).toHaveLength(3);
    expect(idle.waitsFor[0]).toMatch(/^writes from n1 to .*: 0 of 100 measured$/);

    for (let i = 0; i < 100; i++) {
      const writes = Array.from({ length: 10 }, (_, j) =>
        cluster.node('n2').api.keys.write(put(`${i}-${j}`, 'x', { w: 1 })),
      );
      await cluster.settle(Promise.all(writes));
    }
    // The first response is cached for a while.
    expect((await query()).rows).toEqual([]);
    await cluster.pass(10_000);
    const { rows, waitsFor, runs, samples } = await query();
    expect(waitsFor).toEqual([]);
    expect(runs).toBe(20_000);
    expect(samples).toBeGreaterThan(1000);
    expect(rows.map(({ r, w }) => `${r}${w}`)).toEqual(['11', '12', '13', '21', '22', '23', '31', '32', '33']);
    for (const { r, w, sloppy, stale, survives } of rows) {
      expect(sloppy).toBeUndefined();
      expect(survives).toEqual({ reads: 3 - r, writes: 3 - w });
      expect(stale.map(({ afterMs }) => afterMs)).toEqual([0, 10, 100, 1000]);
      if (r + w > 3) expect(stale.every(({ probability }) => probability === 0)).toBe(true);
    }
    const { rows: more, best } = await query({ stale: 0, afterMs: 25 });
    expect(more[0]?.stale.map(({ afterMs }) => afterMs)).toEqual([0, 10, 25, 100, 1000]);
    expect(best).toEqual({ r: 1, w: 1 });
  });

  it('are predicted without a node that is away, as they were with it', async () => {
    await cluster.crash('n3');
    await cluster.pass(12_000);
    expect((await query()).rows).toHaveLength(9);
  });
});

describe('the cheapest quorums', () => {
  const row = (r: number, w: number, stale: number, readMs = r, writeMs = w): QuorumRow => ({
    ...{ r, w, survives: { reads: 3 - r, writes: 3 - w } },
    read: { p50Ms: 0, p99Ms: readMs },
    write: { p50Ms: 0, p99Ms: writeMs },
    stale: [{ afterMs: 0, probability: stale, writtenBack: 0 }],
  });
  const rows = [row(1, 1, 0.2), row(1, 2, 0.1, 1, 5), row(2, 1, 0.1), row(2, 2, 0), row(1, 3, 0, 1, 9), row(3, 1, 0)];

  it('are strict if their row is', () => {
    expect(cheapest([{ ...row(1, 3, 0), sloppy: false }], { stale: 0 })).toEqual({ r: 1, w: 3, sloppy: false });
  });

  it.each<[QuorumAim, string | undefined]>([
    [{}, '11'],
    [{ stale: 0.1 }, '21'],
    [{ stale: 0.1, readsMs: 1 }, '12'],
    [{ stale: 0 }, '22'],
    [{ stale: 0, readsMs: 1 }, '13'],
    [{ stale: 0, readsMs: 1, survives: 1 }, undefined],
    [{ stale: 0, readsMs: 1, writesMs: 5 }, undefined],
  ])('for %j are %s', (aim, expected) => {
    const best = cheapest(rows, aim);
    expect(best === null ? undefined : `${best.r}${best.w}`).toBe(expected);
  });
});

it('overlapping quorums are recommended as strict ones in a sloppy cluster of more nodes than n', async () => {
  const cluster = new InProcessCluster({ nodes: 4, sloppy: true });
  await cluster.start();
  const { api } = cluster.node('n1');
  await cluster.settle(Promise.all(Array.from({ length: 1000 }, (_, i) => api.keys.write(put(`${i}`, 'x')))));
  const { rows } = await cluster.settle(api.quorums({}));
  const strict = rows.filter(({ sloppy }) => sloppy === false).map(({ r, w }) => `${r}${w}`);
  expect(strict).toEqual(['13', '22', '23', '31', '32', '33']);
});
