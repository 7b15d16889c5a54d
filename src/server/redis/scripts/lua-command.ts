import { createHash } from 'node:crypto';
import type { Removal } from '../../../core/key-change.ts';
import { MissingPages } from '../../../core/pages/page.ts';
import { SMALL_MEMBERS_MAX } from '../../../features/collections/types/dictionary.ts';
import { type Entry, NEVER, sizeOf } from '../../../features/collections/types/value.ts';
import { RuntimeError } from '../../../platform/system/web-assembly.ts';
import { randomFrom } from '../commands/collections.ts';
import {
  ANY_NUMBER,
  type CallEnv,
  checkMembers,
  type KeyCommand,
  type Outcome,
  read,
  widerRemoval,
  withExpiry,
  write,
} from '../commands/command.ts';
import { CommandError, orFailure, WrongArity } from '../commands/command-error.ts';
import { timeReply } from '../commands/time-reply.ts';
import { planOf } from '../dispatch/key-rows.ts';
import { applyCommand } from '../keys/hash-expiry.ts';
import type { KeyStep } from '../keys/key-plan.ts';
import { Failure, LongReply, Members, Pairs, Publishing, type Reply, Rows, Status } from '../protocol/reply.ts';
import { tooLarge } from '../protocol/size-errors.ts';
import type { Publication } from '../pubsub/messages.ts';
import { isPublish, publicationOf } from '../pubsub/publications.ts';
import { type LuaHost, type LuaMachine, loadLua, OutOfSteps, Panic } from './lua-machine.ts';
import { RUN } from './lua-prelude.ts';
import { decodeArgs, decodeFromLua, encodeArgs, encodeForLua, ScriptError } from './lua-values.ts';
import { bodyOf } from './shebang.ts';
import { STEPS_MAX, StepBudget } from './step-budget.ts';

/** Cost of a command that a script calls, besides that of reading the value. */
const STEPS_PER_CALL = 1000;
/** The arguments and replies of the commands that a script calls cost a step per this many bytes. */
const BYTES_PER_STEP = 16;
const STEPS_PER_REPLY_ITEM = 16;
/** A command may read a whole string, or copy a small collection. That costs a step per member, or per these bytes. */
const STRING_BYTES_PER_STEP = 64;
/** Steps per member or byte, for the commands that may read all of the value. */
const SLOW_COMMANDS: Readonly<Record<string, number>> = {
  BITCOUNT: 1,
  BITPOS: 1,
  SORT: 100,
  SORT_RO: 100,
  LPOS: 1,
  LREM: 1,
  LINSERT: 1,
};

const OUT_OF_STEPS = 'ERR the script was stopped at its step limit: nothing was changed';
const BUSY =
  'TRYAGAIN the script was stopped because long scripts take too much time on this node: nothing was changed';
const OUT_OF_MEMORY = 'ERR the script was stopped at its memory or recursion limit: nothing was changed';
const PANIC = 'ERR the script was stopped by an error of the interpreter: nothing was changed';

/** Arguments: the script, its key, and what the script gets as `ARGV`. */
export const EVAL = write(2, ANY_NUMBER, (before, { args: [text = '', key, ...args], ...env }) =>
  runScript({ text, key, args, isReadOnly: false }, before, env),
);
export const EVAL_RO = read(
  2,
  ANY_NUMBER,
  (before, { args: [text = '', key, ...args], ...env }) =>
    runScript({ text, key, args, isReadOnly: true }, before, env)[0],
);
export const LUA_COMMANDS: ReadonlyMap<string, KeyCommand> = new Map(Object.entries({ EVAL, EVAL_RO }));

export interface Script {
  readonly text: string;
  /** Undefined if the script declares none. */
  readonly key: string | undefined;
  readonly args: readonly string[];
  readonly isReadOnly: boolean;
}

export const sha1 = (text: string): string => createHash('sha1').update(text, 'latin1').digest('hex');

let lua: LuaMachine | undefined;
const budget = new StepBudget();

/** The steps of all scripts in this process so far. The difference between two calls measures the scripts between them. */
export const scriptStepsTaken = (): number => budget.taken;

/** As in Redis, a failing script keeps its changes. Errors: {@link CommandError} at a limit, which discards them. */
export function runScript({ text, key, args, ...script }: Script, before: Entry | undefined, call: CallEnv): Outcome {
  lua ??= loadLua();
  const { code, flags } = bodyOf(text);
  const hasNoWrites = flags?.includes('no-writes');
  if (script.isReadOnly && hasNoWrites === false)
    throw new CommandError('ERR Can not execute a script with write flag using *_ro command.');
  const host = new ScriptHost(key, script.isReadOnly || hasNoWrites === true, before, call, lua);
  const keys = key === undefined ? [] : [key];
  const seed = String(Math.floor(host.random() * 2 ** 32));
  const reply = decodeFromLua(runLimited(lua, [...keys, ...args, code, seed], keys.length, call.nowMs, host));
  const result = reply instanceof ScriptError ? failureOf(reply, text) : reply;
  const { publications, entry, isChanged, removal } = host;
  return [publications.length === 0 ? result : new Publishing(publications, result), entry, isChanged, removal];
}

/** Returns the compile error, if there is one. Errors: as {@link runScript}. */
export function problemOf(text: string, nowMs: number): string | undefined {
  lua ??= loadLua();
  const reply = decodeFromLua(runLimited(lua, [bodyOf(text).code, ''], 0, nowMs, undefined));
  return reply instanceof Failure ? reply.text : undefined;
}

function runLimited(
  machine: LuaMachine,
  args: readonly string[],
  keys: number,
  nowMs: number,
  host: LuaHost | undefined,
): Buffer {
  const steps = budget.at(nowMs);
  // A script that is stopped has used all of them.
  let left = 0;
  try {
    const ended = machine.run(RUN, encodeArgs(args), keys, steps, host);
    left = ended.steps;
    return ended.reply;
  } catch (error) {
    // The script runs again once the pages are here, and is charged then.
    if (error instanceof MissingPages) left = steps;
    if (error instanceof OutOfSteps) throw new CommandError(steps < STEPS_MAX ? BUSY : OUT_OF_STEPS);
    if (error instanceof Panic) throw new CommandError(PANIC);
    // An out-of-bounds memory access, or an overflow of the JavaScript stack.
    if (error instanceof RuntimeError || error instanceof RangeError) throw new CommandError(OUT_OF_MEMORY);
    throw error;
  } finally {
    budget.take(steps - left);
  }
}

/** Adds the script and line, as Redis does. A command error in a `return` has no line: it is a tail call. */
function failureOf({ line, text }: ScriptError, script: string): Failure {
  const message = text.replace(
    /__RLUA_E__:global-read:(.*)/,
    "Script attempted to access nonexistent global variable '$1'",
  );
  const known = script.includes('\n') ? line : '1';
  return new Failure(`${message} script: ${sha1(script)}, on @user_script${known && `:${known}`}.`);
}

function stepsOfValue(name: string, entry: Entry | undefined): number {
  if (entry === undefined) return 0;
  const { value } = entry;
  const size = sizeOf(value);
  if (SLOW_COMMANDS[name] !== undefined) return size * SLOW_COMMANDS[name];
  return value.type === 'string' ? size / STRING_BYTES_PER_STEP : Math.min(size, SMALL_MEMBERS_MAX);
}

const membersIn = (entry: Entry | undefined): number =>
  entry === undefined || entry.value.type === 'string' ? 0 : sizeOf(entry.value);

function stepsOfReply(reply: Reply): number {
  if (typeof reply === 'string') return reply.length / BYTES_PER_STEP;
  if (reply instanceof LongReply) return reply.count * STEPS_PER_REPLY_ITEM + reply.bytes / BYTES_PER_STEP;
  if (reply instanceof Pairs) return stepsOfReply(reply.flat);
  if (reply instanceof Members || reply instanceof Rows) return stepsOfReply(reply.all);
  if (!Array.isArray(reply)) return 0;
  return reply.reduce<number>((steps, item) => steps + STEPS_PER_REPLY_ITEM + stepsOfReply(item), 0);
}

const PUBLISHED_BYTES_MAX = 1024 * 1024;
const READ_ONLY = 'ERR Write commands are not allowed from read-only scripts.';
const WRONG_NUMBER = new Failure('ERR Wrong number of args calling Redis command from script');

class ScriptHost implements LuaHost {
  isChanged = false;
  removal: Removal | undefined;
  /** The client's node publishes them, once the script has taken effect. Here it may run several times. */
  readonly publications: Publication[] = [];
  private publishedBytes = 0;
  private version = 2;
  readonly random: () => number;
  /** As in Redis, the time stands still while a script runs. */
  private time: Reply | undefined;

  constructor(
    private readonly key: string | undefined,
    private readonly isReadOnly: boolean,
    public entry: Entry | undefined,
    private readonly env: CallEnv,
    private readonly machine: LuaMachine,
  ) {
    this.random = randomFrom(env.seed);
  }

  call(bytes: Buffer): Buffer {
    this.machine.charge(STEPS_PER_CALL + bytes.length / BYTES_PER_STEP);
    const [name, ...args] = decodeArgs(bytes);
    let reply: Reply;
    try {
      reply = this.dispatch(name?.toUpperCase(), args);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      reply = error instanceof WrongArity ? WRONG_NUMBER : error.reply;
    }
    return Buffer.from(encodeForLua(reply, this.version), 'latin1');
  }

  setVersion(version: number): void {
    this.version = version;
  }

  sha1(text: Buffer): string {
    return createHash('sha1').update(text).digest('hex');
  }

  private dispatch(name: string | undefined, args: readonly string[]): Reply {
    if (name === undefined) throw new CommandError('ERR Please specify at least one argument for this redis lib call');
    if (name === 'PING') return args.length > 1 ? WRONG_NUMBER : (args[0] ?? new Status('PONG'));
    if (name === 'ECHO') return args.length > 1 ? WRONG_NUMBER : (args[0] ?? WRONG_NUMBER);
    if (name === 'TIME') {
      this.time ??= timeReply(this.env.nowMs);
      return args.length > 0 ? WRONG_NUMBER : this.time;
    }
    if (isPublish(name)) return this.publish(publicationOf(name, args, PUBLISHED_BYTES_MAX));
    const plan = planOf(name, args);
    if (plan === undefined)
      throw new CommandError(`ERR scripts cannot call ${name.slice(0, 64)} here, only commands on one key`);
    const { steps, join = ([reply = null]) => reply } = plan;
    for (const { key, command } of steps) {
      if (command.isWrite && this.isReadOnly) throw new CommandError(READ_ONLY);
      if (key !== this.key)
        throw new CommandError(`ERR scripts can only access the one key that they declare, not '${key.slice(0, 64)}'`);
    }
    return join(steps.map((step) => orFailure(() => this.apply(step))));
  }

  /** Replies with 0 receivers, because the message is published only after the script has ended. */
  private publish(publication: Publication): 0 {
    if (this.isReadOnly) throw new CommandError(READ_ONLY);
    const bytes = this.publishedBytes + publication.channel.length + publication.text.length;
    if (bytes > PUBLISHED_BYTES_MAX)
      throw new CommandError(`ERR a script can publish at most ${PUBLISHED_BYTES_MAX} bytes`);
    this.publishedBytes = bytes;
    this.publications.push(publication);
    return 0;
  }

  private apply({ name, command, args }: KeyStep): Reply {
    this.machine.charge(stepsOfValue(name, this.entry));
    const { nowMs, bytesMax } = this.env;
    const call = { args, nowMs, seed: this.random(), bytesMax };
    const [reply, after, isChanged = after !== this.entry, removal] = applyCommand(command, this.entry, call);
    checkMembers(this.entry, after, call);
    if (after !== undefined && name !== 'LTRIM')
      this.machine.charge(STEPS_PER_REPLY_ITEM * Math.abs(membersIn(after) - membersIn(this.entry)));
    if (after !== this.entry && after?.value.type === 'string' && after.value.text.length > bytesMax)
      throw new CommandError(tooLarge('value', bytesMax));
    this.isChanged ||= isChanged;
    this.removal = widerRemoval(this.removal, removal);
    this.entry = withExpiry(after, this.env.defaultExpiresMs ?? NEVER);
    // Charged before it is encoded: a reply may name a long field thousands of times.
    this.machine.charge(stepsOfReply(reply));
    return reply;
  }
}
