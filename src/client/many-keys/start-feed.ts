import { whenAborted } from '../requests/deadline.ts';
import type { Feed, FeedEvent } from './change-feed.ts';
import { FeedLoading } from './feed-loading.ts';

/** The events of a bucket, for `for await`. */
export interface ChangeFeed extends AsyncGenerator<FeedEvent, void> {
  /**
   * Resolves once all later writes will be delivered, or the feed has ended. Rejects if no cursor could be fetched: the
   * feed then starts when it is iterated. You need not catch it.
   */
  readonly ready: Promise<void>;
  /**
   * Resolves once the loop has handled every key that existed, or from a cursor every change that it had missed. Await
   * it beside the loop. Rejects with the loop's error, or with `aborted` if the feed ends first. You need not catch it.
   */
  readonly loaded: Promise<void>;
}

type Events = AsyncGenerator<FeedEvent, void>;

/** Turns `now` into a cursor immediately. That connection is closed, since the program may never iterate. */
export function startFeed(feed: Feed, follow: (feed: Feed) => Events): ChangeFeed {
  const fetching = new AbortController();
  const loading = new FeedLoading(feed);
  let { since } = feed;
  async function fixStart(): Promise<void> {
    const forget = whenAborted(feed.signal, () => fetching.abort());
    since = (await firstCursor(follow({ ...feed, signal: fetching.signal })).finally(forget)) ?? since;
  }
  const ready = since === 'now' ? fixStart() : Promise.resolve();
  const settled = ready.catch(() => {});
  async function* resume(): Events {
    await settled;
    try {
      for await (const event of follow({ ...feed, since, hasBegun: since !== feed.since })) {
        loading.take(event);
        yield event;
      }
    } catch (error) {
      loading.end(error);
      throw error;
    }
  }
  const events = resume();
  const [end, fail] = [events.return.bind(events), events.throw.bind(events)];
  const close = (): void => {
    fetching.abort();
    loading.end();
  };
  // A generator that has not begun would not run a `finally` block.
  events.return = (value) => end(value).finally(close);
  events.throw = (error) => fail(error).finally(close);
  return Object.assign(events, { ready, loaded: loading.loaded });
}

/** Undefined if the feed is aborted. */
async function firstCursor(events: Events): Promise<string | undefined> {
  for await (const event of events) {
    if (event.kind === 'cursor') return event.cursor;
    // From here on, the feed would reconnect without a limit.
    if (event.kind === 'interrupted') throw event.error;
  }
  return undefined;
}
