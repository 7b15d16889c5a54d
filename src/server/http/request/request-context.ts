import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { RequestKind } from '../../../admin/request-history.ts';
import type { Permission } from '../../../core/access/access-rules.ts';
import type { StoreError } from '../../../platform/contracts/errors.ts';
import type { Permit } from '../../serving/admission/work.ts';
import type { AuthState } from '../../serving/guard.ts';
import type { RequestDeadline } from '../../serving/request-deadline.ts';
import { credentialsIn, noHeaders, type RequestHeaders } from './request-headers.ts';
import { type Area, areaOf, type ObjectAddress, splitTarget } from './request-target.ts';

interface RequestSource {
  /** Whether the server would serve another request after the current one. */
  readonly mayStayOpen: boolean;
  wallMs(): number;
  next(): void;
  /** The earliest time at which the client may have sent what is consumed now. */
  sentMs(): number;
  /** The latest time up to which a close by the client would have been noticed. */
  watchedUntilMs(): number;
}

/** The state of one request, from its head until its response is sent. */
export class RequestContext {
  readonly method: string;
  readonly target: string;
  /** The path as it was sent: neither decoded nor normalised. */
  readonly path: string;
  readonly area: Area;
  readonly query: string | undefined;
  readonly socket: Socket;
  /** Whether the client wants the connection to stay open. */
  readonly wantsKeepAlive: boolean;
  /** Whether the client has disconnected before its response was complete. */
  isAbandoned = false;
  /** The methods that the path supports, if this request's is none of them. */
  allow: string | undefined;
  headers: RequestHeaders = NO_HEADERS;
  /** The origin of the web page that has sent the request, if that is allowed. */
  allowedOrigin: string | undefined;
  /** What its token allows. Undefined until that is checked. */
  auth: AuthState | undefined;
  /** The permission that it needs until it ends. Undefined if any token will do. */
  permissionOf: (() => Permission) | undefined;
  /** Bytes of the bodies of request and response that count against the node's limit. */
  heldBytes = 0;
  /** The single requests that a shared one stands for. */
  standsFor: { readonly kind: RequestKind; readonly count: number; keys?: readonly string[] } | undefined;
  /** The keys of a transaction, once its body is parsed. */
  keysInBody: readonly (ObjectAddress & { readonly isWrite: boolean })[] | undefined;
  /** Of the response's body, so far. */
  sentBytes = 0;
  /** Its seats, once it has been admitted. */
  permit: Permit | undefined;
  /** Rejects the body that is being read; undefined if none is. */
  failBody: ((error: StoreError) => void) | undefined;
  /** Why the rest of the body will never arrive, for a route that begins to read it later. */
  bodyFailure: StoreError | undefined;
  /** Ends a streamed response after its current chunk; undefined for other responses. May be called again. */
  abortStream: ((reason: StoreError) => void) | undefined;
  /** Called if the connection closes while the request is being served. */
  onDisconnect: (() => void) | undefined;

  constructor(
    readonly connection: RequestSource,
    readonly incoming: IncomingMessage,
    readonly outgoing: ServerResponse,
    private awaitsContinue: boolean,
    public startedMs: number,
    readonly deadline: RequestDeadline,
  ) {
    this.target = incoming.url ?? '';
    const { path, query } = splitTarget(this.target);
    this.method = incoming.method ?? '';
    this.path = path;
    this.area = areaOf(path);
    this.query = query;
    this.socket = incoming.socket;
    this.wantsKeepAlive = outgoing.shouldKeepAlive;
  }

  get token(): string | undefined {
    return credentialsIn(this.headers.authorization);
  }

  get isHttp11(): boolean {
    return this.incoming.httpVersionMajor === 1 && this.incoming.httpVersionMinor === 1;
  }

  /** Invites the body, if the client waits for that. */
  sendContinue(): void {
    if (this.awaitsContinue) this.outgoing.writeContinue();
    this.awaitsContinue = false;
  }

  /** No more input will arrive: if some of the body is missing, its reader gets the error. */
  failIfIncomplete(error: StoreError): void {
    if (this.incoming.complete) return;
    this.outgoing.shouldKeepAlive = false;
    this.bodyFailure = error;
    this.failBody?.(error);
  }

  /** More of a streamed body is consumed: the time for which it was held back does not count as waiting. */
  noteArrival(): void {
    if (!this.socket.destroyed) this.deadline.notePart(this.connection.sentMs());
  }

  /**
   * How much of the time since `fromMs` the client is known to have waited (rule no-late-writes). One that has closed
   * its side may have given up at any time, and after a pause of this process, its close may still be unread.
   */
  clientWaitedMs(fromMs: number): number {
    return this.socket.readable && !this.hidesClose ? Math.max(0, this.connection.watchedUntilMs() - fromMs) : 0;
  }

  /** Whether the socket is paused for pipelined requests. It then does not show that its client has closed it. */
  get hidesClose(): boolean {
    return this.socket.isPaused() && this.incoming.complete && this.incoming.readableLength === 0;
  }

  /** Of a body that was accepted: a client may announce any length. */
  get receivedBytes(): number {
    return this.incoming.complete ? Number(this.headers.contentLength ?? 0) : 0;
  }

  get hasBody(): boolean {
    const { contentLength, transferEncoding } = this.headers;
    return transferEncoding !== undefined || (contentLength !== undefined && Number(contentLength) > 0);
  }
}

const NO_HEADERS = noHeaders();
