import { connect } from 'node:net';
import type { Command } from 'commander';
import { messageOf } from '../src/contracts/errors.ts';
import { LocalCluster } from '../src/testing/local-cluster.ts';
import { checkMachine } from './cluster/machine.ts';
import { positive, whole } from './command/options.ts';
import { machineText } from './report/method.ts';
import { formatTable, liveLine } from './report/table.ts';
import { count, digits } from './report/units.ts';
import { median } from './statistics.ts';

interface RedisOptions {
  readonly peer?: string;
  readonly keys: number;
  readonly connections: number;
  readonly pipeline: number;
  readonly seconds: number;
  readonly repetitions: number;
}

const VALUE = 'x'.repeat(100);
/** Whoever takes longer has stopped answering. */
const ANSWER_MS = 30_000;

export function addRedis(bench: Command): void {
  bench
    .command('redis')
    .description('three nodes as Redis clients see them, one by one and in pipelines')
    .option('--peer <host:port>', 'beside them a Redis, whose writes wait for the replicas that it has')
    .option('--keys <count>', 'that are written before', whole(1, 10_000_000), 10_000)
    .option('--connections <count>', 'of the load generator', whole(1, 4096), 32)
    .option('--pipeline <count>', 'commands that are sent together', whole(2, 10_000), 16)
    .option('--seconds <seconds>', 'of each measurement', positive('--seconds'), 3)
    .option('--repetitions <count>', 'of each measurement, in turns', whole(1, 100), 3)
    .action(redis);
}

interface Target {
  readonly name: string;
  readonly addresses: readonly string[];
  /** Over HTTP, which has no `SET`, and is not asked in pipelines. */
  readonly isHttp?: boolean;
  /** Each pipeline of writes waits until so many replicas have them. */
  readonly replicas?: number;
}

type CommandName = 'SET' | 'GET';

const OWN = 'Quorate, 3 nodes';

async function redis(options: RedisOptions): Promise<void> {
  const { peer, repetitions, pipeline, connections, keys } = options;
  const where = await checkMachine();
  const peers = peer === undefined ? [] : [await peerAt(peer)];
  // A node that has just started is slow, and an error would end the measurement.
  const cluster = await LocalCluster.start({ settings: { timeouts: { request: '20s' } } });
  const own = { name: OWN, addresses: cluster.urls.map((url) => new URL(url).host) };
  const targets: readonly Target[] = [own, ...peers, { ...own, name: 'the same keys over HTTP', isHttp: true }];
  const rates = new Map<string, number[]>();
  await cluster.during(async () => {
    for (const target of [own, ...peers]) await fill(target, options);
    for (let round = 0; round < repetitions; round++)
      for (const command of ['SET', 'GET'] as const)
        for (const together of [1, pipeline])
          for (const target of targets) {
            if (target.isHttp && (command === 'SET' || together > 1)) continue;
            const name = `${target.name}\n${command}, ${together === 1 ? 'one by one' : `${together} together`}`;
            liveLine(`${round + 1} of ${repetitions}: ${name.replace('\n', ', ')}`);
            rates.set(name, [...(rates.get(name) ?? []), await rateOf(target, command, together, options)]);
          }
  });
  liveLine('');
  const rows = Array.from(rates, ([name, found]) => {
    const own = rates.get(name.replace(/^.*/, OWN)) ?? [];
    return [...name.split('\n'), count(median(found)), digits(median(own) / median(found))];
  });
  const setup = `${count(keys)} keys of ${VALUE.length} bytes, ${connections} connections, medians of ${repetitions}`;
  const head = ['target', 'commands', 'commands/s', 'Quorate to this'];
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${formatTable({ rows: [head, ...rows], words: 2 })}`);
}

/** The Redis at this address, with the replicas that it has now. */
export async function peerAt(address: string): Promise<Target> {
  const questions = [encoded('INFO', 'replication')];
  let info = '';
  await converse(
    address,
    () => questions.shift(),
    (received) => {
      const [line = '', length] = /^\$(\d+)\r\n/.exec(received) ?? [];
      if (length === undefined || received.length < line.length + Number(length) + 2) return false;
      info = received;
      return true;
    },
  );
  if (!/^role:master\r?$/m.test(info)) throw new Error(`--peer ${address}: expected a primary, not a replica`);
  const replicas = info.match(/^slave\d+:.*\bstate=online\b/gm)?.length ?? 0;
  return { name: replicas === 0 ? 'Redis, no replica' : `Redis, WAIT ${replicas}`, addresses: [address], replicas };
}

const encoded = (...args: readonly string[]): string =>
  `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;

/** Writes every key once, and some twice. */
export async function fill(target: Target, { pipeline, connections, keys }: RedisOptions): Promise<void> {
  let written = 0;
  await load(target, 'SET', pipeline, connections, { key: () => written++ % keys, isOver: () => written >= keys });
}

/** Commands a second. */
async function rateOf(
  target: Target,
  command: CommandName,
  together: number,
  { connections, seconds, keys }: RedisOptions,
): Promise<number> {
  const endMs = performance.now() + 1000 * seconds;
  const key = (): number => Math.floor(Math.random() * keys);
  return (
    (await load(target, command, together, connections, { key, isOver: () => performance.now() >= endMs })) / seconds
  );
}

interface Work {
  key(): number;
  isOver(): boolean;
}

/** How many commands were answered. */
async function load(
  { addresses, isHttp = false, replicas = 0 }: Target,
  command: CommandName,
  together: number,
  connections: number,
  { key, isOver }: Work,
): Promise<number> {
  let done = 0;
  const isWaiting = command === 'SET' && replicas > 0;
  const requestFor = (name: string): string => {
    if (isHttp) return `GET /v1/kv/redis/${name} HTTP/1.1\r\nHost: bench\r\n\r\n`;
    return command === 'SET' ? encoded(command, name, VALUE) : encoded(command, name);
  };
  const next = (): string => {
    let text = '';
    for (let i = 0; i < together; i++) text += requestFor(`bench:${key()}`);
    return isWaiting ? text + encoded('WAIT', `${replicas}`, `${ANSWER_MS / 2}`) : text;
  };
  // The length of all other answers is known, so that nothing has to be read.
  const bytes = together * (command === 'SET' ? '+OK\r\n'.length : encoded(VALUE).length - '*1\r\n'.length);
  const isWhole = (received: string): boolean => {
    if (isHttp) return isHttpAnswer(received);
    return isWaiting ? haveReplicas(received.slice(bytes), replicas) : received.length >= bytes;
  };
  const one = (address: string): Promise<void> => {
    let isFirst = true;
    const following = (): string | undefined => {
      if (!isFirst) done += together;
      if (!isFirst && isOver()) return undefined;
      isFirst = false;
      return next();
    };
    return converse(address, following, isWhole);
  };
  await Promise.all(Array.from({ length: connections }, (_, i) => one(addresses[i % addresses.length] ?? '')));
  return done;
}

/** Errors: what was answered instead of a value. */
function isHttpAnswer(received: string): boolean {
  const end = received.indexOf('\r\n\r\n');
  if (end < 0) return false;
  if (!received.startsWith('HTTP/1.1 200')) throw new Error(received.slice(0, received.indexOf('\r\n')));
  return received.length >= end + 4 + Number(/^content-length: *(\d+)/im.exec(received)?.[1]);
}

/** Whether `WAIT` is answered. Errors: too few replicas have the writes. */
function haveReplicas(answer: string, replicas: number): boolean {
  const found = /^:(\d+)\r\n/.exec(answer)?.[1];
  if (found !== undefined && Number(found) < replicas)
    throw new Error(`WAIT: ${found} of ${replicas} replicas have acknowledged the writes`);
  return found !== undefined;
}

/**
 * Sends what `next` returns, each time once `isWhole` has found the answer to the last one complete, until there is
 * nothing more. Errors: one that Redis answers, no answer in time, a lost connection, and those of `isWhole`.
 */
function converse(
  address: string,
  next: () => string | undefined,
  isWhole: (received: string) => boolean,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(`http://${address}`);
    const socket = connect({ host: hostname, port: Number(port), noDelay: true });
    const fail = (reason: string): void => {
      socket.destroy();
      reject(new Error(`${address}: ${reason}`));
    };
    const send = (): void => {
      const text = next();
      if (text !== undefined) return void socket.write(text);
      socket.destroy();
      resolve();
    };
    let received = '';
    socket.setTimeout(ANSWER_MS, () => fail(`no answer within ${ANSWER_MS / 1000} s`));
    socket.on('error', ({ message }) => fail(message));
    socket.on('close', () => fail('the connection was closed'));
    socket.on('data', (chunk: Buffer) => {
      received += chunk.toString('latin1');
      const failure = /^-.*/m.exec(received)?.[0];
      if (failure !== undefined) return fail(failure);
      try {
        if (!isWhole(received)) return;
      } catch (error) {
        return fail(messageOf(error));
      }
      received = '';
      send();
    });
    send();
  });
}
