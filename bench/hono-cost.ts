/**
 * What Hono would cost the routes of keys: `node dist/bench/hono-cost.js`. Servers take turns under the same load, and
 * each round gives one ratio of their processor times, which other work on the machine changes little.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import autocannon from 'autocannon';
import { median } from './statistics.ts';

const ROUNDS = 9;
const REQUESTS = 10_000;
const CONNECTIONS = 32;
const VALUE = 'x'.repeat(100);

const reply = async (child: ChildProcess): Promise<number> => (await once(child, 'message'))[0];

async function start(kind: string) {
  const child = fork(new URL('./hono-servers.js', import.meta.url), [kind]);
  return { child, port: await reply(child) };
}

/** The server's processor time for each request, in microseconds. */
async function costUs({ child, port }: Awaited<ReturnType<typeof start>>, method: 'GET' | 'PUT'): Promise<number> {
  const usedUs = (): Promise<number> => {
    child.send('time');
    return reply(child);
  };
  const beforeUs = await usedUs();
  const load = { url: `http://127.0.0.1:${port}/v1/kv/b/k`, amount: REQUESTS, connections: CONNECTIONS, sampleInt: 50 };
  const result = await autocannon({ ...load, method, ...(method === 'PUT' && { body: VALUE }) });
  if (result['2xx'] !== REQUESTS) throw new Error(`only ${result['2xx']} of ${REQUESTS} requests have succeeded`);
  return ((await usedUs()) - beforeUs) / REQUESTS;
}

const spread = (values: readonly number[]): string =>
  `${median(values).toFixed(2)} (${Math.min(...values).toFixed(2)} to ${Math.max(...values).toFixed(2)})`;

const servers = { node: await start('node'), hono: await start('hono'), quorate: await start('quorate') };
const KINDS = ['node', 'hono', 'quorate'] as const;
for (const method of ['PUT', 'GET'] as const) {
  const rounds: Record<(typeof KINDS)[number], number>[] = [];
  // The first two rounds warm up the compiler.
  for (let round = -2; round < ROUNDS; round++) {
    const costs = { node: 0, hono: 0, quorate: 0 };
    for (const kind of round % 2 === 0 ? KINDS : KINDS.toReversed()) costs[kind] = await costUs(servers[kind], method);
    if (round >= 0) rounds.push(costs);
  }
  const lines = [
    ...KINDS.map((kind) => `${kind}: ${spread(rounds.map((costs) => costs[kind]))} us`),
    `hono / node: ${spread(rounds.map(({ hono, node }) => hono / node))}`,
    `hono / quorate: ${spread(rounds.map(({ hono, quorate }) => hono / quorate))}`,
  ];
  process.stdout.write(lines.map((line) => `${method} ${line}\n`).join(''));
}
for (const { child } of Object.values(servers)) child.disconnect();
