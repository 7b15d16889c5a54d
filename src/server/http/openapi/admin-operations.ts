/** The operations of the admin routes. Their paths, rights, parameters and bodies come from the routes' own middleware. */
import type { RouterRoute } from 'hono/types';
import { z } from 'zod';
import { DEFAULT_CONTENT_TYPE } from '../../../keys/sibling-json.ts';
import { N_MAX } from '../admin/cluster-routes.ts';
import type { Accepted } from '../admin/validation.ts';
import type { KeyRight, Right } from '../middleware/allow.ts';
import { jsonTypesOf } from '../request/request-body.ts';
import { JSON_TYPE } from '../response/representations.ts';
import { KEY_OPERATIONS } from './key-operations.ts';
import { BYTES } from './key-schemas.ts';
import type { Operation } from './operation.ts';
import * as views from './view-schemas.ts';

type Responses = Operation['responses'];
type Summary = readonly [tag: Operation['tag'], id: string, summary: string, responses: Responses];

const json = (schema: z.ZodType, status = 200): Responses => ({
  [status]: { description: 'Success.', content: { [JSON_TYPE]: schema } },
});
const AGREED: Responses = { 204: { description: 'The cluster has agreed on the change.' } };
const CONFIRMED: Responses = {
  204: {
    description: 'The cluster has agreed on the change.',
    headers: {
      'Quorate-Unconfirmed': z
        .string()
        .describe('The members that are not known to have the change, separated by commas. Absent if there are none.'),
    },
  },
};
const METRICS: Responses = { 200: { description: 'Prometheus text.', content: { 'text/plain': z.string() } } };
const BACKUP: Responses = {
  200: {
    description: 'A stream for `quorate backup`.',
    headers: { 'Quorate-Objects': z.int().describe('The approximate number of objects.') },
    content: { [DEFAULT_CONTENT_TYPE]: BYTES },
  },
};
const CHANGES: Responses = {
  200: { description: 'A reply for `quorate backup --follow`.', content: { [DEFAULT_CONTENT_TYPE]: BYTES } },
};
const UNFOLLOWED: Responses = { 204: { description: 'The node expects no follower any more.' } };
const PROPERTIES: Responses = {
  200: {
    description: 'Success.',
    headers: { 'Quorate-Properties': z.string().describe('The properties that were set for the bucket, as JSON.') },
    content: { [JSON_TYPE]: views.EFFECTIVE_PROPERTIES },
  },
};
const DELETED: Responses = {
  204: { description: 'The bucket is deleted.' },
  202: { description: 'The deletion has begun, and continues by itself.', content: { [JSON_TYPE]: views.DELETION } },
};
const status = (word: string): Responses => json(z.object({ status: z.literal(word) }));
const RING = json(z.union([views.RING, views.KEY_PLACEMENT]));

const SUMMARIES: Readonly<Record<string, Summary>> = {
  'GET /healthz': ['node', 'checkAlive', 'Check that the process runs', status('ok')],
  'GET /readyz': [
    'node',
    'checkReady',
    'Check that the node has become ready, or with `quorum` that it has its data and is not cut off',
    status('ready'),
  ],
  'GET /metrics': ['node', 'getMetrics', 'Read the metrics', METRICS],
  'GET /v1/version': ['node', 'getVersion', 'Read the version', json(z.object({ version: z.string() }))],
  'GET /v1/openapi.json': ['node', 'getOpenApi', 'Read this description', json(z.record(z.string(), z.unknown()))],
  'GET /v1/backup': ['node', 'getBackup', "Copy the node's data", BACKUP],
  'POST /v1/backup/changes': ['node', 'pollChanges', "Fetch the node's changes for a continuous backup", CHANGES],
  'DELETE /v1/backup/changes': ['node', 'unfollow', 'End the continuous backup of the node', UNFOLLOWED],
  'GET /v1/cluster/requests': ['node', 'getRequests', 'Summarise the requests of the last hour', json(views.REQUESTS)],
  'GET /v1/cluster/sync': ['node', 'getSync', 'List differences from other owners', json(views.SYNC)],
  'GET /v1/cluster/hints': ['node', 'getHints', 'List the hints for unreachable owners', json(views.HINTS)],
  'GET /v1/cluster/catch-up': ['node', 'getCatchUp', 'List the partitions to catch up with', json(views.CATCH_UP)],
  'POST /v1/cluster/catch-up': ['node', 'exceptOwner', 'Stop waiting for a lost owner', json(views.CATCH_UP)],
  'GET /v1/cluster/drain': ['node', 'getDrain', 'Show what remains before a stop', json(views.DRAIN)],
  'POST /v1/cluster/drain': ['node', 'beginDrain', 'Prepare the node for a stop', json(views.DRAIN)],
  'DELETE /v1/cluster/drain': ['node', 'cancelDrain', 'Cancel the preparation for a stop', json(views.DRAIN)],

  'GET /v1/buckets': ['buckets', 'listBuckets', 'List the buckets', json(views.BUCKETS)],
  'GET /v1/buckets/:bucket': ['buckets', 'getBucket', "Read a bucket's properties", PROPERTIES],
  'PUT /v1/buckets/:bucket': ['buckets', 'putBucket', "Replace all of a bucket's properties", CONFIRMED],
  'PATCH /v1/buckets/:bucket': ['buckets', 'changeBucket', 'Change the named properties; null resets one', CONFIRMED],
  'DELETE /v1/buckets/:bucket': ['buckets', 'deleteBucket', 'Delete a bucket with its keys and properties', DELETED],
  'GET /v1/buckets/:bucket/usage': ['buckets', 'getBucketUsage', "Count a bucket's keys and bytes", json(views.USAGE)],

  'GET /v1/cluster': ['cluster', 'getCluster', 'Read members and settings', json(views.CLUSTER)],
  'GET /v1/cluster/ring': ['cluster', 'getRing', 'List the owners of all partitions, or of one key', RING],
  'GET /v1/cluster/health': ['cluster', 'getHealth', "Read the cluster's health", json(views.HEALTH)],
  'GET /v1/cluster/nodes': ['cluster', 'getNodes', 'Read the state of each member', json(views.NODES)],
  'GET /v1/cluster/top': ['cluster', 'getTop', 'List who causes the load', json(views.TOP)],
  'GET /v1/cluster/quorums': ['cluster', 'getQuorums', 'Predict latency and staleness', json(views.QUORUMS)],
  'PUT /v1/cluster/settings': ['cluster', 'putSettings', 'Change settings, and keep the others', CONFIRMED],
  'GET /v1/cluster/plan': ['cluster', 'getPlan', 'Show the effect of the staged changes', json(views.PLAN)],
  'POST /v1/cluster/plan': ['cluster', 'stageChange', 'Stage a change', AGREED],
  'DELETE /v1/cluster/plan': ['cluster', 'discardPlan', 'Discard all staged changes', AGREED],
  'POST /v1/cluster/discard': ['cluster', 'discardChange', 'Discard one staged change', AGREED],
  'POST /v1/cluster/apply': ['cluster', 'applyPlan', 'Apply the plan of an epoch', AGREED],
  'GET /v1/cluster/transfers': ['cluster', 'getTransfers', 'List pending replica transfers', json(views.TRANSFERS)],
  'POST /v1/cluster/close': ['cluster', 'secureCluster', 'Require HTTPS and tokens permanently', AGREED],

  'GET /v1/tokens': ['tokens', 'listTokens', 'List the tokens, without their secrets', json(views.TOKENS)],
  'POST /v1/tokens': ['tokens', 'createToken', 'Create a token', json(views.NEW_TOKEN, 201)],
  'DELETE /v1/tokens/:name': ['tokens', 'revokeToken', 'Revoke a token', AGREED],
};

/** What `allow` and `accept` attach to their middleware. */
interface Declared {
  readonly right?: Right | KeyRight;
  readonly accepted?: Accepted;
}

/** Errors: a plain Error for a route that lacks its summary or its middleware, which is a bug. */
export function adminOperations(routes: readonly RouterRoute[]): readonly Operation[] {
  const declared = new Map<string, Declared & Pick<RouterRoute, 'method' | 'path'>>();
  for (const { method, path, handler } of routes) {
    const name = `${method} ${path}`;
    const template = path.replace(/:(\w+)(?:\{.*\})?/g, '{$1}');
    if (path === '/*' || KEY_OPERATIONS.some((one) => one.method === method && one.path === template)) continue;
    declared.set(name, { ...declared.get(name), ...handler, method, path: template });
  }
  return Array.from(declared, ([name, { method, path, right, accepted }]): Operation => {
    const described = SUMMARIES[name];
    if (described === undefined) throw new Error(`${name} has no row in SUMMARIES`);
    if (typeof right !== 'string' || accepted === undefined) throw new Error(`${name} must use allow and accept`);
    const [tag, id, summary, responses] = described;
    const { query, body } = accepted;
    // A generated client must work with any cluster, so the limits of this one are left out.
    const schema = typeof body === 'function' ? body(N_MAX, Number.MAX_SAFE_INTEGER) : body;
    const input = {
      ...(query && { query: query.shape }),
      ...(typeof schema === 'object' && {
        body: Object.fromEntries(jsonTypesOf(method).map((type) => [type, schema])),
      }),
    };
    return { method, path, id, tag, summary, right, responses, ...input };
  });
}
