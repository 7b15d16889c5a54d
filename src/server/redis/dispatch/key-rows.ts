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
  /** Only for the reply of `COMMAND`. Permissions follow from the steps or the procedure. */
  readonly access?: 'write' | 'readonly';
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

const reads = (arity: Arity, keys: KeyPositions, ways: Ways): KeyRow => ({ arity, keys, access: 'readonly', ...ways });
const writes = (arity: Arity, keys: KeyPositions, ways: Ways): KeyRow => ({ arity, keys, access: 'write', ...ways });

function blocks(blocking: BlockingCallOf): Ways {
  return { blocking, plan: (args, name) => plans.withoutBlocking(blocking(args, name), name) };
}

function keyFirst(name: string): KeyRow {
  const command = COMMANDS_ON_KEYS.get(name) as KeyCommand;
  const plan: plans.Planner = (args) => ({ steps: [{ key: args[0] ?? '', name, command, args: args.slice(1) }] });
  return (command.isWrite ? writes : reads)([command.minArgs + 1, command.maxArgs + 1], FIRST, { plan });
}

/** `RPOPLPUSH` is an older name of `LMOVE` with these sides. */
const rightToLeft = (args: readonly string[]): readonly string[] => args.toSpliced(2, 0, 'RIGHT', 'LEFT');
const popMany = (name: 'LMPOP' | 'ZMPOP'): Ways => blocks((args) => blockingMultiPop(name, args));
const popAndPush = blocks((args, name) => blockingMove(rightToLeft(args), name));

export const KEY_ROWS: Readonly<Record<string, KeyRow>> = {
  // A single-key command has the form `NAME KEY ARGUMENT...`, unless a later row replaces it.
  ...Object.fromEntries(Array.from(COMMANDS_ON_KEYS.keys(), (name) => [name, keyFirst(name)])),
  DEL: writes([1, ANY], ALL, { plan: plans.deleteEach }),
  UNLINK: writes([1, ANY], ALL, { plan: plans.deleteEach }),
  EXISTS: reads([1, ANY], ALL, { plan: plans.countEach }),
  TOUCH: reads([1, ANY], ALL, { plan: plans.countEach }),
  BLPOP: writes([2, ANY], ALL_BUT_LAST, blocks(blockingPop)),
  BRPOP: writes([2, ANY], ALL_BUT_LAST, blocks(blockingPop)),
  BZPOPMIN: writes([2, ANY], ALL_BUT_LAST, blocks(blockingPop)),
  BZPOPMAX: writes([2, ANY], ALL_BUT_LAST, blocks(blockingPop)),
  LMPOP: writes([1, ANY], COUNTED, { plan: plans.multiPop }),
  ZMPOP: writes([1, ANY], COUNTED, { plan: plans.multiPop }),
  LMOVE: writes([2, ANY], TWO, { plan: plans.moveInList }),
  SORT: { ...keyFirst('SORT'), procedure: combinations.storeSorted },
  MGET: reads([1, ANY], ALL, { plan: plans.getEach }),
  SINTER: reads([1, ANY], ALL, { plan: plans.intersectSets, procedure: combinations.returnSet('INTER') }),
  SUNION: reads([1, ANY], ALL, { plan: plans.uniteSets }),
  SDIFF: reads([1, ANY], ALL, { plan: plans.subtractSets, procedure: combinations.returnSet('DIFF') }),
  // It needs a connection, so the command table adds its handler.
  WATCH: reads([1, ANY], ALL, {}),
  SINTERSTORE: writes([2, ANY], ALL, { procedure: combinations.storeSets('INTER') }),
  SUNIONSTORE: writes([2, ANY], ALL, { procedure: combinations.storeSets('UNION') }),
  SDIFFSTORE: writes([2, ANY], ALL, { procedure: combinations.storeSets('DIFF') }),
  RPOPLPUSH: writes([2, ANY], TWO, { plan: (args, name) => plans.moveInList(rightToLeft(args), name) }),
  BLMOVE: writes([5, 5], TWO, blocks(blockingMove)),
  BRPOPLPUSH: writes([3, 3], TWO, popAndPush),
  RENAME: writes([2, 2], TWO, { procedure: renameKey }),
  RENAMENX: writes([2, 2], TWO, { procedure: renameIfMissing }),
  COPY: writes([2, ANY], TWO, { procedure: copyKey }),
  SMOVE: writes([3, 3], TWO, { procedure: moveMember }),
  ZRANGESTORE: writes([4, ANY], TWO, { procedure: combinations.storeRange }),
  MSET: writes([2, ANY], [1, -1, 2], { plan: plans.setEach }),
  MSETNX: writes([2, ANY], [1, -1, 2], { plan: plans.setIfAllMissing }),
  OBJECT: reads([0, ANY], [2, 2, 1], { plan: plans.withSubcommand }),
  MEMORY: reads([0, ANY], [2, 2, 1], { plan: plans.withSubcommand }),
  BITOP: writes([3, ANY], [2, -1, 1], { procedure: combinations.storeBits }),
  SINTERCARD: { arity: [2, ANY], keys: COUNTED, procedure: combinations.countCommon('set') },
  ZINTERCARD: { arity: [2, ANY], keys: COUNTED, procedure: combinations.countCommon('zset') },
  ZINTER: { arity: [2, ANY], keys: COUNTED, procedure: combinations.returnScores('INTER') },
  ZUNION: { arity: [2, ANY], keys: COUNTED, procedure: combinations.returnScores('UNION') },
  ZDIFF: { arity: [2, ANY], keys: COUNTED, procedure: combinations.returnScores('DIFF') },
  BLMPOP: { arity: [4, ANY], keys: COUNTED_AT_SECOND, ...popMany('LMPOP') },
  BZMPOP: { arity: [4, ANY], keys: COUNTED_AT_SECOND, ...popMany('ZMPOP') },
  ZINTERSTORE: writes([3, ANY], FIRST_AND_COUNTED, { procedure: combinations.storeScores('INTER') }),
  ZUNIONSTORE: writes([3, ANY], FIRST_AND_COUNTED, { procedure: combinations.storeScores('UNION') }),
  ZDIFFSTORE: writes([3, ANY], FIRST_AND_COUNTED, { procedure: combinations.storeScores('DIFF') }),
};

/** The most keys that a command with these arguments names. */
export function keyCountOf([first, last, step, countAt]: KeyPositions, args: readonly string[]): number {
  const placed = first === 0 ? 0 : Math.ceil(((last < 0 ? args.length + 1 + last : last) - first + 1) / step);
  return Math.min(args.length, placed + (countAt === undefined ? 0 : Number(args[countAt - 1]) || 0));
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
