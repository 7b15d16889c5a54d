import type { Update } from '../../src/core/key-change.ts';
import { COMMANDS_ON_KEYS } from '../../src/server/redis/commands/single-key.ts';
import { updateOf } from '../../src/server/redis/keys/update.ts';

/** Its arguments, without the key. */
export type RedisCommand = readonly [name: string, ...args: string[]];

export const VALUE_BYTES_MAX = 4 * 1024 * 1024;

/** What the Redis server sends for a transaction on one key. */
export function redisUpdate(commands: readonly RedisCommand[]): Update {
  const steps = commands.map(([name, ...args]) => {
    const command = COMMANDS_ON_KEYS.get(name);
    if (command === undefined) throw new Error(`there is no ${name}`);
    return { name, command, args };
  });
  return updateOf(steps, { version: 2, seed: 0 }, VALUE_BYTES_MAX);
}
