import { expect, it } from 'vitest';
import { COMMANDS_ON_KEYS } from '../../../../src/server/redis/commands/single-key.ts';
import { COMMAND_FLAGS } from '../../../../src/server/redis/dispatch/command-flags.ts';
import { COMMANDS } from '../../../../src/server/redis/dispatch/command-table.ts';
import { KEY_ROWS } from '../../../../src/server/redis/dispatch/key-rows.ts';
import { drawPlan } from '../../planning/draw-plan.ts';
import { drawFeatures } from '../../planning/swarm.ts';

const NOT_DRAWN = {
  'they only read':
    'MGET SINTER SUNION SDIFF SINTERCARD ZINTER ZUNION ZDIFF ZINTERCARD OBJECT MEMORY EVAL_RO EVALSHA_RO',
  'every operation of the kind `watched` sends it': 'WATCH',
};

/** A command on keys counts as a write unless its table says that it is none. */
function possibleWrites(): readonly string[] {
  return [...COMMANDS].flatMap(([name, { keys }]) => {
    const isRead = COMMANDS_ON_KEYS.get(name)?.isWrite === false && KEY_ROWS[name]?.procedure === undefined;
    return COMMAND_FLAGS.get(name)?.includes('write') || (keys !== undefined && !isRead) ? name : [];
  });
}

it('draws every Redis command that may write in ordinary seeds, or says why not', () => {
  const seeds = [...Array(200).keys()].filter((seed) => drawFeatures(seed).has('redis'));
  const operations = seeds.flatMap((seed) => drawPlan(seed).redisOperations ?? []);
  const drawn = new Set(operations.flatMap(({ commands }) => commands.map(([name]) => name)));
  const missing = new Set(possibleWrites().filter((name) => !drawn.has(name)));
  expect(missing).toEqual(new Set(Object.values(NOT_DRAWN).flatMap((names) => names.split(' '))));
  expect(operations.some(({ kind }) => kind === 'watched')).toBe(true);
});
