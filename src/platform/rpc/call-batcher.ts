import { ByteReader, ByteWriter, DecodeError } from '../../core/bytes.ts';
import type { NodeId } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { readReply } from './batch-handler.ts';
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
  private isDue = false;

  constructor(
    private readonly calls: Pick<Calls, 'call'>,
    private readonly method: Method,
  ) {
    invariant(method.batch !== undefined, `the method ${method.name} has no batches`);
    this.batchMethod = method.batch;
  }

  isBatchingFor(to: NodeId): boolean {
    return (this.batches.get(to)?.callbacks.length ?? 0) > 0;
  }

  call(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone): void {
    let batch = this.batches.get(to);
    if (batch === undefined) {
      batch = new Batch();
      this.batches.set(to, batch);
    }
    if (!batch.fits(body, timeoutMs)) this.send(to, batch);
    if (body.length > BYTES_MAX) return this.callAlone(to, body, timeoutMs, done);
    batch.add(body, timeoutMs, done);
    if (this.isDue) return;
    this.isDue = true;
    queueMicrotask(this.flush);
  }

  callAlone(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone): void {
    this.calls.call(to, this.method, body, timeoutMs, done);
  }

  sendAll(): void {
    for (const [to, batch] of this.batches) this.send(to, batch);
  }

  private readonly flush = (): void => {
    this.isDue = false;
    this.sendAll();
  };

  private send(to: NodeId, batch: Batch): void {
    const { callbacks, timeoutMs } = batch;
    const [first] = callbacks;
    if (first === undefined) return;
    if (callbacks.length === 1) this.callAlone(to, batch.only(), timeoutMs, first);
    else this.calls.call(to, this.batchMethod, batch.all(), timeoutMs, (outcome) => completeEach(callbacks, outcome));
    batch.restart();
  }
}

class Batch {
  callbacks: CallDone[] = [];
  timeoutMs = 0;
  private firstBytes = 0;
  private readonly out = new ByteWriter();

  /** Only requests with similar timeouts share a message, so that none waits much longer than it should. */
  fits(body: Uint8Array, timeoutMs: number): boolean {
    if (this.callbacks.length === 0) return true;
    const isSameTimeout = Math.abs(timeoutMs - this.timeoutMs) <= 1 + this.timeoutMs / 100;
    return isSameTimeout && this.callbacks.length < REQUESTS_MAX && this.out.length + body.length <= BYTES_MAX;
  }

  add(body: Uint8Array, timeoutMs: number, done: CallDone): void {
    this.out.bytes(body);
    if (this.callbacks.length === 0) this.firstBytes = body.length;
    this.callbacks.push(done);
    this.timeoutMs = Math.max(this.timeoutMs, timeoutMs);
  }

  only(): Uint8Array {
    return this.out.view().subarray(this.out.length - this.firstBytes);
  }

  all(): Uint8Array {
    return this.out.view();
  }

  restart(): void {
    this.callbacks = [];
    this.timeoutMs = 0;
    this.out.reset();
  }
}

const UNREADABLE: CallOutcome = { kind: 'failed', reason: 'disconnected' };

function completeEach(callbacks: readonly CallDone[], outcome: CallOutcome): void {
  if (outcome.kind !== 'reply') for (const done of callbacks) done(outcome);
  else for (const done of callbacks) done(nextOutcome(outcome.body));
}

/** If its reply is unreadable, the peer may have done the work. */
function nextOutcome(replies: ByteReader): CallOutcome {
  try {
    const reply = readReply(replies);
    return reply instanceof ByteReader ? { kind: 'reply', body: reply } : { kind: 'refused', ...reply };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return UNREADABLE;
  }
}
