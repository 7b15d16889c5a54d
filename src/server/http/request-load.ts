/** Counts requests for `quorate top`. The items of a batch count by themselves, unless it is rejected whole. A transaction counts for each of its keys. */
import type { CountedRequest } from '../../admin/top/load-summary.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { HttpContext } from './http-context.ts';
import type { RequestContext } from './request/request-context.ts';
import { addressAt, decodeBucket, decodeQueryText, isDataArea } from './request/request-target.ts';

/** `status`: 0 if the client has disconnected. */
export function countRequest(http: HttpContext, ctx: RequestContext, status: number, nowMs: number): void {
  const { area, standsFor, keysInBody, method } = ctx;
  if (area === 'batch' ? status < 400 : !(isDataArea(area) || area === 'feed') || method === 'OPTIONS') return;
  const count = keysInBody?.length ?? standsFor?.count ?? 1;
  for (let index = 0; index < count; index++) {
    const weight = http.api.load.draw(nowMs);
    if (weight === 0) continue;
    const item = keysInBody?.[index];
    const { bucket, key = standsFor?.keys?.[index], prefix }: Subject = item ?? subjectOf(ctx);
    const isRead = standsFor?.kind === 'reads' || method === 'GET' || method === 'HEAD' || area === 'feed';
    const bytes = (ctx.receivedBytes + ctx.sentBytes) / count;
    const isError = status >= 400 && (status !== 404 || item !== undefined);
    const client = http.clientOf(ctx, ctx.socket.remoteAddress);
    http.api.load.count({ client, bucket, key, prefix, isWrite: item?.isWrite ?? !isRead, bytes, isError }, weight);
  }
}

type Subject = Pick<CountedRequest, 'bucket' | 'key' | 'prefix'>;

/** Longer ones are invalid. */
const PREFIX = /(?:^|&)prefix=([^&]{0,3072})(?:&|$)/;

/** Nothing of a path that is invalid. */
function subjectOf(ctx: RequestContext): Subject {
  const { path, query = '', area } = ctx;
  if (area === 'transaction') return { bucket: undefined };
  const afterArea = path.indexOf('/', '/v1/'.length) + 1;
  const at = area === 'types' ? path.indexOf('/', afterArea) + 1 : afterArea;
  try {
    if (path.includes('/', at)) return addressAt(ctx, at);
    return { bucket: decodeBucket(path.slice(at)), prefix: decodeQueryText(PREFIX.exec(query)?.[1] ?? '') };
  } catch (error) {
    if (error instanceof StoreError) return { bucket: undefined };
    throw error;
  }
}
