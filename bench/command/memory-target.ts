import { freePorts } from '../../src/testing/free-ports.ts';
import { startServer } from '../../src/testing/server-process.ts';
import { quorate } from '../stores/quorate.ts';
import type { Target } from './target.ts';

const READY_WITHIN_MS = 60_000;
const INFO = { name: 'HTTP from memory', store: 'memory', version: '', isOwn: true, durability: 'none' };

/** Shows what the HTTP server and the load generator allow at most, with a store that does nothing. */
export const memoryTarget = async (port?: number): Promise<Target> =>
  serverTarget('memory', port === undefined ? await freePorts(1) : [port]);

/** A process for each port that answers without a cluster, see server.ts. They end with this process at the latest. */
export async function serverTarget(what: 'sockets' | 'http' | 'memory', ports: readonly number[]): Promise<Target> {
  const servers = ports.map((port) => startServer('bench/server.js', [what, `${port}`]));
  const stop = async (): Promise<void> => void (await Promise.all(servers.map((server) => server.end('SIGTERM'))));
  try {
    await Promise.all(servers.map((server) => server.serves(READY_WITHIN_MS)));
    const addresses = ports.map((port) => `http://127.0.0.1:${port}`);
    const info = { ...INFO, nodes: ports.length };
    return { info, store: quorate(1), addresses: () => addresses, pids: () => servers.map(({ pid }) => pid), stop };
  } catch (error) {
    await stop();
    throw error;
  }
}
