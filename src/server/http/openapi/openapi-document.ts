/** Generates the OpenAPI 3.1 description. Only the build loads this folder. */

import type { RouterRoute } from 'hono/types';
import { z } from 'zod';
import { memoized } from '../../../core/memoized.ts';
import { LINES_TYPE } from '../response/representations.ts';
import { PROBLEM_TYPE } from '../response/response.ts';
import { adminOperations } from './admin-operations.ts';
import { KEY_OPERATIONS } from './key-operations.ts';
import { PROBLEM } from './key-schemas.ts';
import type { Operation, OperationResponse, Schemas } from './operation.ts';
import { EPOCH_HEADERS, PATH_PARAMETERS } from './parameters.ts';

const ABOUT = `A leaderless, replicated key-value store. Every node serves every request.

- **A read of a key may return 300** with several values, its siblings. Many HTTP clients take that for a success.
- Unknown query parameters, and unknown fields of request bodies, are rejected. Later releases may add fields to responses.
- Every GET also supports HEAD.
- For an \`application/x-ndjson\` body, \`x-oai-itemSchema\` describes one line, like \`itemSchema\` in OpenAPI 3.2.`;

const SECURITY_SCHEMES = {
  bearer: { type: 'http', scheme: 'bearer', description: 'A token of the cluster.' },
  basic: { type: 'http', scheme: 'basic', description: 'Any user, with a token as the password.' },
};

const PROBLEM_RESPONSE: OperationResponse = {
  description: 'The request has failed.',
  headers: { 'Retry-After': z.int().describe('The seconds to wait before a retry.'), ...EPOCH_HEADERS },
  content: { [PROBLEM_TYPE]: PROBLEM },
};

/** `routes`: those of the Hono application. */
export function openApiDocument(routes: readonly RouterRoute[], version: string): object {
  const operations = [...KEY_OPERATIONS, ...adminOperations(routes)];
  const schemas = new SchemaConverter();
  const paths: Record<string, object> = {};
  for (const operation of operations) {
    const { path, method } = operation;
    paths[path] = { ...paths[path], [method.toLowerCase()]: operationObject(operation, schemas) };
  }
  const responses = { Problem: responseObject(PROBLEM_RESPONSE, schemas) };
  return {
    openapi: '3.1.0',
    info: { title: 'Quorate', version, description: ABOUT, license: { name: 'Apache 2.0', identifier: 'Apache-2.0' } },
    tags: [...new Set(operations.map(({ tag }) => tag))].map((name) => ({ name })),
    paths,
    components: { schemas: schemas.named, responses, securitySchemes: SECURITY_SCHEMES },
  };
}

function operationObject(operation: Operation, schemas: SchemaConverter): object {
  const { id, tag, summary, description, right, path, query = {}, headers = {}, body } = operation;
  const inPath = Object.entries(PATH_PARAMETERS).filter(([name]) => path.includes(`{${name}}`));
  const parameters = [
    ...inPath.map(([name, schema]) => ({ name, in: 'path', required: true, ...schemas.described(schema) })),
    ...Object.entries(query).map(([name, schema]) => ({ name, in: 'query', ...schemas.described(schema) })),
    ...Object.entries(headers).map(([name, schema]) => ({ name, in: 'header', ...schemas.described(schema) })),
  ];
  const problem = { $ref: '#/components/responses/Problem' };
  const responses = mapValues(operation.responses, (response) => responseObject(response, schemas));
  return {
    operationId: id,
    tags: [tag],
    summary,
    description,
    security: securityOf(right),
    parameters,
    requestBody: body && { required: !operation.isBodyOptional, content: schemas.content(body) },
    responses: { ...responses, '4XX': problem, '5XX': problem },
  };
}

/** The empty requirement stands for a cluster that is not secured. Even there, managing tokens needs one. */
function securityOf(right: Operation['right']): readonly object[] {
  if (right === 'nothing') return [];
  const roles = right === 'token' ? [] : [right === 'access' ? 'admin' : right];
  const withToken = [{ bearer: roles }, { basic: roles }];
  return right === 'access' ? withToken : [...withToken, {}];
}

function responseObject({ description, headers, content }: OperationResponse, schemas: SchemaConverter): object {
  return {
    description,
    headers: headers && mapValues(headers, (schema) => schemas.described(schema)),
    content: content && schemas.content(content),
  };
}

type JsonSchema = z.core.JSONSchema.BaseSchema;

/** Converts zod schemas to JSON Schema, and collects those with an `id` as the components of the description. */
class SchemaConverter {
  readonly named: Record<string, JsonSchema> = {};
  private readonly converted = new Map<z.ZodType, JsonSchema>();

  /** A parameter or header. Generators look for its description beside its schema. */
  described(schema: z.ZodType): object {
    const { description, ...rest } = this.convert(schema);
    return { description, schema: rest };
  }

  content(byType: Schemas): object {
    return mapValues(byType, (schema, type) =>
      type === LINES_TYPE
        ? { schema: { type: 'string' }, 'x-oai-itemSchema': this.convert(schema) }
        : { schema: this.convert(schema) },
    );
  }

  /** As inputs, only strict objects forbid other fields. So old clients accept the new fields of a response. */
  private convert(schema: z.ZodType): JsonSchema {
    return memoized(this.converted, schema, () => {
      // Zod would inline a named schema at the root.
      const wrapped = z.toJSONSchema(z.array(schema), { io: 'input' });
      const { items, $defs } = JSON.parse(JSON.stringify(wrapped), inOpenApiForm);
      Object.assign(this.named, $defs);
      return items;
    });
  }
}

/** Redirects references to the components. Integers get a format instead of zod's bounds: many generators assume 32 bits. */
function inOpenApiForm(key: string, value: unknown): unknown {
  if (key === '$ref') return String(value).replace('#/$defs/', '#/components/schemas/');
  if (typeof value === 'object' && value !== null && 'type' in value && value.type === 'integer')
    return { ...value, format: 'int64' };
  return typeof value === 'number' && Math.abs(value) === Number.MAX_SAFE_INTEGER ? undefined : value;
}

function mapValues<A, B>(record: Readonly<Record<string, A>>, map: (value: A, name: string) => B): Record<string, B> {
  return Object.fromEntries(Object.entries(record).map(([name, value]) => [name, map(value, name)]));
}
