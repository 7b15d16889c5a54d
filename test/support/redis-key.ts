import { plainValue } from '../../src/features/collections/types/json-form.ts';
import { valueIn } from '../../src/features/collections/types/stored-value.ts';
import { type Entry, NEVER } from '../../src/features/collections/types/value.ts';
import { CommandError } from '../../src/server/redis/commands/command-error.ts';
import { COMMANDS_ON_KEYS } from '../../src/server/redis/commands/single-key.ts';
import { entryAt, toStore } from '../../src/server/redis/keys/hash-expiry.ts';
import {
  BigNumber,
  Double,
  Encoded,
  Failure,
  inOnePiece,
  LongReply,
  Members,
  NULL_ARRAY,
  Pairs,
  Publishing,
  Push,
  type Reply,
  Rows,
  Status,
  Verbatim,
} from '../../src/server/redis/protocol/reply.ts';
import { LUA_COMMANDS } from '../../src/server/redis/scripts/lua-command.ts';

/** One key without a store. Its value is serialized and parsed between two commands. */
export class TestKey {
  /** In ms since 1970. */
  nowMs = 1_700_000_000_000;
  seed = 0;
  entry: Entry | undefined;
  private stored: Entry | undefined;
  /** Number of writes. */
  writes = 0;

  /** Returns the reply as plain values. Words are separated by spaces. */
  run(line: string, ...more: readonly string[]): unknown {
    const [name = '', ...args] = [...line.split(' '), ...more];
    return this.apply(name, args);
  }

  apply(name: string, args: readonly string[]): unknown {
    const command = COMMANDS_ON_KEYS.get(name) ?? LUA_COMMANDS.get(name);
    if (command === undefined) throw new Error(`there is no ${name}`);
    if (args.length < command.minArgs || args.length > command.maxArgs) throw new Error(`${name} with ${args.length}`);
    const { stored } = this;
    const isCurrent = stored !== undefined && (stored.expiresMs ?? NEVER) > this.nowMs;
    this.entry = isCurrent ? entryAt(this.nowMs, { ...stored, value: valueIn(plainValue(stored.value)) }) : undefined;
    try {
      const [reply, after] = command.apply(this.entry, {
        args,
        nowMs: this.nowMs,
        seed: this.seed,
        bytesMax: 1000,
      });
      if (after !== this.entry) {
        if (!command.isWrite) throw new Error(`${name} is a read that writes`);
        this.writes++;
        this.stored = after && toStore({ ...after, expiresMs: after.expiresMs ?? NEVER });
        this.entry = this.stored && entryAt(this.nowMs, this.stored);
      }
      return plain(reply);
    } catch (error) {
      if (error instanceof CommandError) return plain(error.reply);
      throw error;
    }
  }
}

function plain(reply: Reply): unknown {
  if (reply === null || reply === NULL_ARRAY || typeof reply !== 'object')
    return reply === NULL_ARRAY ? 'no list' : reply;
  if (reply instanceof Status || reply instanceof Failure || reply instanceof Verbatim) return reply.text;
  if (reply instanceof BigNumber) return reply.digits;
  if (reply instanceof LongReply) return plain(inOnePiece(reply));
  if (reply instanceof Double) return reply.value;
  if (reply instanceof Pairs) return Object.fromEntries(pairsIn(reply.flat.map(plain)));
  if (reply instanceof Members) return new Set(reply.all.map(plain));
  if (reply instanceof Rows) return reply.all.map((row) => row.map(plain));
  if (reply instanceof Encoded || reply instanceof Push || reply instanceof Publishing)
    throw new Error('no command answers so');
  return reply.map(plain);
}

const pairsIn = (flat: readonly unknown[]): [string, unknown][] =>
  flat.flatMap((name, at) => (at % 2 === 0 ? [[String(name), flat[at + 1]]] : []));
