import { Registry } from 'prom-client';
import { expect, it } from 'vitest';
import { registerNodeMetrics } from '../../../src/node/node-metrics.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put } from '../../support/requests.ts';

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

it('every count since the start is a counter, and its deprecated gauge has the same value', async () => {
  const metrics = await metricsOfOneNode();
  const gauges = metrics.filter(({ type }) => String(type) === 'gauge');
  const counts = gauges.filter(({ help }) => /since the start/.test(help));
  expect(counts.map(({ name }) => name)).toContain('quorate_rpc_timeouts');
  for (const { name, help, values } of counts) {
    expect(help).toMatch(/^Deprecated/);
    expect(metrics.find((one) => one.name === `${name}_total`)).toMatchObject({ type: 'counter', values });
  }
  expect(metrics.find(({ name }) => name === 'quorate_log_lines_lost_total')?.values).toMatchObject([{ value: 3 }]);
});

it('only released gauges share the family name of a counter, and they come first', async () => {
  const names = (await metricsOfOneNode()).map(({ name }) => name).filter((name) => name.startsWith('quorate_'));
  const shared = names.filter((name) => names.includes(`${name}_total`));
  expect(shared.filter((name) => names.indexOf(name) > names.indexOf(`${name}_total`))).toEqual([]);
  expect(shared, 'a new count must be only a counter').toHaveLength(37);
});

async function metricsOfOneNode() {
  const cluster = new InProcessCluster({ nodes: 1 });
  await cluster.launch('n1');
  const registry = new Registry();
  registerNodeMetrics(registry, cluster.node('n1'), cluster.store('n1'), { lost: 3 });
  return registry.getMetricsAsJSON();
}
