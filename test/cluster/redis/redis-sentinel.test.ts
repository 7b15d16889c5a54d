/** Real libraries find another node when the one that they use is killed. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline/promises';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { encoded, TestClient } from '../../support/redis-server.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { besideItsPackages, MISSING, PYTHON } from './redis-packages.ts';

const CLIENTS = [
  ['ruby', 'redis_failover.rb', 'sentinel'],
  ['php', 'redis_failover.php', 'sentinel'],
  ['php', 'redis_failover.php', 'cluster'],
  [PYTHON, 'redis_failover.py', 'sentinel'],
  [process.execPath, 'redis-failover.mjs', 'ioredis'],
  [process.execPath, 'redis-failover.mjs', '@redis/client'],
] as const;
/** Enough for a cluster client to use every node. */
const KEYS = [...'abcdefgh'];

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

async function masterAt(id: string): Promise<string | undefined> {
  const client = new TestClient(cluster.httpPort(id));
  const reply = await client.ask('SENTINEL get-master-addr-by-name shop').finally(() => client.close());
  return cluster.ids.find((one) => reply.endsWith(`\n${cluster.httpPort(one)}\r\n`));
}

async function agreedMaster(): Promise<string> {
  let masters: readonly (string | undefined)[] = [];
  const named = async () => {
    masters = [...new Set(await Promise.all(cluster.ids.map(masterAt)))];
    return masters;
  };
  await expect.poll(named).toEqual([expect.any(String)]);
  return masters[0] ?? '';
}

/** Returns a function that increments all keys. That resolves with undefined if the library is not installed. */
function startClient([command, script, mode]: (typeof CLIENTS)[number], ports: readonly string[]) {
  const program = spawn(command, [besideItsPackages(script), mode, ...ports], { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => void program.kill());
  const ended = once(program, 'exit').catch(() => [MISSING]);
  const lines = createInterface({ input: program.stdout })[Symbol.asyncIterator]();
  program.stdin.on('error', () => {});
  return async (): Promise<readonly number[] | undefined> => {
    program.stdin.write(KEYS.map((key) => `${script}-${mode}-${key}\n`).join(''));
    const values = await Promise.all(KEYS.map(async () => Number((await lines.next()).value)));
    return values.some(Number.isNaN) && (await ended)[0] === MISSING ? undefined : values;
  };
}

it('clients in Ruby, PHP, Python and Node go on after the master is killed', async ({ skip }) => {
  const master = await agreedMaster();
  // The master is also the first node that the clients ask.
  const ports = [...new Set([master, ...cluster.ids])].map((id) => String(cluster.httpPort(id)));
  const clients = CLIENTS.map((client) => startClient(client, ports));
  const before = await Promise.all(clients.map((increment) => increment()));
  const missing = CLIENTS.filter((_, index) => before[index] === undefined);
  skip(missing.length > 0, `libraries are not installed for ${missing.join('; ')}`);
  await cluster.kill([master]);
  const after = await Promise.all(clients.map((increment) => increment()));
  await cluster.start([master]);
  for (const [index, client] of CLIENTS.entries()) {
    // An increment whose outcome was unknown is repeated, so a counter may grow by more than one.
    const grown = after[index]?.filter((value, key) => value > (before[index]?.[key] ?? Number.NaN));
    expect(grown, client.join(' ')).toHaveLength(KEYS.length);
  }
});

it.each(['SIGKILL', 'SIGTERM'] as const)('nodes publish the next master after %s', async (signal) => {
  const master = await agreedMaster();
  const others = cluster.ids.filter((id) => id !== master);
  const listeners = (signal === 'SIGTERM' ? cluster.ids : others).map((id) => new TestClient(cluster.httpPort(id)));
  onTestFinished(() => {
    for (const listener of listeners) listener.close();
  });
  for (const listener of listeners) {
    listener.socket.write(encoded('SUBSCRIBE +switch-master'));
    await listener.until(':1\r\n');
  }
  await cluster.kill([master], signal);
  for (const listener of listeners) {
    await listener.until(`shop 127.0.0.1 ${cluster.httpPort(master)} 127.0.0.1 `);
    expect(others.map((id) => String(cluster.httpPort(id)))).toContain(await listener.until('\r\n'));
  }
  await cluster.start([master]);
  for (const listener of listeners) listener.close();
  await expect.poll(agreedMaster).not.toBe(master);
});
