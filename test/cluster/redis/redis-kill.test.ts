/**
 * Commands of Redis clients while the node that they talk to is killed: what was acknowledged is neither lost nor done
 * twice.
 */
import { createClient } from '@redis/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { checkLinearizable, describeViolation } from '../../simulator/linearizability/check-linearizable.ts';
import { type Model, type Operation, partitionBy } from '../../simulator/linearizability/model.ts';
import { eventually } from '../../support/eventually.ts';
import { times } from '../../support/times.ts';
import { RealCluster } from '../support/real-cluster.ts';

const CLIENTS = 6;
const KEYS = 12;
const KILLS = times({ all: 3, long: 20 });
/** Before each kill, and while the node is down. */
const REPLIES_MIN = 500;

/** Between two values that are set: fewer increments follow one. */
const VALUES_APART = 10_000;

interface Input {
  readonly command: 'GET' | 'SET' | 'SETNX' | 'INCR';
  readonly key: string;
  /** Empty if the command has none. */
  readonly value: string;
}

/** The answer as a text. */
type Output = string | null;

/** One key as a Redis alone would keep it. */
const redisKey: Model<Output, Input, Output> = {
  initial: null,
  step: (state, { command, value }, output) => {
    const [answer, next] = done(command, state, value);
    return output === undefined || output === answer ? next : undefined;
  },
  partition: (history) => partitionBy(history, ({ input }) => input.key),
  // Keys are never deleted: once one is there, a value that nobody has seen explains nothing.
  canMatter: ({ command, value }, part) => {
    if (command === 'GET' || command === 'INCR') return command === 'INCR';
    const isSeen = (output: Output): boolean =>
      Number(output) >= Number(value) && Number(output) < Number(value) + VALUES_APART;
    const called = part.find(({ input, returned }) => returned === undefined && input.value === value)?.calledAt ?? 0;
    const wasThere = part.some(({ input, returned }) => {
      const isRead = input.command === 'GET' && returned?.output === null;
      return returned !== undefined && returned.at < called && !isRead;
    });
    return !wasThere || part.some(({ returned }) => returned !== undefined && isSeen(returned.output));
  },
  describe: ({ command, key, value }, output) => `${command} ${key} ${value} -> ${output}`,
};

function done(command: Input['command'], state: Output, value: string): readonly [answer: Output, next: Output] {
  switch (command) {
    case 'GET':
      return [state, state];
    case 'SET':
      return ['OK', value];
    case 'SETNX':
      return state === null ? ['1', value] : ['0', state];
    case 'INCR': {
      const sum = String(Number(state ?? 0) + 1);
      return [sum, sum];
    }
  }
}

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { request: '3s' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

/** A client that knows several addresses, and never sends a command twice. */
async function connected(bucket: string, first: number): Promise<ReturnType<typeof createClient>> {
  let next = first;
  return eventually(
    async () => {
      const port = cluster.httpPort(cluster.ids[next++ % cluster.ids.length] ?? 'n1');
      const socket = { reconnectStrategy: false, connectTimeout: 1000 } as const;
      const client = createClient({
        url: `redis://${bucket}:any@127.0.0.1:${port}`,
        disableOfflineQueue: true,
        socket,
      });
      client.on('error', () => {});
      try {
        await client.connect();
        return client as ReturnType<typeof createClient>;
      } catch {
        return undefined;
      }
    },
    { what: 'a node accepts a Redis client' },
  );
}

it('are linearizable through kill -9', { timeout: 600_000 }, async () => {
  const history: Operation<Input, Output>[] = [];
  const bucket = 'kill';
  let isOver = false;
  let lost = 0;

  async function work(process: number): Promise<void> {
    let client = await connected(bucket, process);
    for (let i = 0; !isOver; i++) {
      const command = (['INCR', 'GET', 'SETNX', 'INCR', 'SET'] as const)[(i + process) % 5] ?? 'GET';
      const value = command === 'GET' || command === 'INCR' ? '' : String((i * CLIENTS + process + 1) * VALUES_APART);
      const input = { command, key: `k${(i * 5 + process) % KEYS}`, value };
      const args = value === '' ? [] : [value];
      const calledAt = performance.now();
      try {
        const answer = await client.sendCommand([command, input.key, ...args]);
        const output = answer === null ? null : String(answer);
        history.push({ process, input, calledAt, returned: { at: performance.now(), output } });
      } catch (error) {
        const message = String((error as Error).message);
        // Nothing was done, says the answer.
        if (/^(?:TRYAGAIN|LOADING) /.test(message)) continue;
        history.push({ process, input, calledAt, returned: undefined });
        if (client.isReady) continue;
        lost++;
        client.destroy();
        client = await connected(bucket, process + i + 1);
      }
    }
    client.destroy();
  }

  const replies = (): number => history.filter(({ returned }) => returned !== undefined).length;
  async function serve(): Promise<void> {
    const wanted = replies() + REPLIES_MIN;
    await expect.poll(replies).toBeGreaterThanOrEqual(wanted);
  }

  const all = Promise.all(Array.from({ length: CLIENTS }, (_, process) => work(process)));
  for (let round = 0; round < KILLS; round++) {
    const id = cluster.ids[round % cluster.ids.length] ?? 'n1';
    await serve();
    await cluster.kill([id]);
    await serve();
    await cluster.start([id]);
  }
  isOver = true;
  await all;
  expect(lost).toBeGreaterThan(0);
  const verdict = checkLinearizable(redisKey, history);
  if (verdict.kind === 'violation') console.warn(describeViolation(redisKey, verdict));
  const blocked =
    verdict.kind === 'violation' ? redisKey.describe(verdict.blocked.input, verdict.blocked.returned?.output) : '';
  expect([verdict.kind, blocked]).toEqual(['linearizable', '']);
});
