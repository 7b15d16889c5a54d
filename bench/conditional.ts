import type { Command } from 'commander';
import { checkMachine } from './cluster/machine.ts';
import { positive, whole } from './command/options.ts';
import { measurement } from './command/parts.ts';
import { runnerOf } from './command/runner.ts';
import { filled, ownTarget, peerTarget, type Target } from './command/target.ts';
import { CREATE, GET, type Mix, PUT, READ_MODIFY_WRITE } from './load/operations.ts';
import { machineText } from './report/method.ts';
import { formatTable, liveLine } from './report/table.ts';
import { count, digits, NOT_MEASURED } from './report/units.ts';
import { type Peer, parsePeer } from './stores/peer.ts';
import { quorate, refusing } from './stores/quorate.ts';
import { wayOf } from './stores/store.ts';

interface ConditionalOptions {
  readonly keys: number;
  readonly connections: number;
  readonly seconds: number;
  readonly repetitions: number;
  readonly peer: readonly Peer[];
}

export function addConditional(bench: Command): void {
  bench
    .command('conditional')
    .description('a bucket that refuses conflicts against an ordinary one: about three minutes')
    .option('--keys <count>', 'that are written before', whole(1, 100_000_000), 20_000)
    .option('--connections <count>', 'of the load generator', whole(1, 4096), 64)
    .option('--seconds <seconds>', 'of each measurement', positive('--seconds'), 5)
    .option('--repetitions <count>', 'of each measurement', whole(1, 100), 3)
    .option('--peer <peer>', 'beside it, such as etcd=URL,...; may be repeated', peers, [])
    .action(conditional);
}

const peers = (text: string, before: readonly Peer[]): readonly Peer[] => [...before, parsePeer(text)];

const VALUE_BYTES = 100;
const REFUSING = 'bench-refuse';

async function conditional(options: ConditionalOptions): Promise<void> {
  const { keys, connections, repetitions } = options;
  const where = await checkMachine();
  const runner = runnerOf({ ...options, warmup: 1, generator: 'sessions' }, (text) => liveLine(text));
  const others = await Promise.all(options.peer.map(peerTarget));
  const eventual = await ownTarget({});
  const { cluster } = eventual;
  const series = await cluster.during(async () => {
    const properties = {
      method: 'PUT',
      headers: { 'Content-Type': 'application/json' },
      body: '{"conflict":"refuse"}',
    };
    const changed = await fetch(`${cluster.urls[0]}/v1/buckets/${REFUSING}`, properties);
    if (!changed.ok) throw new Error(`the bucket ${REFUSING} cannot be set up: ${await changed.text()}`);
    const linearizable = { ...eventual, store: refusing(cluster.n, REFUSING) };
    const targets = [{ ...eventual, store: quorate(cluster.n) }, linearizable, ...others];
    for (const target of targets) await filled(target, keys, VALUE_BYTES, runner.say);
    const of = (target: Target, mix: Mix) => {
      const ways = { read: wayOf(target.store.reads, 'quorum'), write: wayOf(target.store.writes, 'quorum') };
      const workload = `${mix.name}${target === linearizable ? ', conflicts refused' : ''}`;
      return measurement({ keys, value: VALUE_BYTES, connections }, target, 'main', mix, { ...ways, workload });
    };
    return runner.run([PUT, CREATE, GET, READ_MODIFY_WRITE].flatMap((mix) => targets.map((target) => of(target, mix))));
  });
  liveLine('');
  const rows = series.map(({ target, workload, median }) => {
    const { operationsPerS, p50Ms, p99Ms, serverCpuUs, errors } = median;
    const cpu = serverCpuUs === undefined ? NOT_MEASURED : digits(serverCpuUs);
    const failed = Object.entries(errors).map(([what, times]) => `${what}: ${times}`);
    return [target, workload, count(operationsPerS), digits(p50Ms), digits(p99Ms), cpu, failed.join(', ') || '0'];
  });
  const head = ['target', 'workload', 'operations/s', 'p50 ms', 'p99 ms', 'server µs/op', 'errors'];
  const setup = `${count(keys)} keys of ${VALUE_BYTES} bytes, ${connections} connections, medians of ${repetitions}`;
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${formatTable({ rows: [head, ...rows], words: 2 })}`);
}
