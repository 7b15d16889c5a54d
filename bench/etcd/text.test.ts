import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { aSample } from '../report/report-builders.ts';
import { type EtcdReport, etcdReport, type FreezeName } from './report.ts';
import { etcdHeadline, etcdSection } from './text.ts';

const PUBLISHED = etcdReport.parse(JSON.parse(readFileSync('bench/results/etcd.json', 'utf8')));

/** etcd serves 1,000 writes a second, and has a p99 of 100 ms beside the greedy client. */
function reportWith(operationsPerS: number, p99Ms: number, seconds = 7): EtcdReport {
  const thrice = <T>(round: T): T[] => [round, round, round];
  const rate = (operationsPerS: number, clientCpuUs: number) => {
    const repetitions = thrice(aSample({ operationsPerS, clientCpuUs, serverCpuUs: 200 }));
    return { workload: 'writes', keys: 1000, connections: 8, repetitions };
  };
  const beside = (p99Ms: number) => thrice({ modest: aSample({ p99Ms }), greedy: aSample() });
  const rates = [[rate(operationsPerS, 21), rate(1000, 19)]] as const;
  return { ...PUBLISHED, seconds, rates, greedy: [beside(p99Ms), beside(100)] };
}

it('says where Quorate loses', () => {
  expect(etcdHeadline(reportWith(700, 200))).toMatch(
    /reaches 70 % \(writes\) to 70 % \(writes\) of etcd's rates.*worse .*beside a greedy client\./,
  );
  expect(etcdHeadline(reportWith(900, 100))).not.toMatch(/beside a greedy client\./);
});

it('does not let one good round hide a worse p99', () => {
  const rounds = (...p99s: number[]) => p99s.map((p99Ms) => ({ requests: 100, failed: 0, p99Ms }));
  expect(etcdHeadline({ ...PUBLISHED, calm: [rounds(8, 200, 300), rounds(6, 9, 10)] })).toContain('worse when healthy');
  expect(etcdHeadline({ ...PUBLISHED, calm: [rounds(8, 9, 300), rounds(6, 9, 10)] })).not.toContain('when healthy');
});

it("says on both pages what etcd's rates are for, and has a row of linearizable writes", () => {
  for (const text of [etcdHeadline(PUBLISHED), etcdSection(PUBLISHED, 'etcd.json')]) {
    expect(text).toContain("etcd's rates are for linearizable requests and atomic batches");
    expect(text).toContain('\n| linearizable writes per second |');
  }
});

it('shows for each store and role which share of the writes fails in a freeze, and for how long', () => {
  const round = (name: FreezeName, timeout = 0, failingMs = 0, p99Ms = 2) =>
    ({ name, writes: 800, errors: { timeout }, failingMs, p99Ms }) as const;
  const freezes = [
    ...[round('default'), round('linearizableLeader', 8, 40), round('linearizableFollower', 0, 0, 13)],
    ...[round('etcdLeader', 180, 900), round('etcdLeader', 220, 1100), round('etcdFollower')],
  ];
  const [headline, section] = [etcdHeadline({ ...PUBLISHED, freezes }), etcdSection({ ...PUBLISHED, freezes }, '')];
  expect(headline).toContain(
    ` hangs for ${PUBLISHED.freezeS} s | none | if it is the leader: 25 %, for 1,000 (900–1,100) ms |`,
  );
  expect(section).toContain("| Quorate, linearizable bucket: the key's leader | 1 %, for 40 (40–40) ms |");
  expect(section).toContain('| etcd: the leader | 25 %, for 1,000 (900–1,100) ms | 2.00 (2.00–2.00) |');
});

it('gives a latency with its range, and no ratio', () => {
  const row = '\n| p99 in ms beside a greedy client | 200 (200–200) | 100 (100–100) |\n';
  expect(etcdSection(reportWith(700, 200), '')).toContain(row);
});

it("shows the generator's processor time for both stores", () => {
  expect(etcdSection(reportWith(700, 200), 'etcd.json')).toContain('| 21 / 19 | 200 / 200 |');
});

it("has rows for the Node clients, apart from the verdict, and says what etcd's client costs", () => {
  const report = reportWith(700, 200);
  const named = (one: EtcdReport['rates'][0][0]) => ({ ...one, workload: 'writes through Node clients' });
  const clients = reportWith(3000, 200).rates.map(([own, etcd]) => [named(own), named(etcd)] as const);
  const text = etcdHeadline({ ...report, clients });
  expect(text).toContain('| writes through Node clients per second | 3,000');
  expect(text).toMatch(/reaches 70 % \(writes\) to 70 % .* is slow: it takes 19 µs/);
  expect(etcdHeadline({ ...report, clients: [] })).not.toContain('Node client');
});

it('warns of figures that were measured too briefly', () => {
  expect(etcdHeadline(reportWith(700, 200, 6))).toContain('measured for less than 20 s');
  expect(etcdHeadline(reportWith(700, 200, 7))).not.toContain('measured for less than');
});
