import { CommanderError } from 'commander';
import { ClientError, hasCode } from '../client/client-error.ts';
import { FatalError } from '../platform/contracts/errors.ts';
import { EXIT, type ExitWith } from './exit-codes.ts';
import { type CliDeps, startProgram } from './start-program.ts';
import { say, tolerateOutputErrors } from './terminal.ts';

const QUORUM_CODES: ReadonlySet<string> = new Set([
  'quorum-not-met',
  'quorum-impossible',
  'deadline-exceeded',
  'incomplete',
]);

/** Runs a command line (without node and script), and returns the exit code. All errors are printed to stderr. */
export async function runCli(args: readonly string[], deps: CliDeps): Promise<number> {
  tolerateOutputErrors();
  let code: number = EXIT.ok;
  const exitWith: ExitWith =
    (command) =>
    async (...values) => {
      code = await command(...values);
    };
  try {
    // A node has no use for the other commands, and for the client that they load.
    const program = args[0] === 'start' ? startProgram : (await import('./program.ts')).allCommands;
    await program(deps, exitWith).parseAsync(args, { from: 'user' });
    return code;
  } catch (error) {
    return failed(error);
  }
}

function failed(error: unknown): number {
  // Commander has already printed its own errors. Help and version are not errors.
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  if (error instanceof FatalError || error instanceof ClientError) {
    say(error.message);
    if (hasCode(error, 'https-required'))
      say('run the command in the folder with the cluster.yaml of this cluster, or name that file with --config');
    return error instanceof FatalError ? error.exitCode : clientExitCode(error);
  }
  say(error instanceof Error ? (error.stack ?? error.message) : String(error));
  return EXIT.bug;
}

function clientExitCode({ code, problem }: ClientError): number {
  if (QUORUM_CODES.has(code)) return EXIT.quorumNotMet;
  // The client rejected the key, bucket or URL before sending anything.
  const isUsage = problem.status === undefined && code.startsWith('bad-');
  return isUsage ? EXIT.usage : EXIT.error;
}
