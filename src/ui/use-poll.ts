import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { getJson, Problem, type RequestOptions } from './api.ts';

export interface Polled<T> {
  /** The latest response. It is kept while later requests fail. */
  readonly data: T | undefined;
  readonly error: unknown;
  readonly refresh: () => void;
}

export const OFTEN_MS = 2000;
/** The ring is loaded again when the epoch changes. If that request fails, outdated data is shown for this long. */
export const RING_EVERY_MS = 30_000;
/** A node may hang, and the user should learn that soon. Requests that are sent rarely may take longer. */
const SILENT_MS = 6000;
/** The maximum timeout after an error. */
const RETRY_MS = 4000;

interface PollResult<T> {
  readonly path?: string;
  readonly data?: T;
  readonly error?: unknown;
}

/** The token lacks the permission, or the node lacks the route. Polling would only distort its metrics. */
function isFinal(error: unknown): boolean {
  return error instanceof Problem && [403, 404, 405].includes(error.status);
}

/**
 * Polls while mounted and visible, one request at a time, and at once when `version` changes. Without a path it sends
 * nothing. `everyMs`: infinite for a single request.
 */
export function usePoll<T>(
  path: string | undefined,
  everyMs = OFTEN_MS,
  version?: unknown,
  get: (path: string, asked: RequestOptions) => Promise<T> = getJson,
): Polled<T> {
  const [state, setState] = useState<PollResult<T>>({});
  const again = useRef<() => void>(() => undefined);
  useEffect(() => {
    if (path === undefined) return setState({});
    const ended = new AbortController();
    let timer: number | undefined;
    let isInFlight = false;
    const withinMs = everyMs < SILENT_MS ? SILENT_MS : undefined;
    const poll = async (): Promise<void> => {
      clearTimeout(timer);
      if (isInFlight || document.hidden) return;
      isInFlight = true;
      const result: PollResult<T> = await get(path, { signal: ended.signal, withinMs }).then(
        (data) => ({ path, data }),
        (error: unknown) => ({ path, error }),
      );
      isInFlight = false;
      if (ended.signal.aborted) return;
      setState((before) => (result.data === undefined && before.path === path ? { ...before, ...result } : result));
      const waitMs = result.error === undefined ? everyMs : Math.min(everyMs, RETRY_MS);
      if (waitMs < Number.POSITIVE_INFINITY && !isFinal(result.error)) timer = setTimeout(poll, waitMs);
    };
    again.current = () => void poll();
    const pollNow = (): void => void poll();
    document.addEventListener('visibilitychange', pollNow);
    void poll();
    return () => {
      ended.abort();
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', pollNow);
    };
  }, [path, everyMs]);
  const refresh = useCallback(() => again.current(), []);
  useEffect(refresh, [refresh, version]);
  const isOfPath = state.path === path;
  return { data: isOfPath ? state.data : undefined, error: isOfPath ? state.error : undefined, refresh };
}

export interface Action {
  readonly isBusy: boolean;
  readonly error: unknown;
  /** Starts the work unless there is some in progress. Its error is shown, not thrown. */
  readonly run: (work: () => Promise<void>) => void;
}

export function useAction(): Action {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>(undefined);
  const run = (work: () => Promise<void>): void => {
    if (isBusy) return;
    setBusy(true);
    setError(undefined);
    work()
      .catch(setError)
      .finally(() => setBusy(false));
  };
  return { isBusy, error, run };
}
