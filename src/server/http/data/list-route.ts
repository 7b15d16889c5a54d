import type { Permission } from '../../../core/access/access-rules.ts';
import { stringifyExact } from '../../../core/text/exact-json.ts';
import { siblingFields, type ValueFields } from '../../../keys/sibling-json.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { jsonValue } from '../../../platform/encoding/json-value.ts';
import { binaryValue, packDocument } from '../../../platform/encoding/message-pack.ts';
import type { ListedEntry, ListKeysRequest, ListKeysResult } from '../../../replication/coordinator/api.ts';
import { listingDemand } from '../../serving/admission/demand.ts';
import type { HttpContext } from '../http-context.ts';
import { LIST_LIMIT_MAX, listParameters } from '../request/query-parameters.ts';
import { rejectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { decodeBucket, KV_PREFIX } from '../request/request-target.ts';
import { takeTurn } from '../request/request-turn.ts';
import { rejectConditionalRead } from '../request/write-condition.ts';
import {
  JSON_TYPE,
  LINES_TYPE,
  listedEtag,
  MESSAGE_PACK_TYPE,
  preferredType,
  prefersExactJson,
  siblingNeedsJson,
  textNeedsJson,
} from '../response/representations.ts';
import { sendBytes, sendEmpty, sendHead } from '../response/response.ts';
import { ResponseChunk, type ResponseStream, sendStream } from '../response/response-stream.ts';

const TYPES = [JSON_TYPE, LINES_TYPE, MESSAGE_PACK_TYPE];

export function listPermission({ path, query }: RequestContext): Permission {
  return {
    kind: 'read',
    bucket: decodeBucket(path.slice(KV_PREFIX.length)),
    prefix: listParameters(query).prefix ?? '',
  };
}

export async function serveList(http: HttpContext, ctx: RequestContext): Promise<void> {
  rejectConditionalRead(ctx.headers);
  const bucket = decodeBucket(ctx.path.slice(KV_PREFIX.length));
  const { limit, timeoutMs, ...query } = listParameters(ctx.query);
  await rejectBody(http, ctx);
  const preferred = preferredType(ctx.headers.accept, TYPES);
  if (preferred === undefined)
    throw new StoreError('not-acceptable', `expected ${TYPES.join(' or ')}`, { field: 'Accept' });
  const leftMs = (): number => ctx.deadline.leftForRead(timeoutMs, http.options.limits.requestTimeoutMs);
  const request = { ...query, bucket, timeoutMs: leftMs(), limit: limit ?? LIST_LIMIT_MAX };
  await takeTurn(http, ctx, listingDemand(request, http.api.keys), timeoutMs);
  const page = await http.api.keys.list({ ...request, timeoutMs: leftMs() });
  const isJson = preferred === MESSAGE_PACK_TYPE && prefersExactJson(ctx.headers.accept, page.entries, needsJson);
  const type = isJson ? JSON_TYPE : preferred;
  const properties = JSON.stringify(http.api.ownProperties(bucket));
  const headers = [...http.newHeaders(), 'Content-Type', type, 'Vary', 'Accept', 'Quorate-Properties', properties];
  if (type === LINES_TYPE) {
    const texts = await encodeEntries(http, page.entries);
    http.recheckPermission(ctx);
    if (ctx.method === 'HEAD') return sendEmpty(ctx, 200, headers);
    const lines = new ListStream(http, request, limit ?? Number.POSITIVE_INFINITY, page, texts);
    lines.begin(ctx);
    sendHead(ctx, 200, headers);
    return sendStream(http, ctx, lines);
  }
  const body = await encodePage(http, page, type, request.values);
  http.recheckPermission(ctx);
  http.budget.take(ctx, body.length);
  sendBytes(ctx, 200, headers, body);
}

const needsJson = ({ key, found }: ListedEntry): boolean =>
  textNeedsJson(key) || found?.siblings.some(siblingNeedsJson) === true;

/** Large values cost several times as much in JSON as in MessagePack, which only copies them. */
async function encodePage(http: HttpContext, page: ListKeysResult, type: string, hasValues: boolean): Promise<Buffer> {
  const { entries } = page;
  const isPacked = type === MESSAGE_PACK_TYPE;
  if (!hasValues) {
    const document = { keys: entries.map(({ key }) => key), ...endJson(page) };
    return isPacked ? packDocument(document) : Buffer.from(JSON.stringify(document));
  }
  if (isPacked) {
    const items = await mapInSteps(http, entries, (entry) => entryFields(http, entry, binaryValue));
    return packDocument({ items, ...endJson(page) });
  }
  const end = JSON.stringify(endJson(page)).slice('{'.length);
  return Buffer.from(`{"items":[${(await encodeEntries(http, entries)).join()}],${end}`);
}

/** One line per entry, and a last one that says whether the listing is complete, or else has the cursor. */
class ListStream implements ResponseStream {
  private at: ListEnd | undefined;
  private left: number;
  private first: ResponseChunk | undefined;

  constructor(
    private readonly http: HttpContext,
    private readonly request: ListKeysRequest,
    limit: number,
    page: ListKeysResult,
    texts: readonly string[],
  ) {
    this.left = limit;
    this.first = this.chunkOf(page, texts);
  }

  /** Call it before the head is sent. Errors: `overloaded`. */
  begin(ctx: RequestContext): void {
    this.first?.begin(this.http, ctx);
  }

  async next(): Promise<ResponseChunk | undefined> {
    const { first, at, left, request, http } = this;
    this.first = undefined;
    if (first !== undefined) return first;
    if (at?.cursor === undefined || left <= 0) return undefined;
    try {
      const query = { ...request, cursor: at.cursor, limit: Math.min(left, LIST_LIMIT_MAX) };
      return await http.admission.run(listingDemand(query, http.api.keys), async () => {
        const page = await http.api.keys.list(query);
        return this.chunkOf(page, await encodeEntries(http, page.entries));
      });
    } catch (error) {
      // No owner responds any more.
      if (!(error instanceof StoreError)) throw error;
      this.at = { ...at, isComplete: false };
      return undefined;
    }
  }

  end(): string | undefined {
    return this.at && `${JSON.stringify(endJson(this.at))}\n`;
  }

  private chunkOf(end: ListEnd, texts: readonly string[]): ResponseChunk {
    const { cursor, nextPartition, isComplete, isDegraded, explanation } = end;
    this.left -= texts.length;
    const lines = texts.map((text) => `${text}\n`).join('');
    return new ResponseChunk(lines, () => {
      this.at = {
        cursor,
        nextPartition,
        isComplete: isComplete && this.at?.isComplete !== false,
        isDegraded: isDegraded || this.at?.isDegraded,
        explanation,
      };
    });
  }
}

type ListEnd = Omit<ListKeysResult, 'entries'>;

const endJson = ({ cursor, nextPartition, isComplete, isDegraded, explanation }: ListEnd): object => ({
  cursor: cursor ?? null,
  ...(nextPartition !== undefined && { nextPartition }),
  complete: isComplete,
  ...(isDegraded && { degraded: true }),
  ...(explanation && { explain: explanation }),
});

const encodeEntries = (http: HttpContext, entries: readonly ListedEntry[]): Promise<string[]> =>
  mapInSteps(http, entries, (entry) => stringifyExact(entryFields(http, entry, jsonValue)));

async function mapInSteps<T>(
  { tickBudget }: HttpContext,
  entries: readonly ListedEntry[],
  encode: (entry: ListedEntry) => T,
): Promise<T[]> {
  const encoded: T[] = [];
  for (const entry of entries) {
    if (tickBudget.isSpentAfter(encoded.length)) await tickBudget.nextStep();
    encoded.push(encode(entry));
  }
  return encoded;
}

function entryFields({ creation }: HttpContext, { key, found }: ListedEntry, valueFields: ValueFields): object {
  if (found === undefined) return { key };
  const { context } = found;
  const etag = listedEtag(creation, found.siblings);
  const siblings = found.siblings.map((sibling) => siblingFields(sibling, valueFields));
  return etag === undefined ? { key, context, siblings } : { key, context, etag, siblings };
}
