import { beforeEach, expect, it, type MockInstance, vi } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { MemoryTransport } from '../../support/memory-network.ts';
import { change, writeFile } from '../../support/newcomers.ts';

let cluster: InProcessCluster;
let setPeers: MockInstance<MemoryTransport['setPeers']>;

/** The number of peers that the transport was given, at each change. */
function peerCounts(id: string): readonly number[] {
  const { calls, contexts } = setPeers.mock;
  return calls.filter((_, i) => (contexts[i] as MemoryTransport).node === id).map(([peers]) => peers.size);
}

beforeEach(async () => {
  setPeers = vi.spyOn(MemoryTransport.prototype, 'setPeers').mockClear();
  cluster = new InProcessCluster({ nodes: 1, n: 1 });
  await cluster.start();
  for (const id of ['n2', 'n3', 'n4']) {
    writeFile(cluster, id);
    await cluster.launch(id);
    await cluster.until(() => cluster.node(id).membership.admission !== undefined, `${id} to wait`);
    await change(cluster, 'n1', { kind: 'join', id: nodeId(id) });
    await cluster.until(() => cluster.node(id).api.notReady() === undefined, `${id} to serve`);
  }
});

it('a node that joins keeps its connections while it learns of the time before', () => {
  const counts = peerCounts('n4');
  expect(counts.at(-1)).toBe(3);
  expect(counts).toEqual(counts.toSorted((a, b) => a - b));
});

it.each(['stop', 'crash'] as const)('a node begins with the state that it knew before its %s', async (end) => {
  await cluster.pass(2000);
  const known = cluster.node('n2').membership.view?.epoch;
  await cluster[end]('n2');
  setPeers.mockClear();
  cluster.log.length = 0;
  await cluster.start(['n2']);
  const states = cluster.log.filter((line) => / n2 info cluster state /.test(line));
  expect(states[0]).toContain(`{"epoch":${known},"members":4}`);
  expect(new Set(peerCounts('n2'))).toEqual(new Set([3]));
});
