/** `load` accepts what `dump` writes of values at the limits of their types. Real processes. */
import { beforeAll, expect, it } from 'vitest';
import { hasCode } from '../../../src/client/client-error.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import type { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { quorate } from '../../support/command-line.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const MIB = 1024 * 1024;

let cluster: LocalCluster;
let client: QuorateClient;
beforeAll(async () => {
  cluster = await sharedCluster();
  client = new QuorateClient([cluster.url('n1')]);
});

const run = (args: readonly string[], input?: Buffer) => quorate([...args, '--url', cluster.url('n1')], input);

async function contentsOf(bucket: string): Promise<string> {
  const { stdout } = await run(['dump', bucket]);
  return stdout.toString().replace(/"(context|dot|lastModified)":"[^"]*"/g, '');
}

/** Loads the dump into a new bucket, then over the keys that are there, and with `--if-absent` into another. */
async function expectRoundTrip(bucket: string): Promise<void> {
  const { stdout } = await run(['dump', bucket]);
  const original = await contentsOf(bucket);
  expect(original).not.toBe('');
  for (const [copy = '', ...options] of [['copy'], ['copy'], ['missing', '--if-absent']]) {
    const { code, stderr } = await run(['load', `${bucket}-${copy}`, ...options], stdout);
    expect({ code, stderr: stderr.replace(/.* now has these properties .*\n/, '') }).toEqual({ code: 0, stderr: '' });
    // A diff of megabytes would take minutes.
    expect((await contentsOf(`${bucket}-${copy}`)) === original).toBe(true);
  }
}

/** Adds names until not even one more fits. */
async function fill(add: (numbers: readonly number[]) => Promise<unknown>, firstStep: number): Promise<void> {
  for (let count = 0, step = firstStep; step >= 1; ) {
    try {
      await add(Array.from({ length: step }, (_, i) => count + i));
      count += step;
    } catch (error) {
      if (!hasCode(error, 'value-too-large')) throw error;
      step >>= 1;
    }
  }
}

it('a value, a key and counters of the largest size', async () => {
  await client.put('limit-values', '\x01'.repeat(1024), Buffer.alloc(MIB, 1));
  await client.put('limit-values', 'binary', Buffer.alloc(MIB, 255));
  for (const sign of [1, -1]) await client.counter('limit-values', `${sign}`).increment(sign * Number.MAX_SAFE_INTEGER);
  await expectRoundTrip('limit-values');
});

it('the latest expiry, which Redis clients can set', async () => {
  await client.put('limit-expiry', 'k', 'v', { expires: new Date(8.64e15) });
  await expectRoundTrip('limit-expiry');
});

it.each([
  ['surrogate', '\ud800'],
  ['methods', { toJSON: 1, constructor: 2 }],
  ['proto', JSON.parse('{"__proto__":{"a":1}}')],
])('maps with JSON that MessagePack could change: %s', async (name, assign) => {
  // Two keys have the same first owner, and so share a batch.
  for (const key of 'abcd') await client.map(`limit-${name}`, key).update({ field: { assign } });
  await expectRoundTrip(`limit-${name}`);
});

it('a set and a map whose JSON is larger than a request', async () => {
  for (const first of [0, 100]) {
    // JSON takes six bytes for each of these characters.
    const names = Array.from({ length: 100 }, (_, i) => `${first + i}`.padEnd(1024, '\x01'));
    await client.set('limit-escaped', 'set').add(names);
    await client.map('limit-escaped', 'map').update(Object.fromEntries(names.map((name) => [name, { increment: 1 }])));
  }
  await expectRoundTrip('limit-escaped');
});

it.each(['set', 'map'] as const)('a full %s that got its expiry last', async (type) => {
  const bucket = `limit-expiring-${type}`;
  for (const name of [bucket, `${bucket}-copy`]) await client.bucket(name).configure({ valueBytes: 4096 });
  const merged = client.merged(type, bucket, 'k');
  const operationOf = (names: readonly string[]) =>
    type === 'set' ? { add: names } : { update: Object.fromEntries(names.map((name) => [name, 1])) };
  await fill((numbers) => merged.operate(operationOf(numbers.map(String))), 64);
  await merged.operate({ remove: ['0', '1'] }, { expires: '2099-01-01T00:00:00Z' });
  await expectRoundTrip(bucket);
});
