import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { fileURLToPath } from 'node:url';
import { assetUrl } from '../platform/system/asset-url.ts';
import { onStopSignal } from './process-signals.ts';

/** A separate program in the same package, so that the store does not load what only its benchmark needs. */
const PROGRAM = fileURLToPath(assetUrl('../bench/run.js'));

/** Runs the benchmark and forwards signals to it. Returns its exit code, or 128 + n if signal n ended it. */
export async function bench(args: readonly string[]): Promise<number> {
  const child = spawn(process.execPath, [PROGRAM, ...args], { stdio: 'inherit' });
  const stopListening = onStopSignal((signal) => child.kill(signal));
  try {
    await once(child, 'close');
    return child.exitCode ?? SIGNALLED + constants.signals[child.signalCode ?? 'SIGKILL'];
  } finally {
    stopListening();
  }
}

const SIGNALLED = 128;
