import { ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import { invariant } from '../../../core/invariant.ts';
import type { CurrentValue, Paging, Removal, Update, Updated } from '../../../core/key-change.ts';
import { MissingPages } from '../../../core/pages/page.ts';
import { type Entry, NEVER } from '../../../features/collections/types/value.ts';
import { messageOf } from '../../../platform/contracts/errors.ts';
import { TAKE, UNTAKE } from '../blocking/take.ts';
import { type CallEnv, checkMembers, type Step, seedAt, widerRemoval, withExpiry } from '../commands/command.ts';
import { CommandError } from '../commands/command-error.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { encodeReply, Failure, LongReply, type Reply, type RespVersion } from '../protocol/reply.ts';
import { rejectedTogether, tooLarge } from '../protocol/size-errors.ts';
import { encodePublications } from '../pubsub/publications.ts';
import { LUA_COMMANDS, scriptStepsTaken } from '../scripts/lua-command.ts';
import { ADDPIECE } from './add-piece.ts';
import { applyCommand, entryOf, toStore } from './hash-expiry.ts';
import { encodeReplies, shortReplyOf, UNKNOWN } from './update-replies.ts';
import { ValueEncoder } from './value-encoder.ts';

export interface StepsOptions {
  readonly version: RespVersion;
  /** A random number in [0, 1), drawn for each update. */
  readonly seed: number;
}

const INTERNAL_COMMANDS = new Map(Object.entries({ TAKE, UNTAKE, ADDPIECE }));

const UINT32_RANGE = 2 ** 32;
/** Maximum number of steps that are checked one by one for an oversized value: each check encodes all of it. */
const CHECKED_MAX = 8;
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
    for (const arg of args) out.latin1(arg);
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
    const args = Array.from({ length: countIn(source) }, () => source.latin1());
    return { name, command, args };
  });
  source.end();
  return new RedisUpdate(input, steps, version, seed, valueBytesMax);
}

function countIn(source: ByteReader): number {
  return source.count('arguments');
}

/** Commands on one key as one change. The key's coordinator applies it to the version that its Paxos round finds. */
class RedisUpdate implements Update {
  readonly kind = 'update';

  constructor(
    readonly input: Uint8Array,
    private readonly steps: readonly Step[],
    private readonly version: RespVersion,
    private readonly seed: number,
    private readonly valueBytesMax: number,
  ) {}

  get isRestoring(): boolean {
    return this.steps[0]?.command === UNTAKE;
  }

  apply(before: CurrentValue | undefined, nowMs: number, ttlMs?: number, paging?: Paging): Updated {
    const stepsBefore = scriptStepsTaken();
    const entry = before && entryOf(before, nowMs, paging?.pages);
    const defaultExpiresMs = ttlMs === undefined ? NEVER : Math.floor(nowMs) + ttlMs;
    const encoder = new ValueEncoder(before, entry, this.isRestoring ? undefined : this.valueBytesMax, paging);
    const call = { nowMs, seed: this.seed, bytesMax: encoder.bytesMax, defaultExpiresMs };
    let [replies, after, isChanged, removal] = applySteps(this.steps, entry, call);
    let change = isChanged ? encoder.changeTo(after) : undefined;
    if (change?.kind === 'too-large') {
      // One of the steps makes it too large, and only that one must fail.
      [replies, after, isChanged, removal] =
        this.steps.length > CHECKED_MAX
          ? [this.readsAlone(entry, call, tooLarge('value', change.bytesMax)), entry, false, undefined]
          : applySteps(this.steps, entry, call, encoder);
      change = isChanged ? encoder.changeTo(after) : undefined;
    }
    invariant(change?.kind !== 'too-large', 'each step was checked');
    const written = replies.map((reply, at) =>
      this.steps[at]?.command.isWrite ? encodeWithin(reply, REPLY_BYTES_MAX, this.version) : '',
    );
    let leftBytes = REPLY_BYTES_MAX - written.reduce((bytes, text) => bytes + (text?.length ?? Infinity), 0);
    leftBytes -= encodePublications(replies)?.length ?? 0;
    // Popped items exist only in the reply. If that cannot be sent, no write is applied, or they would be lost.
    if (leftBytes < 0) {
      const problem = tooLarge('reply', REPLY_BYTES_MAX);
      [replies, after, change, leftBytes] = [this.readsAlone(entry, call, problem), entry, undefined, REPLY_BYTES_MAX];
      removal = undefined;
      written.fill('');
    }
    const texts = replies.map((reply, at) => {
      if (written[at]) return written[at];
      const text = encodeWithin(reply, leftBytes, this.version) ?? encodeReply(TOO_LONG, this.version);
      leftBytes -= text.length;
      return text;
    });
    const expiresMs = after && toStore(after).expiresMs;
    const lifeMs = expiresMs === NEVER ? UNLIMITED : expiresMs;
    const pages = change?.kind === 'put' ? change.pages : undefined;
    const [publications, shortReply] = [encodePublications(replies), shortReplyOf(texts)];
    return {
      change,
      removal,
      pages,
      lifeMs,
      reply: encodeReplies(texts, publications, scriptStepsTaken() - stepsBefore),
      shortReply,
      isReplyKept: shortReply === UNKNOWN || publications !== undefined,
    };
  }

  private readsAlone(entry: Entry | undefined, call: CallEnv, problem: string): readonly Reply[] {
    const rejected = rejectedTogether(problem);
    return this.steps.map((step) =>
      step.command.isWrite ? rejected : (applySteps([step], entry, call)[0][0] ?? null),
    );
  }
}

/** Undefined if it is too long. */
function encodeWithin(reply: Reply, bytesMax: number, version: RespVersion): string | undefined {
  if (reply instanceof LongReply && reply.bytes > 3 * bytesMax) return undefined;
  try {
    const text = encodeReply(reply, version);
    return text.length > bytesMax ? undefined : text;
  } catch (error) {
    // Longer than any string.
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/**
 * Applies the steps in order. A step that fails does not affect the others, as in Redis. With an `encoder`, the size of the
 * value is checked after each step, which is slow. A key that is created and deleted again counts as changed, so that
 * `WATCH` notices it. Errors: MissingPages.
 */
export function applySteps(
  steps: readonly Step[],
  before: Entry | undefined,
  env: CallEnv,
  encoder?: ValueEncoder,
): readonly [replies: readonly Reply[], after: Entry | undefined, isChanged: boolean, removal: Removal | undefined] {
  const { nowMs, bytesMax, defaultExpiresMs } = env;
  let entry = before;
  let isChanged = false;
  let removal: Removal | undefined;
  const replies = steps.map(({ name, command, args }, index): Reply => {
    const seed = seedAt(env.seed, index);
    try {
      const call = { args, nowMs, seed, bytesMax, defaultExpiresMs };
      const [reply, after, isTouched = after !== entry, removed] = applyCommand(command, entry, call);
      checkMembers(entry, after, call);
      const change = after === entry ? undefined : encoder?.changeTo(withExpiry(after, defaultExpiresMs));
      if (change?.kind === 'too-large') throw new CommandError(tooLarge('value', change.bytesMax));
      isChanged ||= isTouched;
      removal = widerRemoval(removal, removed);
      entry = withExpiry(after, defaultExpiresMs);
      return reply;
    } catch (error) {
      if (error instanceof CommandError) return error.reply;
      if (error instanceof MissingPages) throw error;
      // Nothing was changed. A bug must not crash one coordinator after another, as each of them would get the command.
      return new Failure(`ERR ${name} failed: ${messageOf(error)}`);
    }
  });
  return [replies, entry, isChanged, removal];
}
