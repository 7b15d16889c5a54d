import { Failure, type Reply } from '../protocol/reply.ts';

/** An error reply. Nothing was changed. */
export class CommandError extends Error {
  override readonly name = 'CommandError';

  get reply(): Failure {
    return new Failure(this.message);
  }
}

/** Turns a {@link CommandError} into its reply. */
export function orFailure(compute: () => Reply): Reply {
  try {
    return compute();
  } catch (error) {
    if (error instanceof CommandError) return error.reply;
    throw error;
  }
}

export class WrongArity extends CommandError {
  constructor(command: string) {
    super(`ERR wrong number of arguments for '${command.toLowerCase()}' command`);
  }
}

export const unknownCommand = (name: string) => new CommandError(`ERR unknown command '${name.slice(0, 64)}'`);
export const unknownSubcommand = (name: string, word: string | undefined): CommandError =>
  new CommandError(`ERR unknown subcommand '${word}' of ${name}`);
export const notInMulti = (name: string) => new CommandError(`ERR ${name} is not supported within MULTI`);

/** Clients know this error code from Redis Cluster, where all keys of a command must be in one slot. */
export const crossSlot = (operation: string) =>
  new CommandError(`CROSSSLOT Atomic operations are limited to a single key, which rules out ${operation}`);

export const SYNTAX = 'ERR syntax error';
export const NOT_AN_INTEGER = 'ERR value is not an integer or out of range';
export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value';

export const noMemory = (what: 'keys' | 'subscriptions'): CommandError =>
  new CommandError(`ERR limits.bodyBytes has no memory left for so many ${what}: send fewer at a time`);
