/** Redis collections of any size, in pieces: every path below `/v1/collections/`. */

import { Hono } from 'hono';
import { bufferOf } from '../../../core/bytes.ts';
import { CONTENT_TYPES, plainValue, typeOfPlain, valueInPlain } from '../../../features/collections/types/json-form.ts';
import { keyExpiryOf, pieceAt } from '../../../features/collections/types/pieces.ts';
import { valueIn } from '../../../features/collections/types/stored-value.ts';
import { type Collection, type StoredValue, sizeOf } from '../../../features/collections/types/value.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { isoDate } from '../../../platform/encoding/date-text.ts';
import type { SiblingView } from '../../../replication/coordinator/api.ts';
import { keyDemand } from '../../serving/admission/demand.ts';
import { type Environment, nodeHandler } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { batchBytesMax } from '../http-limits.ts';
import { allow, type KeyRight } from '../middleware/allow.ts';
import { pieceParameters } from '../request/query-parameters.ts';
import { badBody, collectBody, parseJson, tooManyValues, withoutBom } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { checkWriteHeaders, rejectMeta } from '../request/request-headers.ts';
import { addressAt, COLLECTIONS_PREFIX } from '../request/request-target.ts';
import { backlogCheck } from '../request/request-turn.ts';
import { writeCondition } from '../request/write-condition.ts';
import { LINES_TYPE } from '../response/representations.ts';
import { problemText, sendEmpty, sendHead } from '../response/response.ts';
import { ResponseChunk, type ResponseStream, sendStream } from '../response/response-stream.ts';
import { admittedRead, keyTurn, permissionOf, putOf, writeRequest } from './key-requests.ts';
import { fencingHeaders, respondToWrite } from './kv-response.ts';

/** The most members in one piece. A larger piece would block the key's coordinator for too long. */
const PIECE_MEMBERS_MAX = 10_000;

const toRead: KeyRight = (ctx) => permissionOf('read', addressOf(ctx));
const toWrite: KeyRight = (ctx) => permissionOf('write', addressOf(ctx));

export const collectionRoutes = new Hono<Environment>()
  .get('/v1/collections/:bucket/:key{.+}', allow(toRead), nodeHandler(read))
  .on(['PUT', 'POST'], '/v1/collections/:bucket/:key{.+}', allow(toWrite), nodeHandler(write));

const addressOf = (ctx: RequestContext) => addressAt(ctx, COLLECTIONS_PREFIX.length);

async function read(http: HttpContext, ctx: RequestContext): Promise<void> {
  const request = await admittedRead(http, ctx, addressOf(ctx));
  requireLinearizable(http, request.bucket);
  const { siblings, quorum } = await http.api.keys.get({ ...request, paged: true });
  const [found] = siblings;
  http.recheckPermission(ctx);
  if (found === undefined) throw new StoreError('not-found', 'the key does not exist', { epoch: quorum.epoch });
  const value = valueIn(found, found.pages);
  if (value.type === 'string') throw new StoreError('wrong-type', 'the key holds no list, hash, set or sorted set');
  const headers = [...http.newHeaders(), ...fencingHeaders(http, found), 'Content-Type', LINES_TYPE];
  if (ctx.method === 'HEAD') return sendEmpty(ctx, 200, headers);
  const release = found.pages?.hold(found.value);
  try {
    sendHead(ctx, 200, headers);
    await sendStream(http, ctx, new PieceStream(http, ctx, found, value));
  } finally {
    release?.();
  }
}

/** A line that describes one version of the collection, a line for each of its pieces, and one that ends it. */
class PieceStream implements ResponseStream {
  /** The number of members that were sent. Undefined before the first line. */
  private position: number | undefined;

  constructor(
    private readonly http: HttpContext,
    private readonly ctx: RequestContext,
    private readonly found: SiblingView,
    private readonly value: Collection,
  ) {}

  async next(): Promise<ResponseChunk | undefined> {
    const { position, value, found } = this;
    if (position === undefined) return this.description();
    if (position === sizeOf(value)) return undefined;
    await this.http.tickBudget.nextStep();
    const compute = (): Collection => pieceAt(value, position);
    const piece = found.pages === undefined ? compute() : await found.pages.run(compute);
    this.position = position + sizeOf(piece);
    return new ResponseChunk(`{"piece":${bufferOf(plainValue(piece).value).toString()}}\n`);
  }

  end(reason: StoreError | undefined): string {
    return reason === undefined ? '{"complete":true}\n' : `{"error":${problemText(reason, this.ctx.path)}}\n`;
  }

  private description(): ResponseChunk {
    const { value, found } = this;
    this.position = 0;
    const expiresMs = keyExpiryOf(value, found.expiresMs);
    const expires = expiresMs === undefined ? undefined : isoDate(expiresMs);
    const line = { contentType: CONTENT_TYPES[value.type], members: sizeOf(value), expires };
    return new ResponseChunk(`${JSON.stringify(line)}\n`);
  }
}

/** `PUT` replaces the key's value by the piece, and `POST` adds the piece. */
async function write(http: HttpContext, ctx: RequestContext): Promise<void> {
  const { writePiece } = http.options;
  if (writePiece === undefined) throw new StoreError('not-supported', 'this node cannot write collections');
  const address = addressOf(ctx);
  const { headers } = ctx;
  const parameters = pieceParameters(ctx.query);
  checkWriteHeaders(headers);
  rejectMeta(headers, 'piece');
  if (typeOfPlain(headers.contentType ?? '') === 'string') {
    const detail = `expected one of ${Object.values(CONTENT_TYPES).join(', ')}`;
    throw new StoreError('unsupported-media-type', detail, { field: 'Content-Type' });
  }
  requireLinearizable(http, address.bucket);
  const condition = writeCondition(http, address.bucket, headers);
  const checkLoad = backlogCheck(http, address.bucket, keyDemand);
  const body = await collectBody(http, ctx, batchBytesMax(http.options.limits), { checkLoad });
  const put = putOf(headers, withoutBom(body));
  await keyTurn(http, ctx, address.bucket, parameters);
  const piece = pieceIn(put);
  const request = writeRequest(http, ctx, address, parameters, put, condition);
  respondToWrite(http, ctx, await writePiece(http, { ...request, piece, replaces: ctx.method === 'PUT' }));
}

/** Errors: `bad-body`, `value-too-large`. */
function pieceIn(piece: StoredValue): Collection {
  // Only checks the size, before the real parser runs. It allows for fields with an expiry, which occur twice.
  parseJson(bufferOf(piece.value), 'piece', 3 * PIECE_MEMBERS_MAX);
  const value = valueInPlain(piece);
  if (value.type === 'string') throw badBody('', `expected ${FORMS[typeOfPlain(piece.contentType)]}, at least one`);
  if (sizeOf(value) > PIECE_MEMBERS_MAX) throw tooManyValues('piece', PIECE_MEMBERS_MAX);
  return value;
}

const FORMS: Readonly<Record<string, string>> = {
  list: 'an array of strings',
  set: 'an array of strings',
  hash: 'an object with a string for each field',
  zset: 'an object with a number for each member',
};

function requireLinearizable({ api }: HttpContext, bucket: string): void {
  if (api.bucket(bucket).conflict === 'refuse') return;
  const detail = `${bucket} is not linearizable: collections need a bucket with {"conflict":"linearizable"}`;
  throw new StoreError('conflict', detail, { retryable: false });
}
