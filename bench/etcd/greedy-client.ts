/** A modest client's latency and failures beside a greedy client. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Runner, Side } from '../command/runner.ts';
import type { Target } from '../command/target.ts';
import { HALF_AND_HALF, keyName } from '../load/operations.ts';
import type { Sample } from '../report/bench-report.ts';
import { whileGreedy } from '../scenarios/background.ts';
import { BUCKET, quorate } from '../stores/quorate.ts';
import { VALUE_BYTES } from './traffic.ts';

const COMMON = { valueBytes: VALUE_BYTES, timeoutMs: 30_000 };
const MODEST = { ...COMMON, keys: 500, connections: 256, loop: { kind: 'open', ratePerS: 100 } } as const;
/** Of the modest client alone before each round, and of the greedy client's head start, in which the queues fill. */
const LEAD_S = 1;
const WARMUP_S = 2;

/** etcd has no buckets, so the keys of the two clients differ by this prefix. */
const modestKey = (key: string): string => `a-${key}`;

/** Returns the figures of both clients, for each target and round. The targets alternate, so each rests in between. */
export async function measureGreedy(runner: Runner, targets: readonly Target[]) {
  const { seconds, repetitions } = runner.options;
  const sides: Side[] = [];
  for (const target of targets) sides.push(await prepareModest(runner, target));
  for (const side of sides) await measureRound(runner, side, Math.min(seconds, WARMUP_S));
  const rounds = sides.map((): object[] => []);
  for (let round = 0; round < repetitions; round++) {
    for (const [i, side] of sides.entries()) rounds[i]?.push(await measureRound(runner, side, seconds));
  }
  return rounds;
}

/** Writes the keys of the modest client, and returns it. */
async function prepareModest(runner: Runner, target: Target): Promise<Side> {
  const store = target.cluster ? quorate(target.cluster.n, `${BUCKET}-modest`) : target.store;
  const operationOf = (i: number) => ({ kind: 'update', key: modestKey(keyName(i)) }) as const;
  await runner.fill({ ...target, store, settled: undefined }, { ...COMMON, keys: MODEST.keys, operationOf });
  const operate: Side['operate'] = ({ kind, key }, client) => client.run({ kind, key: modestKey(key) });
  return { ...MODEST, target, store, mix: HALF_AND_HALF, workload: 'beside a greedy client', operate };
}

async function measureRound(runner: Runner, side: Side, seconds: number) {
  const { info, addresses } = side.target;
  const job = { ...COMMON, keys: runner.options.keys, addresses: addresses(), isEtcd: info.store === 'etcd' };
  const leadS = Math.min(LEAD_S, seconds);
  let greedy: Sample | undefined;
  const around: Side['around'] = async (turn) => {
    greedy = await whileGreedy(job, () => pause(1000 * leadS).then(turn));
  };
  const [modest] = await runner.run([{ ...side, around }], { seconds, repetitions: 1, warmup: leadS });
  return { modest: modest?.median, greedy };
}
