/** A report with something in every section, as a full run leaves it. The figures are made up. */
import type { BenchReport, Series, TargetInfo, TimelinePoint } from './bench-report.ts';
import { aConsul, anEtcd, aRate, aReport, aSample, aSeries, aTarget, someCosts } from './report-builders.ts';

const TARGETS: readonly TargetInfo[] = [
  aTarget(),
  aTarget({ name: 'quorate, os', durability: 'os' }),
  anEtcd(),
  aConsul(),
  aTarget({ name: 'redis', store: 'redis', version: '7.0.15', isOwn: false, durability: 'appendfsync everysec' }),
  aTarget({ name: 'HTTP from memory', store: 'memory', nodes: 1, durability: 'none' }),
  ...[1, 3, 5, 7].map((nodes) => aTarget({ name: `quorate, ${nodes} nodes`, nodes })),
];

export function aFullReport(): BenchReport {
  const series = [...main(), ...openLoop(), ...matrix(), ...mixes(), ...durability(), ...sweeps(), outage()];
  return aReport({ targets: TARGETS, series, costs: someCosts() });
}

function main(): readonly Series[] {
  return [
    aRate(9_820, { workload: 'PUT w=2', kind: 'write', w: 2 }),
    aRate(12_110, { workload: 'PUT w=2, ring-aware', kind: 'write', w: 2, isRingAware: true }),
    aRate(17_130, { workload: 'GET r=2', kind: 'agreed-read', r: 2 }),
    aRate(27_400, { workload: 'GET r=1', kind: 'local-read', r: 1 }),
    aRate(4_711, { target: 'etcd', workload: 'put', kind: 'write' }),
    aRate(5_645, { target: 'etcd', workload: 'linearizable range', kind: 'agreed-read' }),
    aRate(7_657, { target: 'etcd', workload: 'serializable range', kind: 'local-read' }),
    aRate(2_930, { target: 'consul', workload: 'put', kind: 'write' }),
    aRate(10_200, { target: 'consul', workload: 'consistent read', kind: 'agreed-read' }),
    aRate(11_900, { target: 'consul', workload: 'default read', kind: 'agreed-read' }),
    aRate(13_400, { target: 'consul', workload: 'stale read', kind: 'local-read' }),
    aRate(41_000, { target: 'redis', workload: 'SET', kind: 'write' }),
    aRate(48_500, { target: 'redis', workload: 'GET', kind: 'local-read' }),
    aRate(21_641, { target: 'HTTP from memory', workload: 'PUT w=1', kind: 'write', w: 1, nodes: 1 }),
    aRate(25_246, { target: 'HTTP from memory', workload: 'GET r=1', kind: 'local-read', r: 1, nodes: 1 }),
  ];
}

const openLoop = (): readonly Series[] =>
  [2455, 4910].map((ratePerS) => aRate(ratePerS, { section: 'open-loop', loop: { kind: 'open', ratePerS } }));

const matrix = (): readonly Series[] =>
  [1, 2, 3].flatMap((r) => [1, 2, 3].map((w) => aRate(40_000 / (r + w), { section: 'matrix', kind: 'mix', r, w })));

function mixes(): readonly Series[] {
  return Object.entries({ A: 11_200, B: 15_900 }).flatMap(([letter, rate]) => {
    const mix = { section: 'ycsb', kind: 'mix', workload: `YCSB ${letter}` } as const;
    return [aRate(rate, mix), aRate(rate / 2, { ...mix, target: 'etcd' })];
  });
}

function durability(): readonly Series[] {
  return [
    aRate(9_790, { section: 'durability', workload: 'PUT w=2', w: 2 }),
    aRate(14_600, { section: 'durability', target: 'quorate, os', workload: 'PUT w=2', w: 2 }),
  ];
}

const WORKLOADS = [
  { workload: 'PUT w=2', kind: 'write', w: 2, rate: 9_800 },
  { workload: 'GET r=2', kind: 'agreed-read', r: 2, rate: 17_100 },
  { workload: 'GET r=1', kind: 'local-read', r: 1, rate: 27_400 },
] as const;

function sweeps(): readonly Series[] {
  return WORKLOADS.flatMap(({ rate, ...one }) => [
    ...[1, 3, 5, 7].map((nodes) =>
      aRate(rate * (1.1 - nodes * 0.06), { ...one, section: 'nodes', nodes, target: `quorate, ${nodes} nodes` }),
    ),
    ...[1, 64].map((connections) => aRate(rate, { ...one, section: 'connections', connections })),
    ...[100, 65_536].map((valueBytes) => aRate(rate, { ...one, section: 'values', valueBytes })),
    ...[10_000, 1_000_000].map((keys) => aRate(rate, { ...one, section: 'keys', keys })),
  ]);
}

function outage(): Series {
  const point = (second: number): TimelinePoint =>
    second === 20
      ? { second, operations: 0, errors: 222, p50Ms: 0, p99Ms: 0 }
      : { second, operations: 8400, errors: 0, p50Ms: 4.2, p99Ms: 14 };
  const sample = aSample({ operationsPerS: 8_100, errors: { '503': 111, timeout: 111 } });
  return aSeries({
    section: 'outage',
    workload: 'YCSB A',
    kind: 'mix',
    repetitions: [sample],
    median: sample,
    timeline: Array.from({ length: 60 }, (_, i) => point(i)),
    events: [
      { second: 20, text: 'n3 is killed' },
      { second: 41, text: 'n3 is started again, hints are replayed' },
      { second: 47, text: 'no hint is left' },
    ],
  });
}
