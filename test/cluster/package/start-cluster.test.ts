/** `quorate/testing`. installed-package.test.ts runs the manual's examples, and has what the import loads. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../../src/testing/start-cluster.ts';
import { Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';
import { TestClient } from '../../support/redis-server.ts';

/** The temporary folder of everything that a test starts. */
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-test-'));
  vi.stubEnv('TMPDIR', folder);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true, force: true });
});

const portOf = (url = ''): number => Number(new URL(url).port);

/** A paused process still accepts connections, so this is false only once it has ended. */
function isListening(url: string): Promise<boolean> {
  const socket = connect(portOf(url), '127.0.0.1');
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

async function textAt(client: QuorateClient, key: string): Promise<string> {
  const result = await client.get('b', key);
  return result.kind === 'value' ? result.text() : result.kind;
}

it('serves HTTP, Redis scripts and the web UI with its settings, whatever the environment says', async () => {
  vi.stubEnv('QUORATE_LIMITS_VALUE_BYTES', '1');
  vi.stubEnv('QUORATE_SECRET', 'too short');
  vi.stubEnv('NODE_OPTIONS', '--require ./missing.cjs');
  await using cluster = await startCluster({ settings: { limits: { valueBytes: '2KiB' } } });
  await cluster.client.put('b', 'k', 'x'.repeat(2048));
  await expect(cluster.client.put('b', 'k', 'x'.repeat(2049))).rejects.toMatchObject({ code: 'value-too-large' });
  expect(cluster.redisUrls).toEqual([`redis://127.0.0.1:${portOf(cluster.urls[0])}`]);
  const redis = new TestClient(portOf(cluster.redisUrls[0]));
  expect(await redis.ask(['EVAL', 'return 7', '0'])).toBe(':7\r\n');
  redis.close();
  expect((await fetch(`${cluster.urls[0]}/ui/page.js`)).status).toBe(200);
  expect(cluster.log('n1')).toContain('ready n1');
});

it('writes real siblings, and says so if the bucket keeps none', async () => {
  await using cluster = await startCluster();
  await cluster.client.put('b', 'k', 'earlier');
  const { siblings } = await cluster.writeSiblings('b', 'k', ['x', 'y', 'z']);
  expect(siblings.map((one) => one.text()).sort()).toEqual(['x', 'y', 'z']);
  await cluster.client.bucket('last').configure({ conflict: 'lww' });
  await expect(cluster.writeSiblings('last', 'k', ['x', 'y'])).rejects.toThrow('last/k has no siblings');
  await expect(cluster.writeSiblings('b', 'k', ['x'])).rejects.toThrow('values: expected a list of at least two');
});

it('kills, pauses and restarts nodes, also without a quorum, and leaves nothing behind', async () => {
  const cluster = await startCluster({ nodes: 3 });
  const { client, urls } = cluster;
  await client.put('b', 'k', 'all', { w: 'all' });

  await cluster.kill('n1');
  await expect(client.put('b', 'k', 'lost', { w: 'all' })).rejects.toMatchObject({ code: 'quorum-impossible' });
  await client.put('b', 'k', 'without n1');
  await expect(cluster.pause('n1')).rejects.toThrow('n1 does not run');
  await expect(cluster.kill('n4')).rejects.toThrow('expected ids of nodes (n1, n2, n3), not ["n4"]');
  await cluster.restart('n1');
  expect(await textAt(new QuorateClient(urls.slice(0, 1)), 'k')).toBe('without n1');

  await cluster.pause('n2');
  await expect(fetch(`${urls[1]}/healthz`, { signal: AbortSignal.timeout(200) })).rejects.toThrow('timeout');
  await client.put('b', 'k', 'without n2');
  await cluster.resume('n2');
  expect(await textAt(new QuorateClient(urls.slice(1, 2)), 'k')).toBe('without n2');

  await cluster.kill('n1', 'n2', 'n3');
  await cluster.restart('n3');
  await Promise.all([cluster.restart('n2'), cluster.pause('n2'), cluster.restart('n2')]);
  expect(await textAt(client, 'k')).toBe('without n2');

  await cluster.pause('n3');
  await Promise.all([cluster.stop(), cluster.stop()]);
  expect(await Promise.all(urls.map(isListening))).toEqual([false, false, false]);
  expect(readdirSync(folder)).toEqual([]);
  await expect(cluster.restart('n1')).rejects.toThrow('the cluster was stopped');
});

describe('a cut', () => {
  /** For each node, the nodes that it sees as up, such as `n1 n2`. */
  const reachOf = ({ urls }: TestCluster) =>
    Promise.all(
      urls.map(async (url) => {
        const { members } = await new QuorateClient([url]).cluster();
        return members.flatMap(({ id, seenAs }) => (seenAs === 'up' ? id : [])).join(' ');
      }),
    );

  it('separates the nodes but not their clients, and leaves siblings of both sides', async () => {
    await using cluster = await startCluster({ nodes: 3, cuts: true });
    const [alone, majority] = [new QuorateClient(cluster.urls.slice(0, 1)), new QuorateClient(cluster.urls.slice(1))];
    await cluster.cut(['n1']);
    expect(await reachOf(cluster)).toEqual(['n1', 'n2 n3', 'n2 n3']);
    await expect(alone.put('b', 'k', 'refused')).rejects.toMatchObject({ code: 'quorum-impossible' });
    await alone.put('b', 'k', 'alone', { w: 1 });
    await majority.put('b', 'k', 'majority');
    expect(await textAt(majority, 'k')).toBe('majority');

    await cluster.heal();
    expect(await reachOf(cluster)).toEqual(Array(3).fill('n1 n2 n3'));
    expect(await alone.get('b', 'k', { r: 'all' })).toMatchObject({ kind: 'siblings', siblings: { length: 2 } });
  });

  it('outlasts kills, restarts and pauses on both sides, until the next cut replaces it', async () => {
    await using cluster = await startCluster({ nodes: 3, cuts: true });
    await cluster.pause('n2');
    await cluster.cut(['n1'], ['n2', 'n3']);
    await cluster.resume('n2');
    await cluster.kill('n3');
    await cluster.restart('n1', 'n3');
    expect(await reachOf(cluster)).toEqual(['n1', 'n2 n3', 'n2 n3']);
    await cluster.cut(['n3']);
    expect(await reachOf(cluster)).toEqual(['n1 n2', 'n1 n2', 'n3']);
    await cluster.cut(['n1'], ['n2']);
    expect(await reachOf(cluster)).toEqual(['n1', 'n2', 'n3']);
    await cluster.kill('n2');
    await cluster.heal();
    await cluster.restart('n2');
    await cluster.client.put('b', 'k', 'all', { w: 'all' });
  });

  it('is refused without its option, or with wrong groups', async () => {
    await using cluster = await startCluster({ nodes: 2 });
    await expect(cluster.cut(['n1'])).rejects.toThrow('startCluster({ cuts: true })');
    await expect(cluster.heal()).rejects.toThrow('startCluster({ cuts: true })');
    await expect(cluster.cut('n1' as never)).rejects.toThrow('groups: expected lists of ids');
    await expect(cluster.cut(['n1'], [])).rejects.toThrow('groups: expected lists of ids');
    await expect(cluster.cut(['n1', 'n2'])).rejects.toThrow('at least two sides');
    await expect(cluster.cut(['n1'], ['n1'])).rejects.toThrow('each node once');
    await expect(cluster.cut(['n3'])).rejects.toThrow('expected ids of nodes (n1, n2), not ["n3"]');
  });
});

it.each<[object, string | RegExp]>([
  [{ cuts: 'yes' }, 'cuts: expected true or false, not "yes"'],
  [{ node: 3 }, 'did you mean "nodes"?'],
  [{ nodes: 0 }, 'nodes: expected a whole number 1..16, not 0'],
  [{ nodes: '3' }, 'nodes: expected a whole number 1..16, not "3"'],
  [{ settings: { insecure: true } }, 'there is no option "insecure"'],
  [{ settings: { timeouts: '1s' } }, 'settings.timeouts: expected an object'],
  [{ settings: { replication: { n: 3 } } }, /n1 has ended with exit code 2:.*3 owners need 3 nodes, not 1/s],
  [{ nodes: 2, settings: { limits: { siblings: 'many' } } }, 'limits.siblings: expected a whole number'],
])('says why it cannot start with %j, and leaves nothing behind', async (options, reason) => {
  await expect(startCluster(options as TestClusterOptions)).rejects.toThrow(reason);
  expect(readdirSync(folder)).toEqual([]);
});

describe('a process with a paused node', () => {
  const script = fileURLToPath(new URL('../../../dist/test/programs/start-cluster.js', import.meta.url));

  it('ends by itself after stop, and has ignored the cluster.yaml of its folder', async () => {
    writeFileSync(join(folder, 'cluster.yaml'), 'not: [valid');
    expect(await new Program(script, ['stops'], {}, folder).ended()).toMatchObject({ code: 0, stderr: '' });
    expect(readdirSync(folder)).toEqual(['cluster.yaml']);
  });

  it.each([
    ['it', 1],
    ['its process group', -1],
  ])('leaves nothing behind when SIGKILL ends %s', async (_, sign) => {
    const child = spawn(process.execPath, [script], { detached: true, stdio: ['ignore', 'pipe', 'inherit'] });
    const [line] = await once(createInterface(child.stdout), 'line');
    const started: { folder: string; urls: string[] } = JSON.parse(line.replace('started ', ''));
    expect(existsSync(started.folder)).toBe(true);
    process.kill(sign * (child.pid ?? Number.NaN), 'SIGKILL');
    await expect.poll(() => readdirSync(folder)).toEqual([]);
    await expect.poll(() => Promise.all(started.urls.map(isListening))).toEqual([false, false]);
  });
});

it('spreads the keys evenly over five nodes, as a cluster without zones does', async () => {
  await using cluster = await startCluster({ nodes: 5 });
  const ring = JSON.stringify((await cluster.client.ring()).partitions);
  for (const id of cluster.ids) expect([153, 154]).toContain(ring.split(`"${id}"`).length - 1);
});

it("names the setting that helps under Yarn's Plug'n'Play, as `quorate start` does", async () => {
  Object.assign(process.versions, { pnp: '3' });
  onTestFinished(() => void Reflect.deleteProperty(process.versions, 'pnp'));
  await expect(startCluster()).rejects.toThrow('nodeLinker: node-modules');
  expect(await quorate(['start'])).toMatchObject({ code: 2, stderr: expect.stringContaining('nodeLinker') });
});
