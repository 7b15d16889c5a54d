import { ByteReader, ByteWriter, DecodeError } from '../core/bytes.ts';
import { UNLIMITED } from '../core/cluster/bucket-properties.ts';
import { type CurrentValue, DELETE, type Delete, type Put, type Update } from '../core/key-change.ts';
import { messageOf } from '../errors.ts';
import { TAKE, UNTAKE } from './blocking/take.ts';
import { type Call, CommandError, type Step, seedAt, withExpiry } from './commands/command.ts';
import { COMMANDS_ON_KEYS } from './commands/table.ts';
import { entryAt, hasExpiries, toStore } from './hash-expiry.ts';
import { Encoded, encodeReply, Failure, type Reply, type RespVersion } from './reply.ts';
import { LUA_COMMANDS } from './scripts/lua-command.ts';
import { type Entry, NEVER, storedValue, valueIn } from './value.ts';

export interface StepsOptions {
  readonly version: RespVersion;
  /** A random number in [0, 1), drawn for each update. */
  readonly seed: number;
}

const INTERNAL_COMMANDS = new Map(Object.entries({ TAKE, UNTAKE }));

const UINT32_RANGE = 2 ** 32;
/** Maximum number of steps that are checked one by one for an oversized value: each check encodes all of it. */
const CHECKED_MAX = 8;
const REJECTED_TOGETHER = ' after all these commands: nothing was changed';
/** Maximum size of all replies to one update. They go to the client's node in one message. */
const REPLY_BYTES_MAX = 16 * 1024 * 1024;
const TOO_LONG = new Failure('ERR the command was applied, but its reply and those before it are too long');

export function updateOf(steps: readonly Step[], { version, seed }: StepsOptions, valueBytesMax: number): Update {
  const out = new ByteWriter()
    .u8(version)
    .u32(Math.floor(seed * UINT32_RANGE))
    .varint(steps.length);
  for (const { name, args } of steps) {
    out.string(name).varint(args.length);
    for (const arg of args) out.bytes(Buffer.from(arg, 'latin1'));
  }
  return new RedisUpdate(out.copy(), steps, version, seed, valueBytesMax);
}

/** Errors: DecodeError, also for a command that this release does not support. */
export function readUpdate(input: Uint8Array, valueBytesMax: number): Update {
  const source = new ByteReader(input);
  const version = source.u8() === 2 ? 2 : 3;
  const seed = source.u32() / UINT32_RANGE;
  const steps = Array.from({ length: countIn(source) }, (): Step => {
    const name = source.string();
    const command = COMMANDS_ON_KEYS.get(name) ?? LUA_COMMANDS.get(name) ?? INTERNAL_COMMANDS.get(name);
    if (command === undefined) throw new DecodeError(`an unknown command: ${name}`);
    const args = Array.from({ length: countIn(source) }, () => Buffer.from(source.bytes()).toString('latin1'));
    return { name, command, args };
  });
  source.end();
  return new RedisUpdate(input, steps, version, seed, valueBytesMax);
}

function countIn(source: ByteReader): number {
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('more arguments than bytes');
  return count;
}

class RedisUpdate implements Update {
  readonly kind = 'update';

  constructor(
    readonly input: Uint8Array,
    private readonly steps: readonly Step[],
    private readonly version: RespVersion,
    private readonly seed: number,
    private readonly valueBytesMax: number,
  ) {}

  apply(before: CurrentValue | undefined, nowMs: number, ttlMs?: number): ReturnType<Update['apply']> {
    const entry = before && entryOf(before, nowMs);
    const defaultExpiresMs = ttlMs === undefined ? NEVER : Math.floor(nowMs) + ttlMs;
    // A value above a limit that was lowered later may keep its size, or shrink.
    const limit = Math.max(this.valueBytesMax, before?.value.length ?? 0);
    const bytesMax = this.steps[0]?.command === UNTAKE ? Number.POSITIVE_INFINITY : limit;
    const call = { nowMs, seed: this.seed, bytesMax, defaultExpiresMs };
    let [replies, after, isChanged] = applySteps(this.steps, entry, call, false);
    let change = isChanged ? changeTo(before, entry, after) : undefined;
    if (change?.kind === 'put' && change.value.length > bytesMax) {
      // One of the steps makes it too large, and only that one must fail.
      [replies, after, isChanged] =
        this.steps.length > CHECKED_MAX
          ? [this.readsAlone(entry, call), entry, false]
          : applySteps(this.steps, entry, call, true);
      change = isChanged ? changeTo(before, entry, after) : undefined;
    }
    let bytes = 0;
    const texts = replies.map((reply) => {
      const text = encodeReply(reply, this.version);
      bytes += text.length;
      return bytes > REPLY_BYTES_MAX ? encodeReply(TOO_LONG, this.version) : text;
    });
    const expiresMs = after && toStore(after).expiresMs;
    const lifeMs = expiresMs === NEVER ? UNLIMITED : expiresMs;
    return { change, lifeMs, reply: encodeReplies(texts), summary: summaryOf(texts) };
  }

  private readsAlone(entry: Entry | undefined, call: CallEnv): readonly Reply[] {
    const rejected = new Failure(`${tooLong(call.bytesMax)}${REJECTED_TOGETHER}`);
    return this.steps.map((step) =>
      step.command.isWrite ? rejected : (applySteps([step], entry, call)[0][0] ?? null),
    );
  }
}

/** Whether all writes were rejected because the value would be too large, although some of them may fit alone. */
export function areRejectedTogether(steps: readonly Step[], replies: readonly Reply[]): boolean {
  const isRejected = (reply: Reply | undefined): boolean =>
    reply instanceof Encoded && reply.text.startsWith('-') && reply.text.endsWith(`${REJECTED_TOGETHER}\r\n`);
  return steps.length > CHECKED_MAX && steps.every(({ command }, at) => !command.isWrite || isRejected(replies[at]));
}

/** Returns undefined for a hash whose fields have all expired. */
export const entryOf = (current: CurrentValue, nowMs: number): Entry | undefined =>
  entryAt(nowMs, { value: valueIn(current), expiresMs: current.expiresMs ?? NEVER });

export type CallEnv = Omit<Call, 'args' | 'drafts'>;

/**
 * Applies the steps in order. A step that fails does not affect the others, as in Redis. `isChecked`: the size of the
 * value is checked after each step, which is slow. A key that is created and deleted again counts as changed, so that
 * `WATCH` notices it.
 */
export function applySteps(
  steps: readonly Step[],
  before: Entry | undefined,
  env: CallEnv,
  isChecked = false,
): readonly [replies: readonly Reply[], after: Entry | undefined, isChanged: boolean] {
  const { nowMs, bytesMax, defaultExpiresMs } = env;
  let entry = before;
  let isChanged = false;
  const drafts = {};
  const replies = steps.map(({ name, command, args }, index): Reply => {
    const seed = seedAt(env.seed, index);
    try {
      const call = { args, nowMs, seed, bytesMax, defaultExpiresMs, drafts: isChecked ? {} : drafts };
      const [reply, after, isTouched = after !== entry] = command.apply(entry, call);
      if (isChecked && after !== undefined && after !== entry) checkSize(after, bytesMax);
      isChanged ||= isTouched;
      entry = withExpiry(after, defaultExpiresMs);
      return reply;
    } catch (error) {
      if (error instanceof CommandError) return error.reply;
      // Nothing was changed. A bug must not crash one coordinator after another, as each of them would get the command.
      return new Failure(`ERR ${name} failed: ${messageOf(error)}`);
    }
  });
  return [replies, entry, isChanged];
}

function checkSize({ value }: Entry, bytesMax: number): void {
  if (storedValue(value).value.length > bytesMax) throw new CommandError(tooLong(bytesMax));
}

export const tooLong = (bytesMax: number): string => `ERR the value would have more than ${bytesMax} bytes`;

function changeTo(
  current: CurrentValue | undefined,
  before: Entry | undefined,
  after: Entry | undefined,
): Put | Delete {
  if (after === undefined) return DELETE;
  // Keeps the metadata that HTTP clients have set.
  if (current !== undefined && after.value === before?.value && !hasExpiries(after.value)) {
    const { value, contentType, meta } = current;
    return { kind: 'put', value, contentType, meta };
  }
  return { kind: 'put', ...storedValue(toStore(after).value), meta: [] };
}

function encodeReplies(texts: readonly string[]): Uint8Array {
  const out = new ByteWriter();
  for (const text of texts) out.bytes(Buffer.from(text, 'latin1'));
  return out.copy();
}

export function decodeReplies(encoded: Uint8Array): readonly Reply[] {
  const source = new ByteReader(encoded);
  const replies: Reply[] = [];
  while (source.remaining > 0) replies.push(new Encoded(Buffer.from(source.bytes()).toString('latin1')));
  return replies;
}

const UNKNOWN = 0;
const ALL_OK = 1;
const NULL = 2;
const FIRST_NUMBER = 16;

/** Encodes `OK`, null or a small number in 32 bits. They are stored with the write, and give a retry its reply. */
export function summaryOf(texts: readonly string[]): number {
  if (texts.every((text) => text === '+OK\r\n')) return ALL_OK;
  const [text = ''] = texts;
  if (texts.length > 1) return UNKNOWN;
  if (text === '$-1\r\n' || text === '_\r\n') return NULL;
  const number = /^:(\d{1,10})\r\n$/.exec(text)?.[1];
  const summary = number === undefined ? UNKNOWN : Number(number) + FIRST_NUMBER;
  return summary < UINT32_RANGE ? summary : UNKNOWN;
}

const REPLY_LOST = new Failure('ERR the command was applied, but its reply was lost with a node: do not retry it');

export function repliesFromSummary(summary: number, count: number): readonly Reply[] {
  if (summary === ALL_OK) return Array.from({ length: count }, () => new Encoded('+OK\r\n'));
  if (summary === NULL) return [null];
  return summary < FIRST_NUMBER ? Array.from({ length: count }, () => REPLY_LOST) : [summary - FIRST_NUMBER];
}
