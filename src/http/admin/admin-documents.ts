/** Validates the request bodies of the admin API, and removes secrets from its responses. */
import { z } from 'zod';
import type { TokenRights, TokenView } from '../../admin/api.ts';
import { AIM_FIELDS, type QuorumAim } from '../../admin/quorums-view.ts';
import type { RequestsView } from '../../admin/request-history.ts';
import {
  type AccessRules,
  ALL_BUCKETS,
  formatScope,
  type KeyScope,
  parseScope,
} from '../../core/access/access-rules.ts';
import type { AccessToken } from '../../core/cluster/access.ts';
import { parseTtl, TTL_FORMS } from '../../core/cluster/bucket-properties.ts';
import type { StagedChange } from '../../core/cluster/cluster-state.ts';
import { epoch, KEY_BYTES_MAX, nodeId } from '../../core/ids.ts';
import { LEVEL_NAMES, LEVEL_WORDS, type QuorumLevel, resolveLevel } from '../../core/quorum/quorum-spec.ts';
import type { AuthState } from '../../serving/guard.ts';
import { isBucket } from '../../serving/names.ts';
import type { HttpContext } from '../http-context.ts';
import { badParameter, readQuery } from '../request/query-parameters.ts';
import { fieldsOnly } from '../request/request-body.ts';

export function propertiesSchema(n: number, valueBytesMax: number) {
  return fieldsOnly({
    r: levelSchema(n).exactOptional(),
    w: levelSchema(n).exactOptional(),
    conflict: z.enum(['siblings', 'lww', 'refuse'], { error: 'expected siblings, lww or refuse' }).exactOptional(),
    ttl: z
      .string()
      .refine((text) => parseTtl(text) !== undefined, { error: `expected a time ${TTL_FORMS}` })
      .exactOptional(),
    valueBytes: z.int().min(1).max(valueBytesMax).exactOptional(),
  });
}

export function settingsSchema(n: number) {
  return fieldsOnly({
    r: levelSchema(n).exactOptional(),
    w: levelSchema(n).exactOptional(),
    durability: z.enum(['flush', 'os']).exactOptional(),
  }).refine((settings) => Object.keys(settings).length > 0, { error: 'names no setting: r, w or durability' });
}

const NODE = z.string({ error: 'expected the id of a node' }).transform(nodeId);
const ZONE = z.string().regex(/^[A-Za-z0-9._-]{1,64}$/, { error: 'expected 1 to 64 letters, digits, `.`, `_` or `-`' });

export const STAGED_CHANGE: z.ZodType<StagedChange> = z.discriminatedUnion(
  'kind',
  [
    fieldsOnly({ kind: z.literal('join'), id: NODE }),
    fieldsOnly({ kind: z.literal('leave'), id: NODE }),
    fieldsOnly({ kind: z.literal('replace'), dead: NODE, with: NODE }),
    fieldsOnly({ kind: z.literal('weight'), id: NODE, weight: wholeNumber(1000, 0) }),
    fieldsOnly({ kind: z.literal('zone'), id: NODE, zone: ZONE }),
    fieldsOnly({ kind: z.literal('replication'), n: wholeNumber(16) }),
  ],
  { error: 'expected join, leave, replace, weight, zone or replication' },
);

export const PLANNED = fieldsOnly({
  epoch: z.int({ error: 'expected the epoch of the plan' }).transform(epoch),
  acceptQuorumLoss: z.boolean({ error: 'expected true or false' }).exactOptional(),
});

function wholeNumber(max: number, min = 1) {
  const error = `expected a whole number ${min}..${max}`;
  return z.int({ error }).min(min, { error }).max(max, { error });
}

function levelSchema(n: number): z.ZodType<QuorumLevel> {
  const number = z.custom<number>((value) => typeof value === 'number' && resolveLevel(value, n) !== undefined);
  return z.union([number, z.enum(LEVEL_WORDS)], { error: `expected 1..${n}, ${LEVEL_NAMES}` });
}

const SCOPES_MAX = 100;

const scope = z
  .string({ error: 'expected text' })
  .transform(parseScope)
  .refine(isScope, { error: 'expected a bucket such as carts, one with a prefix such as carts/eu/, or * for all' });
const scopes = z
  .array(scope, { error: 'expected a list of buckets' })
  .max(SCOPES_MAX, { error: `expected at most ${SCOPES_MAX}` })
  .default([]);
const flag = z.boolean({ error: 'expected true or false' }).default(false);

export const TOKEN = fieldsOnly({
  name: z
    .string({ error: 'expected a name' })
    .regex(/^[A-Za-z0-9._-]{1,64}$/, { error: 'expected 1 to 64 letters, digits, `.`, `_` or `-`' }),
  read: scopes,
  write: scopes,
  metrics: flag,
  admin: flag,
}).refine(({ read, write, metrics, admin }) => read.length + write.length > 0 || metrics || admin, {
  error: 'expected a right: read, write, metrics or admin',
});

function isScope({ bucket, prefix }: KeyScope): boolean {
  return (bucket === ALL_BUCKETS || isBucket(bucket)) && Buffer.byteLength(prefix) <= KEY_BYTES_MAX;
}

/** Parses the query of `GET /v1/cluster/quorums`. Errors: `bad-parameter`. */
export function aimOf(query: string | undefined): QuorumAim {
  const given = readQuery(query, Object.keys(AIM_FIELDS));
  if (given.has('after') && !given.has('stale')) throw badParameter('after', 'goes with stale');
  const aim: { -readonly [field in keyof QuorumAim]: number } = {};
  for (const [name, { field, expected, read }] of Object.entries(AIM_FIELDS)) {
    const text = given.get(name);
    if (text === undefined) continue;
    const value = read(text);
    if (value === undefined) throw badParameter(name, `is ${expected}`);
    aim[field] = value;
  }
  return aim;
}

export function tokenView({ name, id, rules }: AccessToken): TokenView {
  return { name, id, ...rightsView(rules) };
}

export function rightsOf(auth: AuthState | undefined): { readonly rights?: TokenRights } {
  const { rules = 'anybody' } = auth ?? {};
  return typeof rules === 'string' ? {} : { rights: rightsView(rules) };
}

function rightsView({ read, write, metrics, admin }: AccessRules): TokenRights {
  return { read: read.map(formatScope), write: write.map(formatScope), metrics, admin };
}

export function requestsView({ api, options }: HttpContext): RequestsView {
  const { fromMs, ...steps } = api.requests.lastHour();
  const slow = api.slowest().map(({ atMs, kind, bucket, key, tookMs, code, explain }) => ({
    at: new Date(atMs).toISOString(),
    kind,
    bucket,
    key,
    ms: Math.round(tookMs * 1000) / 1000,
    outcome: code ?? 'ok',
    ...(explain && { explain }),
  }));
  return { node: options.node, from: new Date(fromMs).toISOString(), ...steps, slow };
}
