/** The change feed of a bucket: an endless response. */

import { Hono } from 'hono';
import { z } from 'zod';
import { KEY_BYTES_MAX } from '../../../core/ids.ts';
import { memoized } from '../../../core/memoized.ts';
import { stringifyExact } from '../../../core/text/exact-json.ts';
import type { FeedEvent, FeedRequest, FeedStep } from '../../../features/feeds/change-feed.ts';
import { LoadProgress } from '../../../features/feeds/load-progress.ts';
import { siblingJson } from '../../../keys/sibling-json.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { endsWithin, sleep } from '../../../platform/contracts/ports.ts';
import { snapshotDemand } from '../../serving/admission/demand.ts';
import { type Environment, nodeHandler } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { allow, type KeyRight } from '../middleware/allow.ts';
import { badParameter, parseBoolean, readQuery } from '../request/query-parameters.ts';
import { ClientGone, readJson, rejectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { decodeBucket, FEED_PREFIX } from '../request/request-target.ts';
import { rejectConditionalRead, rejectConditionalWrite } from '../request/write-condition.ts';
import { EVENTS_TYPE, feedType, LINES_TYPE, listedEtag, withCharset } from '../response/representations.ts';
import { errorEvent, problemText, sendEmpty, sendHead } from '../response/response.ts';
import { CHUNKS_SHARE, ResponseChunk, type ResponseStream, sendStream } from '../response/response-stream.ts';

const FEEDS_MAX = 1000;
/** The cursor of 65,536 partitions takes at most 4 MiB. */
const CURSOR_BYTES_MAX = 8 * 1024 * 1024;
export const CURSOR_BODY = z.strictObject({ since: z.string() });
/** Snapshots wait until this much of the memory for bodies is free for chunks, or their chunks would be rejected. */
const SNAPSHOT_ROOM_SHARE = 1 / 8;
const RETRY_MS = 500;
/** Heartbeat interval. A client considers a node dead that is silent for much longer. */
const HEARTBEAT_MS = 5000;
/** How long a feed survives while the owners are unreadable. */
const FAILING_MS = 30_000;

interface FeedQuery extends FeedRequest {
  readonly values: boolean;
}

const toFollow: KeyRight = ({ path, query }) => ({
  kind: 'read',
  bucket: decodeBucket(path.slice(FEED_PREFIX.length)),
  prefix: parametersOf(query).prefix ?? '',
});

export const changesRoutes = new Hono<Environment>()
  .get('/v1/changes/:bucket', allow(toFollow), nodeHandler(follow))
  .post('/v1/changes/:bucket', allow(toFollow), nodeHandler(followFromBody));

async function follow(http: HttpContext, ctx: RequestContext): Promise<void> {
  rejectConditionalRead(ctx.headers);
  await rejectBody(http, ctx);
  await serveFeed(http, ctx, queryOf(ctx, ctx.headers.lastEventId));
}

/** For cursors that are too long for a head. */
async function followFromBody(http: HttpContext, ctx: RequestContext): Promise<void> {
  rejectConditionalWrite(ctx.headers);
  const { since } = await readJson(http, ctx, CURSOR_BODY, CURSOR_BYTES_MAX);
  await serveFeed(http, ctx, queryOf(ctx, since));
}

/** `cursor` takes precedence over the parameter `since`. */
function queryOf({ path, query }: RequestContext, cursor: string | undefined): FeedQuery {
  const { prefix, values, since = 'now' } = parametersOf(query);
  return { bucket: decodeBucket(path.slice(FEED_PREFIX.length)), prefix, values, since: cursor ?? since };
}

function parametersOf(query: string | undefined): Omit<FeedQuery, 'bucket' | 'since'> & { since: string | undefined } {
  const given = readQuery(query, ['since', 'prefix', 'values']);
  const prefix = given.get('prefix');
  if (Buffer.byteLength(prefix ?? '') > KEY_BYTES_MAX) throw badParameter('prefix', 'is longer than any key');
  return { since: given.get('since'), prefix, values: parseBoolean('values', given.get('values') ?? 'true') };
}

async function serveFeed(http: HttpContext, ctx: RequestContext, request: FeedQuery): Promise<void> {
  const type = feedType(ctx.headers.accept);
  if (type === undefined)
    throw new StoreError('not-acceptable', `expected ${LINES_TYPE} or ${EVENTS_TYPE}`, { field: 'Accept' });
  if (http.feeds.size >= FEEDS_MAX)
    throw new StoreError('overloaded', `this node serves ${FEEDS_MAX} feeds already`, { retryAfterS: 1 });
  // The feed counts before it waits for owners: otherwise all that arrive meanwhile would be admitted.
  http.feeds.add(ctx);
  try {
    await beginFeed(http, ctx, request, type);
  } finally {
    http.feeds.delete(ctx);
  }
}

async function beginFeed(http: HttpContext, ctx: RequestContext, request: FeedQuery, type: string): Promise<void> {
  const { api, options } = http;
  const begun = api.feeds.begin(request);
  // The first cursor is sent immediately. For `now`, that is the owners' current position.
  const first = request.since === 'now' ? await api.feeds.next(request, begun) : begun;
  const feed = new Feed(http, ctx, request, type, first);
  // A drain that has begun meanwhile could not end this feed, because its stream had not started yet.
  if (http.draining) throw new StoreError('not-ready', 'the node is draining', { retryable: true });
  http.recheckPermission(ctx);
  const headers = [...http.newHeaders(), 'Content-Type', withCharset(type), 'Vary', 'Accept'];
  // This header makes nginx forward changes immediately. It would buffer up to 4 KiB.
  headers.push('X-Accel-Buffering', 'no');
  if (ctx.method === 'HEAD') return sendEmpty(ctx, 200, headers);
  sendHead(ctx, 200, headers);
  // A feed does not count as a request in flight: it waits for the work of others.
  http.inFlight--;
  try {
    await sendStream(http, ctx, feed);
  } finally {
    http.inFlight++;
    // The duration of a feed says nothing about latency.
    ctx.startedMs = options.clock.monotonicMs();
  }
}

class Feed implements ResponseStream {
  /** The reader's position. Without events: those that were sent must not stay in memory. */
  private position: FeedStep;
  private first: FeedStep | undefined;
  private failingMs: number | undefined;
  /** The next step of a snapshot, while it waits for its turn or is being read. */
  private pending: Promise<FeedStep> | undefined;
  private readonly progress: LoadProgress;

  constructor(
    private readonly http: HttpContext,
    private readonly ctx: RequestContext,
    private readonly request: FeedQuery,
    private readonly type: string,
    first: FeedStep,
  ) {
    this.first = first;
    this.position = first;
    this.progress = new LoadProgress(request.since, () => http.api.feeds.loadGoal(request));
  }

  async next(): Promise<ResponseChunk> {
    const { first, position } = this;
    const isSnapshot = position.positions.some(({ kind }) => kind === 'snapshot');
    const step = first ?? (await (isSnapshot ? this.snapshotStep() : this.liveStep()));
    this.first = undefined;
    this.position = { ...step, events: [] };
    // In server-sent events, a cursor is only an ID, which has no place for the field.
    return this.encode(step, this.type === LINES_TYPE && (await this.progress.isLoadedAfter(step)));
  }

  /** Returns heartbeats while the owners are unreadable. */
  private async liveStep(): Promise<FeedStep> {
    const step = await this.readStep();
    if (step === undefined) await sleep(this.http.options.clock, RETRY_MS);
    return step ?? this.position;
  }

  /** A snapshot is bulk work, so each of its steps takes a turn. Readers that wait get heartbeats. */
  private async snapshotStep(): Promise<FeedStep> {
    const { http, position } = this;
    const pending = this.pending ?? this.stepInTurn();
    const hasEnded = await endsWithin(http.options.clock, HEARTBEAT_MS, pending, { countsPauses: true });
    this.pending = hasEnded ? undefined : pending;
    if (this.isDisconnected) throw new ClientGone();
    return hasEnded ? pending : position;
  }

  private async stepInTurn(): Promise<FeedStep> {
    const { admission, budget, options } = this.http;
    const roomBytes = SNAPSHOT_ROOM_SHARE * options.limits.bodyBytes;
    const read = async () =>
      this.isDisconnected || !budget.makeRoom(roomBytes, CHUNKS_SHARE) ? undefined : this.readStep();
    for (;;) {
      const step = await admission.run(snapshotDemand(this.request.bucket), read);
      if (step !== undefined || this.isDisconnected) return step ?? this.position;
      await sleep(options.clock, RETRY_MS);
    }
  }

  private get isDisconnected(): boolean {
    return this.ctx.socket.destroyed || this.ctx.outgoing.writableEnded;
  }

  private encode(step: FeedStep, isLoaded: boolean): ResponseChunk {
    const { type, request, http } = this;
    const encode = type === EVENTS_TYPE ? asEvents : asLines;
    const forms = memoized(chunks, step, () => new Map<string, ResponseChunk>());
    const form = `${type} ${request.values} ${isLoaded}`;
    return memoized(forms, form, () => new ResponseChunk(encode(step, request.values, http.creation, isLoaded)));
  }

  end(reason: StoreError | undefined): string {
    // The reader continues at another node.
    if (reason === undefined || this.http.draining) return '';
    const problem = problemText(reason, this.ctx.path);
    return this.type === EVENTS_TYPE ? errorEvent(problem) : `{"error":${problem}}\n`;
  }

  /** Undefined while the owners are unreadable. Errors: StoreError, after {@link FAILING_MS}. */
  private async readStep(): Promise<FeedStep | undefined> {
    const { clock } = this.http.options;
    try {
      const step = await this.http.api.feeds.next(this.request, this.position, this.progress.waitMs);
      this.failingMs = undefined;
      return step;
    } catch (error) {
      if (!(error instanceof StoreError) || error.code === 'bad-parameter') throw error;
      this.failingMs ??= clock.monotonicMs();
      if (clock.monotonicMs() - this.failingMs > FAILING_MS) throw error;
      return undefined;
    }
  }
}

/** Readers that share a step share its encoded bytes, for each format with or without values. */
const chunks = new WeakMap<FeedStep, Map<string, ResponseChunk>>();

function asLines({ events, cursor }: FeedStep, values: boolean, creation: string, isLoaded: boolean): string {
  const lines = events.map((event) =>
    stringifyExact(event.kind === 'change' ? changeJson(event, values, creation) : { [event.kind]: event.partition }),
  );
  return [...lines, `{"cursor":"${cursor}","loaded":${isLoaded}}\n`].join('\n');
}

/** A message without data only sets the event ID with which a browser reconnects. */
function asEvents({ events, cursor }: FeedStep, values: boolean, creation: string): string {
  const messages = events.map((event) => {
    const data = event.kind === 'change' ? changeJson(event, values, creation) : { part: event.partition };
    return `event: ${event.kind}\ndata: ${stringifyExact(data)}\n\n`;
  });
  return `${messages.join('')}id: ${cursor}\n\n`;
}

function changeJson(
  { partition, entry }: Extract<FeedEvent, { kind: 'change' }>,
  values: boolean,
  creation: string,
): object {
  const { key, found = { context: '', siblings: [] } } = entry;
  const { context, siblings } = found;
  const head = { key, part: partition, context, etag: listedEtag(creation, siblings) };
  if (values) return { ...head, siblings: siblings.map(siblingJson) };
  return siblings.length === 0 ? { ...head, deleted: true } : head;
}
