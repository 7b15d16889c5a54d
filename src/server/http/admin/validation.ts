/** Middleware that validates a request against zod schemas. Hono's own validators would accept unknown input. */
import type { MiddlewareHandler } from 'hono';
import { z } from 'zod';
import type { Environment } from '../environment.ts';
import { badParameter, parseTimeout, readQuery, TIMEOUT_FORMS } from '../request/query-parameters.ts';
import { readJson, rejectBody } from '../request/request-body.ts';
import { rejectConditionalRead, rejectConditionalWrite } from '../request/write-condition.ts';

/** Everything that a route accepts. */
export interface Accepted<Query extends z.ZodObject = z.ZodObject, Body extends z.ZodType = z.ZodType> {
  /** Default: no parameters. */
  readonly query?: Query;
  /** Whether the schema gets the parameters' values still percent-encoded. */
  readonly isEncoded?: true;
  /** A JSON body, whose schema may depend on the cluster's `n` and the largest value. Default: a body is rejected. */
  readonly body?: Body | ((n: number, valueBytes: number) => Body) | 'ignored';
}

type Validator<Query extends z.ZodObject, Body extends z.ZodType> = MiddlewareHandler<
  Environment,
  string,
  { out: { query: z.output<Query>; json: z.output<Body> } }
>;

const NO_PARAMETERS = z.object({});

/**
 * The second middleware of every route. The handler gets the results from `c.req.valid`. Errors: `bad-parameter`,
 * `bad-body`, those of conditional headers, and those of reading a JSON body.
 */
export function accept<Query extends z.ZodObject, Body extends z.ZodType<object>>(
  accepted: Accepted<Query, Body> = {},
): Validator<Query, Body> & { readonly accepted: Accepted } {
  const { query = NO_PARAMETERS, isEncoded, body } = accepted;
  const middleware: Validator<Query, Body> = async (c, next) => {
    const { http, ctx } = c.env;
    if (ctx.method === 'GET' || ctx.method === 'HEAD') rejectConditionalRead(ctx.headers);
    else rejectConditionalWrite(ctx.headers);
    const given = readQuery(ctx.query, Object.keys(query.shape), isEncoded ? 'raw' : 'decoded');
    c.req.addValidatedData('query', validQuery(query, given));
    if (body === undefined) await rejectBody(http, ctx);
    else if (body !== 'ignored') {
      const schema = typeof body === 'function' ? body(http.api.cluster().n, http.options.limits.valueBytes) : body;
      c.req.addValidatedData('json', await readJson(http, ctx, schema));
    }
    await next();
  };
  return Object.assign(middleware, { accepted });
}

/** A query parameter. `read` returns undefined for text that is not one of the `expected` forms. */
export function parameter<T>(read: (text: string) => T | undefined, expected: string) {
  return z
    .string()
    .transform((text, { issues }) => {
      const value = read(text);
      if (value === undefined) issues.push({ code: 'custom', message: `is ${expected}`, input: text });
      return value;
    })
    .optional()
    .describe(`Expected: ${expected}.`);
}

/** The query of a change of the cluster state. */
export const CHANGE_QUERY = z.object({ timeout: parameter(parseTimeout, TIMEOUT_FORMS) });

function validQuery(schema: z.ZodObject, given: ReadonlyMap<string, string>): object {
  const result = schema.safeParse(Object.fromEntries(given));
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  throw badParameter(String(issue?.path[0]), issue?.message ?? 'is not as expected');
}
