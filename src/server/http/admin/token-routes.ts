import { Hono } from 'hono';
import { z } from 'zod';
import type { NewToken, TokenRights, TokensView, TokenView } from '../../../admin/api.ts';
import {
  type AccessRules,
  ALL_BUCKETS,
  formatScope,
  type KeyScope,
  parseScope,
} from '../../../core/access/access-rules.ts';
import { isBucket } from '../../../core/bucket-name.ts';
import type { AccessToken } from '../../../core/cluster/access.ts';
import { KEY_BYTES_MAX } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { newToken } from '../../serving/guard.ts';
import type { Environment } from '../environment.ts';
import { allow } from '../middleware/allow.ts';
import { fieldsOnly } from '../request/request-body.ts';
import { agreed, timeLeft } from './cluster-change.ts';
import { NAME } from './field-schemas.ts';
import { accept, CHANGE_QUERY } from './validation.ts';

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

const TOKEN = fieldsOnly({ name: NAME, read: scopes, write: scopes, metrics: flag, admin: flag }).refine(
  ({ read, write, metrics, admin }) => read.length + write.length > 0 || metrics || admin,
  { error: 'expected a right: read, write, metrics or admin' },
);

function isScope({ bucket, prefix }: KeyScope): boolean {
  return (bucket === ALL_BUCKETS || isBucket(bucket)) && Buffer.byteLength(prefix) <= KEY_BYTES_MAX;
}

export const tokenRoutes = new Hono<Environment>()
  .basePath('/v1/tokens')
  .get('/', allow('access'), accept(), (c) =>
    c.json({ tokens: c.env.http.api.tokens().map(tokenView) } satisfies TokensView),
  )
  // The token cannot be read again: the cluster keeps only its digest.
  .post('/', allow('access'), accept({ query: CHANGE_QUERY, body: TOKEN }), async (c) => {
    const { api, guard, options } = c.env.http;
    if (guard === undefined)
      throw new StoreError('conflict', 'this node has no secret, so it does not use tokens', { retryable: false });
    const { name, ...rules } = c.req.valid('json');
    const { token, ...kept } = newToken((length) => options.random.bytes(length));
    const added: AccessToken = { ...kept, name, rules };
    await api.addToken(added, timeLeft(c, c.req.valid('query').timeout));
    return c.json({ ...tokenView(added), token } satisfies NewToken, 201);
  })
  .delete('/:name', allow('access'), accept({ query: CHANGE_QUERY }), (c) =>
    agreed(c, (api, leftMs) => api.removeToken(c.req.param('name'), leftMs)),
  );

/** Leaves out the digest. */
function tokenView({ name, id, rules }: AccessToken): TokenView {
  return { name, id, ...rightsView(rules) };
}

export function rightsView({ read, write, metrics, admin }: AccessRules): TokenRights {
  return { read: read.map(formatScope), write: write.map(formatScope), metrics, admin };
}
