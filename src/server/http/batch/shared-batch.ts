/**
 * Serves a shared request: a batch of gets, or of puts and deletes, that stands for as many single requests.
 *
 * 1. It waits among the single requests of its bucket, once for all items, and is shed and timed out like them.
 * 2. No bulk load delays it, and neither does the throttle of batches.
 * 3. A get that takes far longer than the others is omitted, and so is one whose value would make the response
 *    large. Its client sends it alone.
 *    A write is never omitted: a second attempt could undo a later write.
 */

import { SHARED_BYTES_MAX, SHARED_CALLS_MAX } from '../../../core/sharing.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Timer } from '../../../platform/contracts/ports.ts';
import { costOfBytes, keyDemand, sharedDemand } from '../../serving/admission/demand.ts';
import { bucketTtlHeaders } from '../data/kv-response.ts';
import { collectBody } from '../request/request-body.ts';
import { backlogCheck, defaultTimeoutMs, takeTurn } from '../request/request-turn.ts';
import type { BatchFormat } from './batch-format.ts';
import { type BatchItem, isAllowed, readItems } from './batch-items.ts';
import { sendOutcomes, ValueRoom } from './batch-response.ts';
import type { BatchRunner } from './batch-runner.ts';
import { type ItemOutcome, valueBytesOf } from './item-outcome.ts';

/** The body is parsed before its turn, since its items decide its cost. This keeps that cheap. */
const VALUES_MAX = 64 * SHARED_CALLS_MAX;
/**
 * Scheduling and garbage collection often delay a healthy peer by less than the first. A get can fail at once, however
 * busy the cluster is, so its time says little about the others.
 */
const PATIENCE_MS = { served: 10, failed: 100 };

type Outcomes = readonly (ItemOutcome | undefined)[];

export async function serveShared(runner: BatchRunner, format: BatchFormat): Promise<void> {
  const { http, ctx, bucket, parameters } = runner;
  const checkLoad = backlogCheck(http, bucket, keyDemand);
  const body = await collectBody(http, ctx, SHARED_BYTES_MAX, { checkLoad });
  const sent = format.read(body, VALUES_MAX);
  const kind = kindOf(sent);
  ctx.standsFor = { kind, count: sent.length };
  const items = await readItems(runner, sent);
  ctx.standsFor.keys = items.map(({ key }) => key);
  // Like single requests, forbidden items take no turn from those who may use the bucket.
  const allowed = items.filter((item) => isAllowed(runner, item)).length;
  if (allowed > 0) await takeTurn(http, ctx, sharedDemand(bucket, allowed, body.length), parameters.timeoutMs);
  const ofBucket = kind === 'reads' ? bucketTtlHeaders(http, bucket) : [];
  const defaultMs = defaultTimeoutMs(http, body.length);
  const outcomes = await (kind === 'reads' ? runGets(runner, items, defaultMs) : runWrites(runner, items, defaultMs));
  // The measured cost predicts that of the bucket's single requests too, so it is that of one item.
  ctx.permit?.release(costOfBytes(Math.max(...outcomes.map((one) => (one === undefined ? 0 : valueBytesOf(one))))));
  sendOutcomes(runner, format, outcomes, ofBucket);
}

/** Errors: `bad-body`. */
function kindOf(sent: readonly unknown[]): 'reads' | 'writes' {
  const ops = sent.map((item) => (typeof item === 'object' && item !== null && 'op' in item ? item.op : undefined));
  if (ops.length >= 1 && ops.length <= SHARED_CALLS_MAX) {
    if (ops.every((op) => op === 'get')) return 'reads';
    if (ops.every((op) => op === 'put' || op === 'delete')) return 'writes';
  }
  const expected = `1 to ${SHARED_CALLS_MAX} gets, or as many puts and deletes`;
  throw new StoreError('bad-body', `items: in a shared request, expected ${expected}`, { field: 'items' });
}

function runWrites(runner: BatchRunner, items: readonly BatchItem[], defaultMs: number): Promise<Outcomes> {
  return Promise.all(items.map((item) => new Promise<ItemOutcome>((done) => runner.run(item, defaultMs, done))));
}

/** Once a get has ended, the others have twice its time, or twice the round trip to any peer, and some patience. */
function runGets(runner: BatchRunner, items: readonly BatchItem[], defaultMs: number): Promise<Outcomes> {
  const { afterReads, options } = runner.http;
  const { clock, farthestPeerMs } = options;
  const beganMs = clock.monotonicMs();
  const room = new ValueRoom(runner);
  const outcomes: (ItemOutcome | undefined)[] = items.map(() => undefined);
  const timers: { [Kind in keyof typeof PATIENCE_MS]?: Timer } = {};
  let left = items.length;
  return new Promise((resolve) => {
    const end = (): void => {
      left = 0;
      for (const timer of Object.values(timers)) timer.cancel();
      resolve(outcomes);
    };
    const limitWait = (patienceMs: number): Timer => {
      const tookMs = clock.monotonicMs() - beganMs;
      const limitMs = 2 * Math.max(tookMs, farthestPeerMs?.() ?? 0) + patienceMs;
      // Replies that have arrived while this process was busy are read first.
      return clock.after(limitMs - tookMs, () => afterReads.add(end));
    };
    for (const [index, item] of items.entries())
      runner.run(item, defaultMs, (outcome) => {
        if (left === 0) return;
        const isSmall = room.takenBytes + valueBytesOf(outcome) <= SHARED_BYTES_MAX;
        if (isSmall && room.take(outcome) === undefined) outcomes[index] = outcome;
        const kind = outcome.kind === 'failed' ? 'failed' : 'served';
        if (--left === 0) end();
        else timers[kind] ??= limitWait(PATIENCE_MS[kind]);
      });
  });
}
