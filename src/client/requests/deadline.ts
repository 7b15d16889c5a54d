/** Many calls may share a signal. It gets one listener for all of them, since Node would warn of a leak. */
const listenersOf = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `listener` on abort, immediately if that has happened. Returns a function that removes it. */
export function whenAborted(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => {};
  if (signal.aborted) listener();
  const listeners = listenersOf.get(signal) ?? new Set();
  listenersOf.set(signal, listeners.add(listener));
  // Adding the same function again has no effect.
  signal.addEventListener('abort', notifyListeners);
  return () => {
    if (listeners.delete(listener) && listeners.size === 0) signal.removeEventListener('abort', notifyListeners);
  };
}

function notifyListeners({ target }: Event): void {
  for (const listener of listenersOf.get(target as AbortSignal) ?? []) listener();
}

/** The timeout of one call, including all attempts. It also ends when the program aborts the call. */
export class Deadline {
  isExpired = false;
  private readonly endMs: number;
  private readonly signal: AbortSignal | undefined;
  private readonly ignoreSignal: () => void;
  private readonly timer: NodeJS.Timeout;
  private readonly listeners = new Set<() => void>();

  constructor(
    readonly limitMs: number,
    signal?: AbortSignal,
    spentMs = 0,
  ) {
    const leftMs = Math.max(0, Math.ceil(limitMs - spentMs));
    this.endMs = performance.now() + leftMs;
    this.signal = signal;
    // A response that has arrived in time, while this process was busy, is read first.
    this.timer = setTimeout(() => setImmediate(this.end), leftMs);
    this.ignoreSignal = whenAborted(signal, this.end);
  }

  get leftMs(): number {
    return this.isExpired ? 0 : this.endMs - performance.now();
  }

  get isAborted(): boolean {
    return this.signal?.aborted === true;
  }

  get abortReason(): unknown {
    return this.signal?.reason;
  }

  /** Also call it when the call has its response: it ends what is still in flight elsewhere. */
  readonly end = (): void => {
    if (this.isExpired) return;
    this.isExpired = true;
    clearTimeout(this.timer);
    this.ignoreSignal?.();
    for (const listener of this.listeners) listener();
  };

  onExpiry(listener: () => void): void {
    this.listeners.add(listener);
  }

  removeListener(listener: () => void): void {
    this.listeners.delete(listener);
  }

  /** Resolves with false if the time is up before that. */
  pause(ms: number): Promise<boolean> {
    if (ms >= this.leftMs) return Promise.resolve(false);
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.removeListener(wake);
        resolve(!this.isExpired);
      };
      const timer = setTimeout(wake, ms);
      this.onExpiry(wake);
    });
  }
}
