import { ClientError } from '../client-error.ts';
import { whenAborted } from '../requests/deadline.ts';
import type { Feed, FeedEvent } from './change-feed.ts';

/** Settles `loaded` of a feed, by the events that the program takes. */
export class FeedLoading {
  readonly loaded: Promise<void>;
  private resolve = (): void => {};
  private reject = (_error: unknown): void => {};
  private readonly settled = new AbortController();
  private readonly completeParts = new Set<number>();
  private partCount: Promise<number | undefined> | undefined;

  constructor(
    private readonly feed: Feed,
    private readonly countParts: (signal: AbortSignal) => Promise<number>,
  ) {
    this.loaded = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    const ignoreSignal = whenAborted(feed.signal, () => this.end());
    const cleanUp = (): void => {
      ignoreSignal();
      this.settled.abort();
    };
    // This also handles the rejection, so that the program need not.
    this.loaded.then(cleanUp, cleanUp);
  }

  /** Call it when the program has asked for this event, and so has handled those before. */
  take(event: FeedEvent): void {
    if (this.settled.signal.aborted) return;
    if (event.kind === 'complete') this.completeParts.add(event.part);
    if (event.kind !== 'cursor') return;
    if (event.loaded === undefined) this.inferFromParts();
    else if (event.loaded) this.resolve();
  }

  end(error?: unknown): void {
    const detail = 'the program has ended the feed before it had loaded';
    this.reject(error ?? new ClientError({ code: 'aborted', title: 'Aborted', detail }));
  }

  /** Legacy: nodes up to release 0.11.0 do not send `loaded`. It can go once the client need not work with them. */
  private inferFromParts(): void {
    if (this.feed.since === 'now') this.resolve();
    const { size } = this.completeParts;
    if (size === 0) return;
    this.partCount ??= this.countParts(this.settled.signal).catch(() => {
      // The next cursor tries again.
      this.partCount = undefined;
      return undefined;
    });
    void this.partCount.then((count) => count === size && this.resolve());
  }
}
