/** Counts commands for `quorate top`. One with several keys counts once for each, as a batch does. */
import { CommandError } from '../commands/command-error.ts';
import { keyOf } from '../keys/key-names.ts';
import { bytesOf } from '../keys/task.ts';
import { type Done, Failure } from '../protocol/reply.ts';
import { COMMAND_FLAGS } from './command-flags.ts';
import { bytesIn, type CommandRunner } from './command-runner.ts';
import type { Command } from './command-table.ts';
import { keyAt, keyCountOf } from './key-rows.ts';

/** Redis does not flag them, since a script may only read. */
const ALSO_WRITES: readonly string[] = ['EVAL', 'EVALSHA', 'PUBLISH', 'SPUBLISH'];

/** Returns `done`, which now also counts the command, if that is in the sample. */
export function counted(
  { deps: { service }, session }: CommandRunner,
  name: string,
  { keys }: Pick<Command, 'keys'> = {},
  args: readonly string[],
  done: Done,
): Done {
  const { load } = service.api;
  const nowMs = service.options.clock.monotonicMs();
  const count = keys === undefined ? 1 : Math.max(1, keyCountOf(keys, args));
  let drawn: (readonly [key: string | undefined, weight: number])[] | undefined;
  for (let index = 0; index < count; index++) {
    const weight = load.draw(nowMs);
    if (weight === 0) continue;
    drawn ??= [];
    drawn.push([keys && validKey(keyAt(keys, args, index)), weight]);
  }
  if (drawn === undefined) return done;
  const { bucket } = session;
  const isWrite = COMMAND_FLAGS.get(name)?.includes('write') === true || ALSO_WRITES.includes(name);
  return (reply) => {
    const client = service.clientOf(session, session.caller.address);
    const [bytes, isError] = [(bytesOf(args) + bytesIn(reply)) / count, reply instanceof Failure];
    for (const [key, weight] of drawn) load.count({ client, bucket, key, isWrite, bytes, isError }, weight);
    done(reply);
  };
}

function validKey(name: string | undefined): string | undefined {
  try {
    return name === undefined ? undefined : keyOf(name);
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}
