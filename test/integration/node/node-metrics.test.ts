import { Registry } from 'prom-client';
import { expect, it } from 'vitest';
import { registerNodeMetrics } from '../../../src/node/node-metrics.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

it('every metric in milliseconds is deprecated, and has a successor in seconds', async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  cluster.wallAheadMs.set('n1', 60_000);
  await cluster.pass(10_000);
  const registry = new Registry();
  registerNodeMetrics(registry, cluster.node('n1'), cluster.store('n1'), { lost: 0 });
  const metrics = await registry.getMetricsAsJSON();
  const valuesOf = (name: string) => metrics.find((one) => one.name === name)?.values;
  const deprecated = metrics.filter(({ name }) => name.endsWith('_ms'));
  expect(deprecated).toHaveLength(6);
  for (const { name, help, values } of deprecated) {
    expect(help).toMatch(/^Deprecated/);
    expect(valuesOf(name.replace(/ms$/, 'seconds'))).toEqual(
      values.map((one) => ({ ...one, value: one.value / 1000 })),
    );
  }
  expect(valuesOf('quorate_clock_lead_seconds')?.[0]?.value).toBeCloseTo(60, 0);
});
