import { ByteReader, ByteWriter, DecodeError } from '../core/bytes.ts';
import type { NodeId } from '../core/ids.ts';
import { METHOD, METHODS_OF_SEVERAL } from '../protocol.ts';
import type { CallDone, CallOutcome, Calls } from './calls.ts';
import { readReply } from './gathered-requests.ts';

/** The maximum number of requests in a message, and of their bytes. More would block its receiver for long. */
const REQUESTS_MAX = 256;
const BYTES_MAX = 256 * 1024;

/**
 * Batches requests of one kind that are made to one peer in one event-loop tick into one message, which gets one reply. Each request has an outcome
 * of its own. A single request is an ordinary call.
 *
 * The reply waits for the last request, so only those that take about the same time may share one object.
 */
export class GatheredCalls {
  private readonly gathered = new Map<NodeId, Gathered>();
  private isDue = false;

  constructor(
    private readonly calls: Pick<Calls, 'call'>,
    private readonly method: keyof typeof METHODS_OF_SEVERAL,
  ) {}

  /** Whether the next request to this peer shares its message with others. */
  isGatheringFor(to: NodeId): boolean {
    return (this.gathered.get(to)?.callbacks.length ?? 0) > 0;
  }

  /** See {@link Calls.call}. */
  call(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone): void {
    let gathered = this.gathered.get(to);
    if (gathered === undefined) {
      gathered = new Gathered();
      this.gathered.set(to, gathered);
    }
    if (!gathered.fits(body, timeoutMs)) this.send(to, gathered);
    if (body.length > BYTES_MAX) return this.callAlone(to, body, timeoutMs, done);
    gathered.add(body, timeoutMs, done);
    if (this.isDue) return;
    this.isDue = true;
    queueMicrotask(this.flush);
  }

  /** Sends a request immediately, as a message of its own. */
  callAlone(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone): void {
    this.calls.call(to, this.method, body, timeoutMs, done);
  }

  /** Sends all batches before the tick ends. */
  sendAll(): void {
    for (const [to, gathered] of this.gathered) this.send(to, gathered);
  }

  private readonly flush = (): void => {
    this.isDue = false;
    this.sendAll();
  };

  private send(to: NodeId, gathered: Gathered): void {
    const { callbacks, timeoutMs } = gathered;
    const [first] = callbacks;
    if (first === undefined) return;
    if (callbacks.length === 1) this.callAlone(to, gathered.only(), timeoutMs, first);
    else
      this.calls.call(to, METHODS_OF_SEVERAL[this.method], gathered.all(), timeoutMs, (outcome) =>
        tellEach(callbacks, outcome),
      );
    gathered.restart();
  }
}

/** One for each kind of request. */
export function gatheredCalls(calls: Pick<Calls, 'call'>) {
  return {
    /** To a coordinator. Only the writes of one batch may share a message, since they get one reply. */
    write: new GatheredCalls(calls, METHOD.write),
    linearizableWrite: new GatheredCalls(calls, METHOD.agree),
    replicate: new GatheredCalls(calls, METHOD.replicate),
    hint: new GatheredCalls(calls, METHOD.hint),
    /** Requests no promise, so no flush delays the reply. */
    query: new GatheredCalls(calls, METHOD.promise),
    prepare: new GatheredCalls(calls, METHOD.promise),
    accept: new GatheredCalls(calls, METHOD.accept),
  };
}

/** The requests to one peer since the last message. */
class Gathered {
  callbacks: CallDone[] = [];
  /** The longest timeout of the requests. */
  timeoutMs = 0;
  private firstBytes = 0;
  private readonly out = new ByteWriter();

  /** Only requests with similar timeouts share a message, so that none waits much longer than it should. */
  fits(body: Uint8Array, timeoutMs: number): boolean {
    if (this.callbacks.length === 0) return true;
    const isAsPatient = Math.abs(timeoutMs - this.timeoutMs) <= 1 + this.timeoutMs / 100;
    return isAsPatient && this.callbacks.length < REQUESTS_MAX && this.out.length + body.length <= BYTES_MAX;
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

function tellEach(callbacks: readonly CallDone[], outcome: CallOutcome): void {
  if (outcome.kind !== 'reply') for (const done of callbacks) done(outcome);
  else for (const done of callbacks) done(nextOutcome(outcome.body));
}

/** If its answer is unreadable, the peer may have done the work. */
function nextOutcome(replies: ByteReader): CallOutcome {
  try {
    const reply = readReply(replies);
    return reply instanceof ByteReader ? { kind: 'reply', body: reply } : { kind: 'refused', ...reply };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return UNREADABLE;
  }
}
