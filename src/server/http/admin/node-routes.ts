/** Views and commands of the node that receives the request. */

import { Hono } from 'hono';
import { createMiddleware } from 'hono/factory';
import { z } from 'zod';
import type { RequestsView } from '../../../admin/request-history.ts';
import { BUCKET_NAME, isBucket } from '../../../core/bucket-name.ts';
import { POLL_FIELDS } from '../../../features/backups/changes/poll.ts';
import { DEFAULT_CONTENT_TYPE } from '../../../keys/sibling-json.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { pack } from '../../../platform/encoding/message-pack.ts';
import type { Environment } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { allow } from '../middleware/allow.ts';
import { fieldsOnly } from '../request/request-body.ts';
import { timeLeft } from './cluster-change.ts';
import { accept, parameter } from './validation.ts';

const EXCEPTION = fieldsOnly({ except: z.string() });
const READY_QUERY = z.object({
  quorum: parameter((text) => (text === 'true' || text === 'false' ? text === 'true' : undefined), 'true or false'),
});

const TOP_QUERY = z.object({ bucket: parameter((text) => (isBucket(text) ? text : undefined), BUCKET_NAME.expected) });

const UNFOLLOW_QUERY = z.object({ follower: parameter((text) => text, 'the id of the folder; default: any') });

/** Rejects a command whose client may have stopped waiting for it. Errors: `not-ready`. */
const inTime = createMiddleware<Environment>((c, next) => {
  timeLeft(c);
  return next();
});

/** Rejects requests about one node at an address that several nodes share. Errors: `conflict`. */
const oneNode = createMiddleware<Environment>(({ env: { http, ctx } }, next) => {
  if (http.addressedMachine(ctx) === undefined) return next();
  const detail = 'this request is for one node, but several processes share this address: use the port of one';
  throw new StoreError('conflict', detail, { retryable: false });
});

export const nodeRoutes = new Hono<Environment>()
  .get('/healthz', allow('nothing'), accept({ body: 'ignored' }), (c) => c.json({ status: 'ok' }))
  .get('/readyz', allow('nothing'), accept({ query: READY_QUERY, body: 'ignored' }), (c) => {
    const { http, ctx } = c.env;
    const { quorum = false } = c.req.valid('query');
    const machine = http.addressedMachine(ctx);
    if (quorum ? machine?.hasQuorum : machine?.isReady) return c.json({ status: 'ready' });
    const missing = http.notReadyReason({ quorum });
    if (missing !== undefined) throw new StoreError('not-ready', missing);
    return c.json({ status: 'ready' });
  })
  .get('/metrics', allow('metrics'), accept({ body: 'ignored' }), async (c) => {
    const { http, ctx } = c.env;
    const { metrics } = http.options;
    const text = await (http.addressedMachine(ctx)?.allMetrics() ?? metrics.metrics());
    return c.body(text, 200, { 'Content-Type': metrics.contentType });
  })
  .get('/v1/version', allow('token'), accept({ body: 'ignored' }), (c) =>
    c.json({ version: c.env.http.options.version }),
  )
  .get('/v1/cluster/requests', allow('admin'), accept(), (c) => c.json(requestsView(c.env.http)))
  .get('/v1/cluster/top', allow('admin'), accept({ query: TOP_QUERY }), async (c) => {
    const { http, ctx } = c.env;
    // Keys can be secrets, such as the ids of sessions.
    const mayRead = (bucket: string, prefix: string) =>
      http.guard?.allows(ctx, { kind: 'read', bucket, prefix }) ?? true;
    return c.json(await http.api.top({ bucket: c.req.valid('query').bucket, mayRead }));
  })
  .get('/v1/cluster/sync', allow('admin'), accept(), (c) => c.json(c.env.http.api.sync()))
  .get('/v1/cluster/hints', allow('admin'), accept(), (c) => c.json(c.env.http.api.hints()))
  .get('/v1/cluster/catch-up', allow('admin'), accept(), (c) => c.json(c.env.http.api.catchUp()))
  .post('/v1/cluster/catch-up', allow('admin'), oneNode, accept({ body: EXCEPTION }), inTime, async (c) =>
    c.json(await c.env.http.api.exceptOwner(c.req.valid('json').except)),
  )
  .get('/v1/cluster/drain', allow('admin'), accept(), (c) => c.json(c.env.http.api.draining()))
  .post('/v1/cluster/drain', allow('admin'), accept(), oneNode, inTime, (c) => c.json(c.env.http.api.drain(true)))
  .delete('/v1/cluster/drain', allow('admin'), accept(), oneNode, inTime, (c) => c.json(c.env.http.api.drain(false)))
  // The backup is streamed to the client, which never names a path on the node's disk.
  .get('/v1/backup', allow('admin'), accept(), oneNode, (c) => {
    const { backup } = c.env.http.options;
    if (backup === undefined) throw noStore();
    c.header('Content-Type', DEFAULT_CONTENT_TYPE);
    if (c.req.method === 'HEAD') return c.body(null);
    const { objects, frames } = backup();
    return c.body(streamOf(frames), 200, { 'Quorate-Objects': String(objects), 'Transfer-Encoding': 'chunked' });
  })
  .post('/v1/backup/changes', allow('admin'), oneNode, accept({ body: fieldsOnly(POLL_FIELDS) }), async (c) => {
    const reply = await changesOf(c.env.http).poll(c.req.valid('json'));
    return c.body(new Uint8Array(pack(reply)), 200, { 'Content-Type': DEFAULT_CONTENT_TYPE });
  })
  .delete('/v1/backup/changes', allow('admin'), accept({ query: UNFOLLOW_QUERY }), oneNode, async (c) => {
    await changesOf(c.env.http).unfollow(c.req.valid('query').follower, timeLeft(c));
    return c.body(null, 204);
  });

const noStore = (): StoreError => new StoreError('not-supported', 'this node has no store to copy');

function changesOf({ options: { changes } }: HttpContext) {
  if (changes === undefined) throw noStore();
  return changes;
}

/** Backpressure: takes a frame only when the reader asks for one. */
function streamOf(frames: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const left = frames[Symbol.asyncIterator]();
  return new ReadableStream(
    {
      async pull(controller) {
        const { value, done } = await left.next();
        if (done === true) controller.close();
        else controller.enqueue(value);
      },
      cancel: () => void left.return?.(),
    },
    { highWaterMark: 0 },
  );
}

function requestsView({ api, options }: HttpContext): RequestsView {
  const { fromMs, ...steps } = api.requests.lastHour();
  const slow = api.slowest().map(({ atMs, kind, bucket, key, tookMs, code, explain }) => ({
    at: new Date(atMs).toISOString(),
    kind,
    bucket,
    key,
    ms: Math.round(tookMs * 1000) / 1000,
    outcome: code ?? 'ok',
    ...(explain && { explain }),
  }));
  const slowBulk = api.slowBulk.lastHour().map(({ atMs, kind, bucket, prefix, items, tookMs, code }) => ({
    at: new Date(atMs).toISOString(),
    kind,
    bucket,
    ...(prefix && { prefix }),
    items,
    ms: Math.round(tookMs * 1000) / 1000,
    outcome: code ?? 'ok',
  }));
  const throttled = api.requests.throttled.lastHour().map(({ lastAtMs, ...flow }) => ({
    ...flow,
    lastAt: new Date(lastAtMs).toISOString(),
  }));
  return { node: options.node, from: new Date(fromMs).toISOString(), ...steps, slow, slowBulk, throttled };
}
