import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Permission } from '../../core/access/access-rules.ts';
import type { StoreError } from '../../errors.ts';
import type { AuthState } from '../../serving/guard.ts';
import { credentialsIn, noHeaders, type RequestHeaders } from './request-headers.ts';
import { splitTarget } from './request-target.ts';

interface RequestSource {
  next(): void;
  /** The earliest time at which the client may have sent what has just been read. */
  sentMs(nowMs?: number): number;
}

export class RequestContext {
  readonly method: string;
  /** The path as it was sent: neither decoded nor normalised. */
  readonly path: string;
  readonly query: string | undefined;
  /** The earliest time at which the client may have sent the latest part of the request. */
  sentMs: number;
  readonly targetBytes: number;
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
  /** Rejects the body that is being read; undefined if none is. */
  failBody: ((error: StoreError) => void) | undefined;
  /** Why the rest of the body will never arrive, for a route that begins to read it later. */
  bodyFailure: StoreError | undefined;
  /** Ends a streamed response after its current chunk; undefined for other responses. May be called again. */
  abortStream: ((reason: StoreError) => void) | undefined;

  constructor(
    readonly connection: RequestSource,
    readonly incoming: IncomingMessage,
    readonly outgoing: ServerResponse,
    readonly awaitsContinue: boolean,
    public startedMs: number,
  ) {
    const sent = incoming.url ?? '';
    const target = splitTarget(sent);
    this.method = incoming.method ?? '';
    this.path = target.path;
    this.query = target.query;
    this.sentMs = connection.sentMs(startedMs);
    this.targetBytes = sent.length;
  }

  get token(): string | undefined {
    return credentialsIn(this.headers.authorization);
  }

  /** More of the request has arrived. What is consumed after the connection is closed was read before. */
  noteArrival(): void {
    if (!this.incoming.socket.destroyed) this.sentMs = this.connection.sentMs();
  }

  get hasBody(): boolean {
    const { contentLength, transferEncoding } = this.headers;
    return transferEncoding !== undefined || (contentLength !== undefined && Number(contentLength) > 0);
  }
}

const NO_HEADERS = noHeaders();
