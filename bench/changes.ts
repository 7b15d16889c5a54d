/** How late the events of a feed are, and what its readers cost those who write. */
import { get, type IncomingMessage } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import { QuorateClient } from '../src/client/quorate-client.ts';
import { checkMachine } from './cluster/machine.ts';
import { ProcessMeter } from './cluster/process-meter.ts';
import { positive, whole } from './command/options.ts';
import { orderOf } from './command/runner.ts';
import { filled, ownTarget, type Target } from './command/target.ts';
import { inWorker } from './overload.ts';
import { machineText } from './report/method.ts';
import { formatTable, liveLine } from './report/table.ts';
import { count, digits, NOT_MEASURED } from './report/units.ts';
import { median, quantile } from './statistics.ts';
import { BUCKET } from './stores/quorate.ts';

interface ChangesOptions {
  readonly keys: number;
  readonly connections: number;
  readonly value: number;
  readonly seconds: number;
  readonly repetitions: number;
}

export function addChanges(bench: Command): void {
  bench
    .command('changes')
    .description('feeds of changes: their delay, and what they cost writers; about three minutes')
    .option('--keys <count>', 'that are written before', whole(1, 100_000_000), 10_000)
    .option('--connections <count>', 'of the writers', whole(1, 4096), 64)
    .option('--value <bytes>', 'of a value', whole(0, 1_048_576), 100)
    .option('--seconds <seconds>', 'of each measurement', positive('--seconds'), 5)
    .option('--repetitions <count>', 'of each measurement', whole(1, 100), 5)
    .action(changes);
}

/** Readers of the bucket at once. */
const READERS = [0, 1, 100];
/** Between two writes whose events are timed. */
const PROBE_EVERY_MS = 20;
/** So many keys take turns: a state that is replaced soon may never be sent. */
const PROBE_KEYS = 1000;
const LATE_MS_MAX = 5000;

/** One turn with this number of readers. */
interface Turn {
  readonly writesPerS: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly serverCpuUs: number;
  /** From the moment a write was sent to its event, without other writes and beside them. */
  readonly calmMs: readonly number[];
  readonly busyMs: readonly number[];
}

async function changes(options: ChangesOptions): Promise<void> {
  const { keys, value, connections, repetitions } = options;
  const where = await checkMachine();
  const target = await ownTarget({});
  const turns = READERS.map((): Turn[] => []);
  await target.cluster.during(async () => {
    await filled(target, keys, value, liveLine);
    for (let round = 0; round < repetitions; round++)
      for (const place of orderOf(READERS.length, round)) {
        const readers = READERS[place] ?? 0;
        liveLine(`${readers} readers, round ${round + 1} of ${repetitions}`);
        turns[place]?.push(await turn(target, readers, options));
      }
  });
  liveLine('');
  const rows = READERS.map((readers, place) => rowOf(readers, turns[place] ?? [], turns[0] ?? []));
  const head = [
    ...['readers', 'writes/s', 'of those without readers', 'write p50 ms', 'p99 ms', 'server µs/write'],
    ...['event p50 ms', 'p99 ms', 'event beside the writes p50 ms', 'p99 ms'],
  ];
  const setup = `3 nodes, n=3, PUT w=2 of ${value} bytes, ${connections} connections, medians of ${repetitions} rounds`;
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${formatTable({ rows: [head, ...rows] })}`);
}

async function turn(target: Target, readers: number, options: ChangesOptions): Promise<Turn> {
  const { keys, connections, value: valueBytes, seconds } = options;
  const addresses = target.addresses();
  const others = Array.from({ length: Math.max(0, readers - 1) }, (_, i) => reader(addresses, i));
  const open = await Promise.all(others);
  const controller = new AbortController();
  const probes = readers === 0 ? undefined : new Probes(addresses, controller.signal);
  try {
    await probes?.begun;
    const calmMs = (await probes?.run(pause(seconds * 1000))) ?? [];
    const meter = new ProcessMeter(target.pids());
    const load = inWorker({ addresses, keys, valueBytes, connections, seconds, loop: { kind: 'closed' } });
    const busyMs = (await probes?.run(load)) ?? [];
    const { operationsPerS, p50Ms, p99Ms } = await load;
    const cpuUs = meter.used()?.cpuUs ?? Number.NaN;
    const serverCpuUs = cpuUs / (operationsPerS * seconds);
    return { writesPerS: operationsPerS, p50Ms, p99Ms, serverCpuUs, calmMs, busyMs };
  } finally {
    controller.abort();
    for (const one of open) one.destroy();
  }
}

/** Takes what comes, and does nothing with it: what is to be measured is the work of the nodes. */
function reader(addresses: readonly string[], number: number): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const url = `${addresses[number % addresses.length]}/v1/changes/${BUCKET}`;
    get(url, { agent: false }, (incoming) => {
      incoming.on('error', () => {}).resume();
      if (incoming.statusCode === 200) resolve(incoming);
      else reject(new Error(`no feed: status ${incoming.statusCode}`));
    }).on('error', reject);
  });
}

/** Writes at a low rate, and one reader that notes when the event of each comes. */
class Probes {
  readonly begun: Promise<void>;
  private readonly client: QuorateClient;
  private delaysMs: number[] = [];
  private written = 0;
  private left = 0;

  constructor(addresses: readonly string[], signal: AbortSignal) {
    this.client = new QuorateClient(addresses);
    this.begun = new Promise((resolve, reject) => {
      this.follow(signal, resolve).catch(reject);
    });
  }

  private async follow(signal: AbortSignal, begun: () => void): Promise<void> {
    for await (const event of this.client.changes(BUCKET, { signal })) {
      begun();
      if (event.kind !== 'change' || !event.key.startsWith('probe-')) continue;
      this.delaysMs.push(performance.now() - Number(event.siblings[0]?.text()));
      this.left--;
    }
  }

  /** The delays of all that is written until `work` is done. */
  async run(work: Promise<unknown>): Promise<readonly number[]> {
    this.delaysMs = [];
    let isOver = false;
    const end = (): void => {
      isOver = true;
    };
    work.then(end, end);
    while (!isOver) {
      this.left++;
      const write = this.client.put(BUCKET, `probe-${this.written++ % PROBE_KEYS}`, String(performance.now()));
      await Promise.all([write, pause(PROBE_EVERY_MS)]);
    }
    for (let waitedMs = 0; this.left > 0 && waitedMs < LATE_MS_MAX; waitedMs += PROBE_EVERY_MS)
      await pause(PROBE_EVERY_MS);
    return this.delaysMs;
  }
}

function rowOf(readers: number, turns: readonly Turn[], without: readonly Turn[]): readonly string[] {
  const middle = (figure: (turn: Turn, round: number) => number): number => median(turns.map(figure));
  // Of the same round: the machine is not equally fast in all of them.
  const share = middle(({ writesPerS }, round) => writesPerS / (without[round]?.writesPerS ?? Number.NaN));
  const delay = (ofTurn: (turn: Turn) => readonly number[], part: number): string =>
    readers === 0 ? NOT_MEASURED : digits(middle((one) => quantile(ofTurn(one), part)));
  return [
    ...[String(readers), count(middle(({ writesPerS }) => writesPerS)), `${count(share * 100)} %`],
    ...[digits(middle(({ p50Ms }) => p50Ms)), digits(middle(({ p99Ms }) => p99Ms))],
    digits(middle(({ serverCpuUs }) => serverCpuUs)),
    ...[delay(({ calmMs }) => calmMs, 0.5), delay(({ calmMs }) => calmMs, 0.99)],
    ...[delay(({ busyMs }) => busyMs, 0.5), delay(({ busyMs }) => busyMs, 0.99)],
  ];
}
