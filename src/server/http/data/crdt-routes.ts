import { Hono } from 'hono';
import { CRDT_RULES } from '../../../core/crdt/crdt-rules.ts';
import { boundsIn } from '../../../core/crdt/parse-operation.ts';
import { CRDT_TYPES, type CrdtType } from '../../../core/versions/version.ts';
import { isLinearizableCounter } from '../../../features/linearizable/requests/counters.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { SiblingView } from '../../../replication/coordinator/api.ts';
import { keyDemand } from '../../serving/admission/demand.ts';
import { type Environment, nodeHandler } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { operationBytesMax } from '../http-limits.ts';
import { allow, type KeyRight } from '../middleware/allow.ts';
import { badParameter, operationParameters } from '../request/query-parameters.ts';
import { badBody, readExactJson } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { checkWriteHeaders, rejectMeta } from '../request/request-headers.ts';
import { addressAt, TYPES_PREFIX } from '../request/request-target.ts';
import { backlogCheck } from '../request/request-turn.ts';
import { rejectConditionalWrite } from '../request/write-condition.ts';
import { JSON_TYPE } from '../response/representations.ts';
import { admittedRead, keyTurn, permissionOf, writeRequest } from './key-requests.ts';
import { respondToRead, respondToWrite } from './kv-response.ts';

/** The routes of counters, sets and maps. */
export const crdtRoutes = new Hono<Environment>();
for (const type of CRDT_TYPES) {
  const prefix = `${TYPES_PREFIX}${type}/`;
  const toRead: KeyRight = (ctx) => permissionOf('read', addressAt(ctx, prefix.length));
  const toWrite: KeyRight = (ctx) => permissionOf('write', addressAt(ctx, prefix.length));
  const handler = (serve: typeof read) => nodeHandler((http, ctx) => serve(http, ctx, type, prefix.length));
  crdtRoutes
    .get(`/v1/types/${type}/:bucket/:key{.+}`, allow(toRead), handler(read))
    .post(`/v1/types/${type}/:bucket/:key{.+}`, allow(toWrite), handler(change));
}

async function read(http: HttpContext, ctx: RequestContext, type: CrdtType, at: number): Promise<void> {
  const request = await admittedRead(http, ctx, addressAt(ctx, at));
  if (request.dot !== undefined) throw badParameter('dot', 'is unknown here: there is one value');
  const result = await http.api.keys.get(request);
  respondToRead(http, ctx, request.bucket, { ...result, siblings: ofType(result.siblings, type) });
}

async function change(http: HttpContext, ctx: RequestContext, type: CrdtType, at: number): Promise<void> {
  const { bucket, key } = addressAt(ctx, at);
  const { headers } = ctx;
  const { write: parameters, keepsTtl } = operationParameters(ctx.query, type);
  checkWriteHeaders(headers);
  rejectConditionalWrite(headers);
  rejectMeta(headers, type);
  const checkLoad = backlogCheck(http, bucket, keyDemand);
  const sent = await readExactJson(http, ctx, operationBytesMax(http.options.limits), { checkLoad });
  await keyTurn(http, ctx, bucket, parameters);
  const operation = { type, steps: CRDT_RULES[type].read(sent, badBody) };
  const change = { kind: 'operate', operation, bounds: boundsIn(sent, badBody), keepsTtl } as const;
  const result = await http.api.keys.write(writeRequest(http, ctx, { bucket, key }, parameters, change, undefined));
  const { siblings } = result;
  const returned = siblings === undefined ? result : { ...result, siblings: ofType(siblings, type) };
  respondToWrite(http, ctx, returned);
}

/** The one value of this type. Errors: wrong-type, if the key has only others. */
function ofType(siblings: readonly SiblingView[], type: CrdtType): readonly SiblingView[] {
  if (type === 'counter' && siblings.some(isLinearizableCounter))
    return siblings.map((one) => ({ ...one, contentType: JSON_TYPE }));
  const found = siblings.filter(({ merged }) => merged?.type === type);
  if (found.length > 0 || siblings.length === 0) return found;
  const held = siblings.map(({ merged }) => merged?.type ?? 'value');
  throw new StoreError('wrong-type', `the key holds a ${[...new Set(held)].join(' and a ')}, not a ${type}`);
}
