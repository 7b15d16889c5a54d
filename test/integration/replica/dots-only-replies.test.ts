/** Whole nodes in this process, whose owners have different copies of a sibling beside a large value. */
import { expect, it } from 'vitest';
import { encodeContainer } from '../../../src/core/causality/container.ts';
import { EMPTY_DOTS } from '../../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { timestampAt } from '../../../src/core/causality/timestamp.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import { decodeVersion, encodeVersion, NO_CONTENT, type Version } from '../../../src/core/versions/version.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const LARGE = 'x'.repeat(2000);

it('a read does not return a value whose touch came too late for another owner (latest-touch-wins)', async () => {
  const cluster = new InProcessCluster({ partitions: 1 });
  await cluster.start();
  const { keys } = cluster.node('n1').api;
  const { context } = await cluster.settle(keys.get(get('k')));
  for (const value of ['session', LARGE]) await cluster.settle(keys.write(put('k', value, { context, w: 3 })));
  const nowMs = cluster.clock.wallMs();
  changeFirst(cluster, 'n1', ({ dot }) => ({
    expiresMs: nowMs + 60_000,
    touch: { timestamp: timestampAt(nowMs), dot },
  }));
  for (const id of ['n2', 'n3'])
    changeFirst(cluster, id, () => ({ ...NO_CONTENT, isTombstone: true, expiresMs: nowMs + 60_000 }));

  expect(valuesOf(await cluster.settle(keys.get(get('k', { r: 2 }))))).toEqual([LARGE]);
});

/** Changes the node's copy of the key's first sibling, under the same dot. */
function changeFirst(cluster: InProcessCluster, id: string, change: (sibling: Sibling) => Partial<Version>): void {
  const key = objectKey('b', 'k');
  const stored = cluster.node(id).replicas.of(partition(0)).container(key);
  const siblings = stored.siblings.map((one, i) =>
    i === 0 ? { dot: one.dot, version: encodeVersion({ ...decodeVersion(one.version), ...change(one) }) } : one,
  );
  cluster.store(id).apply(partition(0), key, encodeContainer({ siblings, context: EMPTY_DOTS }), []);
}
