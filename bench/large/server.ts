import { execFileSync, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { NODE_DEFAULTS, nodeFlags } from '../../src/cli/start/node-flags.ts';
import { freePorts } from '../../src/testing/free-ports.ts';
import { until } from '../../src/testing/until.ts';
import type { Workspace } from '../../src/testing/workspace.ts';
import { requestText } from '../cluster/request.ts';
import { quorate } from '../stores/quorate.ts';
import { answerTo, redis, redisUrl } from '../stores/redis.ts';
import type { Store } from '../stores/store.ts';

/** A store in one process, which keeps its data in its working directory, and flushes before it acknowledges. */
export interface Program {
  readonly name: string;
  readonly store: Store;
  readonly address: string;
  readonly command: readonly [string, ...string[]];
  /** Rejects until the store is ready. */
  probe(): Promise<unknown>;
}

const HOST = '127.0.0.1';
/** A start may read the whole folder. */
const READY_WITHIN_MS = 4 * 3_600_000;
const STOPPED_WITHIN_MS = 120_000;
const OUTPUT_CHARS_MAX = 4096;
const KVROCKS_SETTINGS = {
  'rocksdb.write_options.sync': 'yes',
  // The load repeats a few random values, so compression could make the folder fit into memory.
  'rocksdb.compression': 'no',
  // Logs that are archived for replicas would take disk space and page cache.
  'rocksdb.wal_ttl_seconds': 0,
  'rocksdb.wal_size_limit_mb': 0,
};

/** Configures a single node. Returns a function that gives its program in an installed package or a built clone. */
export async function quorateIn(folder: string): Promise<(root: string) => Program> {
  const [http, rpc] = await freePorts(2);
  const nodes = [{ id: 'n1', host: HOST, bind: HOST, http, rpc, data: 'n1' }];
  writeFileSync(join(folder, 'cluster.yaml'), JSON.stringify({ cluster: 'local', nodes, replication: { n: 1 } }));
  const address = `http://${HOST}:${http}`;
  return (root) => {
    const main = resolve(root, 'dist/src/main.js');
    return {
      name: `Quorate ${versionOf(process.execPath, main)}`,
      store: quorate(1),
      address,
      command: [process.execPath, ...nodeFlags(process), main, 'start', '--config', 'cluster.yaml', '--node', 'n1'],
      probe: () => requestText(`${address}/readyz`),
    };
  };
}

export async function kvrocks(program: string): Promise<Program> {
  const [port] = await freePorts(1);
  const address = redisUrl(HOST, `${port}`);
  const settings = { bind: HOST, port, dir: '.', ...KVROCKS_SETTINGS };
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`]);
  return {
    name: `Kvrocks ${versionOf(program)}`,
    store: redis(1),
    address,
    command: [program.includes('/') ? resolve(program) : program, ...args],
    probe: () => answerTo(address, ['GET', 'ready']),
  };
}

function versionOf(program: string, ...args: readonly string[]): string {
  try {
    const text = execFileSync(program, [...args, '--version'], { encoding: 'utf8', stdio: 'pipe', timeout: 60_000 });
    return /\d+\.\d+\S*/.exec(text)?.[0] ?? 'of unknown version';
  } catch (cause) {
    throw new Error(`cannot run ${args[0] ?? program} --version`, { cause });
  }
}

export interface Server extends Program {
  readonly pid: number;
  readonly folder: string;
  readonly readyS: number;
}

/** Starts the program, does the work, and ends the program with the signal. Rejects if it has ended by itself. */
export async function withServer<T>(
  program: Program,
  workspace: Workspace,
  signal: 'SIGKILL' | 'SIGTERM',
  work: (server: Server) => Promise<T>,
): Promise<T> {
  const [[file, ...args], { folder }] = [program.command, workspace];
  // These variables would override the configuration.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('QUORATE_')));
  const startMs = performance.now();
  const child = spawn(file, args, { cwd: folder, env: { ...NODE_DEFAULTS, ...env } });
  let output = '';
  const keep = (text: unknown): void => {
    output = `${output}${text}`.slice(-OUTPUT_CHARS_MAX);
  };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', keep);
  const ended = new Promise((resolve) => child.on('error', keep).once('close', resolve));
  const { pid } = child;
  if (pid === undefined) throw new Error(`cannot start ${file}`);
  workspace.track([pid]);
  child.once('exit', () => workspace.track([]));
  const expectRunning = (): void => {
    const end = child.signalCode ?? child.exitCode;
    if (end !== null) throw new Error(`${program.name} has ended with ${end}:\n${output}`);
  };
  const isReady = async (): Promise<boolean> => {
    expectRunning();
    return (await Promise.allSettled([program.probe()]))[0].status === 'fulfilled';
  };
  try {
    await until(isReady, READY_WITHIN_MS, `${program.name} is ready`);
    return await work({ ...program, pid, folder, readyS: (performance.now() - startMs) / 1000 }).finally(expectRunning);
  } finally {
    child.kill(signal);
    setTimeout(() => child.kill('SIGKILL'), STOPPED_WITHIN_MS).unref();
    await ended;
  }
}
