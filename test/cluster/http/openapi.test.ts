/** The OpenAPI description against real nodes: their responses match it, and a client generated from it works. */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { startCluster } from '../../../src/testing/start-cluster.ts';
import { Program } from '../../support/child-process.ts';
import { eventually } from '../../support/eventually.ts';
import { Description } from '../../support/openapi.ts';
import { projectFile } from '../../tidy/project-files.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let description: Description;
const served = new Set<string>();

interface Call {
  /** The values of the path's parameters, in order. */
  readonly at?: readonly string[];
  readonly query?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** An object is sent as JSON. */
  readonly body?: object | string;
  /** Stops reading an endless response once it matches. */
  readonly until?: RegExp;
}

/** Calls an operation as it is described, and checks both the request and the response against the description. */
async function call(id: string, status: number, { at = [], query, headers, body, until }: Call = {}) {
  const operation = description.operation(id);
  const values = [...at];
  const path = operation.path.replace(/\{\w+\}/g, () => encodeURIComponent(values.shift() ?? ''));
  const isJson = typeof body === 'object';
  const sent = new Headers({ ...cluster.headers, ...(isJson && { 'Content-Type': 'application/json' }), ...headers });
  const bytes = isJson ? JSON.stringify(body) : body;
  if (status < 400 && bytes !== undefined)
    expect(description.bodyMismatches(operation.requestBody?.content, sent.get('Content-Type'), bytes)).toEqual([]);
  const url = `${cluster.url('n1')}${path}${query === undefined ? '' : `?${query}`}`;
  const response = await fetch(url, { method: operation.method, headers: sent, body: bytes ?? null });
  const text = until === undefined ? await response.text() : await textUntil(response, until);
  expect(response.status, `${id}: ${text}`).toBe(status);
  expect(description.responseMismatches(operation, response, text), id).toEqual([]);
  if (status < 300) served.add(id);
  return { text, header: (name: string) => response.headers.get(name) ?? '' };
}

async function textUntil({ body }: Response, until: RegExp): Promise<string> {
  let text = '';
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    if (until.test(text)) break;
  }
  return text.slice(0, text.lastIndexOf('\n'));
}

const LINES = 'application/x-ndjson';
const LIST = { 'Content-Type': 'application/vnd.quorate.list+json' };

async function callKeys(): Promise<void> {
  const at = ['b', 'eu/7 ü'];
  const stale = { 'Causal-Context': (await call('getKey', 404, { at })).header('Causal-Context') };
  await call('putKey', 204, { at, query: 'w=all&ttl=1h', headers: { ...stale, 'Quorate-Meta-By': 'ann' }, body: 'a' });
  const etag = (await call('getKey', 200, { at })).header('ETag');
  await call('getKey', 304, { at, headers: { 'If-None-Match': etag } });
  await call('putKey', 300, { at, query: 'w=all&returnvalue=true', headers: stale, body: { b: 1 } });
  await call('getKey', 300, { at });
  await call('getKey', 300, { at, headers: { Accept: 'multipart/mixed' } });
  await call('getKey', 404, { at: ['b', 'none'], query: 'explain=true' });
  await call('getKey', 400, { at, query: 'r=none' });
  await call('getKey', 401, { at, headers: { Authorization: 'Bearer qt_unknown' } });
  await call('touchKey', 204, { at, query: 'ttl=2h' });
  await call('touchKey', 404, { at: ['b', 'none'], query: 'ttl=2h' });
  await call('createKey', 201, { at: ['b'], body: 'x' });
  await call('createKey', 200, { at: ['b'], query: 'returnvalue=true', body: 'x' });
  await call('deleteKey', 204, { at: ['b', 'none'] });
  await call('deleteKey', 200, { at: ['b', 'none'], query: 'explain=true' });
}

async function callTypes(): Promise<void> {
  const operations = {
    Counter: { increment: 2 },
    Set: { add: ['a'] },
    Map: { update: { name: 'Ada', visits: { increment: 1 }, tags: { add: ['a'] } } },
  };
  for (const [type, body] of Object.entries(operations)) {
    const at = ['b', type];
    await call(`get${type}`, 404, { at });
    await call(`update${type}`, 204, { at, body });
    await call(`update${type}`, 200, { at, query: 'returnvalue=true', body });
    await call(`get${type}`, 200, { at });
    await call(`get${type}`, 200, { at, query: 'explain=true' });
  }
}

async function callLinearizable(): Promise<void> {
  await call('putBucket', 204, { at: ['locks'], body: { conflict: 'refuse' } });
  const lock = { at: ['locks', 'k'], headers: { 'If-None-Match': '*' }, body: 'mine' };
  await call('putKey', 204, lock);
  await call('putKey', 412, { ...lock, query: 'returnvalue=true' });
  await call('touchKey', 204, { at: lock.at, query: 'ttl=1h', headers: { 'If-Match': '*' } });
  await call('touchKey', 412, { at: lock.at, query: 'ttl=1h', headers: { 'If-Match': '"other"' } });
  await call('getKey', 200, { at: lock.at });
  const increment = { at: ['locks', 'count'], body: { increment: 1, max: 1 } };
  await call('updateCounter', 204, increment);
  await call('updateCounter', 412, increment);
  const at = ['locks', 'list'];
  await call('replaceCollection', 204, { at, query: 'ttl=1h', headers: LIST, body: ['a'] });
  await call('addToCollection', 204, { at, headers: LIST, body: ['b'] });
  await call('addToCollection', 412, { at, headers: { ...LIST, 'If-None-Match': '*' }, body: ['b'] });
  await call('getCollection', 200, { at });
  const pieces = {
    hash: { a: 'x', '\0expires': { fields: { a: 4e12 } } },
    zset: { a: 1.5, b: 'Infinity' },
    set: ['a'],
  };
  for (const [type, body] of Object.entries(pieces)) {
    const headers = { 'Content-Type': `application/vnd.quorate.${type}+json` };
    await call('replaceCollection', 204, { at: ['locks', type], headers, body });
    await call('getCollection', 200, { at: ['locks', type] });
  }
  const items = [
    { op: 'get', key: 'k' },
    { op: 'put', key: 'k', value: 'yours', ifNoneMatch: '*' },
  ];
  await call('runBatch', 200, { at: ['locks'], body: { items } });
  const transact = (status: number, ...sent: readonly object[]) =>
    call('runTransaction', status, { body: { items: sent.map((item) => ({ bucket: 'locks', ...item })) } });
  const count = (increment: number) => ({ op: 'update', key: 'n', type: 'counter', operation: { increment, min: 0 } });
  await transact(200, count(1), { op: 'put', key: 'p', value: 'v' }, { op: 'check', key: 'c', ifNoneMatch: '*' });
  await transact(412, count(-2), { op: 'delete', key: 'p' });
  await transact(200, { op: 'get', key: 'p' }, { op: 'get', key: 'c' });
}

async function callManyKeys(): Promise<void> {
  const at = ['b'];
  const items = [
    { op: 'put', key: 'bytes', valueBase64: '/w==', meta: { by: 'ann' } },
    { op: 'update', key: 'Counter', type: 'counter', operation: { increment: 1 } },
    { op: 'delete', key: 'none' },
    ...['bytes', 'eu/7 ü', 'Map', 'none'].map((key) => ({ op: 'get', key })),
  ];
  await call('runBatch', 200, { at, body: { items } });
  await call('runBatch', 200, { at, query: 'explain=true', body: { items } });
  const lines = items.map((item) => JSON.stringify(item)).join('\n');
  await call('runBatch', 200, { at, headers: { 'Content-Type': LINES }, body: lines });
  for (const query of ['limit=2', 'values=true', 'reverse=true']) {
    await call('listKeys', 200, { at, query });
    await call('listKeys', 200, { at, query, headers: { Accept: LINES } });
  }
  await call('followChanges', 200, { at, query: 'since=beginning', until: /"key"[\s\S]*"complete".*\n/ });
  await call('followChanges', 200, { at, headers: { Accept: 'text/event-stream' }, until: /\n/ });
  await call('resumeChanges', 200, { at, query: 'values=false', body: { since: 'beginning' }, until: /"key".*\n/ });
}

async function callViews(): Promise<void> {
  const views = description.operations.filter(({ method, path }) => method === 'GET' && !path.includes('{'));
  for (const { operationId } of views) await call(operationId, 200);
}

async function callChanges(): Promise<void> {
  await call('changeBucket', 204, { at: ['all'], body: { ttl: '1h', r: null } });
  await call('putBucket', 204, { at: ['all'], body: { r: 1, w: 'all', ttl: '1d', valueBytes: 100, quotaBytes: 1000 } });
  await call('getBucket', 200, { at: ['all'] });
  await call('getBucketUsage', 200, { at: ['b'] });
  await call('deleteBucket', 204, { at: ['locks'] });
  await call('getRing', 200, { query: 'bucket=b&key=k' });
  await call('getQuorums', 200, { query: 'stale=0.01&after=1ms&reads=1s&writes=1s&survives=1' });
  await call('getTop', 200, { query: 'bucket=b' });
  await call('putSettings', 204, { body: { r: 'quorum' } });
  const { token } = JSON.parse((await call('createToken', 201, { body: { name: 'web', read: ['b'] } })).text);
  await call('getCluster', 200, { headers: { Authorization: `Bearer ${token}` } });
  await call('getNodes', 403, { headers: { Authorization: `Bearer ${token}` } });
  const body = { kind: 'replication', n: 2 };
  await call('stageChange', 204, { body });
  await callViews();
  await call('discardChange', 204, { body });
  await call('discardPlan', 204);
  await call('revokeToken', 204, { at: ['web'] });
  await call('secureCluster', 204);
  await call('stageChange', 204, { body: { kind: 'zone', id: 'n1', zone: 'other' } });
  await call('applyPlan', 204, { body: { epoch: JSON.parse((await call('getPlan', 200)).text).epoch } });
}

async function callDuringOutage(): Promise<void> {
  await cluster.kill(['n3']);
  await call('putKey', 204, { at: ['b', 'hinted'], body: 'x' });
  await eventually(async () => (await call('getHints', 200)).text.includes('n3'));
  await eventually(async () => (await call('getCluster', 200)).text.includes('"seenAs":"down"'));
  await call('getKey', 503, { at: ['b', 'hinted'], query: 'r=all&pr=all&explain=true' });
  await call('deleteBucket', 202, { at: ['all'] });
  await call('getBucket', 200, { at: ['all'] });
  await callViews();
  await call('exceptOwner', 409, { body: { except: 'n3' } });
  await call('pollChanges', 200, { body: { follower: 'test' } });
  await call('unfollow', 204);
  await call('beginDrain', 200);
  await call('cancelDrain', 200);
}

it('a client generated by openapi-typescript type-checks, writes, reads siblings and lists keys', async ({ skip }) => {
  const packages = resolve('.cache/openapi-generator');
  if (!existsSync(packages)) return skip('needs `.ci/install openapi-generator`');
  const open = await startCluster({ nodes: 1, settings: { timeouts: { request: '30s' } } });
  const [url = ''] = open.urls;
  const folder = mkdtempSync(join(packages, 'client-'));
  const run = async (script: string, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await new Program(join(folder, script), args, {}, folder).finish();
    expect(code, `${stdout}${stderr}`).toBe(0);
    return stdout.toString();
  };
  try {
    writeFileSync(join(folder, 'client.mts'), projectFile('docs/examples/generated-client.mts').text);
    await run('../node_modules/openapi-typescript/bin/cli.js', `${url}/v1/openapi.json`, '-o', 'quorate.d.ts');
    await run('../node_modules/typescript/bin/tsc', '--strict', '--module', 'nodenext', '--skipLibCheck', 'client.mts');
    const output = await run('client.mjs', url);
    expect(output).toBe('300: bread, milk\n200: bread, milk\nkeys: eu/ann\n');
  } finally {
    rmSync(folder, { recursive: true });
    await open.stop();
  }
});

it('every operation responds as it is described', async () => {
  cluster = await RealCluster.create({ timeouts: { request: '30s' } });
  onTestFinished(() => cluster.remove());
  cluster.setSecret(newSecret());
  await cluster.start();
  const response = await fetch(`${cluster.url('n1')}/v1/openapi.json`, { headers: cluster.headers });
  description = new Description(await response.text());
  await callKeys();
  await callTypes();
  await callLinearizable();
  await callManyKeys();
  await callChanges();
  await callDuringOutage();
  const ids = description.operations.map(({ operationId }) => operationId);
  // It succeeds only after a loss of data, and then responds like `getCatchUp`.
  expect(ids.filter((id) => !served.has(id))).toEqual(['exceptOwner']);
});
