/** Follows numbers that JavaScript would change through every command and route that parses and rewrites JSON. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { parseExact } from '../../../src/core/text/exact-json.ts';
import { quorate } from '../../support/command-line.ts';
import { RealCluster } from '../support/real-cluster.ts';

const NUMBERS = '[98765432109876.5432,12345678901234567891,9007199254740993.0,19.90,1E3,-0,1e-999]';
const OPERATION = `{"update":{"n":{"assign":${NUMBERS}}}}`;
const MAP = `{"n":${NUMBERS}}`;
const ITEM = `{"op":"update","key":"k","type":"map","r":1.0,"operation":${OPERATION}}`;

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 1 });
  await cluster.start();
});
afterAll(() => cluster?.remove());
beforeEach(() => command(['delete', 'b', '--prefix', 'k', '--yes']));

const command = (args: readonly string[], input?: string) => quorate([...args, '--url', cluster.url('n1')], input);

async function run(args: readonly string[], input?: string): Promise<string> {
  const { code, stdout, stderr } = await command(args, input);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return stdout.toString();
}

async function post(path: string, body: string, type = 'application/json'): Promise<string> {
  return (await fetch(cluster.url('n1') + path, { method: 'POST', headers: { 'Content-Type': type }, body })).text();
}

describe('numbers keep their digits', () => {
  it.each([
    [`{"id": "k", "n": ${NUMBERS}}`, ['--key', 'id'], `{"id":"k","n":${NUMBERS}}`],
    [`{"key":"k","json":${NUMBERS}}`, [], NUMBERS],
    ['{"key":"k","siblings":[{"json":1e999}]}', [], '1e999'],
    [`{"key":"k","type":"map","operation":${OPERATION}}`, [], MAP],
  ])('in a load of %s', async (line, options, stored) => {
    await run(['put', 'b', 'k', 'earlier']);
    await run(['load', 'b', ...options], line);
    expect(await run(['get', 'b', 'k'])).toBe(stored);
  });

  it('in a load of deeply nested JSON', async () => {
    const json = `${'['.repeat(1000)}1.50${']'.repeat(1000)}`;
    await run(['load', 'b'], `{"key":"k","json":${json}}`);
    expect(await run(['get', 'b', 'k'])).toBe(json);
  });

  it('in a table', async () => {
    await run(['put', 'b', 'k', `{"__proto__":0.10,"n":${NUMBERS}}`]);
    await run(['put', 'b', 'k2', '1.0']);
    expect(await run(['dump', 'b', '--csv'])).toBe(`\ufeffkey,__proto__,n,value\nk,0.10,"${NUMBERS}",\nk2,,,1.0\n`);
  });

  it.each([
    ['a request', () => post('/v1/types/map/b/k', OPERATION)],
    ['a batch', () => post('/v1/batch/b', `{"items":[{"op":"get","key":"a"},${ITEM}]}`)],
    ['a stream', () => post('/v1/batch/b', ITEM, 'application/x-ndjson')],
    ['a command', () => run(['map', 'b', 'k', '--update', MAP])],
  ])('in a map that %s updates', async (_name, update) => {
    await update();
    expect(await run(['get', 'b', 'k'])).toBe(MAP);
  });

  it.each([
    ['dump', () => run(['dump', 'b'])],
    ['list', () => run(['list', 'b', '--values'])],
    ['a listing', async () => (await fetch(`${cluster.url('n1')}/v1/kv/b?values=true`)).text()],
    ['a batch', () => post('/v1/batch/b', '{"items":[{"op":"get","key":"k"}]}')],
    ['a stream', () => post('/v1/batch/b', '{"op":"get","key":"k"}', 'application/x-ndjson')],
  ])("in a map's operation that %s returns", async (_name, read) => {
    await post('/v1/types/map/b/k', OPERATION);
    expect(await read()).toContain(`"operation":${OPERATION}`);
  });
});

it('sends exact numbers in one batch with bytes and reads', async () => {
  const value = Buffer.of(0, 255);
  const results = await new QuorateClient([cluster.url('n1')]).batch('b', [
    { op: 'update', key: 'k', type: 'map', operation: { update: parseExact(MAP) } },
    { op: 'put', key: 'k2', value },
    { op: 'put', key: 'k3', value: '' },
    { op: 'get', key: 'k' },
    { op: 'get', key: 'k2' },
  ]);
  const values = [Buffer.from(MAP), value].map((bytes) => ({ value: new Uint8Array(bytes) }));
  expect(results.slice(2)).toMatchObject([{ kind: 'written' }, ...values]);
});

it('gives programs plain numbers', async () => {
  await post('/v1/types/map/b/k', OPERATION);
  const { entries } = await new QuorateClient([cluster.url('n1')]).list('b', { values: true });
  expect(entries[0]?.siblings[0]?.operation).toEqual(JSON.parse(OPERATION));
});

it('takes 2.0 for a whole number, but rounds no key', async () => {
  expect(await run(['map', 'b', 'k', '--update', '{"n":{"increment":2.0},"x":2.0}'])).toBe('{"n":2,"x":2.0}\n');
  const ids = ['2.0', '1e3', '12345678901234567000', '3.00000000000000000001'];
  const { stderr } = await command(['load', 'c', '--key', 'id'], ids.map((id) => `{"id":${id}}\n`).join(''));
  expect(stderr).toContain('line 4: field "id": expected text or a whole number, and found 3.00000000000000000001');
  expect(await run(['list', 'c'])).toBe('1000\n12345678901234567000\n2\n');
});

it.each([
  ['1.0', 'expected object, received number'],
  ['{"update":1.0}', 'update: expected an object'],
  ['{"update":{"n":1e999}}', 'with finite numbers'],
])('refuses the operation %s', async (operation, reason) => {
  expect(await post('/v1/types/map/b/k', operation)).toContain(reason);
});
