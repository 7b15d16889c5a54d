/** Plans a command as one step per key. Commands on several keys are not atomic. */

import { countFrom1 } from '../commands/arguments.ts';
import { type BlockingCall, NO_KEYS } from '../commands/blocking-call.ts';
import type { KeyCommand, Step } from '../commands/command.ts';
import { crossSlot, WrongArity } from '../commands/command-error.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { partlyApplied } from '../protocol/errors.ts';
import { Failure, isWrongType, Members, OK, type Reply } from '../protocol/reply.ts';
import { membersIn } from './update-replies.ts';

export interface KeyStep extends Step {
  /** A byte string. */
  readonly key: string;
}

export interface KeyPlan {
  readonly steps: readonly KeyStep[];
  /** Joins the replies of the steps. Undefined if there is one step. It must not throw. */
  readonly join?: (replies: readonly Reply[]) => Reply;
}

/** `name` is in upper case. Undefined if there is no such subcommand. Errors: CommandError. */
export type Planner = (args: readonly string[], name: string) => KeyPlan | undefined;

function stepOf(name: string, key: string, args: readonly string[] = []): KeyStep {
  return { key, name, command: COMMANDS_ON_KEYS.get(name) as KeyCommand, args };
}

/** Plans the client's command `sent` as a call of the single-key command `name`. */
function oneStep(sent: string, name: string, key: string | undefined, args: readonly string[]): KeyPlan | undefined {
  const command = COMMANDS_ON_KEYS.get(name);
  if (command === undefined) return undefined;
  if (key === undefined || args.length < command.minArgs || args.length > command.maxArgs) throw new WrongArity(sent);
  return { steps: [{ key, name, command, args }] };
}

export const withSubcommand: Planner = ([subcommand = '', key, ...args], name) =>
  oneStep(name, `${name} ${subcommand.toUpperCase()}`, key, args);

export const moveInList: Planner = ([from, to, ...sides], name) => {
  if (from !== to) throw crossSlot(`${name} from one list to another`);
  return oneStep(name, 'LMOVE', to, sides);
};

/** `COUNT KEY... ARGUMENT...`. The step gets its key as an argument, since the reply contains it. */
export const multiPop: Planner = ([count, ...words], name) => {
  const keys = countFrom1(count, NO_KEYS);
  if (keys > 1) throw crossSlot(`${name} on ${keys} keys`);
  return oneStep(name, name, words[0], words);
};

/** In transactions and scripts, a blocking command is tried once. */
export function withoutBlocking({ name, keys, argsFor }: BlockingCall, sent: string): KeyPlan | undefined {
  if (keys.length > 1) throw crossSlot(`${sent} on ${keys.length} keys`);
  return oneStep(sent, name, keys[0], argsFor(keys[0] ?? ''));
}

function forEach(join: KeyPlan['join'] & object): Planner {
  return (keys, name) => {
    const steps = keys.map((key) => stepOf(name, key));
    return steps.length === 1 ? { steps } : { steps, join };
  };
}

const isFailure = (reply: Reply): reply is Failure => reply instanceof Failure;
const sum = (replies: readonly Reply[]): number => replies.reduce<number>((total, one) => total + Number(one), 0);

export const countEach = forEach((replies) => replies.find(isFailure) ?? sum(replies));
export const deleteEach = forEach((replies) => failureOfWrites(replies) ?? sum(replies));
export const getEach: Planner = (keys) => ({ steps: keys.map((key) => stepOf('GET', key)), join: joinValues });

export const setEach: Planner = (args, name) => {
  if (args.length % 2 !== 0) throw new WrongArity(name);
  const steps = args.flatMap((key, at) => (at % 2 === 0 ? [stepOf('SET', key, [args[at + 1] ?? ''])] : []));
  return { steps, join: (replies) => failureOfWrites(replies) ?? OK };
};

export const setIfAllMissing: Planner = (args, name) => {
  if (args.length > 2 && args.length % 2 === 0) throw crossSlot(name);
  return oneStep(name, 'SETNX', args[0], args.slice(1));
};

/**
 * Undefined if all writes have succeeded. Every error code but `ERR` promises the client that nothing was changed. So
 * it is passed on only if each other write has such a code too, or has replied 0.
 */
function failureOfWrites(replies: readonly Reply[]): Failure | undefined {
  const failure = replies.find(isFailure);
  if (failure === undefined || failure.code === 'ERR') return failure;
  const mayHaveChanged = (reply: Reply): boolean => (isFailure(reply) ? reply.code === 'ERR' : reply !== 0);
  return replies.some(mayHaveChanged) ? partlyApplied(failure.text) : failure;
}

/** Non-string values count as missing, as in Redis. */
function joinValues(replies: readonly Reply[]): Reply {
  const values = replies.map((reply) => (isWrongType(reply) ? null : reply));
  return values.find(isFailure) ?? values;
}

export const intersectSets = combined((first, others) => first.filter((one) => others.every((set) => set.has(one))));
export const subtractSets = combined((first, others) => first.filter((one) => !others.some((set) => set.has(one))));
export const uniteSets = combined((first, others) => [...new Set(first.concat(others.flatMap((set) => [...set])))]);

function combined(combine: (first: readonly Reply[], others: readonly Set<Reply>[]) => readonly Reply[]): Planner {
  const join = (replies: readonly Reply[]): Reply => {
    const failure = replies.find(isFailure);
    if (failure !== undefined) return failure;
    const others = replies.slice(1).map((reply) => new Set(membersIn(reply)));
    return new Members(combine(membersIn(replies[0] ?? null), others));
  };
  return (keys) => ({ steps: keys.map((key) => stepOf('SMEMBERS', key)), join });
}
