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
    // The writer's node has flushed after 1 ms, and the write is in flight to the two others for 5.
    expect(simulation.readsAfter(1, 1, 0).stale).toBeCloseTo(2 / 3, 1);
    expect(simulation.readsAfter(1, 1, 4).stale).toBe(0);
    expect(simulation.readsAfter(2, 2, 0).stale).toBe(0);
    expect(simulation.readMs(1, 0.5)).toEqual([0]);
    expect(simulation.readMs(2, 0.5)).toEqual([10]);
  });

  it('has a write read the nearest majority first, or `w` owners if that is more', () => {
    const measured = { reads: [times(0), times(10), times(30)], writes: [times(1), times(11), times(31)] };
    const first = nodes(10, (node) => (node === 0 ? measured : { writes: [] }));
    const writeMs = (owners: readonly number[]) => [1, 2, 3].flatMap((w) => simulated(first, [owners]).writeMs(w, 0.5));
    expect(writeMs([1, 2, 0])).toEqual([10 + 1, 10 + 11, 30 + 31]);
    const zoned = first.map((one, node) => (node === 2 ? { ...one, zone: '0' } : one));
    expect(simulated(zoned, [[1, 2, 0]]).writeMs(1, 0.5)).toEqual([30 + 1]);
  });

  it('has a node that is no owner forward its writes to the owner in its zone', () => {
    const outsider = { zone: '1', reads: [times(20), times(4)] };
    const simulation = simulated(
      nodes(10, (node) => (node === 2 ? outsider : {})),
      [[0, 1]],
    );
    expect(simulation.writeMs(1, 0.1, 0.9)).toEqual([10 + 1, 20 + 4 + 1]);
  });

  it('asks the copy of the node itself first, then owners in its zone', () => {
    const reads = [times(0), times(30), times(2)];
    const near = nodes(30, (node) => (node === 1 ? { zone: '1' } : { zone: 'same', ...(node === 0 ? { reads } : {}) }));
    const alone = near.map((one, node) => (node === 0 ? one : { ...one, reads: [], writes: [] }));
    expect(simulated(alone, [[0, 1, 2]]).readMs(2, 0.99)).toEqual([2]);
  });

  it('writes only through nodes of which enough is known, wherever they are among the owners', () => {
    const few = NODES.map(() => times(1, SAMPLES_MIN - 1));
    const one = nodes(10, (node) => (node === 1 ? {} : { writes: few }));
    const hasEnough = (owners: readonly number[]) => new StoreModel(one, [owners], () => 0).hasEnoughSamples;
    expect([hasEnough([1, 0, 2]), hasEnough([0, 2, 1]), hasEnough([0, 2])]).toEqual([true, true, false]);
    expect(simulated(one, [[0, 2, 1]]).readsAfter(1, 1, 0).stale).toBeCloseTo(2 / 3, 1);
  });

  it('reads only through nodes of which enough is known', () => {
    const silent = nodes(10, (node) => (node === 2 ? { reads: [], writes: [] } : {}));
    expect(simulated(silent, [[0, 1, 2]]).readsAfter(1, 1, 0).stale).toBeCloseTo(1 / 2, 1);
  });
});
