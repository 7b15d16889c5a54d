import { type Command, InvalidArgumentError } from 'commander';
import { checkMachine } from './cluster/machine.ts';
import { positive, whole } from './command/options.ts';
import { measurement } from './command/parts.ts';
import { runnerOf } from './command/runner.ts';
import { filled, ownTarget, peerTarget, type Target } from './command/target.ts';
import { GET, PUT } from './load/operations.ts';
import type { Series } from './report/bench-report.ts';
import { machineText } from './report/method.ts';
import { failedOf } from './report/series.ts';
import { formatTable, liveLine } from './report/table.ts';
import { count, digits, NOT_MEASURED } from './report/units.ts';
import { type BatchFormat, inBatches } from './stores/batches.ts';
import { type Peer, parsePeer } from './stores/peer.ts';
import { quorate } from './stores/quorate.ts';
import { wayOf } from './stores/store.ts';

interface BatchOptions {
  readonly keys: number;
  readonly size: number;
  readonly connections: number;
  readonly seconds: number;
  readonly repetitions: number;
  readonly peer?: Peer;
}

export function addBatch(bench: Command): void {
  bench
    .command('batch')
    .description('many keys in a request against one: about three minutes')
    .option('--keys <count>', 'that are written before', whole(1, 100_000_000), 100_000)
    .option('--size <count>', 'keys in a batch', whole(1, 1000), 100)
    .option('--connections <count>', 'that send batches; single requests come over 64', whole(1, 4096), 8)
    .option('--seconds <seconds>', 'of each measurement', positive('--seconds'), 10)
    .option('--repetitions <count>', 'of each measurement', whole(1, 100), 3)
    .option('--peer <peer>', 'beside it, etcd=URL,...: --size may be as high as its --max-txn-ops', etcdPeer)
    .action(batch);
}

function etcdPeer(text: string): Peer {
  const peer = parsePeer(text);
  if (peer.store.name === 'etcd') return peer;
  throw new InvalidArgumentError('Batches are compared with those of etcd alone.');
}

const VALUE_BYTES = 100;
const SINGLE_CONNECTIONS = 64;
const LAST_WINS = 'bench-last';

async function batch(options: BatchOptions): Promise<void> {
  const { keys, size, connections, repetitions } = options;
  const where = await checkMachine();
  const runner = runnerOf({ ...options, warmup: 2, generator: 'sessions' }, (text) => liveLine(text));
  const peer = options.peer && (await peerTarget(options.peer));
  const single = await ownTarget({});
  const measured = await single.cluster.during(async () => {
    for (const target of peer ? [single, peer] : [single]) await filled(target, keys, VALUE_BYTES, runner.say);
    const of = (mix: typeof GET, format?: BatchFormat, target: Target = single, how = 'one by one') => {
      const store = format === undefined ? target.store : inBatches(target.store, format, size, keys);
      const ways = { read: wayOf(store.reads, 'one'), write: wayOf(store.writes, 'quorum') };
      const label = mix === GET ? ways.read.label : ways.write.label;
      const workload = `${label}, ${format === undefined ? how : `${size} in ${format}`}`;
      const load = { keys, value: VALUE_BYTES, connections: format === undefined ? SINGLE_CONNECTIONS : connections };
      const factor = format === undefined ? 1 : size;
      return { factor, measurement: measurement(load, { ...target, store }, 'main', mix, { ...ways, workload }) };
    };
    const properties = { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body: '{"conflict":"lww"}' };
    const changed = await fetch(`${single.cluster.urls[0]}/v1/buckets/${LAST_WINS}`, properties);
    if (!changed.ok) throw new Error(`the bucket ${LAST_WINS} cannot be set up: ${changed.status}`);
    const lastWins = { ...single, store: quorate(single.cluster.n, LAST_WINS) };
    const all = [
      ...[GET, PUT].flatMap((mix) => [of(mix), of(mix, 'JSON'), of(mix, 'MessagePack')]),
      of(PUT, undefined, lastWins, 'where the last write wins'),
      ...(peer ? [GET, PUT].flatMap((mix) => [of(mix, undefined, peer), of(mix, 'a transaction', peer)]) : []),
    ];
    const series = await runner.run(all.map((one) => one.measurement));
    return series.map((one, index) => ({ series: one, factor: all[index]?.factor ?? 1 }));
  });
  liveLine('');
  for (const { series } of measured) {
    const { target, workload, median } = series;
    if (failedOf(series) > 0) throw new Error(`${target}, ${workload}: failed with ${Object.keys(median.errors)}`);
  }
  const rows = measured.map(({ series, factor }) => rowOf(series, factor));
  const head = ['target', 'workload', 'connections', 'keys/s', 'p50 ms', 'p99 ms', 'server µs/key', 'client µs/key'];
  const setup = `${count(keys)} keys of ${VALUE_BYTES} bytes, medians of ${repetitions}`;
  const table = formatTable({ rows: [head, ...rows], words: 2 });
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${table}`);
}

function rowOf({ target, workload, connections, median }: Series, factor: number): readonly string[] {
  const { operationsPerS, p50Ms, p99Ms, serverCpuUs, clientCpuUs } = median;
  const serverCpu = serverCpuUs === undefined ? NOT_MEASURED : digits(serverCpuUs / factor);
  const figures = [digits(p50Ms), digits(p99Ms), serverCpu, digits(clientCpuUs / factor)];
  return [target, workload, count(connections), count(operationsPerS * factor), ...figures];
}
