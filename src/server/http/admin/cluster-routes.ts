/** Views and changes of the whole cluster. */

import { type Context, Hono } from 'hono';
import { z } from 'zod';
import type { ClusterView } from '../../../admin/api.ts';
import { AIM_FIELDS, type QuorumAim } from '../../../admin/quorums-view.ts';
import type { StagedChange } from '../../../core/cluster/cluster-state.ts';
import { epoch, nodeId } from '../../../core/ids.ts';
import { isInternalClient } from '../../serving/internal-clients.ts';
import type { Environment } from '../environment.ts';
import { allow } from '../middleware/allow.ts';
import { badParameter } from '../request/query-parameters.ts';
import { fieldsOnly } from '../request/request-body.ts';
import { decodeBucket, decodeKey } from '../request/request-target.ts';
import { agreed, confirmed } from './cluster-change.ts';
import { NAME, quorumLevel, wholeNumber } from './field-schemas.ts';
import { rightsView } from './token-routes.ts';
import { accept, CHANGE_QUERY, parameter } from './validation.ts';

/** The most owners that a partition can have. */
export const N_MAX = 16;

function settingsSchema(n: number) {
  return fieldsOnly({
    r: quorumLevel(n).exactOptional(),
    w: quorumLevel(n).exactOptional(),
    sloppy: z.boolean({ error: 'expected true or false' }).exactOptional(),
    durability: z.enum(['flush', 'os']).exactOptional(),
  }).refine((settings) => Object.keys(settings).length > 0, { error: 'names no setting: r, w, sloppy or durability' });
}

const NODE = z.string({ error: 'expected the id of a node' }).transform(nodeId);

export const STAGED_CHANGE: z.ZodType<StagedChange> = z.discriminatedUnion(
  'kind',
  [
    fieldsOnly({ kind: z.literal('join'), id: NODE }),
    fieldsOnly({ kind: z.literal('leave'), id: NODE }),
    fieldsOnly({ kind: z.literal('replace'), dead: NODE, with: NODE }),
    fieldsOnly({ kind: z.literal('weight'), id: NODE, weight: wholeNumber(1000, 0) }),
    fieldsOnly({ kind: z.literal('zone'), id: NODE, zone: NAME }),
    fieldsOnly({ kind: z.literal('replication'), n: wholeNumber(N_MAX) }),
  ],
  { error: 'expected join, leave, replace, weight, zone or replication' },
);

const PLANNED = fieldsOnly({
  epoch: z.int({ error: 'expected the epoch of the plan' }).transform(epoch),
  acceptQuorumLoss: z.boolean({ error: 'expected true or false' }).exactOptional(),
});

const RING_QUERY = z.object({
  bucket: z.string().optional().describe('With `key`: the bucket of the key to locate.'),
  key: z.string().optional().describe('With `bucket`: the key to locate.'),
});

const AIM_QUERY = z.object(
  Object.fromEntries(Object.entries(AIM_FIELDS).map(([name, { read, expected }]) => [name, parameter(read, expected)])),
);

export const clusterRoutes = new Hono<Environment>()
  .basePath('/v1/cluster')
  // Ring-aware clients need this and the owners of the partitions.
  .get('/', allow('token'), accept(), (c) => c.json(clusterView(c)))
  .get('/ring', allow('token'), accept({ query: RING_QUERY, isEncoded: true }), (c) => {
    const { api } = c.env.http;
    const { bucket, key } = c.req.valid('query');
    if (bucket === undefined && key === undefined) return c.json(api.ring());
    if (bucket === undefined) throw badParameter('bucket', 'is required with key');
    if (key === undefined) throw badParameter('key', 'is required with bucket');
    return c.json(api.ringOf(decodeBucket(bucket), decodeKey(key)));
  })
  .get('/health', allow('token'), accept(), (c) => c.json(c.env.http.api.health()))
  .get('/nodes', allow('admin'), accept(), async (c) => c.json(await c.env.http.api.nodes()))
  .get('/quorums', allow('admin'), accept({ query: AIM_QUERY }), async (c) =>
    c.json(await c.env.http.api.quorums(aimOf(c.req.valid('query')))),
  )
  .put('/settings', allow('admin'), accept({ query: CHANGE_QUERY, body: settingsSchema }), (c) =>
    confirmed(c, (api, leftMs) => api.putSettings(c.req.valid('json'), leftMs)),
  )
  .get('/plan', allow('admin'), accept(), async (c) => c.json(await c.env.http.api.changes.plan()))
  .post('/plan', allow('admin'), accept({ query: CHANGE_QUERY, body: STAGED_CHANGE }), (c) =>
    agreed(c, (api, leftMs) => api.changes.stage(c.req.valid('json'), leftMs)),
  )
  .delete('/plan', allow('admin'), accept({ query: CHANGE_QUERY }), (c) =>
    agreed(c, (api, leftMs) => api.changes.discard(leftMs)),
  )
  .post('/discard', allow('admin'), accept({ query: CHANGE_QUERY, body: STAGED_CHANGE }), (c) =>
    agreed(c, (api, leftMs) => api.changes.discard(leftMs, c.req.valid('json'))),
  )
  .post('/apply', allow('admin'), accept({ query: CHANGE_QUERY, body: PLANNED }), (c) => {
    const { epoch, acceptQuorumLoss } = c.req.valid('json');
    return agreed(c, (api, leftMs) => api.changes.apply(epoch, leftMs, acceptQuorumLoss));
  })
  .get('/transfers', allow('admin'), accept(), async (c) => c.json(await c.env.http.api.changes.transfers()))
  .post('/close', allow('access'), accept({ query: CHANGE_QUERY }), (c) =>
    agreed(c, (api, leftMs) => api.secureCluster(leftMs)),
  );

function clusterView({ env: { http, ctx } }: Context<Environment>): ClusterView {
  const machine = http.addressedMachine(ctx);
  const cluster = http.api.cluster();
  const processes = machine && { processes: machine.processes(cluster.members) };
  const rules = ctx.auth?.rules;
  const rights = typeof rules === 'object' && { rights: rightsView(rules) };
  const own = cluster.members.find(({ id }) => id === http.options.node);
  const caller = { name: ctx.headers.host?.replace(/:\d*$/, ''), address: ctx.socket.remoteAddress };
  const members = isInternalClient(own, caller) ? cluster.members : cluster.members.map(atAnnouncedAddress);
  return { ...cluster, members, creation: http.creation, ...processes, ...rights };
}

/** Clients of all releases connect to `host` and `http`. */
function atAnnouncedAddress(member: ClusterView['members'][number]): ClusterView['members'][number] {
  const { host, http, announced } = member;
  return announced === undefined ? member : { ...member, ...announced, internal: { host, http } };
}

function aimOf(given: z.output<typeof AIM_QUERY>): QuorumAim {
  if (given.after !== undefined && given.stale === undefined) throw badParameter('after', 'requires stale');
  const fields = Object.entries(AIM_FIELDS).filter(([name]) => given[name] !== undefined);
  return Object.fromEntries(fields.map(([name, { field }]) => [field, given[name]]));
}
