/** The client's retries, the outcomes of its failed writes, and what an update keeps. */
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { ClientOptions, UpdateOptions } from '../../../src/client/calls/call-options.ts';
import { undefinedOn } from '../../../src/client/client-error.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { DELETE, valuesOf } from '../../../src/client/update/update-key.ts';
import type { Content } from '../../../src/client/values/results.ts';
import { closedAddress, listenAlone } from '../../support/canned-server.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let client: QuorateClient;

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 1 });
  await cluster.start();
  client = new QuorateClient([cluster.url('n1')]);
  await client.bucket('plain').configure({ ttl: '1h' });
  await client.bucket('latest').configure({ ttl: '1h', conflict: 'lww' });
  await client.bucket('strict').configure({ ttl: '1h', conflict: 'refuse' });
});
afterAll(() => cluster.remove());

/** A client whose first node applies each write, and closes the connection after `meanwhile` instead of responding. */
async function withDyingNode(options: ClientOptions, meanwhile = async (): Promise<unknown> => undefined) {
  const { hostname, port } = new URL(cluster.url('n1'));
  const proxy = createServer((near) => {
    const far = connect(Number(port), hostname).on('error', () => {});
    let isWrite = false;
    near.on('error', () => {}).on('close', () => far.destroy());
    near.on('data', (bytes) => {
      isWrite ||= /^(PUT|POST|PATCH|DELETE) /.test(String(bytes));
      far.write(bytes);
    });
    far.on('data', (bytes) => {
      if (isWrite && !String(bytes).startsWith('HTTP/1.1 100')) void meanwhile().then(() => near.destroy());
      else near.write(bytes);
    });
  });
  await listenAlone(proxy);
  onTestFinished(() => void proxy.close());
  return new QuorateClient([`127.0.0.1:${(proxy.address() as AddressInfo).port}`, cluster.url('n1')], options);
}

const SOONER = new Date('2090-01-01T00:00:00Z').toUTCString();
const LATER = new Date('2091-01-01T00:00:00Z').toUTCString();

describe.each(['plain', 'latest', 'strict'])('in the bucket %s', (bucket) => {
  it.each([false, true])('a retried put or delete does not undo a later write (batch: %s)', async (batch) => {
    for (const write of [
      (one: QuorateClient) => one.put(bucket, 'retried', 'mine'),
      (one: QuorateClient) => one.delete(bucket, 'retried'),
    ]) {
      const retrying = await withDyingNode({ retryWrites: true, batch }, () => client.put(bucket, 'retried', 'later'));
      await Promise.all([write(retrying), retrying.get(bucket, 'other')]);
      const read = await client.get(bucket, 'retried');
      expect(read.kind === 'value' && read.text()).toBe('later');
    }
  });

  it('a touch is retried with retryWrites alone, and reports a value that has gone meanwhile', async () => {
    await client.put(bucket, 'touched', 'v');
    const touch = (one: QuorateClient) => one.touch(bucket, 'touched', { expires: LATER });
    await expect(touch(await withDyingNode({}))).rejects.toMatchObject({ outcome: 'unknown' });
    expect(await touch(await withDyingNode({ retryWrites: true }))).toBeDefined();
    const logOut = () => client.delete(bucket, 'touched');
    expect(await touch(await withDyingNode({ retryWrites: true }, logOut))).toBeUndefined();
  });
});

describe.each(['plain', 'strict'])('in the bucket %s', (bucket) => {
  it('an update keeps the expiry and metadata that its options do not set', async () => {
    const update = (options: object) => client.update(bucket, 'kept', () => 'v', { keep: true, ...options });
    expect(await update({})).toHaveProperty('expires');
    await update({ expires: SOONER, meta: { a: 'é', b: '1' } });
    expect(await update({ meta: { b: '2' } })).toMatchObject({ expires: SOONER, meta: { a: 'é', b: '2' } });
    expect(await update({ ttl: '1h' })).not.toMatchObject({ expires: SOONER });
    expect(await update(await update({ expires: 'never' }))).not.toHaveProperty('expires');
    expect(await update({ keep: false })).toHaveProperty('meta', {});
  });

  it('an update does not revive a value that expires before its write', async () => {
    await client.put(bucket, 'brief', 'v', { ttl: '1s' });
    const isGone = () =>
      expect.poll(() => client.get(bucket, 'brief'), { timeout: 10_000 }).toMatchObject({ kind: 'missing' });
    const slowly = async (values: readonly unknown[]) => {
      await isGone();
      return values.length > 0 ? 'changed' : undefined;
    };
    await client.update(bucket, 'brief', slowly, { keep: true });
    expect(await client.get(bucket, 'brief')).toMatchObject({ kind: 'missing' });
  });
});

it('an update keeps the latest expiry of siblings, and all their metadata', async () => {
  const { context } = await client.put('plain', 'siblings', 'v');
  await client.put('plain', 'siblings', 'a', { context, expires: LATER, meta: { a: '1' } });
  await client.put('plain', 'siblings', 'b', { context, expires: SOONER, meta: { b: '2' } });
  const merged = await client.update('plain', 'siblings', () => 'ab', { keep: true });
  expect(merged).toMatchObject({ expires: LATER, meta: { a: '1', b: '2' } });
});

describe.each([false, true])('an update (batch: %s)', (batch) => {
  const expires = new Date('2090-01-01T00:00:00.789Z');
  const meta = { user: 'ann' };
  const update = (bucket: string, options: UpdateOptions = {}) =>
    new QuorateClient([cluster.url('n1')], { batch }).update(bucket, 'session', () => 'new', options);
  /** Two calls at once, so that their reads share a batch. */
  async function updateTwo(bucket: string, options: UpdateOptions = {}) {
    const one = new QuorateClient([cluster.url('n1')], { batch });
    for (const key of ['a', 'b']) await client.put(bucket, `two/${key}`, 'old', { expires, meta });
    await Promise.all(['a', 'b'].map((key) => one.update(bucket, `two/${key}`, () => 'new', options)));
    return (await client.list(bucket, { prefix: 'two/', values: true })).entries.flatMap(({ siblings }) => siblings);
  }

  it('keeps metadata', async () => {
    await client.put('unset', 'session', 'old', { meta });
    expect(await update('unset', { meta: { theme: 'dark' } })).toHaveProperty('meta', { ...meta, theme: 'dark' });
  });

  it('fails before it writes if nothing says what becomes of the expiry', async () => {
    await client.put('unset', 'session', 'old', { expires });
    const message = expect.stringMatching(/keep: true.*expires/);
    await expect(update('unset')).rejects.toMatchObject({ code: 'bad-parameter', outcome: 'not_applied', message });
    expect(await client.get('unset', 'session')).toMatchObject({ value: new TextEncoder().encode('old') });
    expect(await client.update('unset', 'session', () => DELETE)).toMatchObject({ kind: 'missing' });
  });

  it.each([{ expires: 'never' }, { keep: false }, { ttl: '1h' }])('replaces the expiry with %j', async (options) => {
    await client.put('unset', 'session', 'old', { expires });
    expect(await update('unset', options)).not.toMatchObject({ expires: expires.toUTCString() });
  });

  it.each(['plain', 'strict'])('renews the ttl of the bucket %s', async (bucket) => {
    const renewed = { meta, expires: expect.not.stringContaining('2090') };
    expect(await updateTwo(bucket)).toMatchObject([renewed, renewed]);
  });

  it.each(['unset', 'strict'])('keeps the expiry to the millisecond in %s', async (bucket) => {
    const kept = { expires: expires.toISOString() };
    expect(await updateTwo(bucket, { keep: true })).toMatchObject([kept, kept]);
  });
});

it('a name of metadata that would not be read back is rejected', async () => {
  const meta = { userId: '7' };
  for (const write of [
    () => client.put('plain', 'named', 'v', { meta }),
    () => client.post('plain', 'v', { meta }),
    () => client.update('plain', 'named', () => 'v', { meta }),
    () => client.batch('plain', [{ op: 'put', key: 'named', value: 'v', meta }]),
  ])
    await expect(write()).rejects.toThrow('meta.userId: expected a name in lower case');
  expect(await client.get('plain', 'named')).toMatchObject({ kind: 'missing' });
});

it('options that would have no effect are rejected', async () => {
  await expect(client.put('plain', 'k', 'v', { keep: true } as object)).rejects.toThrow('keep: expected none');
  expect(() => new QuorateClient(['a:1'], { retryWrites: 'no' } as object)).toThrow('retryWrites: expected true');
});

describe('a failed write has an outcome', () => {
  it('if its head is rejected', async () => {
    const put = client.put('plain', 'k', 'v', { meta: { a: 'a'.repeat(70_000) } });
    await expect(put).rejects.toMatchObject({ outcome: 'not_applied' });
  });

  it('if an update cannot read', async () => {
    const update = new QuorateClient([await closedAddress()], { deadlineMs: 100 }).update('plain', 'k', () => 'v');
    await expect(update).rejects.toMatchObject({ code: 'unreachable', outcome: 'not_applied' });
  });

  it.each([
    ['plain', 'unknown'],
    ['strict', 'not_applied'],
  ])('if the second round of an update in %s is aborted: %s', async (bucket, outcome) => {
    const aborting = new AbortController();
    const next = async (values: readonly unknown[]) => {
      if (values.length > 0) aborting.abort();
      else await client.put(bucket, 'raced', 'other');
      return 'mine';
    };
    const update = client.update(bucket, 'raced', next, { signal: aborting.signal });
    await expect(update).rejects.toMatchObject({ name: 'AbortError', outcome });
  });
});

describe('an update where the last write wins', () => {
  const add = (name: string) => (all: readonly Content[]) => ({
    json: [...new Set([...all.flatMap((one) => one.json<string[]>()), name])].sort(),
  });
  const namesIn = async (bucket: string, key: string) =>
    valuesOf(await client.get(bucket, key)).map((one) => one.json());

  it.each([false, true])('is refused before it writes (batch: %s)', async (batch) => {
    const own = new QuorateClient([cluster.url('n1')], { batch });
    await client.put('latest', 'present', { json: [] });
    const updates = ['present', 'absent'].map((key) => own.update('latest', key, add('a')).catch((error) => error));
    const refusal = { code: 'bad-bucket', outcome: 'not_applied', message: expect.stringContaining('linearizable') };
    expect(await Promise.all(updates)).toMatchObject([refusal, refusal]);
    expect(await namesIn('latest', 'present')).toEqual([[]]);
    expect(await namesIn('latest', 'absent')).toEqual([]);
  });

  it('is refused until a change to siblings has taken effect', async () => {
    await client.bucket('switched').configure({ conflict: 'lww' });
    await client.bucket('switched').configure({ conflict: 'siblings' });
    const names = [...'abcde'];
    const updates = names.map((name) => {
      const own = new QuorateClient([cluster.url('n1')]);
      const update = () => undefinedOn('bad-bucket', own.update('switched', 'k', add(name)));
      return expect.poll(update, { timeout: 20_000 }).toBeDefined();
    });
    await Promise.all(updates);
    expect(await namesIn('switched', 'k')).toEqual([names]);
  });
});
