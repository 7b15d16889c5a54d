/** Differential test: generated scripts and transactions get the same replies as from a real Redis, and leave the same value. */

import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { COMMAND_FLAGS } from '../../../src/server/redis/dispatch/command-flags.ts';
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

  it.each(['2', '3'])('COMMAND has the same arities, flags and keys in RESP%s', async (version) => {
    const [ours, theirs] = [new Client(quorate.port), redis.connect()];
    for (const client of [ours, theirs]) await client.send(['HELLO', version]);
    const isOld = /redis_version:(6|7\.0)/.test(await theirs.send(['INFO', 'server']));
    const described = async (client: Client, name: string) => {
      const reply = (await client.send(['COMMAND', 'INFO', name])).replaceAll('\r', '');
      const [, arity, flags, positions] = /\n:(-?\d+)\n[*~]\d+\n((?:\+\w+\n)*)((?::-?\d+\n){3})/.exec(reply) ?? [];
      // Subcommands are compared under their own names.
      const [own = ''] = name.includes('|') ? [reply] : reply.split('|');
      const specifications = own.match(
        /\nflags\n.*?\nfind_keys\n.*?\nspec\n.\d+(?:\n\$\d+\n(?!notes|flags)\w+\n:-?\d+)*/gs,
      );
      return positions && { name, arity, flags: [...(flags?.match(/\w+/g) ?? [])], positions, specifications };
    };
    let compared = 0;
    for (const [name, flags] of COMMAND_FLAGS) {
      const [actual, expected] = [await described(ours, name), await described(theirs, name)];
      if (!expected) continue;
      // Redis 7.2 has let blocking commands run in scripts, and given ZRANK an option.
      if (isOld && flags.includes('blocking')) expected.flags = [...flags];
      if (isOld && /^Z(REV)?RANK$/.test(name)) expected.arity = '-3';
      // Later releases differ in the flag `denyoom` of these.
      if (/^(HP?EXPIRE(AT)?|[PS]?SUBSCRIBE)$/.test(name)) expected.flags = [...flags];
      // Earlier releases say that it reads its destination, unlike SUNIONSTORE.
      if (name === 'SINTERSTORE') expected.specifications?.splice(0, 1, expected.specifications[0].replace('RW', 'OW'));
      expect(actual).toEqual(expected);
      if (expected.specifications !== null) compared++;
    }
    expect(compared).toBeGreaterThan(130);
    expect(await ours.send(['COMMAND', 'INFO', 'nosuch'])).toBe(await theirs.send(['COMMAND', 'INFO', 'nosuch']));
    for (const client of [ours, theirs]) client.close();
  });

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
