/** A modest client's latency and failures beside a greedy client. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Runner, Side } from '../command/runner.ts';
import type { Target } from '../command/target.ts';
import { GREEDY, type GreedyKind } from '../load/greedy.ts';
import { HALF_AND_HALF, keyName } from '../load/operations.ts';
import type { Sample } from '../report/bench-report.ts';
import { errorsText, figure } from '../report/series.ts';
import { count } from '../report/units.ts';
import { BUCKET, quorate } from '../stores/quorate.ts';
import { whileGreedy } from './background.ts';

export type Row = 'alone' | GreedyKind;

const COMMON = { valueBytes: 100, timeoutMs: 30_000 };
const MODEST = { ...COMMON, keys: 500, connections: 256, loop: { kind: 'open', ratePerS: 100 } } as const;
/** Before each row, the modest client runs alone, while the store recovers from the previous row. */
const REST_S = 4;
/** The greedy client's head start, in which the queues fill. */
const LEAD_S = 1;

/** etcd has no buckets. These keys sort before the greedy client's, so its listings never reach them. */
const modestKey = (key: string): string => `a-${key}`;

/** Writes the keys of both clients, and returns the modest client. */
export async function prepareModest(runner: Runner, target: Target, keys: number): Promise<Side> {
  const store = target.cluster ? quorate(target.cluster.n, `${BUCKET}-modest`) : target.store;
  const operationOf = (i: number) => ({ kind: 'update', key: modestKey(keyName(i)) }) as const;
  await runner.fill({ ...target, store, settled: undefined }, { ...COMMON, keys: MODEST.keys, operationOf });
  await runner.fill(target, { ...COMMON, keys });
  const operate: Side['operate'] = ({ kind, key }, client) => client.run({ kind, key: modestKey(key) });
  return { ...MODEST, target, store, mix: HALF_AND_HALF, operate };
}

export async function measureRow(
  runner: Runner,
  kind: Row,
  side: Side,
  { keys, seconds }: { keys: number; seconds: number },
) {
  const { info, addresses } = side.target;
  const workload =
    kind === 'alone' ? 'nothing' : `${GREEDY[kind].title}, ${count(GREEDY[kind].connections)} connections`;
  let greedy: Sample | undefined;
  const around: Side['around'] = async (turn) => {
    if (kind === 'alone') return turn();
    const job = { ...COMMON, kind, keys, addresses: addresses(), isEtcd: info.store === 'etcd' };
    greedy = await whileGreedy(job, () => pause(1000 * Math.min(LEAD_S, seconds)).then(turn));
  };
  const pace = { seconds, repetitions: 1, warmup: Math.min(REST_S, seconds / 2) };
  const modest = await runner.run([{ ...side, workload, around }], pace);
  return { modest, greedy, cells: [workload, info.name, ...modest.flatMap(({ median }) => cellsOf(median, greedy))] };
}

function cellsOf({ operationsPerS, p50Ms, p99Ms, errors }: Sample, greedy?: Sample): readonly string[] {
  const modest = [...[p50Ms, p99Ms].map((ms) => figure(operationsPerS > 0 ? ms : undefined)), errorsText(errors)];
  if (greedy === undefined) return modest;
  const { 429: refused = 0, ...others } = greedy.errors;
  return [...modest, figure(greedy.operationsPerS), count(refused), errorsText(others)];
}
