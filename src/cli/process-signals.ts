/** How every command reacts to signals. This module is loaded first, and imports nothing that takes time. */
import { constants } from 'node:os';
import { basename } from 'node:path';
import { isatty } from 'node:tty';

/** The signals that ask a command to end. SIGHUP is one only if it can mean that the command's terminal was closed. */
export const SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', ...(hasTerminal() ? ['SIGHUP' as const] : [])];

/** Tools send these to rotate logs. By default SIGUSR1 opens Node's debugger, and the others end the process. */
const RELOAD_SIGNALS = ['SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const;

/**
 * Ignores the reload signals, and exits on those of {@link SIGNALS} that have no other handler. Exiting is the default,
 * except for process 1 of a container, where the kernel ignores them: a node that is stopped while it starts would have
 * to be killed, and Ctrl-C would not end a command.
 */
export function setSignalDefaults(): void {
  for (const name of RELOAD_SIGNALS) if (!SIGNALS.includes(name)) process.on(name, () => {});
  if (process.pid !== 1) return;
  for (const name of SIGNALS) {
    process.on(name, () => {
      if (process.listenerCount(name) === 1) process.exit(128 + constants.signals[name]);
    });
  }
}

/** Listens to all {@link SIGNALS}, until the returned function is called. */
export function onStopSignal(listener: (signal: NodeJS.Signals) => void): () => void {
  for (const name of SIGNALS) process.on(name, listener);
  return () => {
    for (const name of SIGNALS) process.off(name, listener);
  };
}

/**
 * Node resets an ignored SIGHUP before any script runs, so `nohup` has to be detected. GNU's redirects all three
 * streams. BSD's leaves stdin, but the shell records the command in the environment.
 */
function hasTerminal(): boolean {
  return [0, 1, 2].some(isatty) && basename(process.env._ ?? '') !== 'nohup';
}
