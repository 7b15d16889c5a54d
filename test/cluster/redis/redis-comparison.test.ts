/** Differential test: generated scripts and transactions get the same replies as from a real Redis, and leave the same value. */
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startRedis } from '../../support/redis-server.ts';
import { Client, isInstalled, type RealRedis, SEED, startRealRedis } from '../support/real-redis.ts';
import { INSPECT, SCRIPTS, type Sent, TRANSACTIONS } from './redis-generators.ts';

const CONVERSATIONS = 300;

describe.skipIf(!isInstalled)('compared with Redis', () => {
  let redis: RealRedis;
  let quorate: Awaited<ReturnType<typeof startRedis>>;

  beforeAll(async () => {
    [redis, quorate] = await Promise.all([startRealRedis(), startRedis()]);
  });

  afterAll(() => Promise.all([redis.stop(), quorate.server.close()]));

  /** Returns the first reply that differs. */
  async function differenceIn(conversation: readonly Sent[], ours: readonly Client[], theirs: readonly Client[]) {
    const all: readonly Sent[] = [[1, ['DEL', 'k']], ...conversation, [1, INSPECT]];
    let difference: object | undefined;
    for (const [index, [connection, command]] of all.entries()) {
      const [actual, expected] = await Promise.all([ours, theirs].map((clients) => clients[connection]?.send(command)));
      if (actual !== expected && index > 0) difference ??= { sent: all.slice(0, index + 1), actual, expected };
    }
    return difference;
  }

  describe.each(['2', '3'])('in RESP%s', (version) => {
    it.each([
      ['scripts', SCRIPTS],
      ['transactions', TRANSACTIONS],
    ])('%s have the same results', async (_, conversations) => {
      const ours = [0, 1].map(() => new Client(quorate.port));
      const theirs = [0, 1].map(() => redis.connect());
      try {
        for (const client of [...ours, ...theirs]) await client.send(['HELLO', version]);
        const differences: object[] = [];
        for (const conversation of fc.sample(conversations, {
          seed: 10 * SEED + Number(version),
          numRuns: CONVERSATIONS,
        })) {
          const difference = await differenceIn(conversation, ours, theirs);
          if (difference !== undefined) differences.push(difference);
        }
        expect(differences.slice(0, 3)).toEqual([]);
      } finally {
        for (const client of [...ours, ...theirs]) client.close();
      }
    });
  });
});
