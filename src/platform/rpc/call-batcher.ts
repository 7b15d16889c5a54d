import { ByteReader, ByteWriter, DecodeError } from '../../core/bytes.ts';
import type { NodeId } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { memoized } from '../../core/memoized.ts';
import { EndOfStep } from '../scheduling/end-of-step.ts';
import { nextReplies, readReply } from './batch-handler.ts';
import type { CallDone, CallOutcome, Calls } from './calls.ts';
import type { Method } from './method.ts';

/** The maximum number of requests in a message, and of their bytes. More would block its receiver for long. */
const REQUESTS_MAX = 256;
const BYTES_MAX = 256 * 1024;

/**
 * Batches requests of one kind that are made to one peer in one event-loop tick into one message, which gets one reply.
 * Each request has an outcome of its own. A single request is an ordinary call.
 *
 * The reply waits for the last request, so only requests that take about the same time may share a batcher.
 */
export class CallBatcher {
  private readonly batches = new Map<NodeId, Batch>();
  private readonly batchMethod: Method;
  private readonly sending = new EndOfStep(() => this.sendAll());
  private readonly newBatch = (): Batch => new Batch(this.method.hasBlocks);

  constructor(
    private readonly calls: Pick<Calls, 'call'>,
    private readonly method: Method,
  ) {
    invariant(method.batch !== undefined, `the method ${method.name} has no batches`);
    this.batchMethod = method.batch;
  }

  isBatchingFor(to: NodeId): boolean {
    return (this.batches.get(to)?.count ?? 0) > 0;
  }

  call(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone): void {
    const batch = this.batchWithRoom(to, body, 1, timeoutMs);
    if (body.length > BYTES_MAX) this.callAlone(to, body, timeoutMs, done);
    else batch.add(body, 1, timeoutMs, done);
  }

  /**
   * As {@link call}, for `count` requests that are in the form of a batch already, and stay together. `done` gets all their
   * replies, for `readReply`. `count` must be at least 2.
   */
  callAll(to: NodeId, bodies: Uint8Array, count: number, timeoutMs: number, done: CallDone): void {
    const batch = this.batchWithRoom(to, bodies, count, timeoutMs);
    if (2 * count > REQUESTS_MAX && batch.count === 0) this.callAlone(to, bodies, timeoutMs, done, count);
    else batch.add(bodies, count, timeoutMs, done);
  }

  private batchWithRoom(to: NodeId, body: Uint8Array, count: number, timeoutMs: number): Batch {
    const batch = memoized(this.batches, to, this.newBatch);
    if (!batch.fits(body, count, timeoutMs)) this.send(to, batch);
    this.sending.request();
    return batch;
  }

  callAlone(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone, count = 1): void {
    this.calls.call(to, count === 1 ? this.method : this.batchMethod, body, timeoutMs, done);
  }

  sendAll(): void {
    for (const [to, batch] of this.batches) this.send(to, batch);
  }

  private send(to: NodeId, batch: Batch): void {
    const { callers, timeoutMs } = batch;
    const [first] = callers;
    if (first === undefined) return;
    if (batch.count === 1) this.callAlone(to, batch.only(), timeoutMs, first.done);
    else {
      const done: CallDone = callers.length === 1 ? first.done : (outcome) => completeEach(callers, outcome);
      this.calls.call(to, this.batchMethod, batch.all(), timeoutMs, done);
    }
    batch.restart();
  }
}

/** Only requests with similar timeouts share a message, so that none waits much longer than it should. */
export const areSimilarTimeouts = (ms: number, otherMs: number): boolean => Math.abs(otherMs - ms) <= 1 + ms / 100;

/** Waits for the replies to `count` requests of a message. */
interface Caller {
  readonly count: number;
  readonly done: CallDone;
}

class Batch {
  callers: Caller[] = [];
  count = 0;
  timeoutMs = 0;
  private firstBytes = 0;
  private readonly out = new ByteWriter();

  constructor(private readonly isBlock: boolean) {}

  fits(body: Uint8Array, count: number, timeoutMs: number): boolean {
    if (this.count === 0) return true;
    const hasRoom = this.count + count <= REQUESTS_MAX && this.out.length + body.length <= BYTES_MAX;
    return hasRoom && areSimilarTimeouts(this.timeoutMs, timeoutMs);
  }

  add(body: Uint8Array, count: number, timeoutMs: number, done: CallDone): void {
    if (count === 1 && !this.isBlock) this.out.bytes(body);
    else this.out.raw(body);
    if (this.count === 0) this.firstBytes = body.length;
    this.callers.push({ count, done });
    this.count += count;
    this.timeoutMs = Math.max(this.timeoutMs, timeoutMs);
  }

  only(): Uint8Array {
    return this.out.view().subarray(this.out.length - this.firstBytes);
  }

  all(): Uint8Array {
    return this.out.view();
  }

  restart(): void {
    this.callers = [];
    this.count = 0;
    this.timeoutMs = 0;
    this.out.reset();
  }
}

const UNREADABLE: CallOutcome = { kind: 'failed', reason: 'disconnected' };

function completeEach(callers: readonly Caller[], outcome: CallOutcome): void {
  for (const { count, done } of callers) done(outcome.kind === 'reply' ? nextOutcome(outcome.body, count) : outcome);
}

/** If its reply is unreadable, the peer may have done the work. */
export function nextOutcome(replies: ByteReader, count = 1): CallOutcome {
  try {
    const reply = count === 1 ? readReply(replies) : nextReplies(replies, count);
    return reply instanceof ByteReader ? { kind: 'reply', body: reply } : { kind: 'refused', ...reply };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return UNREADABLE;
  }
}
