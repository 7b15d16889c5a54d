import { OPERATION_BYTES } from '../../serving/operation-window.ts';
import { CommandError, notInMulti, unknownCommand } from '../commands/command-error.ts';
import { isLoggedIn } from '../connection/session-commands.ts';
import type { Done } from '../protocol/reply.ts';
import { Encoded } from '../protocol/reply.ts';
import { counted } from './command-load.ts';
import type { CommandRunner } from './command-runner.ts';
import { COMMANDS, type Command } from './command-table.ts';
import { checkArity, keyCountOf } from './key-rows.ts';

/** Looks a command up in the table, checks that the client may send it now, and runs it. Calls `reply` exactly once. */
export function interpret(runner: CommandRunner, [word = '', ...args]: readonly string[], reply: Done): void {
  const name = word.toUpperCase();
  const command = COMMANDS.get(name);
  const done = counted(runner, name, command, args, reply);
  const { service, scripts } = runner.deps;
  const hashes = command?.hashesIn?.(args);
  const missing =
    hashes && !runner.hasQuit && isLoggedIn(service, runner.session) ? scripts.missing(hashes) : undefined;
  if (missing === undefined || missing.length === 0) return run(runner, command, name, args, done);
  runner.gate.closeFor(
    () => scripts.pull(missing),
    (rejection) => (rejection === undefined ? run(runner, command, name, args, done) : runner.reject(rejection, done)),
  );
}

/** Errors: `NOAUTH`; `unauthorized` if the token has been removed since the login. */
function checkLogin({ deps: { service }, session, transaction }: CommandRunner): void {
  if (!isLoggedIn(service, session)) throw new CommandError('NOAUTH Authentication required.');
  // `EXEC` checks by itself, once it has ended the transaction: within one, the client could not log in again.
  if (transaction === undefined) service.recheckPermission(session);
}

function run(runner: CommandRunner, command: Command | undefined, name: string, args: string[], done: Done): void {
  const { deps, pubsub, transaction } = runner;
  if (runner.hasQuit) return done(new Encoded(''));
  try {
    if (!command?.flags.includes('before-login')) checkLogin(runner);
    if (!command?.flags.includes('publishes')) pubsub.publisher.endBatch();
    if (pubsub.isInSubscribedMode && !command?.flags.includes('while-subscribed'))
      throw new CommandError(
        `ERR Can't execute '${name.slice(0, 64).toLowerCase()}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      );
    deps.metrics.count(command === undefined ? 'other' : name);
    if (command === undefined) throw unknownCommand(name);
    if (transaction !== undefined && command.flags.includes('not-in-multi')) throw notInMulti(name);
    if (!command.flags.includes('checks-arity')) checkArity(name, command.arity, args);
    const keys = command.keys === undefined ? 0 : keyCountOf(command.keys, args);
    if (keys > 1) runner.reserve(keys * OPERATION_BYTES);
    command.run(runner, args, done, name);
  } catch (error) {
    runner.reject(runner.failureOf(error), done);
  }
}
