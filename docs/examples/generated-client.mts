// Creates siblings, merges them, and lists keys, with a client generated from the OpenAPI description:
//   npm install openapi-fetch openapi-typescript typescript@5 @types/node
//   npx openapi-typescript http://127.0.0.1:8081/v1/openapi.json -o quorate.d.ts
//   npx tsc --strict --module nodenext --skipLibCheck generated-client.mts && node generated-client.mjs
import createClient from 'openapi-fetch';
import type { paths } from './quorate.js';

// Without these media types, the type of a response would include its streamed forms.
type Json = 'application/json' | 'application/problem+json';
const client = createClient<paths, Json>({ baseUrl: process.argv[2] ?? 'http://127.0.0.1:8081' });
const path = { bucket: 'baskets', key: 'eu/ann' };

async function read(): Promise<{ status: number; items: string[]; context: string }> {
  const { data, error, response } = await client.GET('/v1/kv/{bucket}/{key}', { params: { path } });
  const found = { status: response.status, context: response.headers.get('Causal-Context') ?? '' };
  if (error === undefined) return { ...found, items: data as string[] };
  // openapi-fetch returns every status but 2xx as an error, and so the siblings of a 300.
  if ('siblings' in error) return { ...found, items: error.siblings.flatMap(({ value = '[]' }) => JSON.parse(value)) };
  if (error.code === 'not-found') return { ...found, items: [] };
  throw new Error(error.detail);
}

async function write(items: string[], context: string): Promise<void> {
  const params = { path, header: { 'Causal-Context': context } };
  const { error, response } = await client.PUT('/v1/kv/{bucket}/{key}', { params, body: items });
  if (!response.ok) throw new Error(JSON.stringify(error));
}

// Two writes after the same read are concurrent.
const { context } = await read();
await write(['milk'], context);
await write(['bread'], context);

const siblings = await read();
console.log(`${siblings.status}: ${siblings.items.sort().join(', ')}`);
await write(siblings.items, siblings.context);
const merged = await read();
console.log(`${merged.status}: ${merged.items.join(', ')}`);

const page = await client.GET('/v1/kv/{bucket}', { params: { path, query: { prefix: 'eu/', limit: 10 } } });
console.log(`keys: ${page.data?.keys?.join(', ')}`);
