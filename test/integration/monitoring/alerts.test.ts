import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { projectFile } from '../../tidy/project-files.ts';
import { HAS_PROMTOOL, promtool, returns, type Series, testRules } from './promtool.ts';

const { text } = projectFile('deploy/prometheus-alerts.yaml');
const ALERTS: readonly string[] = parse(text).groups.flatMap(({ rules }: { rules: { alert: string }[] }) =>
  rules.map(({ alert }) => alert),
);

const MINUTES = 90;
const always = (value: number): string => `${value}x${MINUTES}`;
const NODE = 'job="quorate",instance="a:8081"';

/** A node without problems, which started long ago. */
const HEALTHY: Series = {
  ...Object.fromEntries((text.match(/\bquorate_\w+/g) ?? []).map((name) => [name, always(0)])),
  up: always(1),
  quorate_ready: always(1),
  quorate_disk_free_bytes: always(1000),
  process_start_time_seconds: always(-86_400),
};

/** The alert, the first minute in which it fires, and how the node differs from a healthy one. */
const PROBLEMS: readonly (readonly [string, number, Series])[] = [
  ['QuorateNodeNotReady', 6, { up: '1 0x9', quorate_ready: '1 stale' }],
  ['QuorateNodeNotReady', 6, { quorate_ready: '1 0x9' }],
  ['QuorateNodeNotReady', 6, { up: '1 0 1 0 1 0 1', quorate_ready: '1 stale 0 stale 0 stale 0' }],
  ['QuorateMembersNotUp', 6, { quorate_members_suspect: '0 1 0x9', quorate_members_down: '0 0 1x9' }],
  ['QuorateNoTargets', 6, { up: '1 stale' }],
  ['QuorateProvisionalReads', 2, { quorate_provisional_reads: '0 1x9' }],
  ['QuorateSlowNodeOrLink', 6, { quorate_findings: '0 1x9' }],
  ['QuorateProcessPaused', 6, { quorate_paused_ratio: '0.2 0.21x9' }],
  ['QuorateCatchingUp', 11, { quorate_catching_up: '0 1x19' }],
  ['QuorateReplicasDiverged', 11, { quorate_sync_diverged_seconds: '0+60x19' }],
  ['QuorateHintsPileUp', 16, { quorate_hints: '0+1x19' }],
  ['QuorateHintsPileUp', 16, { quorate_hints: '0+1x4 4x19', quorate_hints_refused_total: '0x4 1+1x19' }],
  ['QuorateRetainedDataFillsDisk', 6, { quorate_retained_for_peer_bytes: '500 501x9' }],
  ['QuorateDiskFull', 2, { quorate_disk_full: '0 1x9' }],
  ['QuorateDiskStalled', 2, { quorate_disk_stalled: '0 1x9' }],
  ['QuorateDiskSlow', 6, { quorate_flush_seconds: '0.1 0.11x9' }],
  ['QuorateDataDamaged', 6, { quorate_damaged_keys: '0 1x9' }],
  ['QuorateDataDamaged', 6, { quorate_content_corrupt: '0 1x9' }],
  ['QuorateDataDamaged', 6, { quorate_hints_damaged: '0 1x9' }],
  ['QuorateDiskLosesData', 2, { quorate_record_losses_total: '3 3 4' }],
  ['QuorateDiskLosesData', 2, { quorate_content_mismatches_total: '3 3 4' }],
  ['QuorateDiskLosesData', 2, { quorate_record_losses_total: '_ _ 1', process_start_time_seconds: '_ _ 100' }],
  ['QuorateClockSkewed', 6, { quorate_clock_lead_seconds: '0.5 0.6x9' }],
  ['QuorateClockSkewed', 6, { quorate_clock_lead_seconds: '-0.5 -0.6x9' }],
  ['QuorateExpiryDelayed', 1, { quorate_expiry_delay_seconds: '5 6' }],
];

const HARMLESS: Readonly<Record<string, Series>> = {
  'a healthy node': {},
  'a restart of four minutes': {
    up: '1 0 0 0 1x86',
    quorate_ready: '1 stale _ _ 0 1x85',
    quorate_provisional_reads: '0 stale _ _ 1 0x85',
  },
  'the restart of another node': {
    quorate_members_down: '0 1x3 0x85',
    quorate_hints: '0+100x4 0x85',
    quorate_sync_diverged_seconds: '0+60x6 0x83',
  },
  'one stalled write': { quorate_disk_stalled: '0 1 0x88', quorate_flush_seconds: '0 2 0x88' },
  'a loss long ago': { quorate_record_losses_total: always(1) },
};

/** The series of a node. That of retained bytes exists for each of two peers, as with two members down. */
function nodeWith(changes: Series, labels = NODE): Series {
  const { quorate_retained_for_peer_bytes: retained = '', ...others } = { ...HEALTHY, ...changes };
  return {
    ...Object.fromEntries(Object.entries(others).map(([name, values]) => [`${name}{${labels}}`, values])),
    [`quorate_retained_for_peer_bytes{${labels},peer="n2"}`]: retained,
    [`quorate_retained_for_peer_bytes{${labels},peer="n3"}`]: always(0),
  };
}

/** A check that exactly these alerts have fired up to a minute. */
function haveFired(alerts: readonly string[], minute: number): object {
  const query = `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[${MINUTES + 1}m]))`;
  const labels = alerts.map((alert) => `{alertname="${alert}"}`);
  return returns(query, minute, labels);
}

it('every alert has a problem here that fires it', () => {
  expect([...new Set(PROBLEMS.map(([alert]) => alert))]).toEqual(ALERTS);
});

it('the manual names only alerts that exist', () => {
  const named = projectFile('docs/monitoring.md').text.match(/\bQuorate[A-Z]\w+/g) ?? [];
  expect(named).not.toEqual([]);
  expect(ALERTS).toEqual(expect.arrayContaining(named));
});

describe.skipIf(!HAS_PROMTOOL)('Prometheus', () => {
  it('accepts the configuration, and finds the rules', () => {
    const output = promtool(['check', 'config', 'prometheus.yaml'], { 'quorate.token': '', 'quorate-ca.pem': '' });
    expect(output).toContain(`${ALERTS.length} rules found`);
  });

  it.each(PROBLEMS)('fires only %s, in minute %i and not before, for %j', (alert, minute, changes) => {
    const checks = [haveFired([], minute - 1), haveFired([alert], minute)];
    expect(testRules(nodeWith(changes), { promql_expr_test: checks })).toContain('SUCCESS');
  });

  it.each(Object.entries(HARMLESS))('fires nothing for %s', (_, changes) => {
    expect(testRules(nodeWith(changes), { promql_expr_test: [haveFired([], MINUTES)] })).toContain('SUCCESS');
  });

  it('fires nothing for a rolling restart in which some member is down at every scrape', () => {
    const series = {
      ...nodeWith({ quorate_members_down: '0 1x11 0x9' }),
      'up{job="quorate",instance="b:8081"}': '1 0x3 1x17',
      'up{job="quorate",instance="c:8081"}': '1x4 0x3 1x13',
      'up{job="quorate",instance="d:8081"}': '1x8 0x3 1x9',
    };
    expect(testRules(series, { promql_expr_test: [haveFired([], 20)] })).toContain('SUCCESS');
  });

  it('names the process of a machine that has several, and otherwise the address', () => {
    const full = { quorate_disk_full: always(1) };
    const series = { ...nodeWith(full), ...nodeWith(full, 'job="quorate",instance="b:8081",node="n2.2"') };
    const alerts = [{ instance: 'a:8081' }, { instance: 'b:8081', node: 'n2.2' }].map((labels) => ({
      exp_labels: { job: 'quorate', severity: 'critical', ...labels },
      exp_annotations: {
        summary: `${labels.node ?? labels.instance} refuses writes, because its disk is nearly full.`,
      },
    }));
    const check = { alertname: 'QuorateDiskFull', eval_time: '1m', exp_alerts: alerts };
    expect(testRules(series, { alert_rule_test: [check] })).toContain('SUCCESS');
  });
});
