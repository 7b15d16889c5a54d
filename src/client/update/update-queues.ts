import { memoized } from '../../core/memoized.ts';
import { whenAborted } from '../requests/deadline.ts';

/** After this long the next update begins, even if the function of the one before it hangs. */
const TURN_MS = 5000;

/** Begins the turn of a waiting update. */
type Begin = () => void;

/**
 * Lets a client's updates of a contended key take turns. Racing, n of them would take n^2/2 rounds. A key has a queue
 * from the moment that an update loses a round, until that queue is empty.
 */
export class UpdateQueues {
  /** It is the turn of the first in each set. */
  private readonly queues = new Map<string, Set<Begin>>();

  isContended(key: string): boolean {
    return this.queues.has(key);
  }

  beginAll(key: string): void {
    for (const begin of this.queues.get(key) ?? []) begin();
  }

  /** Resolves to the function that ends the turn. If the signal is aborted, it does so at once. */
  takeTurn(key: string, signal: AbortSignal | undefined): Promise<() => void> {
    const queue = memoized(this.queues, key, () => new Set<Begin>());
    return new Promise((resolve) => {
      let timer: NodeJS.Timeout | undefined;
      let stopListening: (() => void) | undefined;
      const leave = (): void => {
        if (!queue.delete(begin)) return;
        clearTimeout(timer);
        stopListening?.();
        resolve(leave);
        const [next] = queue;
        if (next === undefined) this.queues.delete(key);
        else next();
      };
      const begin = (): void => {
        timer ??= setTimeout(leave, TURN_MS);
        resolve(leave);
      };
      if (queue.add(begin).size === 1) begin();
      stopListening = whenAborted(signal, leave);
    });
  }
}
