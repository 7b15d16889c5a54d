/** The client's retries, the outcomes of its failed writes, and what an update keeps. */
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { ClientOptions } from '../../../src/client/call-options.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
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

  it('an update keeps the expiry and metadata that its options do not set', async () => {
    const update = (options: object) => client.update(bucket, 'kept', () => 'v', { keep: true, ...options });
    expect(await update({})).toHaveProperty('expires');
    await update({ expires: SOONER, meta: { a: 'é', b: '1' } });
    expect(await update({ meta: { B: '2' } })).toMatchObject({ expires: SOONER, meta: { a: 'é', b: '2' } });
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
