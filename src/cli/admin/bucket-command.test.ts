import { afterEach, describe, expect, it } from 'vitest';
import { quorate } from '../../../test/support/command-line.ts';
import { startHttp, type TestServer } from '../../../test/support/http-server.ts';
import { PartitionedStore } from '../../../test/support/memory-node-apis.ts';

let http: TestServer | undefined;
afterEach(() => http?.server.close());

/**
 * Runs `quorate bucket sessions` with each of these options on one node. Returns the output of the last one, and the
 * bucket's own properties.
 */
async function bucket(...commands: readonly string[]) {
  http = await startHttp();
  let last = { code: -1, text: '', stderr: '' };
  for (const options of commands) {
    const args = [
      'bucket',
      'sessions',
      ...options.split(' ').filter((text) => text !== ''),
      '--url',
      `127.0.0.1:${http.port}`,
    ];
    const { code, stdout, stderr } = await quorate(args);
    last = { code: code ?? -1, text: stdout.toString(), stderr };
  }
  return { ...last, own: http.store.buckets() };
}

it('quorate buckets lists buckets with keys or properties', async () => {
  await bucket('--ttl 12h');
  await http?.request('PUT', '/v1/kv/carts/1', [], 'x'.repeat(2048));
  const { code, stdout } = await quorate(['buckets', '--url', `127.0.0.1:${http?.port}`]);
  expect([code, ...stdout.toString().split('\n')]).toEqual([
    0,
    expect.stringMatching(/^BUCKET +KEYS +SIZE +ACCURACY +PROPERTIES$/),
    expect.stringMatching(/^carts +1 +2.0KiB +exact$/),
    expect.stringMatching(/^sessions +0 .* exact +ttl=12h$/),
    '',
  ]);
});

describe('quorate bucket', () => {
  it('warns of members that have not confirmed a change, and succeeds', async () => {
    http = await startHttp(new PartitionedStore());
    const { code, stderr } = await quorate(['bucket', 'sessions', '--ttl', '1h', '--url', `127.0.0.1:${http.port}`]);
    expect([code, stderr]).toEqual([0, expect.stringContaining('not confirmed by n4, n5.2: ')]);
  });

  it('prints the properties that hold', async () => {
    const { code, text, own } = await bucket('');
    expect([code, own]).toEqual([0, []]);
    expect(text).toBe(
      'r            quorum\nw            quorum\nsloppy       false\nttl          none\nconflict     siblings\nvalue-bytes  1MiB\n',
    );
  });

  it('changes those that are named, and gives them back to the cluster', async () => {
    const { text, own } = await bucket('--ttl 12h --conflict lww --r 1', '--value-bytes 64KiB --r default --json');
    expect(own).toEqual([{ bucket: 'sessions', properties: { ttl: '12h', conflict: 'lww', valueBytes: 65_536 } }]);
    expect(JSON.parse(text)).toEqual({ r: 'quorum', w: 'quorum', ttl: '12h', conflict: 'lww', valueBytes: 65_536 });
  });

  it('sets the read quorum of writes and strict quorums, which a later change of another property keeps', async () => {
    const { text, own } = await bucket('--write-r 1 --sloppy false', '--ttl 1h');
    expect(own).toEqual([{ bucket: 'sessions', properties: { writeR: 1, sloppy: false, ttl: '1h' } }]);
    expect(text).toContain('write-r      1\nsloppy       false\n');
  });

  it.each(['linearizable', 'refuse'])('stores and shows --conflict %s as refuse', async (name) => {
    const { text, own } = await bucket(`--conflict ${name}`);
    expect(own).toEqual([{ bucket: 'sessions', properties: { conflict: 'refuse' } }]);
    expect(text).toContain('conflict     refuse\n');
  });

  it('sets and removes a quota', async () => {
    expect((await bucket('--quota-bytes 1.5GiB')).text).toContain('quota-bytes  1536MiB\n');
    expect((await bucket('--quota-bytes 10MB')).text).toContain('quota-bytes  10000000\n');
    expect((await bucket('--quota-bytes 10GiB')).text).toContain('quota-bytes  10GiB\n');
    await http?.server.close();
    expect((await bucket('--quota-bytes 1MiB --r 1', '--quota-bytes default')).own).toEqual([
      { bucket: 'sessions', properties: { r: 1 } },
    ]);
  });

  it.each([
    ['--ttl forever', /Expected a time from 1s to 3650d/],
    ['--conflict last', /Expected siblings, lww or linearizable/],
    ['--value-bytes 0', /Expected a size such as/],
    ['--r 0', /Expected a number from 1/],
  ])('%s is refused', async (options, message) => {
    const { code, text, stderr } = await bucket(options);
    expect([code, text]).toEqual([2, '']);
    expect(stderr).toMatch(message);
  });
});
