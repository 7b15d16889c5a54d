import { ClientError } from '../client-error.ts';
import { whenAborted } from '../requests/deadline.ts';
import type { Feed, FeedEvent } from './change-feed.ts';

/** Settles `loaded` of a feed, by the events that the program takes. */
export class FeedLoading {
  readonly loaded: Promise<void>;
  private resolve = (): void => {};
  private reject = (_error: unknown): void => {};

  constructor(feed: Feed) {
    this.loaded = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    const ignoreSignal = whenAborted(feed.signal, () => this.end());
    // This also handles the rejection, so that the program need not.
    this.loaded.then(ignoreSignal, ignoreSignal);
  }

  /** Call it when the program has asked for this event, and so has handled those before. */
  take(event: FeedEvent): void {
    if (event.kind === 'cursor' && event.loaded) this.resolve();
  }

  end(error?: unknown): void {
    const detail = 'the program has ended the feed before it had loaded';
    this.reject(error ?? new ClientError({ code: 'aborted', title: 'Aborted', detail }));
  }
}
