import { setTimeout as delay } from 'node:timers/promises';
import { jitteredBackoffMs } from '../../core/backoff.ts';
import { linesOf } from '../../platform/encoding/lines.ts';
import { contextOf } from '../calls/conditions.ts';
import { ClientError } from '../client-error.ts';
import { reasonOf } from '../http/reason-of.ts';
import type { Credentials } from '../requests/credentials.ts';
import { whenAborted } from '../requests/deadline.ts';
import { openStream } from '../requests/open-stream.ts';
import { badResponse, describedProblem, fieldsOf, jsonOf, type NodeResponse } from '../requests/response.ts';
import { PAUSE_MS } from '../requests/round.ts';
import { isStarting, LISTENING_MS } from '../requests/transport.ts';
import type { NodeOrder } from '../routing/node-order.ts';
import { siblingsOf } from '../values/results.ts';
import type { ListedEntry } from './listing.ts';

export interface Feed {
  readonly bucket: string;
  readonly target: string;
  readonly since: string;
  readonly signal: AbortSignal | undefined;
  /** How long it waits for a cluster that is starting. */
  readonly deadlineMs: number;
  /** Whether a node has accepted it already. */
  readonly hasBegun?: boolean;
}

/** A node sends a heartbeat every 10 s. One that does not respond is abandoned quickly: any other can continue. */
const TIMEOUTS = { silenceMs: 3000, hangMsMax: 3000, waitMsMax: 30_000 };
/** A feed stays this long even if a preferred node is ready again, since that one may still reject feeds. */
const STAY_MS = 60_000;
const BACKOFF = { firstMs: 50, maxMs: 10_000, jitter: [0.5, 1] } as const;
/** After a connection that has lasted this long, the backoff starts over. */
const STEADY_MS = 10_000;
/** How often each node is asked before the first event, unless the cluster is starting. */
const ROUNDS = 2;
/** The request itself is invalid, or its token: all other nodes would reject it too. */
const FINAL: ReadonlySet<number | undefined> = new Set([400, 401, 403]);
/** The cursor is too long for a proxy. Another node may accept it. */
const TOO_LONG = 413;

/**
 * Continues from the last cursor when a connection breaks, or a preferred node is ready again, until the reader leaves
 * or `signal` is aborted.
 * Errors: {@link ClientError}, if no node accepts the first request, or if it is rejected for good later.
 */
export async function* changeFeed(
  feed: Feed,
  nodes: NodeOrder,
  credentials: Credentials,
  timeouts = TIMEOUTS,
  stayMs = STAY_MS,
): AsyncGenerator<FeedEvent, void> {
  const controller = new AbortController();
  const ended = controller.signal;
  const forget = whenAborted(feed.signal, () => controller.abort());
  const rotation = new RoundRobin(nodes, feed.bucket);
  const calledMs = performance.now();
  let { since, hasBegun = false } = feed;
  let isInterrupted = false;
  let failures = 0;
  let rejection: ClientError | undefined;
  let tooLong = 0;
  try {
    while (!ended.aborted) {
      const url = rotation.next();
      const beganMs = performance.now();
      try {
        const options = { ...timeouts, document: { since } };
        const { body } = await openStream(url, feed.target, ended, credentials, options);
        nodes.served(url);
        let isLeft = false;
        for await (const event of eventsIn(body, new FeedReader(feed.bucket, url))) {
          if (event.kind === 'cursor') since = event.cursor;
          if (!hasBegun) failures = 0;
          hasBegun = true;
          isInterrupted = false;
          tooLong = 0;
          rotation.served(url);
          yield event;
          if (ended.aborted) return;
          isLeft = event.kind === 'cursor' && performance.now() - beganMs >= stayMs && rotation.first !== url;
          if (isLeft) break;
        }
        if (!isLeft) throw new Error('the node has ended the feed');
      } catch (cause) {
        if (ended.aborted) return;
        const error = cause instanceof ClientError ? cause : brokenFeed(url, cause);
        if (error.problem.status === TOO_LONG) tooLong++;
        if (FINAL.has(error.problem.status) || tooLong >= rotation.count) throw error;
        nodes.failed(url);
        if (performance.now() - beganMs > STEADY_MS) failures = 0;
        failures++;
        // Any response is a more informative error than `unreachable`.
        if (rejection === undefined || error.code !== 'unreachable') rejection = error;
        const isInTime = performance.now() + PAUSE_MS < calledMs + feed.deadlineMs;
        const isOverdue = !hasBegun && failures >= ROUNDS * rotation.count;
        if (isOverdue && !(isInTime && isStarting(rejection, calledMs + LISTENING_MS))) throw rejection;
        if (hasBegun && !isInterrupted) yield { kind: 'interrupted', error };
        isInterrupted = true;
        const pauseMs = isOverdue ? PAUSE_MS : jitteredBackoffMs(BACKOFF, failures, Math.random());
        await delay(pauseMs, undefined, { signal: ended }).catch(() => {});
      }
    }
  } finally {
    forget();
  }
}

/** Round-robin in the current order: a node that serves other requests may still reject this one. */
class RoundRobin {
  private readonly tried = new Set<string>();

  constructor(
    private readonly nodes: NodeOrder,
    private readonly bucket: string,
  ) {}

  get count(): number {
    return this.urls.length;
  }

  next(): string {
    const { urls } = this;
    if (urls.every((url) => this.tried.has(url))) this.tried.clear();
    const [url = ''] = urls.filter((one) => !this.tried.has(one));
    this.tried.add(url);
    return url;
  }

  get first(): string | undefined {
    return this.urls[0];
  }

  /** The node has served the feed: if it fails, any other may be asked. */
  served(url: string): void {
    if (this.tried.size > 1) this.tried.clear();
    this.tried.add(url);
  }

  private get urls(): readonly string[] {
    return this.nodes.urlsFor({ bucket: this.bucket });
  }
}

function brokenFeed(url: string, cause: unknown): ClientError {
  const detail = `${url} (${reasonOf(cause)})`;
  return new ClientError({ code: 'no-answer', title: 'Feed broken', detail }, { cause });
}

async function* eventsIn(body: AsyncIterable<Uint8Array>, reader: FeedReader): AsyncGenerator<FeedEvent, void> {
  for await (const line of linesOf(body)) {
    const event = reader.eventOf(line);
    if (event !== undefined) yield event;
  }
}

/** The present state of a key that has changed. States between may have been skipped. */
export interface KeyChange extends ListedEntry {
  readonly kind: 'change';
  /** The key has no value any more. */
  readonly deleted: boolean;
  /** The part of the bucket that the key belongs to, which never changes: see {@link FeedEvent}. */
  readonly part: number;
}

export type FeedEvent =
  | KeyChange
  /** A snapshot of this part follows. Drop your copy of it, or at `complete` the keys that no longer exist. */
  | { readonly kind: 'reset'; readonly part: number }
  /** The snapshot is complete: these are all keys of the part. */
  | { readonly kind: 'complete'; readonly part: number; readonly keys: ReadonlySet<string> }
  /**
   * You have everything up to here: a later feed can continue `since` this cursor. Comes at least every 10 s. Prefer
   * {@link ChangeFeed.loaded} to this connection's `loaded`.
   */
  | { readonly kind: 'cursor'; readonly cursor: string; readonly loaded?: boolean }
  /** The connection broke, and changes are delayed until the next event. The feed reconnects by itself. */
  | { readonly kind: 'interrupted'; readonly error: ClientError };

export class FeedReader {
  /** The keys received so far, of each part whose snapshot is being sent. */
  private readonly snapshotKeys = new Map<number, Set<string>>();

  constructor(
    private readonly bucket: string,
    private readonly url: string,
  ) {}

  /** Undefined for events of later releases. Errors: {@link ClientError}, the one in the line; `bad-answer`. */
  eventOf(line: Uint8Array): FeedEvent | undefined {
    const event = lineOf(line, this.bucket, this.url);
    if (event?.kind === 'reset') this.snapshotKeys.set(event.part, new Set());
    if (event?.kind === 'change' && event.deleted) this.snapshotKeys.get(event.part)?.delete(event.key);
    else if (event?.kind === 'change') this.snapshotKeys.get(event.part)?.add(event.key);
    if (event?.kind !== 'complete') return event;
    const keys = this.snapshotKeys.get(event.part);
    this.snapshotKeys.delete(event.part);
    return keys && { ...event, keys };
  }
}

type Line = Exclude<FeedEvent, { kind: 'complete' }> | { readonly kind: 'complete'; readonly part: number };

function lineOf(line: Uint8Array, bucket: string, url: string): Line | undefined {
  const response: NodeResponse = { status: 200, headers: new Map(), body: line, url, isWrite: false };
  const document = jsonOf(response);
  if (typeof document !== 'object') throw badResponse(response, 'an invalid line in a change feed');
  const { key, part, context, etag, siblings, deleted, reset, complete, cursor, loaded, error } = fieldsOf(document);
  if (typeof key === 'string') {
    if (typeof part !== 'number') throw badResponse(response, 'a change without its part');
    const found = siblings === undefined ? [] : siblingsOf(siblings, response, `${bucket}/${key}`);
    const isDeleted = siblings === undefined ? deleted === true : found.length === 0;
    return {
      kind: 'change',
      key,
      part,
      context: contextOf(context, etag),
      ...(typeof etag === 'string' && { etag }),
      siblings: found,
      deleted: isDeleted,
    };
  }
  if (typeof cursor === 'string') return { kind: 'cursor', cursor, ...(typeof loaded === 'boolean' && { loaded }) };
  if (typeof reset === 'number') return { kind: 'reset', part: reset };
  if (typeof complete === 'number') return { kind: 'complete', part: complete };
  if (error === undefined) return undefined;
  const problem = fieldsOf(error);
  throw describedProblem(problem, { ...response, status: Number(problem.status) });
}
