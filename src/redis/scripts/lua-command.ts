/** A Lua script as a single-key command: a pure function, like all others (`commands/command.ts`). */
import { createHash } from 'node:crypto';
import { ANY_NUMBER, type Call, CommandError, chanceAt, type KeyCommand, type Outcome } from '../commands/command.ts';
import { keyCallOf } from '../commands/key-call.ts';
import { COMMANDS_ON_KEYS } from '../commands/table.ts';
import { Failure, Members, Pairs, type Reply, Rows } from '../reply.ts';
import { type Entry, sizeOf } from '../value.ts';
import { type LuaHost, type LuaMachine, loadLua, OutOfSteps, Panic } from './lua-machine.ts';
import { COMPILE, RUN } from './lua-prelude.ts';
import { decodeArgs, decodeFromLua, encodeArgs, encodeForLua, type ScriptError } from './lua-values.ts';
import { STEPS_MAX, StepBudget } from './step-budget.ts';
import { RuntimeError } from './web-assembly.ts';

/** Cost of a command that a script calls, besides that of reading the value. */
const STEPS_PER_CALL = 1000;
/** Arguments and replies of these commands. */
const BYTES_PER_STEP = 16;
const STEPS_PER_REPLY_ITEM = 16;
/** A command may read the whole value: that costs a step per member, or per this many bytes of a string. */
const STRING_BYTES_PER_STEP = 64;
/** Steps per member or byte, for the commands that take far longer. */
const SLOW_COMMANDS: Readonly<Record<string, number>> = { BITCOUNT: 1, BITPOS: 1, SORT: 100, SORT_RO: 100 };

const OUT_OF_STEPS = 'ERR the script was stopped at its step limit: nothing was changed';
const BUSY =
  'TRYAGAIN the script was stopped because long scripts take too much time on this node: nothing was changed';
const OUT_OF_MEMORY = 'ERR the script was stopped at its memory or recursion limit: nothing was changed';
const PANIC = 'ERR the script was stopped by an error in its reply: nothing was changed';

/** Arguments: the script, its key, and what the script gets as `ARGV`. */
const ARGS = { least: 2, most: ANY_NUMBER };
export const EVAL: KeyCommand = {
  ...{ ...ARGS, isWrite: true, isRepeatable: false },
  apply: (before, call) => run(before, call, false),
};
export const EVAL_RO: KeyCommand = {
  ...{ ...ARGS, isWrite: false, isRepeatable: true },
  apply: (before, call) => run(before, call, true),
};
export const LUA_COMMANDS: ReadonlyMap<string, KeyCommand> = new Map(Object.entries({ EVAL, EVAL_RO }));

const run = (before: Entry | undefined, { args: [text = '', key, ...args], ...call }: Call, isReadOnly: boolean) =>
  runScript({ text, key, args, isReadOnly }, before, call);

type Moment = Omit<Call, 'args'>;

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

/** As in Redis, a script that fails keeps its earlier changes. Errors: {@link CommandError} if it exceeds a limit; then nothing changes. */
export function runScript({ text, key, args, ...script }: Script, before: Entry | undefined, call: Moment): Outcome {
  lua ??= loadLua();
  const { lines, isReadOnly } = bodyOf(text);
  const host = new ScriptHost(key, script.isReadOnly || isReadOnly, before, call, lua);
  const keys = key === undefined ? [] : [key];
  const reply = decodeFromLua(runLimited(lua, RUN, [...keys, ...args, lines], keys.length, call.nowMs, host));
  call.drafts.latest = host.drafts.latest ?? call.drafts.latest;
  return [isError(reply) ? failureOf(reply, text) : reply, host.entry, host.isChanged];
}

/** Returns the compile error, if there is one. Errors: as {@link runScript}. */
export function problemOf(text: string, nowMs: number): string | undefined {
  lua ??= loadLua();
  const answer = decodeFromLua(runLimited(lua, COMPILE, [bodyOf(text).lines], 0, nowMs, undefined));
  return answer instanceof Failure ? answer.text : undefined;
}

function runLimited(
  machine: LuaMachine,
  text: Buffer,
  args: readonly string[],
  keys: number,
  nowMs: number,
  host: LuaHost | undefined,
): Buffer {
  const steps = budget.at(nowMs);
  // A script that is stopped has used all of them.
  let left = 0;
  try {
    const ended = machine.run(text, encodeArgs(args), keys, steps, host);
    left = ended.steps;
    return ended.reply;
  } catch (error) {
    if (error instanceof OutOfSteps) throw new CommandError(steps < STEPS_MAX ? BUSY : OUT_OF_STEPS);
    if (error instanceof Panic) throw new CommandError(PANIC);
    // An out-of-bounds memory access, or an overflow of the JavaScript stack.
    if (error instanceof RuntimeError || error instanceof RangeError) throw new CommandError(OUT_OF_MEMORY);
    throw error;
  } finally {
    budget.take(steps - left);
  }
}

/** Strips the shebang line, which names the language and flags. Errors: `ERR` if the language is not Lua. */
function bodyOf(text: string): { readonly lines: string; readonly isReadOnly: boolean } {
  const [header, language, flags = ''] = /^#!(\S*)([^\n]*)/.exec(text) ?? [''];
  if (header !== '' && language !== 'lua')
    throw new CommandError(`ERR Unexpected engine in script shebang: #!${language?.slice(0, 64)}`);
  return { lines: text.slice(header.length), isReadOnly: /\bno-writes\b/.test(flags) };
}

const isError = (reply: Reply | ScriptError): reply is ScriptError =>
  typeof reply === 'object' && reply !== null && 'line' in reply;

/** Redis' wording for the error codes of `lua-redis-wasm`. */
const WORDINGS: readonly (readonly [RegExp, string])[] = [
  [/__RLUA_E__:global-read:(.*)/, "Script attempted to access nonexistent global variable '$1'"],
  [/__RLUA_E__:command-arg-type/, 'Lua redis lib command arguments must be strings or integers'],
  [/\0/, ''],
];

/** Adds the script and line, as Redis does. A command error in a `return` has no line, unless there is only one: it is a tail call. */
function failureOf({ line, text }: ScriptError, script: string): Failure {
  const worded = WORDINGS.reduce((message, [pattern, wording]) => message.replace(pattern, wording), text);
  const message = /^[A-Z]+ /.test(worded) ? worded : `ERR ${worded}`;
  const named = /^user_script:(\d+):/.exec(worded)?.[1] ?? (line > 1 || !script.includes('\n') ? line : undefined);
  return new Failure(`${message} script: ${sha1(script)}, on @user_script${named === undefined ? '' : `:${named}`}.`);
}

/** Multi-key commands that get only one key. */
const ON_ONE_KEY: Readonly<Record<string, string>> = { MSET: 'SET', MSETNX: 'SETNX' };

function stepsOfValue(name: string, entry: Entry | undefined): number {
  if (entry === undefined) return 0;
  const { value } = entry;
  return sizeOf(value) * (SLOW_COMMANDS[name] ?? (value.type === 'string' ? 1 / STRING_BYTES_PER_STEP : 1));
}

function stepsOfReply(reply: Reply): number {
  if (typeof reply === 'string') return reply.length / BYTES_PER_STEP;
  if (reply instanceof Pairs) return stepsOfReply(reply.flat);
  if (reply instanceof Members || reply instanceof Rows) return stepsOfReply(reply.all);
  if (!Array.isArray(reply)) return 0;
  return reply.reduce<number>((steps, item) => steps + STEPS_PER_REPLY_ITEM + stepsOfReply(item), 0);
}

class ScriptHost implements LuaHost {
  readonly drafts: Call['drafts'] = {};
  isChanged = false;
  private version = 2;
  private calls = 0;

  constructor(
    private readonly key: string | undefined,
    private readonly isReadOnly: boolean,
    public entry: Entry | undefined,
    private readonly moment: Moment,
    private readonly machine: LuaMachine,
  ) {}

  call(bytes: Buffer): Buffer {
    this.machine.charge(STEPS_PER_CALL + bytes.length / BYTES_PER_STEP);
    const [name, ...args] = decodeArgs(bytes);
    let reply: Reply;
    try {
      reply = this.answerTo(name?.toUpperCase(), args);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      reply = error.reply;
    }
    // Charged before it is encoded: a reply may name a long field thousands of times.
    this.machine.charge(stepsOfReply(reply));
    return Buffer.from(encodeForLua(reply, this.version), 'latin1');
  }

  setVersion(version: number): void {
    this.version = version;
  }

  sha1(text: Buffer): string {
    return createHash('sha1').update(text).digest('hex');
  }

  private answerTo(first: string | undefined, words: readonly string[]): Reply {
    if (first === undefined) throw new CommandError('ERR Please specify at least one argument for this redis lib call');
    const { nowMs } = this.moment;
    if (first === 'TIME') return [String(Math.floor(nowMs / 1000)), String(Math.floor((nowMs % 1000) * 1000))];
    const { name, key, args } = keyCallOf(first, words);
    if (name === 'MGET' && args.length === 0) return [this.apply('GET', key, args)];
    return this.apply((args.length === 1 ? ON_ONE_KEY[name] : undefined) ?? name, key, args);
  }

  private apply(name: string, key: string | undefined, args: readonly string[]): Reply {
    const command = COMMANDS_ON_KEYS.get(name);
    if (command === undefined)
      throw new CommandError(`ERR scripts cannot call ${name.slice(0, 64)} here, only commands on one key`);
    if (key === undefined || args.length < command.least || args.length > command.most)
      throw new CommandError('ERR Wrong number of args calling Redis command from script');
    if (key !== this.key)
      throw new CommandError(`ERR scripts can only access the one key that they declare, not '${key.slice(0, 64)}'`);
    if (command.isWrite && this.isReadOnly)
      throw new CommandError('ERR Write commands are not allowed from read-only scripts.');
    this.machine.charge(stepsOfValue(name, this.entry));
    const { drafts } = this;
    const { nowMs, bytesMax } = this.moment;
    const chance = chanceAt(this.moment.chance, this.calls++);
    // Listed explicitly: a copy with `...` took a fifth of a script's time.
    const [reply, after] = command.apply(this.entry, { args, nowMs, chance, bytesMax, drafts });
    if (after !== this.entry && after?.value.type === 'string' && after.value.text.length > bytesMax)
      throw new CommandError(`ERR the value would have more than ${bytesMax} bytes`);
    this.isChanged ||= after !== this.entry;
    this.entry = after;
    return reply;
  }
}
