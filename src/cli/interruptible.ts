import { setImmediate } from 'node:timers/promises';
import type { Step } from '../features/backups/backup-transfer.ts';
import { FatalError } from '../platform/contracts/errors.ts';
import { onStopSignal } from './process-signals.ts';
import { progressText, readableCount } from './progress.ts';
import { LiveLines } from './terminal.ts';

/**
 * Returns a step that shows the progress of a copy. `total`: the approximate number of objects. Concurrent copies each
 * use a `line` of their own.
 */
export type TrackProgress = (what: string, total: number, line?: number) => Step;

/** On Ctrl-C, `signal` is aborted, the next step ends the work, and the work removes what it has created. */
export async function interruptible<T>(work: (signal: AbortSignal, track: TrackProgress) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const { signal } = controller;
  const stop = (): void => controller.abort(new FatalError('interrupted: the incomplete output has been removed'));
  const stopListening = onStopSignal(stop);
  const lines = new LiveLines({ isDelayed: true });
  const texts = new Map<number, string>();
  const track: TrackProgress = (what, total, line = 0) => {
    let beganMs: number | undefined;
    return async (done) => {
      beganMs ??= performance.now();
      const seconds = (performance.now() - beganMs) / 1000;
      // The rate of the first second means nothing.
      const progress = { done, total: Math.max(done, total), perSecond: seconds < 1 ? 0 : done / seconds };
      texts.set(line, `${what}: ${progressText(progress, lines.isTerminal, readableCount)}`);
      lines.show([...texts.values()]);
      // Yields to signals and the network.
      await setImmediate();
      signal.throwIfAborted();
    };
  };
  try {
    return await work(signal, track);
  } finally {
    stopListening();
    lines.show([]);
  }
}
