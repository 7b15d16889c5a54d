import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { NODE_DEFAULTS, nodeFlags } from '../../src/cli/start/node-flags.ts';
import { freePorts } from '../../src/testing/free-ports.ts';
import { compiledUrl } from '../../src/testing/server-process.ts';
import { until } from '../../src/testing/until.ts';
import type { Workspace } from '../../src/testing/workspace.ts';
import { requestText } from '../cluster/request.ts';

const HOST = '127.0.0.1';
/** A start may read the whole folder. */
const READY_WITHIN_MS = 4 * 3_600_000;
const STOPPED_WITHIN_MS = 120_000;
const OUTPUT_CHARS_MAX = 4096;
const START = ['start', '--config', 'cluster.yaml', '--node', 'n1'];

/** Configures a single node in the folder, and returns its address. */
export async function configureNode(folder: string): Promise<string> {
  const [http, rpc] = await freePorts(2);
  const nodes = [{ id: 'n1', host: HOST, bind: HOST, http, rpc, data: 'n1' }];
  writeFileSync(join(folder, 'cluster.yaml'), JSON.stringify({ cluster: 'local', nodes, replication: { n: 1 } }));
  return `http://${HOST}:${http}`;
}

export interface Server {
  readonly address: string;
  readonly pid: number;
  readonly folder: string;
  readonly readyS: number;
}

/** Starts the node, does the work, and ends the node with the signal. Rejects if it has ended by itself. */
export async function withServer<T>(
  address: string,
  workspace: Workspace,
  signal: 'SIGKILL' | 'SIGTERM',
  work: (server: Server) => Promise<T>,
): Promise<T> {
  const { folder } = workspace;
  const args = [...nodeFlags(process), fileURLToPath(compiledUrl('src/main.js')), ...START];
  // These variables would override the configuration.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('QUORATE_')));
  const startMs = performance.now();
  const child = spawn(process.execPath, args, { cwd: folder, env: { ...NODE_DEFAULTS, ...env } });
  let output = '';
  const keep = (text: unknown): void => {
    output = `${output}${text}`.slice(-OUTPUT_CHARS_MAX);
  };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', keep);
  const ended = new Promise((resolve) => child.on('error', keep).once('close', resolve));
  const { pid } = child;
  if (pid === undefined) throw new Error('cannot start the node');
  workspace.track([pid]);
  child.once('exit', () => workspace.track([]));
  const expectRunning = (): void => {
    const end = child.signalCode ?? child.exitCode;
    if (end !== null) throw new Error(`the node has ended with ${end}:\n${output}`);
  };
  const isReady = async (): Promise<boolean> => {
    expectRunning();
    return (await Promise.allSettled([requestText(`${address}/readyz`)]))[0].status === 'fulfilled';
  };
  try {
    await until(isReady, READY_WITHIN_MS, 'the node is ready');
    return await work({ address, pid, folder, readyS: (performance.now() - startMs) / 1000 }).finally(expectRunning);
  } finally {
    child.kill(signal);
    setTimeout(() => child.kill('SIGKILL'), STOPPED_WITHIN_MS).unref();
    await ended;
  }
}
