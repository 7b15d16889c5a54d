/** The bucket properties `sloppy` and `writeR`, and the cluster's setting `sloppy`. */

import { describe, expect, it } from 'vitest';
import type { BucketProperties } from '../../../src/core/cluster/bucket-properties.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put, remove } from '../../support/requests.ts';
import { startWithBucket, touch } from '../../support/touches.ts';

const INCREMENT = {
  kind: 'operate',
  operation: { type: 'counter', steps: [{ kind: 'increment', field: '', by: 1 }] },
} as const;

/** Five nodes, of which two owners of the key `k` are down. Their fallbacks have a hint for it. */
async function withOneOwner(properties: BucketProperties, sloppy?: boolean) {
  const started = await startWithBucket(properties, { nodes: 5 });
  const { cluster, api, write } = started;
  if (sloppy !== undefined) await cluster.settle(api('n1').putSettings({ sloppy }, 5000));
  const [owner = '', ...down] = api('n1').ringOf('b', 'k').owners;
  for (const node of down) await cluster.crash(node);
  await cluster.pass(4000);
  await write(put('k', 'v', { w: 'all', sloppy: true }), owner);
  return { ...started, owner };
}

/** Starts nothing. The nodes that are named have `sloppy: true` in their files. */
function withSloppyFiles(nodes: number, sloppy: readonly string[]): InProcessCluster {
  const cluster = new InProcessCluster({ nodes });
  const { config } = cluster;
  for (const id of sloppy) cluster.configs.set(id, { ...config, replication: { ...config.replication, sloppy: true } });
  return cluster;
}

describe('a request with two of three owners down', () => {
  it.each([
    { setting: undefined, property: undefined, sloppy: undefined, succeeds: false },
    { setting: undefined, property: undefined, sloppy: true, succeeds: true },
    { setting: true, property: undefined, sloppy: undefined, succeeds: true },
    { setting: true, property: false, sloppy: undefined, succeeds: false },
    { setting: false, property: undefined, sloppy: undefined, succeeds: false },
    { setting: false, property: true, sloppy: undefined, succeeds: true },
    { setting: false, property: false, sloppy: true, succeeds: true },
    { setting: true, property: true, sloppy: false, succeeds: false },
  ])('follows its own $sloppy, the bucket’s $property, the cluster’s $setting', async (row) => {
    const { setting, property, sloppy, succeeds } = row;
    const { write, read, owner } = await withOneOwner(property === undefined ? {} : { sloppy: property }, setting);
    const requests = {
      get: () => read('k', owner, { sloppy }),
      touch: () => write(touch('k', 60_000, { sloppy }), owner),
      put: () => write(put('k', 'w', { sloppy }), owner),
      delete: () => write(remove('k', { sloppy }), owner),
      increment: () => write(put('k', '', { change: INCREMENT, sloppy }), owner),
    };
    for (const [name, request] of Object.entries(requests)) {
      const outcome = await request().then(
        ({ quorum }) => quorum.fallbacks > 0,
        ({ code }) => code.replace(/-(impossible|not-met)$/, ' missed'),
      );
      expect(outcome, name).toBe(succeeds || 'quorum missed');
    }
  });

  it('follows its bucket in a batch', async () => {
    const { cluster, api, owner } = await withOneOwner({ sloppy: false });
    const writes = api(owner).keys.writeAll([put('k', 'strict'), put('k', 'sloppy', { sloppy: true })]);
    const outcomes = await cluster.settle(Promise.allSettled(writes));
    expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
  });
});

it('the health of the cluster counts no fallbacks for a strict bucket', async () => {
  const { cluster, api } = await startWithBucket({ w: 'all', sloppy: true }, { nodes: 5, partitions: 8 });
  await cluster.crash('n5');
  await cluster.pass(4000);
  expect(JSON.stringify(api('n1').health())).not.toContain('except');
  await cluster.settle(api('n1').putBucket('b', { w: 'all' }, 5000));
  expect(JSON.stringify(api('n1').health())).toContain('except writes in buckets with w=all.');
});

describe('the properties', () => {
  it('survive a restart of all nodes, and go with their bucket', async () => {
    const { cluster, api } = await startWithBucket({ sloppy: false, writeR: 1 });
    await cluster.settle(api('n1').putSettings({ sloppy: true }, 5000));
    for (const id of cluster.ids) await cluster.crash(id);
    await cluster.start();
    expect(api('n2').bucket('b')).toMatchObject({ sloppy: false, writeR: 1 });
    await cluster.settle(api('n2').deleteBucket('b', 10_000));
    expect(api('n2').bucket('b').sloppy).toBe(true);
    expect(api('n2').bucket('b').writeR).toBeUndefined();
  });

  it('keep writeR within n', async () => {
    const { cluster, api } = await startWithBucket({ writeR: 3 });
    await expect(cluster.settle(api('n1').putBucket('b', { writeR: 4 }, 5000))).rejects.toThrow(
      'writeR: expected at most',
    );
    const lowering = cluster.settle(api('n1').changes.stage({ kind: 'replication', n: 2 }, 5000));
    await expect(lowering).rejects.toThrow('writeR=3 does not fit n=2');
  });
});

it('no cluster is created from files that differ in `sloppy`', async () => {
  const cluster = withSloppyFiles(3, ['n1', 'n2']);
  for (const id of cluster.ids) await cluster.launch(id);
  await cluster.until(() => cluster.fatal.has('n1'), 'n1 to end');
  expect(cluster.fatal.get('n1')?.message).toContain('the configuration differs from that of n3');
});

it('a cluster is created with the `sloppy` of its files', async () => {
  const cluster = withSloppyFiles(3, ['n1', 'n2', 'n3']);
  await cluster.start();
  expect(cluster.node('n1').api.bucket('b').sloppy).toBe(true);
});
