/** The queries of the alerts and of the dashboard, against what a node exports. */
import { Registry } from 'prom-client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { registerNodeMetrics } from '../../../src/node/node-metrics.ts';
import { startHttp, type TestServer } from '../../support/http-server.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { projectFile } from '../../tidy/project-files.ts';
import { HAS_PROMTOOL, returns, type Series, testRules } from './promtool.ts';

let http: TestServer;

beforeAll(async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  const metrics = new Registry();
  registerNodeMetrics(metrics, cluster.node('n1'), cluster.store('n1'), { lost: 0 });
  http = await startHttp(undefined, {}, { metrics });
  await http.request('PUT', '/v1/kv/b/k', [], 'v');
});
afterAll(() => http.server.close());

const scrape = async (): Promise<string> => (await http.request('GET', '/metrics')).text;

describe.each(['deploy/prometheus-alerts.yaml', 'docs/grafana.json', 'docs/monitoring.md'])('%s', (path) => {
  const { text } = projectFile(path);

  it('names only metrics that a node exports', async () => {
    const exported = await scrape();
    const current = [...exported.matchAll(/^# HELP (\S+) /gm)].map(([, name]) => name);
    const named = text.match(/\b(quorate|process|nodejs)_\w+/g) ?? [];
    const isCurrent = (name: string): boolean =>
      current.includes(name) || exported.includes(`# TYPE ${name.replace(/_(bucket|sum|count)$/, '')} histogram`);
    expect(named).not.toEqual([]);
    expect(named.filter((name) => !isCurrent(name))).toEqual([]);
  });

  it('takes no rate of a gauge', async () => {
    const exported = await scrape();
    const rated = text.match(/(?<=(rate|increase)\()\w+/g) ?? [];
    expect(rated.filter((name) => exported.includes(`# TYPE ${name} gauge`))).toEqual([]);
  });
});

interface Panel {
  readonly type: string;
  readonly title: string;
  readonly targets?: readonly { expr: string }[];
  readonly fieldConfig?: { defaults: { thresholds?: { steps: readonly { color: string }[] } } };
}

describe.skipIf(!HAS_PROMTOOL)('the dashboard', () => {
  const panels: readonly Panel[] = JSON.parse(projectFile('docs/grafana.json').text).panels;
  /** As Grafana sends them when all nodes are selected. */
  const queries = panels.flatMap(({ title, targets = [] }) =>
    targets.map(({ expr }) => ({
      title,
      query: expr.replaceAll('$instance', '.*').replaceAll('$__rate_interval', '5m'),
    })),
  );
  const queryOf = (panel: string) => queries.find(({ title }) => title === panel)?.query;

  it.each(panels.filter(({ type }) => type === 'stat'))('shows the present in $title, and no data in red', (panel) => {
    expect(panel.targets).toMatchObject([{ instant: true, range: false }]);
    expect(panel.fieldConfig?.defaults.thresholds?.steps[0]?.color).toBe('red');
  });

  it('shows no number of ready nodes in green, since it may be one of many', () => {
    const steps = panels.find(({ title }) => title === 'Ready nodes')?.fieldConfig?.defaults.thresholds?.steps;
    expect(steps?.map(({ color }) => color)).toEqual(['red', 'text']);
  });

  it('shows no ready node, a failed scrape, and nothing else once every node is dead', async () => {
    const text = await scrape();
    const alive = Object.entries(seriesOf('quorate', [text, text]));
    const series = Object.fromEntries(
      alive.map(([name, values]) => [name, `${values} ${name.startsWith('up{') ? '0x9' : 'stale'}`]),
    );
    const others = queries.filter(({ title }) => title !== 'Ready nodes' && title !== 'Failed scrapes');
    const checks = [
      returns(`(${queryOf('Failed scrapes')}) == 0`, 1, ['{}']),
      returns(`(${queryOf('Failed scrapes')}) == 1`, 2, ['{}']),
      returns(`(${queryOf('Ready nodes')}) == 0`, 2, ['{}']),
      // A rate lasts as long as its range has samples.
      ...others.map(({ query }) => returns(query, query.includes('rate(') ? 6 : 2, [])),
    ];
    expect(testRules(series, { promql_expr_test: checks })).toContain('SUCCESS');
  });

  it('has data in every panel for a node without errors, and shows no other programs', async () => {
    const text = await scrape();
    const ofOther = text.replace(/^quorate_.*/gm, '');
    const series = { ...seriesOf('quorate', [text, text]), ...seriesOf('other', [ofOther, ofOther]) };
    const checks = queries.flatMap(({ query }) => [
      returns(`count(${query})`, 1, ['{}']),
      returns(`(${query}) and on (job) process_start_time_seconds{job="other"}`, 1, []),
    ]);
    expect(queries.length).toBeGreaterThan(20);
    expect(testRules(series, { promql_expr_test: checks })).toContain('SUCCESS');
  });

  it('shows the first request and the first error of their kind', async () => {
    const before = await scrape();
    await http.request('DELETE', '/v1/kv/b/k?w=x');
    const after = await scrape();
    const checks = [
      returns(`(${queryOf('Requests')}) > 0`, 2, ['{method="GET"}', '{method="DELETE"}']),
      returns(`(${queryOf('Errors')}) > 0`, 2, ['{code="bad-parameter"}']),
    ];
    expect(testRules(seriesOf('quorate', [before, after, after]), { promql_expr_test: checks })).toContain('SUCCESS');
  });
});

/** What Prometheus stores of scrapes that are a minute apart. */
function seriesOf(job: string, scrapes: readonly string[]): Series {
  const samples = scrapes.map((text) => {
    const lines = [...`up 1\n${text}`.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)];
    const target = `job="${job}",instance="${job}:8081"`;
    return new Map(lines.map(([, name, labels = '', value]) => [`${name}{${target},${labels}}`, value]));
  });
  const names = samples.flatMap((sample) => [...sample.keys()]);
  return Object.fromEntries(names.map((name) => [name, samples.map((sample) => sample.get(name) ?? '_').join(' ')]));
}
