import { PATCH_STEP_BYTES } from '../../../core/patches/patch.ts';
import { withExactNumbers } from '../../../core/text/exact-json.ts';
import { LineSplitter } from '../../../core/text/line-splitter.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { SMALL_BYTES } from '../../serving/body-budget.ts';
import { OPERATION_BYTES, OperationWindow } from '../../serving/operation-window.ts';
import { BATCH_BYTES_MAX, batchBytesMax, batchValuesMax } from '../http-limits.ts';
import { ClientGone, parseJson, withoutBom } from '../request/request-body.ts';
import { defaultTimeoutMs } from '../request/request-turn.ts';
import { LINES_TYPE } from '../response/representations.ts';
import { prepareHead } from '../response/response.ts';
import { drained } from '../response/response-stream.ts';
import {
  type BatchItem,
  type ItemLimits,
  isMapUpdate,
  itemLimits,
  lineError,
  readItem,
  withExactOperation,
} from './batch-items.ts';
import type { BatchRunner } from './batch-runner.ts';
import { HeldResults } from './held-results.ts';
import { type ItemOutcome, lineOf, redacted, valueBytesOf, withoutValues } from './item-outcome.ts';
import { ResponseHold } from './response-hold.ts';
import { StreamBody } from './stream-body.ts';

/**
 * A streamed batch of any length, as newline-delimited JSON. Each line gets a response line, in order.
 *
 * 1. Backpressure: no line begins while the {@link OperationWindow} is full, the client does not read the responses, or
 *    the disk is overloaded ({@link WriteThrottle}). Only the end of the body is read ahead ({@link StreamBody}).
 * 2. An invalid line gets an error, and the next one is served.
 * 3. If the client stalls, its token is revoked or memory runs out, a last line has the error. A node that is about to
 *    stop just ends the stream. Either way, lines without a response were not begun.
 * 4. The response may be held while the body arrives ({@link ResponseHold}). Its status is 200 whatever happens then.
 */
export function streamLines(runner: BatchRunner): Promise<void> {
  return new Promise((resolve, reject) => new LineStream(runner, resolve, reject).start());
}

/** Maximum size of one write. For a slow client, more would only copy data that is buffered already. */
const FLUSH_CHARS = 256 * 1024;

interface Slot {
  /** Undefined until the line's operation has completed. */
  outcome: ItemOutcome | undefined;
  /** The memory that the line, and then its response, takes. */
  bytes: number;
}

const hasValues = ({ outcome }: Slot): boolean => outcome !== undefined && valueBytesOf(outcome) > 0;

class LineStream {
  private readonly splitter: LineSplitter;
  private readonly itemLimits: ItemLimits;
  private readonly valuesMax: number;
  private readonly body: StreamBody;
  private readonly window: OperationWindow;
  private readonly hold: ResponseHold;
  /** The results of the lines before `slots`, if they have not been sent. */
  private readonly held: HeldResults;
  /** The lines without a response, in order. */
  private slots: Slot[] = [];
  private slotBytes = 0;
  /** Without operations in progress, the stream waits only for its client. */
  private running = 0;
  /** The length of the lines that were read last and contain a change. */
  private writtenBytes = 0;
  /** Whether the lines that were read last wait for the disk to catch up, so that no more may be read. */
  private isThrottled = false;
  /** Whether the latest line has gone to the runner, instead of being blank or invalid. */
  private isLineRunning = false;
  /** Why the rest of the body will not arrive. The lines that have arrived are served first. */
  private failure: StoreError | undefined;
  /** Whether no further line begins. Those that have begun still get their responses. */
  private isInputEnded = false;
  /** The length of the latest write, until the client has read it. */
  private unsentBytes = 0;
  /** The response. `blocked`: the client has yet to read what was written, and a flush follows when it has. */
  private output: 'idle' | 'flush-due' | 'blocked' | 'ended' = 'idle';

  constructor(
    private readonly runner: BatchRunner,
    private readonly resolve: () => void,
    private readonly reject: (error: unknown) => void,
  ) {
    const { http, ctx, bucket } = runner;
    const { limits } = http.options;
    this.itemLimits = itemLimits(http, bucket);
    this.valuesMax = batchValuesMax(limits);
    this.splitter = new LineSplitter(batchBytesMax(limits), (line) => this.begin(line));
    this.body = new StreamBody(http, ctx);
    this.window = new OperationWindow(http, this.advance);
    this.hold = new ResponseHold(http, ctx, () => this.flushSoon());
    this.held = new HeldResults(http);
  }

  start(): void {
    const { http, ctx } = this.runner;
    const { incoming, outgoing } = ctx;
    ctx.sendContinue();
    // A node that stops can end the stream only by closing its connection.
    outgoing.shouldKeepAlive = false;
    // The last header makes nginx forward each line immediately.
    const headers = ['Content-Type', LINES_TYPE, 'X-Accel-Buffering', 'no'];
    prepareHead(ctx, 200, [...http.newHeaders(), ...headers]);
    if (ctx.headers.transferEncoding !== undefined) this.hold.release();
    ctx.abortStream = (reason) => (reason.code === 'not-ready' ? this.endReading() : this.fail(reason));
    ctx.onDisconnect = () => this.end(new ClientGone());
    if (ctx.socket.destroyed) return this.end(new ClientGone());
    this.countRunning(0);
    incoming.on('readable', this.advance);
    this.advance();
  }

  /** Begins the lines that have arrived, as far as they may, and then takes the end or the failure of the input. */
  private readonly advance = (): void => {
    const { incoming, bodyFailure } = this.runner.ctx;
    this.failure ??= bodyFailure;
    while (this.mayBegin()) {
      const piece = this.body.take();
      if (piece === undefined) break;
      this.read(piece);
    }
    if (this.isInputEnded) return;
    if (incoming.readableLength > 0 || (this.failure === undefined && !incoming.complete)) this.awaitRest();
    else if (this.failure !== undefined) this.fail(this.failure);
    else {
      this.splitter.end();
      this.endReading();
    }
  };

  private mayBegin(): boolean {
    if (this.isInputEnded || this.output === 'blocked' || this.isThrottled) return false;
    return this.slotBytes <= BATCH_BYTES_MAX && this.window.hasRoom;
  }

  /** Decides whether the node waits for the client, or the client for the node. Only a client can time out. */
  private awaitRest(): void {
    const { body, hold } = this;
    const { ctx } = this.runner;
    const isArriving = this.failure === undefined && !ctx.incoming.complete;
    const mayBegin = this.mayBegin();
    if (!isArriving) hold.release();
    else if (hold.isActive && !mayBegin) body.readAhead();
    this.countMemory();
    const awaitsBody = isArriving && (mayBegin || body.isReadAhead);
    ctx.failBody = awaitsBody ? this.failInput : undefined;
    if (awaitsBody) hold.awaitBody();
    else hold.stopAwaitingBody();
    if (body.isReadAhead) hold.stopAwaitingMemory();
    else if (!mayBegin && body.isNearEnd) hold.awaitMemory(body);
  }

  private readonly failInput = (error: StoreError): void => {
    this.failure ??= error;
    this.advance();
  };

  private read(piece: Buffer): void {
    const { http, ctx } = this.runner;
    if (http.draining) return this.endReading();
    ctx.noteArrival();
    try {
      http.recheckPermission(ctx);
      if (!this.body.isReadAhead) http.budget.grow(ctx, this.splitter.bufferedBytes, piece.length);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return this.fail(error);
    }
    const rest = this.splitter.push(piece, this.continuesAfterLine);
    if (rest !== undefined) this.body.putBack(rest);
    this.countMemory();
    this.throttleWrites();
  }

  private readonly continuesAfterLine = (): boolean => {
    if (!this.isLineRunning) this.window.noteUnadmitted();
    this.isLineRunning = false;
    return this.mayBegin();
  };

  private throttleWrites(): void {
    if (this.writtenBytes === 0) return;
    const isAbandoned = (): boolean => this.isInputEnded;
    const delay = this.runner.http.writeThrottle.take(this.writtenBytes, { isAbandoned });
    this.writtenBytes = 0;
    this.isThrottled = delay !== undefined;
    void delay?.then(() => {
      this.isThrottled = false;
      this.advance();
    });
  }

  private fail(error: StoreError): void {
    if (this.isInputEnded) return;
    this.add(0).outcome = { kind: 'failed', error: this.hold.explained(error) };
    this.endReading();
  }

  private endReading(): void {
    const { ctx } = this.runner;
    if (this.isInputEnded) return;
    this.isInputEnded = true;
    ctx.failBody = undefined;
    ctx.incoming.off('readable', this.advance);
    this.body.discard();
    this.hold.release();
    this.flushSoon();
  }

  private begin(line: Buffer | undefined): void {
    const bytes = line?.length ?? 0;
    const slot = this.add(bytes);
    this.countRunning(1);
    const done = (outcome: ItemOutcome): void => {
      this.countRunning(-1);
      slot.outcome = this.chargeBudget(slot, outcome);
      if (slot === this.slots[0]) this.flushSoon();
    };
    let item: BatchItem;
    try {
      if (line === undefined) throw new StoreError('value-too-large', 'the line is too long');
      const sent = parseJson(line, 'line', this.valuesMax);
      const exact = isMapUpdate(sent)
        ? withExactOperation(sent, withExactNumbers(sent, withoutBom(line).toString()))
        : sent;
      item = readItem(exact, this.itemLimits);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return done({ kind: 'failed', error: lineError(error) });
    }
    if (item.change !== undefined) this.writtenBytes += bytes;
    // Each patch is a document of its own, which takes far longer to parse than its line.
    if (item.change?.kind === 'patch') this.window.noteParsing(item.change.text.length / PATCH_STEP_BYTES);
    this.isLineRunning = true;
    this.runner.run(item, defaultTimeoutMs(this.runner.http, bytes), done);
  }

  private countRunning(added: number): void {
    const { http, ctx } = this.runner;
    this.running += added;
    if (this.output !== 'ended') http.setAwaitsClient(ctx, this.running === 0);
  }

  private add(lineBytes: number): Slot {
    const slot = { outcome: undefined, bytes: OPERATION_BYTES + lineBytes };
    this.window.resize(this.slots.push(slot));
    this.slotBytes += slot.bytes;
    return slot;
  }

  private countMemory(): void {
    const { http, ctx } = this.runner;
    const inputBytes = this.body.reservedBytes + this.splitter.bufferedBytes;
    http.budget.hold(ctx, inputBytes + this.slotBytes + this.held.bytes + this.unsentBytes);
  }

  /** Counts the values that were read against the memory limit until they are sent. */
  private chargeBudget(slot: Slot, outcome: ItemOutcome): ItemOutcome {
    const { http, ctx } = this.runner;
    const bytes = valueBytesOf(outcome);
    if (bytes === 0 || this.output === 'ended') return outcome;
    try {
      // One large value may exceed the budget, if nothing else is in its way.
      if (bytes > SMALL_BYTES && !this.slots.some(hasValues)) http.budget.takeMore(ctx, bytes);
      else http.budget.take(ctx, bytes);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return withoutValues(outcome, error);
    }
    slot.bytes += bytes;
    this.slotBytes += bytes;
    return outcome;
  }

  /** Flushes once for all operations that complete in this event-loop tick. */
  private flushSoon(): void {
    if (this.output !== 'idle') return;
    this.output = 'flush-due';
    setImmediate(() => this.flush());
  }

  private flush(): void {
    const { outgoing, socket } = this.runner.ctx;
    if (this.output === 'ended') return;
    if (socket.destroyed) return this.end(new ClientGone());
    if (this.hold.isActive) this.holdResults();
    this.output = 'idle';
    const text = this.hold.isActive ? '' : this.takeResults();
    const isTaken = text === '' || outgoing.write(text);
    this.unsentBytes = isTaken ? 0 : text.length;
    this.countMemory();
    if (!isTaken) this.awaitReader();
    else if (this.slots[0]?.outcome !== undefined || (!this.hold.isActive && this.held.bytes > 0)) this.flushSoon();
    else if (this.isInputEnded && this.slots.length === 0) {
      outgoing.end();
      this.end();
    }
    this.advance();
  }

  private holdResults(): void {
    const bytesMax = this.held.bytes + FLUSH_CHARS;
    this.removeCompleted((outcome) => {
      if (this.held.bytes > bytesMax) return false;
      if (this.held.add(outcome)) return true;
      this.hold.release('no-room');
      return false;
    });
  }

  /** The next results to send. Empty if none is ready. */
  private takeResults(): Buffer | string {
    const { http, ctx } = this.runner;
    const rejection = http.guard?.rejection(ctx);
    const earlier = this.held.take(rejection);
    if (earlier !== undefined) return earlier;
    let text = '';
    this.removeCompleted((outcome) => {
      if (text.length > FLUSH_CHARS) return false;
      text += lineOf(rejection === undefined ? outcome : redacted(outcome, rejection));
      return true;
    });
    return text;
  }

  /** Removes the first slots, as long as they have an outcome and `take` accepts it. */
  private removeCompleted(take: (outcome: ItemOutcome) => boolean): void {
    let removed = 0;
    for (const { outcome, bytes } of this.slots) {
      if (outcome === undefined || !take(outcome)) break;
      this.slotBytes -= bytes;
      removed++;
    }
    this.slots = this.slots.slice(removed);
    this.window.resize(this.slots.length);
  }

  private awaitReader(): void {
    const { http, ctx } = this.runner;
    this.output = 'blocked';
    // A failure discards the rest of the body, so that a client which is stuck in sending it begins to read.
    const timer = this.hold.awaitReader((error) => this.fail(error));
    void drained(ctx.socket, http.options.clock).then(() => {
      timer?.cancel();
      this.flush();
    });
  }

  private end(error?: ClientGone): void {
    this.isInputEnded = true;
    this.output = 'ended';
    this.window.resize(0);
    this.hold.cancelTimers();
    this.held.clear();
    this.runner.ctx.failBody = undefined;
    this.runner.ctx.abortStream = undefined;
    this.runner.ctx.onDisconnect = undefined;
    if (error === undefined) this.resolve();
    else this.reject(error);
  }
}
