import type { Permission } from '../../../core/access/access-rules.ts';
import { stringifyExact } from '../../../core/text/exact-json.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { ListedEntry, ListKeysRequest, ListKeysResult } from '../../../replication/coordinator/api.ts';
import { siblingJson } from '../../../replication/coordinator/sibling-json.ts';
import { listingDemand } from '../../serving/admission/demand.ts';
import type { HttpContext } from '../http-context.ts';
import { LIST_LIMIT_MAX, listParameters } from '../request/query-parameters.ts';
import { rejectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { decodeBucket, KV_PREFIX } from '../request/request-target.ts';
import { takeTurn } from '../request/request-turn.ts';
import { rejectConditionalRead } from '../request/write-condition.ts';
import { JSON_TYPE, LINES_TYPE, listedEtag, preferredType } from '../response/representations.ts';
import { sendBytes, sendEmpty, sendHead } from '../response/response.ts';
import { ResponseChunk, type ResponseStream, sendStream } from '../response/response-stream.ts';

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
  const type = preferredType(ctx.headers.accept, [JSON_TYPE, LINES_TYPE]);
  if (type === undefined)
    throw new StoreError('not-acceptable', `expected ${JSON_TYPE} or ${LINES_TYPE}`, { field: 'Accept' });
  const leftMs = (): number => ctx.deadline.leftForRead(timeoutMs, http.options.limits.requestTimeoutMs);
  const request = { ...query, bucket, timeoutMs: leftMs(), limit: limit ?? LIST_LIMIT_MAX };
  await takeTurn(http, ctx, listingDemand(request, http.api.keys), timeoutMs);
  const page = await http.api.keys.list({ ...request, timeoutMs: leftMs() });
  const texts = await encodeEntries(http, page.entries, type === JSON_TYPE && !request.values);
  http.recheckPermission(ctx);
  const properties = JSON.stringify(http.api.ownProperties(bucket));
  const headers = [...http.newHeaders(), 'Content-Type', type, 'Vary', 'Accept', 'Quorate-Properties', properties];
  if (type === LINES_TYPE) {
    if (ctx.method === 'HEAD') return sendEmpty(ctx, 200, headers);
    const lines = new ListStream(http, request, limit ?? Number.POSITIVE_INFINITY, page, texts);
    lines.begin(ctx);
    sendHead(ctx, 200, headers);
    return sendStream(http, ctx, lines);
  }
  const end = JSON.stringify(endJson(page)).slice('{'.length);
  const body = Buffer.from(`{"${request.values ? 'items' : 'keys'}":[${texts.join()}],${end}`);
  http.budget.take(ctx, body.length);
  sendBytes(ctx, 200, headers, body);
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

  private chunkOf({ cursor, isComplete, isDegraded, explanation }: ListEnd, texts: readonly string[]): ResponseChunk {
    this.left -= texts.length;
    const lines = texts.map((text) => `${text}\n`).join('');
    return new ResponseChunk(lines, () => {
      this.at = {
        cursor,
        isComplete: isComplete && this.at?.isComplete !== false,
        isDegraded: isDegraded || this.at?.isDegraded,
        explanation,
      };
    });
  }
}

type ListEnd = Omit<ListKeysResult, 'entries'>;

const endJson = ({ cursor, isComplete, isDegraded, explanation }: ListEnd): object => ({
  cursor: cursor ?? null,
  complete: isComplete,
  ...(isDegraded && { degraded: true }),
  ...(explanation && { explain: explanation }),
});

/** Returns the JSON of each entry. `isBare`: only its key, as a string. */
async function encodeEntries(http: HttpContext, entries: readonly ListedEntry[], isBare = false): Promise<string[]> {
  if (isBare) return entries.map(({ key }) => JSON.stringify(key));
  const texts: string[] = [];
  for (const entry of entries) {
    if (http.tickBudget.isSpentAfter(texts.length)) await http.tickBudget.nextStep();
    texts.push(stringifyExact(entryJson(http, entry)));
  }
  return texts;
}

function entryJson({ creation }: HttpContext, { key, found }: ListedEntry): object {
  if (found === undefined) return { key };
  const { context, siblings } = found;
  return { key, context, etag: listedEtag(creation, siblings), siblings: siblings.map(siblingJson) };
}
