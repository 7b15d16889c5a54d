import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { commandsDemand } from '../../serving/admission/demand.ts';
import type { Permit } from '../../serving/admission/work.ts';
import { RequestDeadline } from '../../serving/request-deadline.ts';
import type { Waiter } from '../blocking/waiter.ts';
import { CommandRunner, type RunnerDeps } from '../dispatch/command-runner.ts';
import { interpret } from '../dispatch/interpreter.ts';
import { KeyQueue, type QueueDeps } from '../keys/key-queue.ts';
import { REPLY_BYTES_MAX, TOO_LONG } from '../keys/stored-reads.ts';
import { bytesOf } from '../keys/task.ts';
import { encodeReply, Failure, type Reply, type RespVersion } from '../protocol/reply.ts';
import { ProtocolError, type Request, type RequestLimits, RequestParser } from '../protocol/request-parser.ts';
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
/** Limits on the commands that are read ahead. Clients write a whole pipeline before they read its replies. */
const PIPELINE_MAX = 100_000;
const PIPELINE_BYTES_MAX = 32 * 1024 * 1024;
/** Length from which replies are sent in several writes. */
const WRITE_CHARS = 1024 * 1024;
/** Connections that hold no more than this do not count towards the memory budget. */
const SMALL_BYTES = 64 * 1024;
/** How much longer replies may stall than requests: operating systems accept data in bursts of megabytes. */
const UNREAD_FACTOR = 6;
/** How long a client may keep sending after its last reply. */
const LINGER_MS = 2000;

/** The reply slot of one command. Replies leave in the order of the commands. */
interface PendingReply {
  text: string | undefined;
  readonly requestBytes: number;
}

const GONE = new StoreError('overloaded', 'the client has disconnected');

/** A client's socket: parses its commands, sends their replies in order, and limits the memory that both take. */
export class Connection {
  readonly session: Session;
  heldBytes = 0;
  private readonly parser: RequestParser;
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
    });
    const origin = {
      deadline: () => this.deadline,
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
    try {
      this.setLimits();
      this.parser.push(chunk, (request) => this.take(request, deadline));
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.deps.metrics.malformed++;
      this.replyTo(this.reserveReply(0))(new Failure(`ERR Protocol error: ${error.message}`));
      this.quit();
    }
    this.begin();
    this.limitPipeline();
    this.noteUnread();
    this.count();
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
    this.complete = Math.max(0, this.complete - count);
    this.pushed = '';
    this.replyBytes -= text.length;
    if (!this.socket.destroyed) this.socket.write(text, 'latin1');
    this.noteUnread();
    if (this.pending.length === 0 && count > 0) this.endRequest();
    else if (this.pending[0]?.text !== undefined) this.deps.sendSoon(this);
    this.resume();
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
    this.count();
    this.subscriber.checkRights();
    if (this.unreadMs > UNREAD_FACTOR * progressMs) return this.disconnect('it does not read its replies');
    const mayBeSilentMs = isLoggedIn(deps.service, this.session) ? Number.POSITIVE_INFINITY : idleMs;
    const isIncomplete = parser.heldBytes > 0 && !this.isPaused;
    if (this.silentMs > (isIncomplete ? progressMs : mayBeSilentMs)) socket.destroy();
  }

  /** Closes the connection once all commands that were read have their replies, or one of them blocks. */
  end(): void {
    this.stopReading();
    this.stopWaiting();
  }

  private quit(): void {
    this.hasQuit = true;
    this.stopReading();
  }

  private stopReading(): void {
    this.isEnding = true;
    if (this.pending.length === 0) this.close();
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
    if (metrics.cutOff++ > 0) return;
    const counted = 'quorate_redis_clients_cut_off_total counts such clients from now on';
    service.options.logger.warn(
      { client: this.session.name },
      `disconnecting a Redis client because ${reason}; ${counted}`,
    );
  }

  private closed(): void {
    this.isEnding = true;
    this.hasQuit = true;
    this.isDisconnected = true;
    this.runner.hasQuit = true;
    this.subscriber.clear();
    this.queue.reject(GONE);
    this.send();
    this.stopWaiting();
    this.deps.service.budget.release(this);
  }

  /** A blocked client does not count as a request in flight: it may wait for hours. */
  private setBlocked(waiter: Waiter | undefined): void {
    const { service } = this.deps;
    this.waiter = waiter;
    service.inFlight += waiter === undefined ? 1 : -1;
    this.noteUnread();
    if (!this.mayWait) this.stopWaiting();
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

  /** Updates the memory budget, if the connection holds much. */
  private count(): void {
    const { budget } = this.deps.service;
    const queuedBytes = this.runner.transaction?.heldBytes ?? 0;
    const requestBytes = this.parser.heldBytes + this.requestBytes + this.subscriber.heldBytes + queuedBytes;
    const bytes = requestBytes + this.replyBytes + this.socket.writableLength;
    const counted = bytes > SMALL_BYTES && !this.socket.destroyed ? bytes : 0;
    if (counted === this.heldBytes) return;
    if (counted < this.heldBytes) return budget.hold(this, counted);
    try {
      budget.take(this, counted - this.heldBytes);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.disconnect('the node has no memory left for its commands and replies (limits.bodyBytes)');
    }
  }

  private resume(): void {
    this.begin();
    this.limitPipeline();
  }

  private limitPipeline(): void {
    const isAhead = this.pending.length > PIPELINE_MAX || this.requestBytes > PIPELINE_BYTES_MAX;
    if (isAhead === this.isPaused || this.isEnding) return;
    this.isPaused = isAhead;
    if (isAhead) this.socket.pause();
    else this.socket.resume();
  }

  private begin(): void {
    if (this.turn === 'needed') this.askForTurn();
    else if (this.turn === 'admitted') this.queue.begin();
  }

  /** Adds the next command's slot. The first pending command counts as a request in flight. */
  private reserveReply(requestBytes: number): PendingReply {
    const pendingReply: PendingReply = { text: undefined, requestBytes };
    this.requestBytes += requestBytes;
    if (this.pending.push(pendingReply) === 1) this.beginRequest();
    return pendingReply;
  }

  /** Returns the callback that fills the slot, in the protocol version of this moment. */
  private replyTo(pendingReply: PendingReply): (reply: Reply) => void {
    const { version } = this.session;
    return (reply) => {
      if (pendingReply.text !== undefined) return;
      pendingReply.text = this.encoded(reply, version);
      if (pendingReply.text.startsWith('-')) this.deps.metrics.failed(pendingReply.text.slice(1));
      this.replyBytes += pendingReply.text.length;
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
    this.deps.service.inFlight++;
    // Commands such as `PING` get their replies while the connection waits. It keeps its place for the next ones.
    if (this.turn === 'admitted') this.turn = 'needed';
  }

  /** A pipeline can be rejected only here, before its first command. Its commands then take their own seats. */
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
  }

  private endRequest(): void {
    this.deps.service.inFlight--;
    if (this.isEnding) this.close();
  }

  private take(request: Request, deadline: RequestDeadline): void {
    if (this.hasQuit) return;
    const pendingReply = this.reserveReply(bytesOf(request ?? []));
    const { gate } = this.runner;
    if (gate.isClosed) gate.defer(() => this.interpret(request, deadline, pendingReply));
    else this.interpret(request, deadline, pendingReply);
  }

  private interpret(request: Request, deadline: RequestDeadline, pendingReply: PendingReply): void {
    this.deadline = deadline;
    const done = this.replyTo(pendingReply);
    if (request === undefined)
      this.runner.reject(new Failure(`ERR the command has more than ${this.parser.limits.bytes} bytes`), done);
    else interpret(this.runner, request, done);
    this.setLimits();
  }
}
