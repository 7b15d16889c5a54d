/** A client gives up on the first attempt of a write, retries it at another node, and goes on. That attempt appears later. */
import { describe, expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/coordinator/api.ts';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import type { Step } from '../../../src/core/crdt/operation.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import type { CrdtType } from '../../../src/core/versions/version.ts';
import { PROTOCOL_VERSION_MIN, RELEASE_MIN } from '../../../src/rpc/protocol.ts';
import { increment } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

const _HOUR_MS = 3_600_000;
/** After this time, receipts have expired, and their expiry is stable. */
const _RECEIPTS_GONE_MS = 660_000;
const COPYING: readonly unknown[] = [METHOD.sync, METHOD.unchanged, METHOD.missing, METHOD.compare, METHOD.replicate];

const operation = (type: CrdtType, steps: Step | Step[], more: Partial<WriteRequest> = {}): WriteRequest =>
  put('k', '', { change: { kind: 'operate', operation: { type, steps: [steps].flat() } }, ...more });

/** `stalled`, `other` and `third` own the key. `isMixed`: the last member runs the previous release. */
async function start(nodes = 3, isMixed = false) {
  const cluster = new InProcessCluster({ nodes, partitions: 1, zones: nodes });
  const previous = { least: PROTOCOL_VERSION_MIN - 1, latest: PROTOCOL_VERSION_MIN, release: RELEASE_MIN };
  if (isMixed) cluster.versions.set(`n${nodes}`, previous);
  await cluster.start();
  await cluster.pass(1500);
  const [stalled = '', other = '', third = '', outsider = ''] = cluster.node('n1').api.ringOf('b', 'k').preferenceList;
  const write = (node: string, request: WriteRequest) => cluster.settle(cluster.node(node).api.keys.write(request));
  const readAt = (node: string, r: 2 | 'all') => cluster.settle(cluster.node(node).api.keys.get(get('k', { r })));
  const stored = (node: string) => cluster.store(node).read(partition(0), objectKey('b', 'k'));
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
    siblingsAt: (node: string) => (stored(node) ? decodeContainer(stored(node) ?? new Uint8Array()).siblings : []),
  };
}

describe.each([3, 5])('on %i nodes, a first attempt that arrives after its ttl has passed', (nodes) => {
  it.each([
    ['counter', '', '103'],
    ['map', 'visits', '{"visits":103}'],
  ] as const)('does not make the older part of a %s expire', async (type, field, expected) => {
    const { cluster, other, third, write, firstAttempt, call, retryElsewhere, heal, read } = await start(nodes);
    await write(third, firstAttempt(operation(type, increment(100, field), { w: 'all' })));
    await retryElsewhere(operation(type, increment(1, field), { ttlMs: 4000 }));
    await call(operation(type, increment(1, field)));
    await cluster.pass(5000);
    await write(other, firstAttempt(operation(type, increment(1, field))));
    await heal();
    expect(await read()).toEqual([expected]);
  });
});
