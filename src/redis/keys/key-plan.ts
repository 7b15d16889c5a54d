/** Plans a command as one step per key. Commands on several keys are not atomic. */
import { CROSS_SLOT } from '../commands/blocking-call.ts';
import type { Step } from '../commands/command.ts';
import { CommandError, type KeyCommand, wrongArity } from '../commands/command.ts';
import { keyCallOf } from '../commands/key-call.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { partlyApplied } from '../protocol/errors.ts';
import { Encoded, Failure, inOnePiece, LongReply, Members, OK, type Reply } from '../protocol/reply.ts';

export interface KeyStep extends Step {
  /** A byte string. */
  readonly key: string;
}

export interface KeyPlan {
  readonly steps: readonly KeyStep[];
  /** Joins the replies of the steps. Undefined if there is one step. It must not throw. */
  readonly join?: (replies: readonly Reply[]) => Reply;
}

/** `name` is in upper case. Undefined if there is no such command on keys. Errors: {@link CommandError}. */
export function planOf(name: string, args: readonly string[]): KeyPlan | undefined {
  const several = args.length > 1 || !COMMANDS_ON_KEYS.has(name) ? ON_SEVERAL_KEYS[name] : undefined;
  if (several !== undefined) return several(args, name);
  const call = keyCallOf(name, args);
  const { key, args: rest } = call;
  const command = COMMANDS_ON_KEYS.get(call.name);
  if (command === undefined) return undefined;
  if (key === undefined || rest.length < command.minArgs || rest.length > command.maxArgs) throw wrongArity(name);
  return { steps: [{ key, name: call.name, command, args: rest }] };
}

type Planner = (args: readonly string[], name: string) => KeyPlan;

const ON_SEVERAL_KEYS: Readonly<Record<string, Planner>> = {
  DEL: forEach((replies) => failureOfWrites(replies) ?? sum(replies)),
  UNLINK: forEach((replies) => failureOfWrites(replies) ?? sum(replies)),
  EXISTS: forEach(sum),
  TOUCH: forEach(sum),
  MGET: (keys, name) => {
    if (keys.length === 0) throw wrongArity(name);
    return { steps: keys.map((key) => stepOf('GET', key)), join: joinValues };
  },
  MSET: (args, name) => ({ steps: setAll(args, name), join: (replies) => failureOfWrites(replies) ?? OK }),
  MSETNX: (args, name) => {
    const [step, ...others] = setAll(args, name);
    if (step === undefined || others.length > 0) throw new CommandError(`${CROSS_SLOT}MSETNX`);
    return { steps: [stepOf('SETNX', step.key, step.args)] };
  },
  SINTER: combined((sets) => new Set([...(sets[0] ?? [])].filter((member) => sets.every((set) => set.has(member))))),
  SUNION: combined((sets) => new Set(sets.flatMap((set) => [...set]))),
  SDIFF: combined(
    ([first = new Set(), ...others]) => new Set([...first].filter((member) => !others.some((set) => set.has(member)))),
  ),
};

function errorIn(reply: Reply): string | undefined {
  if (reply instanceof Failure) return reply.text;
  return reply instanceof Encoded && reply.text.startsWith('-') ? reply.text.slice(1) : undefined;
}

const isFailure = (reply: Reply): boolean => errorIn(reply) !== undefined;

/** Undefined if all writes have succeeded. One that replies 0 has changed nothing, and one with `ERR` may have. */
function failureOfWrites(replies: readonly Reply[]): Reply | undefined {
  const failure = replies.find(isFailure);
  const text = failure === undefined ? undefined : errorIn(failure);
  if (text === undefined || text.startsWith('ERR')) return failure;
  const mayHaveChanged = (reply: Reply): boolean => errorIn(reply)?.startsWith('ERR') ?? countIn(reply) !== 0;
  return replies.some(mayHaveChanged) ? partlyApplied(text) : failure;
}

const countIn = (reply: Reply): number => Number(reply instanceof Encoded ? reply.text.slice(1, -2) : reply);

function stepOf(name: string, key: string, args: readonly string[] = []): KeyStep {
  return { key, name, command: COMMANDS_ON_KEYS.get(name) as KeyCommand, args };
}

/** Non-string values count as missing, as in Redis. */
function joinValues(replies: readonly Reply[]): Reply {
  const isOfOtherType = (reply: Reply): boolean => errorIn(reply)?.startsWith('WRONGTYPE') === true;
  const failure = replies.find((reply) => isFailure(reply) && !isOfOtherType(reply));
  return failure ?? replies.map((reply) => (isOfOtherType(reply) ? null : reply));
}

function forEach(join: KeyPlan['join'] & object): Planner {
  return (keys, name) => {
    if (keys.length === 0) throw wrongArity(name);
    return { steps: keys.map((key) => stepOf(name, key)), join };
  };
}

function sum(replies: readonly Reply[]): Reply {
  let total = 0;
  for (const reply of replies) {
    if (isFailure(reply)) return reply;
    total += countIn(reply);
  }
  return total;
}

function setAll(args: readonly string[], name: string): readonly KeyStep[] {
  if (args.length === 0 || args.length % 2 !== 0) throw wrongArity(name);
  return args.flatMap((key, at) => (at % 2 === 0 ? [stepOf('SET', key, [args[at + 1] ?? ''])] : []));
}

function combined(combine: (sets: readonly ReadonlySet<Reply>[]) => ReadonlySet<Reply>): Planner {
  return (keys, name) => {
    if (keys.length === 0) throw wrongArity(name);
    const join = (replies: readonly Reply[]): Reply => {
      const failure = replies.find(isFailure);
      if (failure !== undefined) return failure;
      const sets = replies.map((reply) => new Set(membersIn(reply)));
      return new Members([...combine(sets)]);
    };
    return { steps: keys.map((key) => stepOf('SMEMBERS', key)), join };
  };
}

function membersIn(reply: Reply): readonly Reply[] {
  if (reply instanceof LongReply) return membersIn(inOnePiece(reply));
  if (reply instanceof Members) return reply.all;
  if (!(reply instanceof Encoded)) return [];
  const { text } = reply;
  const members: string[] = [];
  // The first line has the number of members. Each member follows a line with its length.
  for (let at = text.indexOf('\n') + 1; at < text.length; ) {
    const start = text.indexOf('\n', at) + 1;
    const end = start + Number(text.slice(at + 1, start - 2));
    members.push(text.slice(start, end));
    at = end + 2;
  }
  return members;
}
