import { Registry } from 'prom-client';
import { expect, it } from 'vitest';
import { registerNodeMetrics } from '../../../src/node/node-metrics.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put } from '../../support/requests.ts';

it('durations are in seconds', async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  cluster.wallAheadMs.set('n1', 60_000);
  await cluster.pass(10_000);
  const registry = new Registry();
  registerNodeMetrics(registry, cluster.node('n1'), cluster.store('n1'), { lost: 0 });
  const metrics = await registry.getMetricsAsJSON();
  const valuesOf = (name: string) => metrics.find((one) => one.name === name)?.values;
  expect(metrics.filter(({ name }) => name.endsWith('_ms'))).toEqual([]);
  expect(valuesOf('quorate_clock_lead_seconds')?.[0]?.value).toBeCloseTo(60, 0);
});

it('a metric says how late new values expire after the time was set back', async () => {
  const cluster = new InProcessCluster({ nodes: 1, n: 1 });
  await cluster.start();
  const registry = new Registry();
  registerNodeMetrics(registry, cluster.node('n1'), cluster.store('n1'), { lost: 0 });
  const delay = async () => (await registry.getSingleMetric('quorate_expiry_delay_seconds')?.get())?.values[0]?.value;
  await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v')));
  cluster.wallAheadMs.set('n1', -60_000);
  await cluster.pass(10_000);
  expect(await delay()).toBeCloseTo(50, 0);
  await cluster.pass(51_000);
  expect(await delay()).toBe(0);
});

it('a count since the start is a counter, and no gauge shares its family name', async () => {
  const metrics = await metricsOfOneNode();
  const lost = metrics.find(({ name }) => name === 'quorate_log_lines_lost_total');
  expect(lost).toMatchObject({ type: 'counter', values: [{ value: 3 }] });
  const names = metrics.map(({ name }) => name).filter((name) => name.startsWith('quorate_'));
  expect(names.filter((name) => names.includes(`${name}_total`))).toEqual([]);
});

async function metricsOfOneNode() {
  const cluster = new InProcessCluster({ nodes: 1 });
  await cluster.launch('n1');
  const registry = new Registry();
  registerNodeMetrics(registry, cluster.node('n1'), cluster.store('n1'), { lost: 3 });
  return registry.getMetricsAsJSON();
}
