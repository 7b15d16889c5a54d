import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { invariant } from '../../../core/invariant.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { LARGE_SHARE, SMALL_BYTES, STALL_SHARE } from '../../serving/body-budget.ts';
import { OPERATION_BYTES, OperationWindow, READ_AHEAD_SHARE } from '../../serving/operation-window.ts';
import { RequestDeadline } from '../../serving/request-deadline.ts';
import type { Evictable } from '../../serving/service.ts';
import type { Waiter } from '../blocking/waiter.ts';
import { CommandRunner, type RunnerDeps } from '../dispatch/command-runner.ts';
import { interpret } from '../dispatch/interpreter.ts';
import { KeyQueue, type QueueDeps } from '../keys/key-queue.ts';
import { bytesOf } from '../keys/task.ts';
import { Failure, type Reply } from '../protocol/reply.ts';
import {
  ARGUMENT_BYTES,
  ProtocolError,
  type Request,
  type RequestLimits,
  RequestParser,
} from '../protocol/request-parser.ts';
import type { Subscriber } from '../pubsub/subscriber.ts';
import { PipelineTurn } from './pipeline-turn.ts';
import { boundedText, ReplyQueue, type ReplySlot } from './reply-queue.ts';
import { Session } from './session.ts';
import { isLoggedIn } from './session-commands.ts';
import { type Chunk, UnparsedInput } from './unparsed-input.ts';

export interface ConnectionDeps extends RunnerDeps {
  readonly longReplies: QueueDeps['longReplies'];
  /** Schedules {@link Connection.send}, once for all replies that are ready until then. */
  readonly sendSoon: (connection: Connection) => void;
}

const UNAUTHENTICATED_LIMITS: RequestLimits = { arguments: 10, bytes: 16 * 1024 };
const ARGUMENTS_MAX = 1024 * 1024;
/** Lower bound for the size limit of a command, in bytes. More than one value must fit. */
const REQUEST_BYTES_MIN = 16 * 1024 * 1024;
/** Backpressure: unsent reply bytes above which no new command starts. */
const UNSENT_BYTES_MAX = 4 * 1024 * 1024;
/** A subscriber with more unsent bytes is disconnected, unless a few messages can be as long. */
const UNREAD_MESSAGE_BYTES_MAX = 16 * 1024 * 1024;
/** No further command is parsed while those without a reply take more memory. */
const PARSED_BYTES_MAX = 4 * 1024 * 1024;
/** The limit of what is read ahead. Clients write a whole pipeline before they read its replies. */
const UNPARSED_BYTES_MAX = 32 * 1024 * 1024;
/** Shorter pipelines never wait for the tick budget. */
const SHORT_PIPELINE = 32;
/** Each chunk of a longer command takes a step of the tick budget. */
const MANY_ARGUMENTS = 4096;
/** Connections that hold no more than this do not count towards the memory budget. */
const UNCOUNTED_BYTES = 4 * 1024;
/** How much longer replies may stall than requests: operating systems accept data in bursts of megabytes. */
const UNREAD_FACTOR = 6;
/** How long a client may keep sending after its last reply. */
const LINGER_MS = 2000;

const GONE = new StoreError('overloaded', 'the client has disconnected');

/** A client's socket: reads commands and writes replies, as fast as the memory for both allows. */
export class Connection implements Evictable {
  readonly session: Session;
  heldBytes = 0;
  private readonly parser: RequestParser;
  private readonly unparsed = new UnparsedInput();
  private readonly replies = new ReplyQueue();
  private readonly turn: PipelineTurn;
  private readonly window: OperationWindow;
  private readonly queue: KeyQueue;
  private readonly runner: CommandRunner;
  /** The deadline of the command that was interpreted last. Commands from one read of the socket share it. */
  private deadline: RequestDeadline;
  /** The slot of that command. */
  private interpreted: ReplySlot | undefined;
  /** Whether it counts as a request in flight: from its first command until all that it has sent has its replies. */
  private isInRequest = false;
  private isPaused = false;
  /** Nothing more is read, and the connection closes after the last reply. */
  private isEnding = false;
  /** Further input is ignored: the client quit or broke the protocol. */
  private hasQuit = false;
  /** False once the client has disconnected or the node stops. A `QUIT` waits behind a blocked command. */
  private mayWait = true;
  /** Set while the first pending command blocks. */
  private waiter: Waiter | undefined;
  private isDisconnected = false;
  private seenBytes = 0;
  private silentMs = 0;
  private takenBytes = 0;
  private unreadMs = 0;

  constructor(
    private readonly socket: Socket,
    private readonly deps: ConnectionDeps,
    id: number,
  ) {
    const { service, buckets, longReplies } = deps;
    const name = socket instanceof TLSSocket ? socket.servername || undefined : undefined;
    this.session = new Session(id, { name, address: socket.remoteAddress });
    this.parser = new RequestParser(UNAUTHENTICATED_LIMITS);
    this.window = new OperationWindow(service, () => this.resume());
    this.deadline = new RequestDeadline(service.options.clock, 0, 0);
    const written = (owners: number): void => {
      this.session.owners = owners;
    };
    this.queue = new KeyQueue({
      service,
      buckets,
      longReplies,
      written,
      hasCapacity: (command) => this.hasCapacity(command),
      isClientClosed: () => this.isDisconnected,
    });
    this.turn = new PipelineTurn(service, this.queue, {
      bucket: () => this.session.bucket,
      unseenMs: () => this.deadline.inSocketMs,
      hasUnparsed: () => !this.unparsed.isEmpty,
      isClientClosed: () => this.isDisconnected,
    });
    const origin = {
      deadline: () => this.deadline,
      reserve: (bytes: number) => this.reserve(bytes),
      quit: () => this.quit(),
      push: (text: string) => this.push(text),
      destroy: () => this.destroy(),
      setBlocked: (waiter: Waiter | undefined) => this.setBlocked(waiter),
    };
    this.runner = new CommandRunner(deps, this.session, this.queue, origin);
    service.backlog.setReader(socket, this);
    socket.on('data', (chunk: Buffer) => this.read(chunk));
    socket.on('drain', () => {
      this.send();
      this.resume();
    });
    socket.on('end', () => {
      this.isDisconnected = true;
      this.end();
    });
    socket.on('error', () => socket.destroy());
    socket.once('close', () => this.closed());
  }

  get subscriber(): Subscriber {
    return this.runner.pubsub.subscriber;
  }

  get isReading(): boolean {
    return !this.isPaused;
  }

  read(chunk: Buffer): void {
    if (this.isEnding) return;
    const { clock } = this.deps.service.options;
    const nowMs = clock.monotonicMs();
    const deadline = new RequestDeadline(clock, this.deps.service.backlog.sentMs(this.socket, nowMs), nowMs);
    this.unparsed.add({ bytes: chunk, deadline });
    this.resume();
  }

  /** Parses and begins what it may. Call it whenever input has arrived, or replies have left. */
  private resume(): void {
    for (let chunk = this.unparsed.first; chunk !== undefined && this.mayParse; chunk = this.unparsed.first)
      this.parse(chunk);
    if (this.replies.size === 0 && this.unparsed.isEmpty) this.endRequest();
    this.turn.begin();
    this.noteUnread();
    this.count();
    this.limitReadAhead();
  }

  private get mayParse(): boolean {
    return !this.hasQuit && this.replies.requestBytes <= PARSED_BYTES_MAX && !this.queue.isFull && this.window.hasRoom;
  }

  private parse(chunk: Chunk): void {
    try {
      this.setLimits();
      const rest = this.parser.push(chunk.bytes, (request) => this.take(request, chunk.deadline));
      if (this.hasQuit) return;
      this.unparsed.consume(chunk, rest);
      if (this.parser.argumentCount > MANY_ARGUMENTS) this.window.noteParsing(1);
      this.count();
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.deps.metrics.malformed++;
      this.replyTo(this.reserveReply(0))(new Failure(`ERR Protocol error: ${error.message}`));
      this.quit();
    }
  }

  /** Sends the replies that are next in order, unless the client reads too slowly: each write takes a buffer. */
  send(): void {
    this.noteUnread();
    const text = this.isUnread ? undefined : this.replies.takeNext();
    if (text === undefined) return;
    this.resizeWindow();
    if (!this.socket.destroyed) this.socket.write(text, 'latin1');
    if (this.replies.first?.text !== undefined) this.deps.sendSoon(this);
    this.resume();
  }

  private resizeWindow(): void {
    this.window.resize(this.socket.destroyed ? 0 : this.replies.size);
  }

  get stalledMs(): number {
    const isStalled = this.unreadMs >= STALL_SHARE * this.deps.service.options.limits.progressMs;
    return isStalled && this.socket.writableLength > 0 && !this.socket.destroyed ? this.unreadMs : 0;
  }

  evict(): void {
    this.disconnect('it does not read its replies, and limits.bodyBytes is full');
  }

  private get isUnread(): boolean {
    return !this.socket.destroyed && this.socket.writableLength >= UNSENT_BYTES_MAX;
  }

  private noteUnread(): void {
    const isInFlight = this.replies.size > 0 && this.waiter === undefined;
    this.deps.service.setAwaitsClient(this, isInFlight && this.isUnread);
  }

  /** Sends a message to a subscriber. False if it is gone. */
  private push(text: string): boolean {
    const { socket, replies, deps } = this;
    if (socket.destroyed || this.isEnding) return false;
    const bytesMax = Math.max(UNREAD_MESSAGE_BYTES_MAX, 4 * deps.service.options.limits.valueBytes);
    if (this.replies.replyBytes + socket.writableLength > bytesMax) {
      this.disconnect('it does not read its messages');
      return false;
    }
    replies.push(text);
    deps.sendSoon(this);
    if (socket.writableLength > 0) this.count();
    return !socket.destroyed;
  }

  /** Closes a connection that holds memory without making progress. Call it every `everyMs`. */
  tick(everyMs: number): void {
    const { socket, parser, deps } = this;
    const { progressMs, idleMs } = deps.service.options.limits;
    const takenBytes = socket.bytesWritten - socket.writableLength;
    this.unreadMs = socket.writableLength > 0 && takenBytes === this.takenBytes ? this.unreadMs + everyMs : 0;
    this.takenBytes = takenBytes;
    this.silentMs = socket.bytesRead === this.seenBytes ? this.silentMs + everyMs : 0;
    this.seenBytes = socket.bytesRead;
    this.resume();
    this.subscriber.checkRights();
    if (this.unreadMs > UNREAD_FACTOR * progressMs) return this.disconnect('it does not read its replies');
    const mayBeSilentMs = isLoggedIn(deps.service, this.session) ? Number.POSITIVE_INFINITY : idleMs;
    const isIncomplete = parser.heldBytes > 0 && this.unparsed.isEmpty;
    if (this.silentMs > (isIncomplete ? progressMs : mayBeSilentMs)) socket.destroy();
  }

  /** Closes the connection once all commands that were read have their replies, or one of them blocks. */
  end(): void {
    this.stopReading();
    this.stopWaiting();
  }

  private quit(): void {
    this.dropInput();
    this.stopReading();
  }

  private dropInput(): void {
    this.hasQuit = true;
    this.unparsed.clear();
  }

  private stopReading(): void {
    this.isEnding = true;
    if (this.replies.size === 0 && this.unparsed.isEmpty) this.close();
  }

  /** Keeps discarding input for a while: if it stayed unread, the client's system would drop the last replies. */
  private close(): void {
    const { socket } = this;
    if (socket.destroyed || socket.writableEnded) return;
    socket.end(this.replies.takePushed(), 'latin1');
    socket.resume();
    const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref();
    socket.once('close', () => clearTimeout(timer));
  }

  destroy(): void {
    this.socket.destroy();
  }

  private disconnect(reason: string): void {
    const { metrics, service } = this.deps;
    this.socket.destroy();
    this.dropInput();
    // The memory is free at once, although the socket closes later.
    this.replies.dropTexts();
    service.budget.release(this);
    if (metrics.cutOff++ > 0) return;
    const counted = 'quorate_redis_clients_cut_off_total counts such clients from now on';
    service.options.logger.warn(
      { client: this.session.name },
      `disconnecting a Redis client because ${reason}; ${counted}`,
    );
  }

  private closed(): void {
    this.isEnding = true;
    this.dropInput();
    this.resizeWindow();
    this.isDisconnected = true;
    this.runner.hasQuit = true;
    this.subscriber.clear();
    this.queue.reject(GONE);
    this.send();
    this.resume();
    this.stopWaiting();
    this.deps.service.budget.release(this);
  }

  /** A blocked client does not count as a request in flight: it may wait for hours. */
  private setBlocked(waiter: Waiter | undefined): void {
    const { service } = this.deps;
    this.waiter = waiter;
    service.inFlight += waiter === undefined ? 1 : -1;
    this.noteUnread();
    if (this.mayWait) this.limitReadAhead();
    else this.stopWaiting();
  }

  /** Closes the connection without a reply, as Redis does, which tells clients that they may try another node. */
  private stopWaiting(): void {
    this.mayWait = false;
    this.waiter?.leave(this.isDisconnected, () => {
      this.send();
      this.close();
    });
  }

  private setLimits(): void {
    if (this.parser.limits !== UNAUTHENTICATED_LIMITS || !isLoggedIn(this.deps.service, this.session)) return;
    const { valueBytes } = this.deps.service.options.limits;
    this.parser.limits = { arguments: ARGUMENTS_MAX, bytes: Math.max(REQUEST_BYTES_MIN, 2 * valueBytes) };
  }

  private hasCapacity(command: 'any' | 'oldest'): boolean {
    const { socket, replies } = this;
    const heldBack = command === 'oldest' && replies.first?.text === undefined ? 0 : replies.replyBytes;
    return socket.destroyed || heldBack + socket.writableLength < UNSENT_BYTES_MAX;
  }

  private count(): void {
    if (!this.tryCount())
      this.disconnect('the node has no memory left for its commands and replies (limits.bodyBytes)');
  }

  /** Updates the memory budget, unless that has no room. */
  private tryCount(): boolean {
    const { budget } = this.deps.service;
    const queuedBytes = this.runner.transaction?.heldBytes ?? 0;
    const requestBytes = this.parser.heldBytes + this.replies.requestBytes + this.subscriber.heldBytes + queuedBytes;
    const bytes = this.unparsed.aheadBytes + requestBytes + this.replies.replyBytes + this.socket.writableLength;
    const counted = bytes > UNCOUNTED_BYTES && !this.socket.destroyed ? bytes : 0;
    const share = counted > SMALL_BYTES ? LARGE_SHARE : 1;
    if (counted > this.heldBytes && !budget.makeRoom(counted - this.heldBytes, share)) return false;
    // The room may have been made by disconnecting this very client.
    budget.hold(this, this.socket.destroyed ? 0 : counted);
    return true;
  }

  /** Counts more memory for the command that is being interpreted. Returns false, and counts none, without room. */
  private reserve(bytes: number): boolean {
    const { interpreted, replies } = this;
    invariant(interpreted !== undefined, 'only a command reserves memory');
    replies.grow(interpreted, bytes);
    const hasRoom = bytes <= this.deps.service.options.limits.bodyBytes && this.tryCount();
    if (!hasRoom) replies.grow(interpreted, -bytes);
    return hasRoom;
  }

  /** A paused socket would not show that a blocked client has gone, and the item that it gets would be lost. */
  private limitReadAhead(): void {
    const { socket } = this;
    const { aheadBytes } = this.unparsed;
    const isBlocked = this.waiter !== undefined;
    const lacksMemory = aheadBytes > 0 && !isBlocked && !this.deps.service.budget.fits(0, READ_AHEAD_SHARE);
    const isAhead = aheadBytes > UNPARSED_BYTES_MAX || lacksMemory;
    if (isAhead && isBlocked) return this.disconnect('it sends too much behind a blocking command');
    if (isAhead === this.isPaused || this.isEnding) return;
    this.isPaused = isAhead;
    if (isAhead) socket.pause();
    else socket.resume();
  }

  /** Adds the next command's slot. */
  private reserveReply(requestBytes: number): ReplySlot {
    const slot = this.replies.add(requestBytes);
    this.resizeWindow();
    if (!this.isInRequest) this.beginRequest();
    return slot;
  }

  /** Returns the callback that fills the slot, in the protocol version of this moment. */
  private replyTo(slot: ReplySlot): (reply: Reply) => void {
    const { version } = this.session;
    return (reply) => {
      if (slot.text !== undefined) return;
      const text = this.socket.destroyed ? '' : boundedText(reply, version);
      this.replies.fill(slot, text);
      if (text.startsWith('-')) this.deps.metrics.failed(text.slice(1));
      if (text.length > OPERATION_BYTES) this.count();
      if (this.replies.first === slot) this.deps.sendSoon(this);
    };
  }

  private beginRequest(): void {
    this.isInRequest = true;
    this.deps.service.inFlight++;
    this.turn.onRequestBegun();
  }

  private endRequest(): void {
    if (this.isInRequest) this.deps.service.inFlight--;
    this.isInRequest = false;
    if (this.isEnding) this.close();
  }

  /** Returns whether the next command may be parsed. */
  private take(request: Request, deadline: RequestDeadline): boolean {
    const args = request ?? [];
    const slot = this.reserveReply(OPERATION_BYTES + ARGUMENT_BYTES * args.length + bytesOf(args));
    const { gate } = this.runner;
    if (gate.isClosed) gate.defer(() => this.interpret(request, deadline, slot));
    else this.interpret(request, deadline, slot);
    if (slot.text !== undefined && this.replies.size > SHORT_PIPELINE) this.window.noteUnadmitted();
    return this.mayParse;
  }

  private interpret(request: Request, deadline: RequestDeadline, slot: ReplySlot): void {
    this.deadline = deadline;
    this.interpreted = slot;
    const done = this.replyTo(slot);
    if (request === undefined)
      this.runner.reject(new Failure(`ERR the command has more than ${this.parser.limits.bytes} bytes`), done);
    else interpret(this.runner, request, done);
    this.setLimits();
  }
}
