/** `PATCH` of a key: with a body it changes parts of a JSON value, and without one only the expiry. */

import { isUtf8 } from 'node:buffer';
import { TOUCH } from '../../../core/key-change.ts';
import {
  PATCH_BYTES_MAX,
  PATCH_FORMATS,
  PATCH_STEP_BYTES,
  type PatchFormat,
  readPatch,
} from '../../../core/patches/patch.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { PATCH_TYPES } from '../../../platform/encoding/patch-types.ts';
import { patchDemand } from '../../serving/admission/demand.ts';
import type { HttpContext } from '../http-context.ts';
import { patchParameters, touchParameters } from '../request/query-parameters.ts';
import { badBody, collectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { badHeader, checkWriteHeaders, mediaTypeOf, rejectMeta } from '../request/request-headers.ts';
import { kvAddress, type ObjectAddress } from '../request/request-target.ts';
import { takeTurn } from '../request/request-turn.ts';
import { writeCondition } from '../request/write-condition.ts';
import { keyTurn, writeRequest } from './key-requests.ts';
import { respondToWrite } from './kv-response.ts';

export async function servePatch(http: HttpContext, ctx: RequestContext): Promise<void> {
  const address = kvAddress(ctx);
  checkWriteHeaders(ctx.headers);
  const type = mediaTypeOf(ctx.headers);
  const format = PATCH_FORMATS.find((known) => PATCH_TYPES[known] === type);
  const body = await (format === undefined ? emptyBody(http, ctx) : collectBody(http, ctx, PATCH_BYTES_MAX));
  return format === undefined || body.length === 0
    ? touch(http, ctx, address)
    : patch(http, ctx, address, format, body);
}

/** Errors: `unsupported-media-type`, if there is one. */
function emptyBody(http: HttpContext, ctx: RequestContext): Promise<Buffer> {
  const detail = `the body: expected none, or the Content-Type ${Object.values(PATCH_TYPES).join(' or ')}`;
  const refuse = () => Promise.reject(new StoreError('unsupported-media-type', detail, { field: 'Content-Type' }));
  return collectBody(http, ctx, 0, { higherLimit: refuse });
}

async function patch(
  http: HttpContext,
  ctx: RequestContext,
  address: ObjectAddress,
  format: PatchFormat,
  body: Buffer,
): Promise<void> {
  const parameters = patchParameters(ctx.query);
  rejectMeta(ctx.headers, 'patch');
  const condition = writeCondition(http, address.bucket, ctx.headers);
  const demandNow = () => patchDemand(address.bucket, 1, body.length, http.api.keys);
  const demand = demandNow();
  await takeTurn(http, ctx, demand, parameters.timeoutMs);
  // The patches before it may have shown meanwhile that the bucket's values are large.
  if (demand.kind === 'keys' && demandNow().kind !== 'keys')
    await takeTurn(http, ctx, demandNow(), parameters.timeoutMs);
  if (body.length >= PATCH_STEP_BYTES) await http.tickBudget.firstStep();
  if (!isUtf8(body)) throw badBody('', 'expected valid UTF-8');
  const change = readPatch(format, body.toString(), badBody);
  const request = writeRequest(http, ctx, address, parameters, change, condition);
  respondToWrite(http, ctx, await http.api.keys.write(request));
}

async function touch(http: HttpContext, ctx: RequestContext, address: ObjectAddress): Promise<void> {
  const parameters = touchParameters(ctx.query);
  const { causalContext, ifNoneMatch, meta } = ctx.headers;
  const unwanted = { 'Causal-Context': causalContext, 'If-None-Match': ifNoneMatch, 'Quorate-Meta-*': meta };
  for (const [field, value] of Object.entries(unwanted))
    if (value !== undefined)
      throw badHeader(field, `${field}: expected none, since a PATCH without a body changes only the expiry`);
  const condition = writeCondition(http, address.bucket, ctx.headers);
  await keyTurn(http, ctx, address.bucket, parameters);
  const request = writeRequest(http, ctx, address, parameters, TOUCH, condition);
  respondToWrite(http, ctx, await http.api.keys.write(request));
}
