/** A cluster in which one owner stores attempts that reach the others late. */

import { expect } from 'vitest';
import { decodeContainer } from '../../src/core/causality/container.ts';
import type { Step } from '../../src/core/crdt/operation.ts';
import { type NodeId, objectKey, partition } from '../../src/core/ids.ts';
import { valuesIn } from '../../src/core/versions/sibling-stats.ts';
import type { CrdtType } from '../../src/core/versions/version.ts';
import type { WriteRequest } from '../../src/replication/coordinator/api.ts';
import { InProcessCluster } from './in-process-cluster.ts';
import { requestMethod } from './messages.ts';
import { METHOD } from './methods.ts';
import { errorOf, get, put, valuesOf } from './requests.ts';

export const HOUR_MS = 3_600_000;
/** After this time, receipts have expired, and their expiry is stable. */
export const RECEIPTS_GONE_MS = 660_000;
export const COPYING: readonly unknown[] = [
  METHOD.sync,
  METHOD.unchanged,
  METHOD.missing,
  METHOD.compare,
  METHOD.replicate,
];

/** A cluster of three nodes has no fourth. */
type Ring = [NodeId, NodeId, NodeId, NodeId];

export const operation = (type: CrdtType, steps: Step | Step[], more: Partial<WriteRequest> = {}): WriteRequest =>
  put('k', '', { change: { kind: 'operate', operation: { type, steps: [steps].flat() } }, ...more });

/** `stalled`, `other` and `third` own the key. */
export async function start(nodes = 3) {
  const cluster = new InProcessCluster({ nodes, partitions: 1, zones: nodes, sloppy: true });
  await cluster.start();
  await cluster.pass(1500);
  const [stalled, other, third, outsider] = cluster.node('n1').api.ringOf('b', 'k').preferenceList as Ring;
  const write = (node: string, request: WriteRequest) => cluster.settle(cluster.node(node).api.keys.write(request));
  const readAt = (node: string, r: 2 | 'all') => cluster.settle(cluster.node(node).api.keys.get(get('k', { r })));
  const stored = (node: string) => cluster.store(node).read(partition(0), objectKey('b', 'k'));
  const siblingsAt = (node: string) => (stored(node) ? decodeContainer(stored(node) ?? new Uint8Array()).siblings : []);
  let names = 0;
  /** As the Node client sends it. */
  const firstAttempt = (request: WriteRequest) => ({ ...request, idempotencyKey: `write ${++names}`, ageMs: 0 });
  /** From now on, no write reaches or leaves the stalled owner. Reads do. */
  const withholdWrites = () => {
    cluster.loses = (from, to, message) => [from, to].includes(stalled) && COPYING.includes(requestMethod(message));
  };
  const cutOff = () => {
    for (const id of cluster.ids) if (id !== stalled) cluster.cut(stalled, id);
  };
  /** The stalled owner stores the first attempt, which reaches no other node. Returns the retry. */
  const abandon = async (request: WriteRequest) => {
    const first = firstAttempt(request);
    withholdWrites();
    const { details } = await errorOf(write(stalled, { ...first, timeoutMs: 50, sloppy: false }));
    expect(details.outcome).toBe('unknown');
    return { ...first, ageMs: 500 };
  };
  return {
    ...{ cluster, stalled, other, third, outsider, write, readAt, firstAttempt, withholdWrites, cutOff, abandon },
    call: (request: WriteRequest) => write(other, firstAttempt(request)),
    async retryElsewhere(request: WriteRequest) {
      const retry = await abandon(request);
      cutOff();
      await write(other, retry);
    },
    async heal() {
      cluster.loses = () => false;
      for (const id of cluster.ids) if (id !== stalled) cluster.mend(stalled, id);
      await cluster.pass(6000);
    },
    read: async () => valuesOf(await readAt(third, 'all')),
    siblingsAt,
    hasTombstone: () => cluster.ids.some((id) => valuesIn(siblingsAt(id)).length > 0),
  };
}
