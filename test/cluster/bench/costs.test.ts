/** The part `costs` with few keys: the figures that do not depend on the machine. */
import { describe, expect, it } from 'vitest';
import { withRunner } from '../../../bench/command/runner.ts';
import { ownTarget } from '../../../bench/command/target.ts';
import { measureCosts } from '../../../bench/parts/costs.ts';

const [KEYS, VALUE_BYTES, REPLICAS] = [300, 100, 3];
const OPTIONS = { keys: KEYS, value: VALUE_BYTES, connections: 8, seconds: 1, repetitions: 1, warmup: 0.5 };
const PLAN = { sizes: [KEYS], beforeKillS: 1, restS: 0, idleS: 1, countedS: 1, watchedS: 1 };

// Mostly they wait for checkpoints.
describe.concurrent('the costs of a cluster', () => {
  it.runIf(process.platform === 'linux')('are all measured', async () => {
    const costs = await withRunner(OPTIONS, async (runner) =>
      measureCosts(runner, await runner.open(ownTarget({})), PLAN),
    );
    for (const figure of [costs.memory, costs.disk, costs.start]) expect(figure).toMatchObject([{ keys: KEYS }]);
    expect(costs.memory?.[0]?.bytesPerNode).toSatisfy((bytes) => bytes > 10 << 20 && bytes < 1 << 30);
    expect(costs.disk?.[0]?.bytesPerNode).toBeGreaterThan(KEYS * VALUE_BYTES);
    expect(costs.start?.[0]?.seconds).toBeGreaterThan(0);
    expect(costs.idleCpuPercent).toBeGreaterThanOrEqual(0);
    expect(costs.memoryOverTime?.length).toBeGreaterThanOrEqual(2);
    // The value goes to two other nodes, and each replica flushes at most once for it, besides its idle work.
    expect(costs.perPut?.wireBytes).toSatisfy((bytes) => bytes > 2 * VALUE_BYTES && bytes < 100 * VALUE_BYTES);
    expect(costs.perPut?.flushes).toSatisfy((flushes) => flushes > 0 && flushes < 2 * REPLICAS);
    expect(costs.perPut?.nodeCpuUs).toBeGreaterThan(0);
    expect(costs.perPut?.clientCpuUs).toBeGreaterThan(0);
  });

  it('are not reported if writes fail', async () => {
    const measured = withRunner(OPTIONS, async (runner) => {
      const target = await runner.open(ownTarget({ nodes: 2, n: 2 }));
      return measureCosts(runner, { ...target, settled: () => target.cluster.kill(['n2']) }, PLAN);
    });
    await expect(measured).rejects.toThrow('writes have failed');
  });
});
