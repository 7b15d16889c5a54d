import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { Fifo } from '../../../core/fifo.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { commandsDemand } from '../../serving/admission/demand.ts';
import type { Permit } from '../../serving/admission/work.ts';
import { LARGE_SHARE, SMALL_BYTES, STALL_SHARE } from '../../serving/body-budget.ts';
import { OPERATION_BYTES, OperationWindow, READ_AHEAD_SHARE } from '../../serving/operation-window.ts';
import { RequestDeadline } from '../../serving/request-deadline.ts';
import type { Evictable } from '../../serving/service.ts';
import type { Waiter } from '../blocking/waiter.ts';
import { CommandRunner, type RunnerDeps } from '../dispatch/command-runner.ts';
import { interpret } from '../dispatch/interpreter.ts';
import { KeyQueue, type QueueDeps } from '../keys/key-queue.ts';
import { REPLY_BYTES_MAX, TOO_LONG } from '../keys/stored-reads.ts';
import { bytesOf } from '../keys/task.ts';
import { encodeReply, Failure, type Reply, type RespVersion } from '../protocol/reply.ts';
import {
  ARGUMENT_BYTES,
  ProtocolError,
  type Request,
  type RequestLimits,
  RequestParser,
} from '../protocol/request-parser.ts';
import type { Subscriber } from '../pubsub/subscriber.ts';
import { Session } from './session.ts';
import { isLoggedIn } from './session-commands.ts';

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
/** The approximate memory of an entry of that input, without its bytes. */
const CHUNK_BYTES = 300;
/** Shorter pipelines never wait for the tick budget. */
const SHORT_PIPELINE = 32;
/** Each chunk of a longer command takes a step of the tick budget. */
const MANY_ARGUMENTS = 4096;
/** Length from which replies are sent in several writes. */
const WRITE_CHARS = 1024 * 1024;
/** Connections that hold no more than this do not count towards the memory budget. */
const UNCOUNTED_BYTES = 4 * 1024;
/** How much longer replies may stall than requests: operating systems accept data in bursts of megabytes. */
const UNREAD_FACTOR = 6;
/** How long a client may keep sending after its last reply. */
const LINGER_MS = 2000;

/** The reply slot of one command. Replies leave in the order of the commands. */
interface PendingReply {
  text: string | undefined;
  /** The memory that the command takes until its reply is sent. */
  requestBytes: number;
}

/** What one read of the socket has returned, as far as it is not parsed. */
interface Chunk {
  bytes: Buffer;
  readonly deadline: RequestDeadline;
}

const GONE = new StoreError('overloaded', 'the client has disconnected');

/** A client's socket: parses its commands, sends their replies in order, and limits the memory that both take. */
export class Connection implements Evictable {
  readonly session: Session;
  heldBytes = 0;
  private readonly parser: RequestParser;
  private readonly unparsed = new Fifo<Chunk>();
  private unparsedBytes = 0;
  private readonly window: OperationWindow;
  private readonly queue: KeyQueue;
  private readonly runner: CommandRunner;
  private readonly pending: PendingReply[] = [];
  /** The number of pending replies, from the first on, that are known to be complete. */
  private complete = 0;
  /** Messages for a subscriber that precede all pending replies. */
  private pushed = '';
  private requestBytes = 0;
  private replyBytes = 0;
  /** The deadline of the command that was interpreted last. Commands from one read of the socket share it. */
  private deadline: RequestDeadline;
  /** The slot of that command. */
  private interpreted: PendingReply | undefined;
  /** Whether it counts as a request in flight: from its first command until all that it has sent has its replies. */
  private isInRequest = false;
  /** `needed`: a request has begun, and asks for admission once the commands of the current read are in the queue. */
  private turn: 'needed' | 'awaited' | 'admitted' = 'admitted';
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
    this.unparsed.push({ bytes: chunk, deadline });
    this.unparsedBytes += CHUNK_BYTES + chunk.length;
    this.resume();
  }

  /** Parses and begins what it may. Call it whenever input has arrived, or replies have left. */
  private resume(): void {
    for (let chunk = this.unparsed.first; chunk !== undefined && this.mayParse; chunk = this.unparsed.first)
      this.parse(chunk);
    if (this.pending.length === 0 && this.unparsed.size === 0) this.endRequest();
    this.begin();
    this.noteUnread();
    this.count();
    this.limitReadAhead();
  }

  private get mayParse(): boolean {
    return !this.hasQuit && this.requestBytes <= PARSED_BYTES_MAX && !this.queue.isFull && this.window.hasRoom;
  }

  private parse(chunk: Chunk): void {
    try {
      this.setLimits();
      const rest = this.parser.push(chunk.bytes, (request) => this.take(request, chunk.deadline));
      if (this.hasQuit) return;
      this.unparsedBytes -= chunk.bytes.length - (rest?.length ?? -CHUNK_BYTES);
      if (rest === undefined) this.unparsed.shift();
      else chunk.bytes = rest;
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
    if (this.isUnread) return;
    let [text, count] = [this.pushed, 0];
    for (const pendingReply of this.pending) {
      // The replies of a long pipeline could together exceed the maximum length of a string.
      if (pendingReply.text === undefined || text.length > WRITE_CHARS) break;
      text += pendingReply.text;
      this.requestBytes -= pendingReply.requestBytes;
      count++;
    }
    if (count === 0 && text === '') return;
    this.pending.splice(0, count);
    this.resizeWindow();
    this.complete = Math.max(0, this.complete - count);
    this.pushed = '';
    this.replyBytes -= text.length;
    if (!this.socket.destroyed) this.socket.write(text, 'latin1');
    if (this.pending[0]?.text !== undefined) this.deps.sendSoon(this);
    this.resume();
  }

  private resizeWindow(): void {
    this.window.resize(this.socket.destroyed ? 0 : this.pending.length);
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
    const isInFlight = this.pending.length > 0 && this.waiter === undefined;
    this.deps.service.setAwaitsClient(this, isInFlight && this.isUnread);
  }

  /** Sends a message after the replies that are complete, and before those of commands that still run. */
  private push(text: string): boolean {
    const { socket, pending, deps } = this;
    if (socket.destroyed || this.isEnding) return false;
    const bytesMax = Math.max(UNREAD_MESSAGE_BYTES_MAX, 4 * deps.service.options.limits.valueBytes);
    if (this.replyBytes + socket.writableLength > bytesMax) {
      this.disconnect('it does not read its messages');
      return false;
    }
    while (pending[this.complete]?.text !== undefined) this.complete++;
    const last = this.complete === 0 ? undefined : pending[this.complete - 1];
    if (last === undefined) this.pushed += text;
    else last.text += text;
    this.replyBytes += text.length;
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
    const isIncomplete = parser.heldBytes > 0 && this.unparsed.size === 0;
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
    this.unparsed.shiftMany(this.unparsed.size);
    this.unparsedBytes = 0;
  }

  private stopReading(): void {
    this.isEnding = true;
    if (this.pending.length === 0 && this.unparsed.size === 0) this.close();
  }

  /** Keeps discarding input for a while: if it stayed unread, the client's system would drop the last replies. */
  private close(): void {
    const { socket } = this;
    if (socket.destroyed || socket.writableEnded) return;
    socket.end(this.pushed, 'latin1');
    this.replyBytes -= this.pushed.length;
    this.pushed = '';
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
    for (const pendingReply of this.pending) pendingReply.text &&= '';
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
    const { socket, pending } = this;
    const heldBack = command === 'oldest' && pending[0]?.text === undefined ? 0 : this.replyBytes;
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
    const requestBytes = this.parser.heldBytes + this.requestBytes + this.subscriber.heldBytes + queuedBytes;
    const bytes = this.aheadBytes + requestBytes + this.replyBytes + this.socket.writableLength;
    const counted = bytes > UNCOUNTED_BYTES && !this.socket.destroyed ? bytes : 0;
    const share = counted > SMALL_BYTES ? LARGE_SHARE : 1;
    if (counted > this.heldBytes && !budget.makeRoom(counted - this.heldBytes, share)) return false;
    // The room may have been made by disconnecting this very client.
    budget.hold(this, this.socket.destroyed ? 0 : counted);
    return true;
  }

  /** Counts more memory for the command that is being interpreted. Returns false, and counts none, without room. */
  private reserve(bytes: number): boolean {
    this.requestBytes += bytes;
    const hasRoom = bytes <= this.deps.service.options.limits.bodyBytes && this.tryCount();
    if (hasRoom && this.interpreted !== undefined) this.interpreted.requestBytes += bytes;
    else this.requestBytes -= bytes;
    return hasRoom;
  }

  /** The unparsed input beyond one read, which every connection may have. */
  private get aheadBytes(): number {
    return Math.max(0, this.unparsedBytes - CHUNK_BYTES - SMALL_BYTES);
  }

  /** A paused socket would not show that a blocked client has gone, and the item that it gets would be lost. */
  private limitReadAhead(): void {
    const { aheadBytes, socket } = this;
    const isBlocked = this.waiter !== undefined;
    const lacksMemory = aheadBytes > 0 && !isBlocked && !this.deps.service.budget.fits(0, READ_AHEAD_SHARE);
    const isAhead = aheadBytes > UNPARSED_BYTES_MAX || lacksMemory;
    if (isAhead && isBlocked) return this.disconnect('it sends too much behind a blocking command');
    if (isAhead === this.isPaused || this.isEnding) return;
    this.isPaused = isAhead;
    if (isAhead) socket.pause();
    else socket.resume();
  }

  private begin(): void {
    if (this.turn === 'needed') this.askForTurn();
    else if (this.turn === 'admitted') this.queue.begin();
  }

  /** Adds the next command's slot. */
  private reserveReply(requestBytes: number): PendingReply {
    const pendingReply: PendingReply = { text: undefined, requestBytes };
    this.requestBytes += requestBytes;
    this.pending.push(pendingReply);
    this.resizeWindow();
    if (!this.isInRequest) this.beginRequest();
    return pendingReply;
  }

  /** Returns the callback that fills the slot, in the protocol version of this moment. */
  private replyTo(pendingReply: PendingReply): (reply: Reply) => void {
    const { version } = this.session;
    return (reply) => {
      if (pendingReply.text !== undefined) return;
      pendingReply.text = this.socket.destroyed ? '' : this.encoded(reply, version);
      if (pendingReply.text.startsWith('-')) this.deps.metrics.failed(pendingReply.text.slice(1));
      this.replyBytes += pendingReply.text.length;
      if (pendingReply.text.length > OPERATION_BYTES) this.count();
      if (this.pending[0] === pendingReply) this.deps.sendSoon(this);
    };
  }

  /** Limits a reply to the maximum length of strings: a transaction can read a large value many times. */
  private encoded(reply: Reply, version: RespVersion): string {
    try {
      const text = encodeReply(reply, version);
      return text.length > REPLY_BYTES_MAX ? encodeReply(TOO_LONG, version) : text;
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      return encodeReply(TOO_LONG, version);
    }
  }

  private beginRequest(): void {
    this.isInRequest = true;
    this.deps.service.inFlight++;
    // Commands such as `PING` get their replies while the connection waits. It keeps its place for the next ones.
    if (this.turn === 'admitted') this.turn = 'needed';
  }

  /**
   * A pipeline can be rejected only here, while none of its commands has begun: those that are parsed get the error, and
   * the rest asks again. Once it is admitted, its commands take their own seats.
   */
  private askForTurn(): void {
    const { service } = this.deps;
    const { requestTimeoutMs } = service.options.limits;
    this.turn = 'awaited';
    try {
      service.makeRoom();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return this.reject(error);
    }
    const demand = commandsDemand(this.session.bucket, this.queue.waitingKeys);
    const permit = service.admission.tryAdmit(demand);
    if (permit !== undefined) return this.admit(permit);
    service.admission.queueRequest(demand, {
      timeoutMs: () => undefined,
      defaultTimeoutMs: requestTimeoutMs,
      unseenMs: this.deadline.inSocketMs,
      isClientClosed: () => this.isDisconnected,
      start: (given) => this.admit(given),
      reject: (error) => this.reject(error),
    });
  }

  private admit(permit: Permit): void {
    this.turn = 'admitted';
    permit.release();
    this.begin();
  }

  private reject(error: StoreError): void {
    this.turn = 'admitted';
    this.queue.reject(error);
    this.begin();
    // The rest of the pipeline has not been admitted either.
    if (this.unparsed.size > 0) this.turn = 'needed';
  }

  private endRequest(): void {
    if (this.isInRequest) this.deps.service.inFlight--;
    this.isInRequest = false;
    if (this.isEnding) this.close();
  }

  /** Returns whether the next command may be parsed. */
  private take(request: Request, deadline: RequestDeadline): boolean {
    const args = request ?? [];
    const pendingReply = this.reserveReply(OPERATION_BYTES + ARGUMENT_BYTES * args.length + bytesOf(args));
    const { gate } = this.runner;
    if (gate.isClosed) gate.defer(() => this.interpret(request, deadline, pendingReply));
    else this.interpret(request, deadline, pendingReply);
    if (pendingReply.text !== undefined && this.pending.length > SHORT_PIPELINE) this.window.noteUnadmitted();
    return this.mayParse;
  }

  private interpret(request: Request, deadline: RequestDeadline, pendingReply: PendingReply): void {
    this.deadline = deadline;
    this.interpreted = pendingReply;
    const done = this.replyTo(pendingReply);
    if (request === undefined)
      this.runner.reject(new Failure(`ERR the command has more than ${this.parser.limits.bytes} bytes`), done);
    else interpret(this.runner, request, done);
    this.setLimits();
  }
}
