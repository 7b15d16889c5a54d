import { mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { CannedServer } from '../../test/support/canned-server.ts';
import { quorate } from '../../test/support/command-line.ts';
import { loadConfig } from '../platform/config/load-config.ts';
import { certificateAuthority } from '../platform/system/certificate-authority.ts';
import { readClusterSecret } from '../platform/system/cluster-secret.ts';
import { clusterAddress, singleNode } from './cluster-address.ts';

let folder: string;
const file = (name: string): string => join(folder, name);
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-address-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

describe('a cluster that was made for several hosts', () => {
  const config = (): string => file('cluster.yaml');
  // Addresses that are reserved for documentation, so that no machine has them.
  const hosts = '192.0.2.1,127.0.0.1,2001:db8::3';
  const [unreachable, here, other] = ['https://192.0.2.1:8081', 'https://127.0.0.1:8081', 'https://[2001:db8::3]:8081'];
  beforeAll(async () => {
    const { code, stderr } = await quorate(['init', config(), '--hosts', hosts]);
    expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringMatching(/copy both to every machine/) });
  });

  it('has a sound file, and a secret that its owner alone can read', async () => {
    const { nodes, secret, replication } = loadConfig(config());
    expect(nodes.map(({ id, host }) => `${id} ${host}`)).toEqual(['n1 192.0.2.1', 'n2 127.0.0.1', 'n3 2001:db8::3']);
    expect([secret, replication.n]).toEqual([file('cluster.secret'), 3]);
    expect(statSync(file('cluster.secret')).mode & 0o777).toBe(0o600);
  });

  it('is never overwritten', async () => {
    const secret = readClusterSecret(file('cluster.secret'), {});
    for (const name of ['cluster.yaml', 'other.yaml']) {
      const { code, stderr } = await quorate(['init', file(name), '--hosts', '127.0.0.1']);
      expect({ code, stderr }).toEqual({
        code: 1,
        stderr: expect.stringMatching(/exists already: nothing was written\n/),
      });
    }
    expect(readClusterSecret(file('cluster.secret'), {})).toEqual(secret);
    expect(statSync(file('other.yaml'), { throwIfNoEntry: false })).toBeUndefined();
  });

  it('is asked over HTTPS as its operator, beginning with the node of this machine', async () => {
    const { operatorTokens } = readClusterSecret(file('cluster.secret'), {});
    const address = await clusterAddress({ config: config() });
    expect(address).toMatchObject({ urls: [here, unreachable, other], node: here, token: operatorTokens[0] });
    expect([address.ca, address.options]).toEqual([
      expect.stringMatching(/^-----BEGIN CERTIFICATE-----\n/),
      ` --config ${config()}`,
    ]);
    const named = await clusterAddress({ config: config(), url: '192.0.2.1:8081' });
    expect(named).toMatchObject({ urls: [unreachable], node: unreachable, token: operatorTokens[0] });
  });

  it('is also asked by the name of a node', async () => {
    const { operatorTokens } = readClusterSecret(file('cluster.secret'), {});
    const named = await clusterAddress({ config: config(), node: 'n1' });
    const options = ` --config ${config()} --node n1`;
    expect(named).toMatchObject({ urls: [unreachable], node: unreachable, token: operatorTokens[0], options });
    await expect(clusterAddress({ node: 'n1', url: unreachable })).rejects.toThrow('--url and --node both name a node');
  });

  it('gets no token over plain HTTP', async () => {
    const address = await clusterAddress({ config: config(), url: 'http://127.0.0.1:8081' });
    expect([address.urls, address.token, address.ca]).toEqual([['http://127.0.0.1:8081'], undefined, undefined]);
  });

  it('shows the certificates to trust, of both secrets while one replaces the other', async () => {
    const both = file('both.secret');
    writeFileSync(both, `${'a'.repeat(43)}\n${'b'.repeat(43)}\n`);
    writeFileSync(file('both.yaml'), BOTH);
    const { code, stdout } = await quorate(['ca', '--config', file('both.yaml')]);
    expect([code, stdout.toString().match(/BEGIN CERTIFICATE/g)?.length]).toEqual([0, 2]);
  });
});

const BOTH = 'cluster: c\nnodes: [{ id: n1, host: 127.0.0.1, http: 8081, rpc: 9081, data: d }]\nsecret: both.secret\n';

describe('a cluster whose operator sees to HTTPS', () => {
  const address = async (tls: string) => {
    writeFileSync(file('own.yaml'), `${BOTH}tls: ${tls}\n`);
    return clusterAddress({ config: file('own.yaml') });
  };

  it('is asked with the token alone behind a proxy', async () => {
    expect(await address('off')).toMatchObject({ urls: ['http://127.0.0.1:8081'], token: expect.any(String) });
  });

  it('is trusted by the certificates in the file, and without a root among them by those that Node knows', async () => {
    const { cert, issue } = certificateAuthority(Buffer.alloc(32, 1));
    const leaf = issue('n1', ['h'], { fromMs: 0, untilMs: 1000 }).cert;
    writeFileSync(file('chain.pem'), leaf + cert);
    writeFileSync(file('leaf.pem'), leaf);
    const trusted = async (name: string) => (await address(`{ cert: ${name}, key: key.pem }`)).ca;
    expect([await trusted('chain.pem'), await trusted('none.pem')]).toEqual([leaf + cert, undefined]);
    const known = await trusted('leaf.pem');
    expect([leaf, rootCertificates[0]].map((one) => known?.toString().includes(one ?? ''))).toEqual([true, true]);
  });
});

describe('without a secret, commands', () => {
  const entry = (http: number | string, host = '127.0.0.1') => `{ id: n1, host: ${host}, http: ${http}, rpc: 7301 }`;
  const withNode = (node: string) => `cluster: c\ninsecure: true\nnodes:\n  - ${node}\n`;
  const [usual, other] = ['127.0.0.1:8081', 'http://127.0.0.1:7201'];

  function enterFolderWith(content: string | Buffer | undefined): void {
    const [before, here] = [process.cwd(), mkdtempSync(join(folder, 'here-'))];
    if (content !== undefined) writeFileSync(join(here, 'cluster.yaml'), content);
    process.chdir(here);
    onTestFinished(() => process.chdir(before));
  }

  it.each([
    ['no file', undefined, usual],
    ['the usual address', withNode(entry(8081)), usual],
    ['another port', withNode(entry(7201)), other],
    ['another host', withNode(entry(8081, '127.0.0.2')), 'http://127.0.0.2:8081'],
    ['an old line as a comment', `${withNode(entry(7201))}# - ${entry(8081)}`, other],
    ['a quoted port', withNode(entry('"7201"')), other],
    ['JSON', JSON.stringify({ cluster: 'c', nodes: [{ id: 'n1', host: '127.0.0.1', http: 7201, rpc: 7301 }] }), other],
    ['UTF-16', Buffer.from(`\ufeff${withNode(entry(7201))}`, 'utf16le'), other],
  ])('find the cluster with %s', async (_what, content, url) => {
    enterFolderWith(content);
    expect(await clusterAddress({})).toEqual({ urls: [url], node: url, options: '' });
    expect((await clusterAddress({ url: '127.0.0.1:9' })).urls[0]).toMatch(/^(http:..)?127.0.0.1:9$/);
  });

  it.each([
    ['is invalid', () => writeFileSync('cluster.yaml', 'nodes: 3'), /^cluster.yaml has .*\n.*nodes: expected/s],
    ['is a folder', () => mkdirSync('cluster.yaml'), /^cannot read cluster.yaml/],
    ['is a broken link', () => symlinkSync('missing.yaml', 'cluster.yaml'), /^cannot read cluster.yaml/],
  ])('fail if the file %s', async (_what, create, message) => {
    enterFolderWith(undefined);
    create();
    await expect(clusterAddress({})).rejects.toMatchObject({ exitCode: 2, message: expect.stringMatching(message) });
  });
});

it('without a file, a node has the address of the packaged one', async () => {
  const address = await clusterAddress({ node: 'n2' });
  expect([address.urls, address.token]).toEqual([['http://127.0.0.1:8082'], undefined]);
});

it('knows of the cluster where a member is that joined later', async () => {
  const members = [
    { id: 'n4', host: '127.0.0.4', http: 8084 },
    { id: 'n5', host: '', http: 0 },
  ];
  const node = await CannedServer.start(() => ({
    status: 200,
    body: JSON.stringify({ cluster: 'c', epoch: 1, members }),
  }));
  try {
    const port = node.address.split(':').at(-1);
    writeFileSync(
      file('first.yaml'),
      `cluster: c\nnodes: [{ id: n1, host: 127.0.0.1, http: ${port}, rpc: 1, data: d }]\n`,
    );
    const address = (id: string) => clusterAddress({ config: file('first.yaml'), node: id });
    const url = 'http://127.0.0.4:8084';
    expect(await address('n4')).toMatchObject({ urls: [url], node: url });
    await expect(address('n9')).rejects.toThrow('there is no node n9: the cluster has n4, n5');
    await expect(address('n5')).rejects.toThrow('the address of n5 is unknown until it has started');
    expect(node.requests.map(({ target }) => target)).toEqual(Array(3).fill('/v1/cluster'));
  } finally {
    await node.stop();
  }
});

it('a command about one node wants to know which one', () => {
  expect(() => singleNode({ urls: ['https://a:1', 'https://b:1'], node: undefined, options: '' })).toThrow(
    'which node? Name it with --node or --url: the cluster has https://a:1, https://b:1',
  );
});

describe('a cluster that the environment describes', () => {
  afterEach(() => vi.unstubAllEnvs());

  it('is asked, beginning with the node that runs here', async () => {
    const nodes = '[{ id: n1, host: 127.0.4.1 }, { id: n2, host: 127.0.4.2 }, { id: n3, host: 127.0.4.3 }]';
    const environment = { QUORATE_CLUSTER: 'c', QUORATE_ID: 'n2', QUORATE_NODES: nodes, QUORATE_INSECURE: 'true' };
    for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value);
    const urls = [2, 1, 3].map((number) => `http://127.0.4.${number}:8081`);
    expect(await clusterAddress({})).toMatchObject({ urls, node: urls[0] });
  });

  it('is asked as it says also where the nodes are those of a file', async () => {
    vi.stubEnv('QUORATE_SECRET_FILE', file('cluster.secret'));
    const { operatorTokens } = readClusterSecret(file('cluster.secret'), {});
    expect(await clusterAddress({})).toMatchObject({
      urls: expect.arrayContaining(['https://127.0.0.1:8081']),
      token: operatorTokens[0],
    });
    vi.stubEnv('QUORATE_TLS', 'off');
    expect((await clusterAddress({})).urls).toContain('http://127.0.0.1:8081');
    vi.stubEnv('QUORATE_ID', 'n1');
    vi.stubEnv('QUORATE_HTTP', '7201');
    expect((await clusterAddress({})).node).toBe('http://127.0.0.1:7201');
  });
});
