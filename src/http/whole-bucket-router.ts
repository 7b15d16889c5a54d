import { StoreError } from '../contracts/errors.ts';
import { rejectConditionalRead, rejectConditionalWrite } from './request/write-condition.ts';
import { methodNotAllowed, type Route, type Router } from './request-runner.ts';

/** Routes the paths that have only a bucket after `prefix`: batches and change feeds. They take no conditions. */
export function wholeBucketRouter(
  prefix: string,
  { GET, POST }: { readonly GET?: Route; readonly POST: Route },
): Router {
  const get = GET && unconditional(GET, rejectConditionalRead);
  const post = unconditional(POST, rejectConditionalWrite);
  return (ctx) => {
    const { method, path } = ctx;
    if (path === prefix || path.includes('/', prefix.length))
      throw new StoreError('not-found', `expected ${prefix}BUCKET`);
    if (method === 'POST') return post;
    if (get !== undefined && (method === 'GET' || method === 'HEAD')) return get;
    throw methodNotAllowed(ctx, get === undefined ? 'POST' : 'GET, POST, HEAD');
  };
}

function unconditional({ permission, serve }: Route, reject: typeof rejectConditionalRead): Route {
  return {
    permission,
    serve: (ctx) => {
      reject(ctx.headers);
      return serve(ctx);
    },
  };
}
