import { z } from 'zod';
import { StoreError } from '../../contracts/errors.ts';
import type { SiblingView } from '../../coordinator/api.ts';
import { CRDT_RULES } from '../../core/crdt/crdt-rules.ts';
import { CRDT_TYPES, type CrdtType } from '../../core/versions/version.ts';
import type { HttpContext } from '../http-context.ts';
import { operationBytesMax } from '../http-limits.ts';
import { badParameter, writeParameters } from '../request/query-parameters.ts';
import { badBody, readJson } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { checkWriteHeaders, rejectMeta } from '../request/request-headers.ts';
import { addressAt, TYPES_PREFIX } from '../request/request-target.ts';
import { rejectConditionalWrite } from '../request/write-condition.ts';
import { methodNotAllowed, type Route, type Router } from '../request-runner.ts';
import { respondToRead, respondToWrite } from './kv-response.ts';
import { permissionOf, readRequest, writeRequest } from './kv-routes.ts';

/** The routes of CRDTs (counters, sets and maps): every path below `/v1/types/`. */
export function crdtRoutes(http: HttpContext): Router {
  return (ctx) => {
    const { method, path } = ctx;
    const slash = path.indexOf('/', TYPES_PREFIX.length);
    const name = path.slice(TYPES_PREFIX.length, slash);
    const type = CRDT_TYPES.find((known) => known === name);
    if (type === undefined || slash < 0 || path.indexOf('/', slash + 1) < 0)
      throw new StoreError(
        'not-found',
        `expected ${TYPES_PREFIX}TYPE/BUCKET/KEY with the type ${CRDT_TYPES.join(', ')}`,
      );
    const route = (kind: 'read' | 'write', serve: typeof read): Route => ({
      permission: () => permissionOf(kind, addressAt(path, slash + 1)),
      serve: () => serve(http, ctx, type, slash + 1),
    });
    if (method === 'GET' || method === 'HEAD') return route('read', read);
    if (method === 'POST') return route('write', change);
    throw methodNotAllowed(ctx, 'GET, HEAD, POST');
  };
}

async function read(http: HttpContext, ctx: RequestContext, type: CrdtType, at: number): Promise<void> {
  const request = readRequest(http, ctx, addressAt(ctx.path, at));
  if (request.dot !== undefined) throw badParameter('dot', 'is unknown here: there is one value');
  const result = await http.api.keys.get(request);
  respondToRead(http, ctx, { ...result, siblings: ofType(result.siblings, type) });
}

async function change(http: HttpContext, ctx: RequestContext, type: CrdtType, at: number): Promise<void> {
  const { bucket, key } = addressAt(ctx.path, at);
  const { headers } = ctx;
  const parameters = writeParameters(ctx.query, 'POST');
  checkWriteHeaders(headers);
  rejectConditionalWrite(headers);
  rejectMeta(headers, type);
  const sent = await readJson(http, ctx, z.unknown(), operationBytesMax(http.options.limits));
  const change = { kind: 'operate', operation: { type, steps: CRDT_RULES[type].read(sent, badBody) } } as const;
  const result = await http.api.keys.write(writeRequest(http, ctx, { bucket, key }, parameters, change, undefined));
  const { siblings } = result;
  const returned = siblings === undefined ? result : { ...result, siblings: ofType(siblings, type) };
  respondToWrite(http, ctx, returned);
}

/** The one value of this type. Errors: wrong-type, if the key has only others. */
function ofType(siblings: readonly SiblingView[], type: CrdtType): readonly SiblingView[] {
  const found = siblings.filter(({ merged }) => merged?.type === type);
  if (found.length > 0 || siblings.length === 0) return found;
  const held = siblings.map(({ merged }) => merged?.type ?? 'value');
  throw new StoreError('wrong-type', `the key holds a ${[...new Set(held)].join(' and a ')}, not a ${type}`);
}
