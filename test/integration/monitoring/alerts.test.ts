import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { projectFile } from '../../tidy/project-files.ts';
import { HAS_PROMTOOL, promtool, returns, type Series, testRules } from './promtool.ts';

const { text } = projectFile('deploy/prometheus-alerts.yaml');
const RULES: readonly { alert?: string }[] = parse(text).groups.flatMap(({ rules }: { rules: object[] }) => rules);
const ALERTS = RULES.flatMap(({ alert }) => alert ?? []);

const MINUTES = 90;
const always = (value: number): string => `${value}x${MINUTES}`;
const repeated = (values: string): string => Array(MINUTES).fill(values).join(' ');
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
  ['QuorateNodeNotReady', 6, { quorate_ready: '1 stale' }],
  ['QuorateNodeRestartsOften', 4, { process_start_time_seconds: '0+60x9' }],
  ['QuorateMembersNotUp', 6, { quorate_members_suspect: '0 1 0x9', quorate_members_down: '0 0 1x9' }],
  ['QuorateNoTargets', 6, { up: '1 stale' }],
  ['QuorateProvisionalReads', 2, { quorate_provisional_reads: '0 1x9' }],
  ['QuorateSlowNodeOrLink', 6, { quorate_findings: '0 1x9' }],
  ['QuorateProcessPaused', 6, { quorate_paused_ratio: '0.2 0.21x9' }],
  ['QuorateCatchingUp', 11, { quorate_catching_up: '0 1x19' }],
  ['QuorateReplicasDiverged', 11, { quorate_sync_diverged_seconds: '0+60x19' }],
  ['QuorateHintsPileUp', 16, { quorate_hints: '0+1x19' }],
  ['QuorateHintsPileUp', 10, { quorate_hints: '0+1x4 4x19', quorate_hints_refused_total: '0x4 1+1x19' }],
  ['QuorateHintsPileUp', 6, { quorate_hints_refused_total: '0+1x7 7x9' }],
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
  ['QuorateFollowerStopped', 1, { quorate_follower_lag_seconds: '0+60x9' }],
  ['QuorateClockSkewed', 6, { quorate_clock_lead_seconds: '0.5 0.6x9' }],
  ['QuorateClockSkewed', 6, { quorate_clock_lead_seconds: '-0.5 -0.6x9' }],
  ['QuorateExpiryDelayed', 1, { quorate_expiry_delay_seconds: '5 6' }],
];

/** For each alert, a problem that comes and goes. */
const FLAPPING: readonly (readonly [string, Series])[] = [
  ['QuorateNodeNotReady', { up: repeated('1 0x3'), quorate_ready: repeated('1 stale _x3') }],
  ['QuorateNodeRestartsOften', { process_start_time_seconds: '0x3 stale 300x3 stale 600x3 stale 900x3 stale 1200x20' }],
  ['QuorateMembersNotUp', { quorate_members_suspect: repeated('0 1') }],
  ['QuorateNoTargets', { up: repeated('1 stale _x3') }],
  ['QuorateProvisionalReads', { quorate_provisional_reads: repeated('0 0 1') }],
  ['QuorateSlowNodeOrLink', { quorate_findings: repeated('0 1') }],
  ['QuorateProcessPaused', { quorate_paused_ratio: repeated('0 0.3') }],
  ['QuorateCatchingUp', { quorate_catching_up: repeated('0 1x3') }],
  ['QuorateReplicasDiverged', { quorate_sync_diverged_seconds: repeated('0 301+60x3') }],
  ['QuorateHintsPileUp', { quorate_hints: '0 1x7 2x7 3x7 4x7 5x7' }],
  ['QuorateHintsPileUp', { quorate_hints_refused_total: '0 1x7 2x7 3x7 4x7 5x7' }],
  ['QuorateRetainedDataFillsDisk', { quorate_retained_for_peer_bytes: repeated('500 501') }],
  ['QuorateDiskFull', { quorate_disk_full: repeated('0 0 1') }],
  ['QuorateDiskStalled', { quorate_disk_stalled: repeated('0 0 1') }],
  ['QuorateDiskSlow', { quorate_flush_seconds: repeated('0 0.2') }],
  ['QuorateDataDamaged', { quorate_damaged_keys: repeated('0 1 0 0'), quorate_hints_damaged: repeated('0 0 0 1') }],
  ['QuorateDiskLosesData', { quorate_record_losses_total: repeated('1 stale'), process_start_time_seconds: always(0) }],
  ['QuorateFollowerStopped', { quorate_follower_lag_seconds: repeated('0 301+60x3') }],
  ['QuorateClockSkewed', { quorate_clock_lead_seconds: repeated('0 0.6 0 -0.6') }],
];

/** The alert, and the only metric of its rule that a node exports. */
const PARTS: readonly (readonly [string, Series])[] = [
  ['QuorateMembersNotUp', { quorate_members_down: always(1) }],
  ['QuorateMembersNotUp', { quorate_members_suspect: always(1) }],
  ['QuorateHintsPileUp', { quorate_hints: '0+1x30' }],
  ['QuorateHintsPileUp', { quorate_hints_refused_total: '0+1x30' }],
  ['QuorateDataDamaged', { quorate_damaged_keys: always(1) }],
  ['QuorateDataDamaged', { quorate_content_corrupt: always(1) }],
  ['QuorateDataDamaged', { quorate_hints_damaged: always(1) }],
  ['QuorateDiskLosesData', { quorate_record_losses_total: '0 1x30' }],
  ['QuorateDiskLosesData', { quorate_content_mismatches_total: '0 1x30' }],
];

const HARMLESS: Readonly<Record<string, Series>> = {
  'a healthy node': {},
  'a restart of four minutes': {
    up: '1 0 0 0 1x86',
    quorate_ready: '1 stale _ _ 0 1x85',
    quorate_provisional_reads: '0 stale _ _ 1 0x85',
  },
  'two restarts of four minutes in a row': {
    up: '1 0x3 1x3 0x3 1x77',
    quorate_ready: '1 stale _x3 1x3 stale _x3 1x77',
  },
  'hints that grow for seven minutes, and then stay': { quorate_hints: '0+1x7 7x82' },
  'hints that are refused for four minutes': { quorate_hints_refused_total: '0+1x4 4x85' },
  'the restart of another node': {
    quorate_members_down: '0 1x3 0x85',
    quorate_hints: '0+100x4 0x85',
    quorate_sync_diverged_seconds: '0+60x6 0x83',
  },
  'one stalled write': { quorate_disk_stalled: '0 1 0x88', quorate_flush_seconds: '0 2 0x88' },
  'three restarts in an hour': {
    up: `${'1x13 0 '.repeat(3)}1x45`,
    quorate_ready: `${'1x13 stale '.repeat(3)}1x45`,
    process_start_time_seconds: '0x14 900x14 1800x14 2700x45',
  },
  'the first scrape of a new Prometheus': { up: '_ 1x89' },
  'hints that are delivered again and again': { quorate_hints: repeated('0+100x3 0x2') },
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

/** Checks that exactly these alerts fire in each of these minutes. */
function fire(alerts: readonly string[], minutes: readonly number[]): object[] {
  const labels = alerts.map((alert) => `{alertname="${alert}"}`);
  return minutes.map((minute) => returns('count by (alertname) (ALERTS{alertstate="firing"})', minute, labels));
}

/** A machine with one state a minute: `-` is down, `s` is starting, and `r` is ready. */
function machine(name: string, states: string, membersDown: string, processes: readonly string[] = ['']): Series {
  const target = `job="quorate",instance="${name}:8081"`;
  const whileUp = (value: (minute: number) => unknown): string =>
    [...states].map((state, minute) => (state === '-' ? 'stale' : value(minute))).join(' ');
  const ofProcess = (node: string) => [
    [`quorate_ready{${target},node="${node}"}`, whileUp((minute) => Number(states[minute] === 'r'))],
    [`quorate_members_down{${target},node="${node}"}`, whileUp((minute) => membersDown[minute] ?? 0)],
    [`process_start_time_seconds{${target},node="${node}"}`, whileUp((minute) => 60 * states.lastIndexOf('-', minute))],
  ];
  const up = [...states].map((state) => Number(state !== '-')).join(' ');
  return { [`up{${target}}`]: up, ...Object.fromEntries(processes.flatMap(ofProcess)) };
}

it('every alert has a problem here that fires it', () => {
  expect([...new Set(PROBLEMS.map(([alert]) => alert))]).toEqual(ALERTS);
  expect([...new Set(FLAPPING.map(([alert]) => alert)), 'QuorateExpiryDelayed']).toEqual(ALERTS);
});

it('the manual names only alerts that exist', () => {
  const named = projectFile('docs/monitoring.md').text.match(/\bQuorate[A-Z]\w+/g) ?? [];
  expect(named).not.toEqual([]);
  expect(ALERTS).toEqual(expect.arrayContaining(named));
});

describe.skipIf(!HAS_PROMTOOL)('Prometheus', () => {
  it('accepts the configuration, and finds the rules', () => {
    const output = promtool(['check', 'config', 'prometheus.yaml'], { 'quorate.token': '', 'quorate-ca.pem': '' });
    expect(output).toContain(`${RULES.length} rules found`);
  });

  it.each(PROBLEMS)('fires only %s, in minute %i and not before, for %j', (alert, minute, changes) => {
    const checks = [haveFired([], minute - 1), haveFired([alert], minute)];
    expect(testRules(nodeWith(changes), { promql_expr_test: checks })).toContain('SUCCESS');
  });

  it.each(FLAPPING)('fires only %s, without a break, if its problem comes and goes', (alert, changes) => {
    const checks = fire([alert], [25, 26, 27, 28, 29, 30]);
    expect(testRules(nodeWith(changes), { promql_expr_test: checks })).toContain('SUCCESS');
  });

  it('fires QuorateExpiryDelayed each time, and only while the node reports a delay', () => {
    const series = nodeWith({ quorate_expiry_delay_seconds: '0 60 0 60 stale' });
    const checks = [...fire(['QuorateExpiryDelayed'], [1, 3]), ...fire([], [0, 2, 4])];
    expect(testRules(series, { promql_expr_test: checks })).toContain('SUCCESS');
  });

  it.each(PARTS)('fires %s for %j, although its other series are absent', (alert, part) => {
    const present = Object.entries({ up: always(1), quorate_ready: always(1), ...part });
    const series = Object.fromEntries(present.map(([name, values]) => [`${name}{${NODE}}`, values]));
    expect(testRules(series, { promql_expr_test: fire([alert], [20]) })).toContain('SUCCESS');
  });

  it.each([
    ['QuorateNodeNotReady', 'cannot be scraped', { [`up{${NODE}}`]: always(0) }],
    ['QuorateNodeNotReady', 'is another program', { [`up{${NODE}}`]: always(1) }],
    ['QuorateNoTargets', 'is in another job', { 'up{job="other"}': always(1) }],
  ])('fires only %s if all metrics are absent, because the target %s', (alert, _, series) => {
    expect(testRules(series, { promql_expr_test: [haveFired([alert], 20)] })).toContain('SUCCESS');
  });

  it('keeps the alerts of a node whose series are absent at every third scrape', () => {
    const gaps = repeated('1 1 stale');
    const series = nodeWith({ quorate_disk_full: gaps, quorate_catching_up: gaps, quorate_damaged_keys: gaps });
    const checks = fire(['QuorateCatchingUp', 'QuorateDiskFull', 'QuorateDataDamaged'], [20, 21, 22]);
    expect(testRules(series, { promql_expr_test: checks })).toContain('SUCCESS');
  });

  it('ends alerts 10 minutes after their problems', () => {
    const problem = '1x29 0x20';
    const series = nodeWith({ quorate_ready: '0x29 1x20', quorate_disk_full: problem, quorate_catching_up: problem });
    const checks = [...fire(['QuorateNodeNotReady', 'QuorateCatchingUp', 'QuorateDiskFull'], [30]), ...fire([], [40])];
    expect(testRules(series, { promql_expr_test: checks })).toContain('SUCCESS');
  });

  it.each([
    ['is down for four of every five minutes', 'r----', [''], 13],
    ['has two processes, and fails at every start', 's-', ['n1', 'n1.2'], 7],
  ])('fires for a machine that %s, alone or beside a healthy one', (_, cycle, processes, minute) => {
    const states = cycle.repeat(20);
    const crashing = machine('a', states, '', processes);
    const observer = machine('b', 'r'.repeat(40), states.replace(/[-s]/g, '1').replaceAll('r', '0'));
    const alerts = ['QuorateNodeNotReady', 'QuorateNodeRestartsOften'];
    const alone = [...fire(['QuorateNodeNotReady'], [minute]), ...fire(alerts, [28, 29, 30])];
    const observed = fire([...alerts, 'QuorateMembersNotUp'], [28, 29, 30]);
    expect(testRules(crashing, { promql_expr_test: alone })).toContain('SUCCESS');
    expect(testRules({ ...crashing, ...observer }, { promql_expr_test: observed })).toContain('SUCCESS');
  });

  it('fires nothing for three rolling restarts in a row, in which each of five machines takes four minutes', () => {
    const machines = [0, 1, 2, 3, 4].map((turn) => {
      const round = `${'rrrr'.repeat(turn)}---s${'rrrr'.repeat(4 - turn)}`;
      return machine(`m${turn}`, `r${round.repeat(3)}${'r'.repeat(20)}`, `0${'1'.repeat(60)}`, ['p', 'p.2']);
    });
    expect(testRules(Object.assign({}, ...machines), { promql_expr_test: [haveFired([], 80)] })).toContain('SUCCESS');
  });

  it('names the one process of a machine that is not ready', () => {
    const series = { ...machine('a', 'r'.repeat(9), '', ['n1']), [`quorate_ready{${NODE},node="n1.2"}`]: always(0) };
    const check = returns('count by (node) (ALERTS{alertname="QuorateNodeNotReady"})', 6, ['{node="n1.2"}']);
    expect(testRules(series, { promql_expr_test: [check] })).toContain('SUCCESS');
  });

  it.each(Object.entries(HARMLESS))('fires nothing for %s', (_, changes) => {
    expect(testRules(nodeWith(changes), { promql_expr_test: [haveFired([], MINUTES)] })).toContain('SUCCESS');
  });

  it('fires nothing for a rolling restart in which some member is down at every scrape', () => {
    const series = {
      ...nodeWith({ quorate_members_down: '0 1x11 0x9' }),
      ...machine('b', 'r----rrrrrrrrrrrrrrrr', ''),
      ...machine('c', 'rrrrr----rrrrrrrrrrrr', ''),
      ...machine('d', 'rrrrrrrrr----rrrrrrrr', ''),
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
