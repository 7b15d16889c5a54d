/** Compares the description with what the server accepts. test/cluster/http/openapi.test.ts does so for responses. */
import { Validator } from '@seriousme/openapi-schema-validator';
import { afterAll, describe, expect, test } from 'vitest';
import { startHttp } from '../../../../test/support/http-server.ts';
import { type DescribedOperation, Description } from '../../../../test/support/openapi.ts';
import { isTest, typescriptFiles } from '../../../../test/tidy/project-files.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { createApp } from '../app.ts';
import { readItem } from '../batch/batch-items.ts';
import { isKnownHeader } from '../request/request-headers.ts';
import * as targets from '../request/request-target.ts';
import { openApiDocument } from './openapi-document.ts';

const http = await startHttp(undefined, {}, { writePiece: () => Promise.reject(new StoreError('conflict', 'unused')) });
afterAll(() => http.server.close());

const { text } = await http.request('GET', '/v1/openapi.json');
const description = new Description(text);
const { operations } = description;
const pathOf = ({ path }: DescribedOperation): string => path.replace(/\{\w+\}/g, 'x');
const parametersIn = (place: string, { parameters }: DescribedOperation) =>
  parameters.filter((one) => one.in === place);

describe('the description', () => {
  test('is valid OpenAPI 3.1, with valid schemas and references', async () => {
    const validator = new Validator();
    expect(await validator.validate(JSON.parse(text))).toEqual({ valid: true });
    expect(validator.version).toBe('3.1');
    for (const { parameters, requestBody, responses } of operations) {
      const bodies = [requestBody, ...Object.values(responses)].flatMap((one) => Object.values(one?.content ?? {}));
      for (const { schema } of [...parameters, ...bodies]) expect(() => description.mismatch(schema, 1)).not.toThrow();
    }
  });

  test('names each operation once, and has the parameters of its path', () => {
    expect(new Set(operations.map(({ operationId }) => operationId)).size).toBe(operations.length);
    for (const operation of operations) {
      const inPath = parametersIn('path', operation).map(({ name }) => `{${name}}`);
      expect(inPath).toEqual(operation.path.match(/\{\w+\}/g) ?? []);
    }
  });

  test('has every prefix of the routes of keys, and every method that a path allows', async () => {
    const prefixes = Object.entries(targets).filter(([name]) => name.endsWith('_PREFIX'));
    expect(prefixes.filter(([, prefix]) => !operations.some(({ path }) => path.startsWith(`${prefix}`)))).toEqual([]);
    for (const operation of operations) {
      const { headers } = await http.request('OPTIONS', pathOf(operation));
      const allowed = headers.allow?.split(', ').filter((method) => method !== 'HEAD');
      const described = operations.filter(({ path }) => path === operation.path).map(({ method }) => method);
      expect([operation.path, described.sort()]).toEqual([operation.path, allowed?.sort()]);
    }
  });

  test('cannot be generated while a route is missing from it', () => {
    const app = createApp('').get('/v1/new', (c) => c.body(null));
    expect(() => openApiDocument(app.routes, '1')).toThrow('GET /v1/new has no row');
  });

  test('has only request headers that the server reads', () => {
    const names = operations.flatMap((operation) => parametersIn('header', operation).map(({ name }) => name));
    expect(names.filter((name) => !isKnownHeader(name.toLowerCase()))).toEqual([]);
  });

  test('is not loaded by a node that starts, or by the client', () => {
    const others = typescriptFiles('src').filter(
      ({ path }) => !isTest(path) && !path.startsWith('src/server/http/openapi/'),
    );
    expect(others.filter(({ text }) => /from '[^']*\/openapi\//.test(text)).map(({ path }) => path)).toEqual([]);
  });
});

/** Between them, valid and invalid values of every parameter. */
const SAMPLES = [
  '',
  'x',
  '0',
  '1',
  '-1',
  'true',
  'false',
  'quorum',
  'local_quorum',
  '5s',
  '50ms',
  '3d',
  'never',
  '1.1.1',
];

/** The parser's reason to reject the parameter, if it has one. `Accept` keeps feeds from beginning. */
async function rejection(operation: DescribedOperation, name: string, value: string): Promise<string | undefined> {
  const type = operation.operationId === 'touchKey' ? 'application/merge-patch+json' : 'application/json';
  const headers = ['Accept: none/none', `Content-Type: ${type}`];
  const body = operation.requestBody && '{"since":"now"}';
  const response = await http.request(operation.method, `${pathOf(operation)}?${name}=${value}`, headers, body);
  if (response.status !== 400) return undefined;
  const { detail } = response.json() as { detail: string };
  return detail.startsWith(`the query parameter "${name}"`) && !/is required with|requires stale/.test(detail)
    ? detail
    : undefined;
}

describe.each(operations)('the query of $operationId', (operation) => {
  const described = parametersIn('query', operation);

  test('has the parameters that its parser accepts', async () => {
    const [, listed = ''] = /is unknown here: expected (.*)/.exec((await rejection(operation, 'x', '1')) ?? '') ?? [];
    const accepted: string[] = [];
    for (const name of listed === 'none' ? [] : listed.split(', ')) {
      // A route may reject a parameter that its parser knows.
      const reason = await rejection(operation, name, name === 'dot' ? '1.1.1' : 'true');
      if (!reason?.includes('is unknown here')) accepted.push(name);
    }
    expect(described.map(({ name }) => name).sort()).toEqual(accepted.sort());
  });
});

test.each(['getKey', 'putKey', 'listKeys', 'followChanges'])(
  'the parameters of %s have the values that its parser accepts',
  async (id) => {
    const operation = description.operation(id);
    for (const { name, schema } of parametersIn('query', operation)) {
      const accepted: string[] = [];
      for (const value of SAMPLES) if ((await rejection(operation, name, value)) === undefined) accepted.push(value);
      const allowed = SAMPLES.filter((value) => description.allowsText(schema, value));
      // A schema does not express the forms of these two.
      const expected = name === 'expires' || name === 'dot' ? expect.arrayContaining(accepted) : accepted;
      expect([name, allowed]).toEqual([name, expected]);
    }
  },
);

describe('an item of a batch', () => {
  const schema =
    description.operation('runBatch').requestBody?.content['application/x-ndjson']?.['x-oai-itemSchema'] ?? {};

  function rejectionOf(item: object): string | undefined {
    try {
      return void readItem(item, { value: 100, operation: 1000 });
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return error.message;
    }
  }

  test('has the operations and fields that the parser accepts', () => {
    const listed = (item: object) =>
      rejectionOf(item)
        ?.replace(/.*expected /, '')
        .split(/, | or /)
        .sort();
    const described: { properties: { op: { const: string } } }[] = JSON.parse(text).components.schemas.BatchItem.oneOf;
    expect(described.map(({ properties }) => properties.op.const).sort()).toEqual(listed({}));
    for (const { properties } of described)
      expect(Object.keys(properties).sort()).toEqual(listed({ op: properties.op.const, unknown: 1 }));
  });

  test.each([
    ['counter', { increment: -2 }],
    ['counter', { increment: 0.5 }],
    ['counter', { increment: 1, other: 1 }],
    ['set', { add: ['a'], remove: ['b'] }],
    ['set', { add: [1] }],
    ['set', {}],
    ['map', { update: { a: 'x', b: null, c: [{}], d: { assign: {} }, e: { increment: 1 }, f: { add: ['a'] } } }],
    ['map', { update: { a: { other: 1 } } }],
    ['map', { update: { a: {} } }],
    ['map', { remove: ['a'] }],
    ['map', { remove: 'a' }],
  ])('with a %s and %j is valid for both or neither', (type, operation) => {
    const item = { op: 'update', key: 'k', type, operation };
    expect(description.mismatch(schema, item) === undefined).toBe(rejectionOf(item) === undefined);
  });
});

test('an item of a transaction has the operations and fields that the parser accepts', async () => {
  const listed = async (item: object) => {
    const body = JSON.stringify({ items: [item] });
    const response = await http.request('POST', '/v1/transaction', ['Content-Type: application/json'], body);
    return (response.json() as { detail: string }).detail
      .replace(/.*expected /, '')
      .split(/, | or /)
      .sort();
  };
  const described: { properties: { op: { const: string } } }[] =
    JSON.parse(text).components.schemas.TransactionItem.oneOf;
  expect(described.map(({ properties }) => properties.op.const).sort()).toEqual(await listed({}));
  for (const { properties } of described)
    expect(Object.keys(properties).sort()).toEqual(await listed({ op: properties.op.const, unknown: 1 }));
});
