import { isUtf8 } from 'node:buffer';
import { z } from 'zod';
import { withExactNumbers } from '../../../core/text/exact-json.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { PATCH_TYPES } from '../../../platform/encoding/patch-types.ts';
import type { HttpContext } from '../http-context.ts';
import { JSON_BYTES_MAX } from '../http-limits.ts';
import { JSON_TYPE } from '../response/representations.ts';
import type { RequestContext } from './request-context.ts';
import { mediaTypeOf, rejectContentEncoding } from './request-headers.ts';

/** The client disconnected before its request was complete. */
export class ClientGone extends Error {
  override readonly name = 'ClientGone';
}

const EMPTY = Buffer.alloc(0);
const NO_CHECKS: BodyChecks = {};

/** What a route requires of a body, beside its size limit. */
export interface BodyChecks {
  /** Returns a limit that replaces the usual one. It is asked only for a body above that. */
  readonly higherLimit?: (() => Promise<number>) | undefined;
  /** Gets the size so far, and whether that is final. Returns true once it has decided. Errors: `overloaded`. */
  readonly checkLoad?: (bytes: number, isFinal: boolean) => boolean;
}

/**
 * Reads the whole body, or fails. A declared length is judged before `100 Continue`, and a chunked body by the same rules
 * while it arrives. Errors: `value-too-large`, `overloaded`, `bad-body`, `request-timeout`, {@link ClientGone};
 * `unauthorized` and `forbidden` if the client has lost its permission meanwhile.
 */
export function collectBody(
  http: HttpContext,
  ctx: RequestContext,
  bytesMax: number,
  checks: BodyChecks = NO_CHECKS,
): Promise<Buffer> {
  const { contentLength, transferEncoding } = ctx.headers;
  const declared = transferEncoding === undefined ? Number(contentLength ?? 0) : undefined;
  if (declared !== undefined) checks.checkLoad?.(declared, true);
  if (declared !== undefined && declared > bytesMax) {
    if (checks.higherLimit === undefined) throw tooLarge(bytesMax);
    return checks.higherLimit().then((higher) => collectBody(http, ctx, higher));
  }
  if (ctx.bodyFailure !== undefined) throw ctx.bodyFailure;
  if (ctx.socket.destroyed) throw new ClientGone();
  if (declared !== undefined) http.budget.take(ctx, declared);
  if (declared === 0) return Promise.resolve(EMPTY);
  ctx.sendContinue();
  const pending = declared === undefined ? checks : NO_CHECKS;
  return new Promise((resolve, reject) =>
    new BodyCollector(http, ctx, declared, bytesMax, pending, resolve, reject).start(),
  );
}

/** Copies the pieces of a body into one buffer, at once if its length is declared. A single piece is not copied. */
class BodyCollector {
  private readonly pieces: Buffer[] = [];
  private length = 0;
  private target: Buffer | undefined;
  private onReadable: (() => void) | undefined;
  private state: 'reading' | 'awaiting limit' | 'ended' = 'reading';

  constructor(
    private readonly http: HttpContext,
    private readonly ctx: RequestContext,
    private readonly declared: number | undefined,
    private bytesMax: number,
    /** Those that have yet to be made. */
    private checks: BodyChecks,
    private readonly resolve: (body: Buffer) => void,
    private readonly reject: (error: unknown) => void,
  ) {}

  start(): void {
    const { ctx } = this;
    if (!ctx.incoming.complete) {
      this.http.setAwaitsClient(ctx, true);
      ctx.failBody = (error) => this.fail(error);
      ctx.onDisconnect = () => this.fail(new ClientGone());
      this.onReadable = () => this.read();
      ctx.incoming.on('readable', this.onReadable);
    }
    this.read();
  }

  /** Takes what has arrived. Most bodies arrive with their head, and need no events. */
  private read(): void {
    const { incoming } = this.ctx;
    if (this.state !== 'reading') return;
    try {
      while (this.length <= this.bytesMax) {
        const piece = incoming.read();
        if (piece === null) break;
        this.add(piece);
      }
      if (this.length > this.bytesMax) return this.awaitHigherLimit();
      if (this.checks.checkLoad?.(this.length, incoming.complete))
        this.checks = { higherLimit: this.checks.higherLimit };
    } catch (error) {
      return this.fail(error);
    }
    if (!incoming.complete) return;
    this.stopWatching();
    const rejection = this.http.guard?.rejection(this.ctx);
    if (rejection === undefined) this.resolve(this.target ?? Buffer.concat(this.pieces, this.length));
    else this.reject(rejection);
  }

  /** Errors: `value-too-large`. */
  private awaitHigherLimit(): void {
    const { higherLimit, ...others } = this.checks;
    if (higherLimit === undefined) throw tooLarge(this.bytesMax);
    this.checks = others;
    this.state = 'awaiting limit';
    const goOn = (bytesMax: number): void => {
      if (this.state === 'ended') return;
      this.state = 'reading';
      this.bytesMax = bytesMax;
      this.read();
    };
    higherLimit().then(goOn, (error: unknown) => this.fail(error));
  }

  private fail(error: unknown): void {
    this.stopWatching();
    this.reject(error);
    this.ctx.incoming.resume();
  }

  private stopWatching(): void {
    this.state = 'ended';
    this.http.setAwaitsClient(this.ctx, false);
    this.ctx.failBody = undefined;
    this.ctx.onDisconnect = undefined;
    if (this.onReadable !== undefined) this.ctx.incoming.off('readable', this.onReadable);
  }

  private add(piece: Buffer): void {
    if (this.declared === undefined) {
      this.http.budget.grow(this.ctx, this.length, piece.length);
      this.pieces.push(piece);
    } else if (piece.length === this.declared) {
      this.target = piece;
    } else {
      this.target ??= Buffer.allocUnsafeSlow(this.declared);
      piece.copy(this.target, this.length);
    }
    this.length += piece.length;
  }
}

/** Call it for methods without a body. A chunked one passes if it ends empty. Errors: `bad-body`, {@link ClientGone}. */
export function rejectBody(http: HttpContext, ctx: RequestContext): Promise<unknown> | undefined {
  if (!ctx.hasBody) return undefined;
  const unwanted = new StoreError('bad-body', `${ctx.method} takes no body here`);
  return collectBody(http, ctx, 0, { higherLimit: () => Promise.reject(unwanted) });
}

function tooLarge(bytesMax: number): StoreError {
  return new StoreError('value-too-large', `the body is over ${bytesMax} bytes`);
}

/** Errors: `unsupported-media-type`, `unsupported-encoding`, `value-too-large`, `bad-body` naming the field. */
export async function readJson<T>(
  http: HttpContext,
  ctx: RequestContext,
  schema: z.ZodType<T>,
  bytesMax = JSON_BYTES_MAX,
): Promise<T> {
  checkJsonHeaders(ctx);
  return validBody(schema, parseJson(await collectBody(http, ctx, bytesMax)));
}

/** Reads JSON whose numbers must keep their digits. Errors: those of {@link readJson}. */
export async function readExactJson(
  http: HttpContext,
  ctx: RequestContext,
  bytesMax: number,
  checks: BodyChecks,
): Promise<unknown> {
  checkJsonHeaders(ctx);
  const body = await collectBody(http, ctx, bytesMax, checks);
  return withExactNumbers(parseJson(body), withoutBom(body).toString());
}

/** The media types of a body that is read as JSON. That of a `PATCH` is a merge patch (RFC 7396). */
export const jsonTypesOf = (method: string): readonly string[] =>
  method === 'PATCH' ? [JSON_TYPE, PATCH_TYPES.merge] : [JSON_TYPE];

/** Errors: `unsupported-media-type`, `unsupported-encoding`. */
function checkJsonHeaders({ method, headers }: RequestContext): void {
  const types = jsonTypesOf(method);
  if (!types.includes(mediaTypeOf(headers)))
    throw new StoreError('unsupported-media-type', `the body must be ${types.join(' or ')}`, { field: 'Content-Type' });
  rejectContentEncoding(headers, 'bodies');
}

/** Errors: `bad-body` naming the field. */
function validBody<T>(schema: z.ZodType<T>, body: unknown): T {
  const result = schema.safeParse(body);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  const path =
    issue === undefined ? [] : [...issue.path, ...(issue.code === 'unrecognized_keys' ? issue.keys.slice(0, 1) : [])];
  throw badBody(path.map(String).join('.'), issue?.message ?? 'not as expected');
}

/** A strict object schema, whose error for an unknown field lists the known ones. */
export function fieldsOnly<Shape extends z.core.$ZodLooseShape>(shape: Shape) {
  const known = `there is no such field: expected ${Object.keys(shape).join(', ')}`;
  return z.strictObject(shape, { error: ({ code }) => (code === 'unrecognized_keys' ? known : undefined) });
}

/** `what` names the document in errors. Errors: `bad-body`; `value-too-large` beyond `valuesMax` values. */
export function parseJson(bytes: Buffer, what = 'body', valuesMax = Number.POSITIVE_INFINITY): unknown {
  if (!isUtf8(bytes)) throw new StoreError('bad-body', `the ${what} is not valid UTF-8`);
  if (hasMoreValues(bytes, valuesMax)) throw tooManyValues(what, valuesMax);
  try {
    return JSON.parse(withoutBom(bytes).toString());
  } catch (cause) {
    throw new StoreError('bad-body', `the ${what} is not valid JSON`, {}, { cause });
  }
}

/** Drops the byte order mark with which Windows tools begin JSON. Not for a value, which is stored with all its bytes. */
export function withoutBom(json: Buffer): Buffer {
  return json[0] === 0xef && json[1] === 0xbb && json[2] === 0xbf ? json.subarray(3) : json;
}

export function tooManyValues(what: string, valuesMax: number): StoreError {
  return new StoreError('value-too-large', `the ${what} has over ${valuesMax} values: send fewer at a time`);
}

/** Guards JSON.parse, which blocks for 4 s on 16 MiB of empty objects. This check takes 1 ms per MiB. */
function hasMoreValues(json: Buffer, valuesMax: number): boolean {
  // Each value takes at least two bytes, with the comma or bracket before it.
  if (json.length <= 2 * valuesMax) return false;
  let values = 0;
  for (let i = 0; i < json.length; i++) {
    const byte = json[i] ?? 0;
    if (byte === QUOTE) {
      while (++i < json.length && json[i] !== QUOTE) if (json[i] === BACKSLASH) i++;
    } else if (byte === COMMA || ((byte === LIST || byte === OBJECT) && json[i + 1] !== byte + TO_END)) {
      if (++values > valuesMax) return true;
    }
  }
  return false;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const LIST = 0x5b;
const OBJECT = 0x7b;
/** The distance from `[` to `]`, and from `{` to `}`. */
const TO_END = 2;

export function badBody(path: string, reason: string): StoreError {
  return new StoreError('bad-body', `${path || 'the body'}: ${reason}`, path === '' ? {} : { field: path });
}
