import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../test/support/rpc-ports.ts';
import { QuorumSimulation } from './quorum-simulation.ts';
import { type NodeLatencies, SAMPLES_MIN, StoreModel } from './store-model.ts';

const NODES = [0, 1, 2];
const times = (ms: number, count = SAMPLES_MIN) => new Float64Array(count).fill(ms);

/** Nodes that answer after `awayMs`, and flush in 1 ms. */
function nodes(awayMs: number, more: (node: number) => Partial<NodeLatencies> = () => ({})): NodeLatencies[] {
  return NODES.map((node) => ({
    zone: String(node),
    reads: NODES.map((other) => times(other === node ? 0 : awayMs)),
    writes: NODES.map((other) => times(other === node ? 1 : awayMs + 1)),
    hedgeMs: 50,
    ...more(node),
  }));
}

function simulated(latencies: readonly NodeLatencies[], ownerships: readonly (readonly number[])[]): QuorumSimulation {
  const simulation = new QuorumSimulation(new StoreModel(latencies, ownerships, seededRandom(7).next), 5000);
  while (simulation.proceed(1000));
  return simulation;
}

describe('the model of this store', () => {
  it('has stale reads at nodes that the write has yet to reach', () => {
    const simulation = simulated(nodes(10), [[0, 1, 2]]);
    // The first owner has flushed after 1 ms, and the write is in flight for 5. It is acknowledged 5 ms later if the
    // client has asked another node.
    expect(simulation.readsAfter(1, 1, 0).stale).toBeCloseTo((1 / 3) * (2 / 3), 1);
    expect(simulation.readsAfter(1, 1, 4).stale).toBe(0);
    expect(simulation.readsAfter(2, 2, 0).stale).toBe(0);
    expect(simulation.readMs(1, 0.5)).toEqual([0]);
    expect(simulation.readMs(2, 0.5)).toEqual([10]);
    expect(simulation.writeMs(1, 0.1, 0.9)).toEqual([1, 11]);
    expect(simulation.writeMs(2, 0.1, 0.9)).toEqual([11, 21]);
  });

  it('asks the copy of the node itself first, then owners in its zone', () => {
    const reads = [times(0), times(30), times(2)];
    const near = nodes(30, (node) => (node === 1 ? { zone: '1' } : { zone: 'same', ...(node === 0 ? { reads } : {}) }));
    const alone = near.map((one, node) => (node === 0 ? one : { ...one, reads: [], writes: [] }));
    expect(simulated(alone, [[0, 1, 2]]).readMs(2, 0.99)).toEqual([2]);
  });

  it('leaves out partitions and nodes of which too little is known', () => {
    const few = nodes(10, (node) => (node === 1 ? { writes: NODES.map(() => times(1, SAMPLES_MIN - 1)) } : {}));
    const random = seededRandom(7).next;
    expect(new StoreModel(few, [[1, 0, 2]], random).hasEnoughSamples).toBe(false);
    expect(
      new StoreModel(
        few,
        [
          [1, 0, 2],
          [0, 1, 2],
        ],
        random,
      ).hasEnoughSamples,
    ).toBe(true);
    const silent = nodes(10, (node) => (node === 2 ? { reads: [], writes: [] } : {}));
    // No client asks the third node, so the third of the writes that it would forward is gone.
    expect(simulated(silent, [[0, 1, 2]]).readsAfter(1, 1, 0).stale).toBeCloseTo((1 / 2) * (1 / 2), 1);
  });
});
