/**
 * The rows of the command table that name keys. They are apart from `./command-table.ts` because scripts call them
 * too, at the coordinator of their key, where there is no connection.
 */

import { type BlockingCallOf, blockingMove, blockingMultiPop, blockingPop } from '../commands/blocking-call.ts';
import { ANY_NUMBER as ANY, type KeyCommand } from '../commands/command.ts';
import { WrongArity } from '../commands/command-error.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import * as plans from '../keys/key-plan.ts';
import * as combinations from '../procedures/combinations.ts';
import { copyKey, moveMember, renameIfMissing, renameKey } from '../procedures/moves.ts';
import type { ProcedureOf } from '../procedures/procedure.ts';

/** The least and the greatest number of arguments after the name. */
export type Arity = readonly [min: number, max: number];

/**
 * Where the keys are, as `COMMAND` reports it. The first argument is 1, the last is -1, and 0 means none. `countAt` is
 * the position of a number that says how many more keys follow it.
 */
export type KeyPositions = readonly [first: number, last: number, step: number, countAt?: number];

/** A command runs in the first of these ways that applies: as a procedure, blocking, or by its plan. */
export interface KeyRow {
  readonly arity: Arity;
  readonly keys: KeyPositions;
  readonly procedure?: ProcedureOf;
  readonly blocking?: BlockingCallOf;
  /** Transactions and scripts can run only this. */
  readonly plan?: plans.Planner;
}

const FIRST: KeyPositions = [1, 1, 1];
const TWO: KeyPositions = [1, 2, 1];
const ALL: KeyPositions = [1, -1, 1];
const ALL_BUT_LAST: KeyPositions = [1, -2, 1];
const COUNTED: KeyPositions = [0, 0, 0, 1];
const FIRST_AND_COUNTED: KeyPositions = [1, 1, 1, 2];
export const COUNTED_AT_SECOND: KeyPositions = [0, 0, 0, 2];

type Ways = Pick<KeyRow, 'procedure' | 'blocking' | 'plan'>;

const row = (arity: Arity, keys: KeyPositions, ways: Ways): KeyRow => ({ arity, keys, ...ways });

function blocks(blocking: BlockingCallOf): Ways {
  return { blocking, plan: (args, name) => plans.withoutBlocking(blocking(args, name), name) };
}

function keyFirst(name: string): KeyRow {
  const command = COMMANDS_ON_KEYS.get(name) as KeyCommand;
  const plan: plans.Planner = (args) => ({ steps: [{ key: args[0] ?? '', name, command, args: args.slice(1) }] });
  return row([command.minArgs + 1, command.maxArgs + 1], FIRST, { plan });
}

/** `RPOPLPUSH` is an older name of `LMOVE` with these sides. */
const rightToLeft = (args: readonly string[]): readonly string[] => args.toSpliced(2, 0, 'RIGHT', 'LEFT');
const popMany = (name: 'LMPOP' | 'ZMPOP'): Ways => blocks((args) => blockingMultiPop(name, args));
const popAndPush = blocks((args, name) => blockingMove(rightToLeft(args), name));

export const KEY_ROWS: Readonly<Record<string, KeyRow>> = {
  // A single-key command has the form `NAME KEY ARGUMENT...`, unless a later row replaces it.
  ...Object.fromEntries(Array.from(COMMANDS_ON_KEYS.keys(), (name) => [name, keyFirst(name)])),
  DEL: row([1, ANY], ALL, { plan: plans.deleteEach }),
  UNLINK: row([1, ANY], ALL, { plan: plans.deleteEach }),
  EXISTS: row([1, ANY], ALL, { plan: plans.countEach }),
  TOUCH: row([1, ANY], ALL, { plan: plans.countEach }),
  BLPOP: row([2, ANY], ALL_BUT_LAST, blocks(blockingPop)),
  BRPOP: row([2, ANY], ALL_BUT_LAST, blocks(blockingPop)),
  BZPOPMIN: row([2, ANY], ALL_BUT_LAST, blocks(blockingPop)),
  BZPOPMAX: row([2, ANY], ALL_BUT_LAST, blocks(blockingPop)),
  LMPOP: row([3, ANY], COUNTED, { plan: plans.multiPop }),
  ZMPOP: row([3, ANY], COUNTED, { plan: plans.multiPop }),
  LMOVE: row([4, 4], TWO, { plan: plans.moveInList }),
  SORT: { ...keyFirst('SORT'), procedure: combinations.storeSorted },
  MGET: row([1, ANY], ALL, { plan: plans.getEach }),
  SINTER: row([1, ANY], ALL, { plan: plans.intersectSets, procedure: combinations.returnSet('INTER') }),
  SUNION: row([1, ANY], ALL, { plan: plans.uniteSets }),
  SDIFF: row([1, ANY], ALL, { plan: plans.subtractSets, procedure: combinations.returnSet('DIFF') }),
  // It needs a connection, so the command table adds its handler.
  WATCH: row([1, ANY], ALL, {}),
  SINTERSTORE: row([2, ANY], ALL, { procedure: combinations.storeSets('INTER') }),
  SUNIONSTORE: row([2, ANY], ALL, { procedure: combinations.storeSets('UNION') }),
  SDIFFSTORE: row([2, ANY], ALL, { procedure: combinations.storeSets('DIFF') }),
  RPOPLPUSH: row([2, 2], TWO, { plan: (args, name) => plans.moveInList(rightToLeft(args), name) }),
  BLMOVE: row([5, 5], TWO, blocks(blockingMove)),
  BRPOPLPUSH: row([3, 3], TWO, popAndPush),
  RENAME: row([2, 2], TWO, { procedure: renameKey }),
  RENAMENX: row([2, 2], TWO, { procedure: renameIfMissing }),
  COPY: row([2, ANY], TWO, { procedure: copyKey }),
  SMOVE: row([3, 3], TWO, { procedure: moveMember }),
  ZRANGESTORE: row([4, ANY], TWO, { procedure: combinations.storeRange }),
  MSET: row([2, ANY], [1, -1, 2], { plan: plans.setEach }),
  MSETNX: row([2, ANY], [1, -1, 2], { plan: plans.setIfAllMissing }),
  OBJECT: row([1, ANY], [2, 2, 1], { plan: plans.withSubcommand }),
  MEMORY: row([1, ANY], [2, 2, 1], { plan: plans.withSubcommand }),
  BITOP: row([3, ANY], [2, -1, 1], { procedure: combinations.storeBits }),
  SINTERCARD: row([2, ANY], COUNTED, { procedure: combinations.countCommon('set') }),
  ZINTERCARD: row([2, ANY], COUNTED, { procedure: combinations.countCommon('zset') }),
  ZINTER: row([2, ANY], COUNTED, { procedure: combinations.returnScores('INTER') }),
  ZUNION: row([2, ANY], COUNTED, { procedure: combinations.returnScores('UNION') }),
  ZDIFF: row([2, ANY], COUNTED, { procedure: combinations.returnScores('DIFF') }),
  BLMPOP: row([4, ANY], COUNTED_AT_SECOND, popMany('LMPOP')),
  BZMPOP: row([4, ANY], COUNTED_AT_SECOND, popMany('ZMPOP')),
  ZINTERSTORE: row([3, ANY], FIRST_AND_COUNTED, { procedure: combinations.storeScores('INTER') }),
  ZUNIONSTORE: row([3, ANY], FIRST_AND_COUNTED, { procedure: combinations.storeScores('UNION') }),
  ZDIFFSTORE: row([3, ANY], FIRST_AND_COUNTED, { procedure: combinations.storeScores('DIFF') }),
};

/** The most keys that a command with these arguments names. */
export function keyCountOf([first, last, step, countAt]: KeyPositions, args: readonly string[]): number {
  const placed = first === 0 ? 0 : Math.ceil(((last < 0 ? args.length + 1 + last : last) - first + 1) / step);
  return Math.min(args.length, placed + (countAt === undefined ? 0 : Number(args[countAt - 1]) || 0));
}

/** Undefined if the command has fewer keys. */
export function keyAt(positions: KeyPositions, args: readonly string[], index: number): string | undefined {
  if (index >= keyCountOf(positions, args)) return undefined;
  const [first, last, step, countAt = 0] = positions;
  const placed = keyCountOf([first, last, step], args);
  return args[index < placed ? first - 1 + index * step : countAt + index - placed];
}

export function checkArity(name: string, arity: Arity, args: readonly string[]): void {
  if (args.length < arity[0] || args.length > arity[1]) throw new WrongArity(name);
}

/** `name` is in upper case. Undefined if the command cannot be planned as steps. Errors: CommandError. */
export function planOf(name: string, args: readonly string[]): plans.KeyPlan | undefined {
  const row = KEY_ROWS[name];
  if (row?.plan === undefined) return undefined;
  checkArity(name, row.arity, args);
  return row.plan(args, name);
}
