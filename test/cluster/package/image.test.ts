/**
 * The image of deploy/Dockerfile, built from this clone, and the services of deploy/compose.yaml in real containers.
 * They share this machine's network: each node has an address of loopback, and a proxy stands for its published port.
 * Their /etc/hosts is the name server, which can be late and change its mind.
 */
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { createCluster, createSentinel } from '@redis/client';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { projectFile } from '../../tidy/project-files.ts';
import { Containers, WHY_NO_CONTAINERS } from '../support/containers.ts';

const IMAGE = 'quorate';
const BUILD_MS = 600_000;

/** As kubernetes.yaml has it: a container may write nothing but its volumes, and do nothing that only root can. */
const CONFINED = ['--read-only', '--read-only-tmpfs=false', '--cap-drop', 'all', '--security-opt', 'no-new-privileges'];

interface Service {
  readonly environment?: Readonly<Record<string, string>>;
  readonly ports?: readonly string[];
  readonly volumes: readonly string[];
  readonly entrypoint?: readonly string[];
  readonly working_dir?: string;
  readonly healthcheck: { readonly test: readonly string[] };
}

const services: Readonly<Record<string, Service>> = parse(projectFile('deploy/compose.yaml').text, {
  merge: true,
}).services;

function serviceOf(name: string): Service {
  const service = services[name];
  if (service === undefined) throw new Error(`compose.yaml has no ${name}`);
  return service;
}

/** The service, with another volume for its data. */
function withData(name: string, volume: string): Service {
  const service = serviceOf(name);
  return { ...service, volumes: service.volumes.map((mount) => mount.replace(`${name}:`, `${volume}:`)) };
}

if (WHY_NO_CONTAINERS !== undefined) console.warn(`the image is not tested: ${WHY_NO_CONTAINERS}`);

describe.skipIf(WHY_NO_CONTAINERS !== undefined)('the image', () => {
  let containers: Containers;
  const addresses = new Map([1, 2, 3, 4].map((number) => [`n${number}`, `127.0.4.${number}`]));
  /** By the port that compose.yaml publishes, which other tests may be using. */
  const proxies = new Map<string, Server>();
  const portFor = (published: string): number => ((proxies.get(published) as Server).address() as AddressInfo).port;

  beforeAll(async () => {
    for (const id of ['n1', 'n2', 'n3']) {
      const [published = '', port] = serviceOf(id).ports?.[0]?.split(':').slice(-2) ?? [];
      const proxy = createServer((socket) => {
        const node = connect(Number(port), addresses.get(id) ?? '');
        pipeline(socket, node, socket, () => node.destroy());
      });
      proxies.set(published, proxy.listen(0, '127.0.0.1').unref());
    }
    containers = new Containers();
    await containers.build(IMAGE);
    const { entrypoint, working_dir = '', volumes } = serviceOf('secret');
    const options = ['--entrypoint', JSON.stringify(entrypoint), '--workdir', working_dir, ...mounts(volumes)];
    for (let start = 0; start < 2; start++) await containers.podman('run', '--rm', ...options, IMAGE);
  }, BUILD_MS);

  afterAll(async () => {
    for (const proxy of proxies.values()) proxy.close();
    await containers.remove();
  });

  const mounts = (volumes: readonly string[]) => volumes.flatMap((volume) => ['--volume', volume]);
  const quorate = (id: string, ...args: readonly string[]) => containers.podman('exec', id, 'quorate', ...args);
  const kill = (id: string) => containers.podman('rm', '--force', '--time', '0', id);
  const exitCode = (id: string) => containers.podman('inspect', id, '--format', '{{.State.ExitCode}}');
  const allIsWell = () => expect.poll(() => quorate('n1', 'status')).toMatch(/^All is well/);

  const hostsOf = (id: string) => join(containers.folder, `${id}.hosts`);

  /** Tells containers, one that is about to start among them, where all nodes are by now. */
  function tellNames(...ids: readonly string[]): void {
    const lines = Array.from(addresses, ([id, address]) => `${address} ${id}\n`);
    for (const id of ids) writeFileSync(hostsOf(id), ['127.0.0.1 localhost\n', ...lines].join(''));
  }

  /** Runs a service of compose.yaml, with changes. */
  async function start(id: string, { environment, volumes } = serviceOf(id)): Promise<void> {
    const nodes = environment?.QUORATE_NODES?.replace(/(?<=127\.0\.0\.1:)\d+/g, (port) => `${portFor(port)}`);
    const settings = { ...environment, QUORATE_NODES: nodes, QUORATE_BIND: addresses.get(id) ?? '' };
    const variables = Object.entries(settings).flatMap(([name, value]) => ['--env', `${name}=${value}`]);
    // Nobody listens there, so every name that is not in /etc/hosts is unknown.
    const names = ['--dns', '127.0.4.200', '--dns-option', 'attempts:1', '--no-hosts'];
    const all = mounts([`${hostsOf(id)}:/etc/hosts:ro`, ...volumes]);
    await containers.podman('run', '--detach', '--name', id, ...CONFINED, ...names, ...all, ...variables, IMAGE);
  }

  it('makes a cluster as soon as the names of its nodes are known', async () => {
    for (const id of ['n1', 'n2', 'n3']) {
      writeFileSync(hostsOf(id), '');
      await start(id);
    }
    await expect.poll(() => containers.logs('n1')).toContain('waiting for the other nodes');
    tellNames('n1', 'n2', 'n3');
    await allIsWell();
    const [, ...check] = serviceOf('n1').healthcheck.test;
    expect(await containers.podman('exec', 'n1', ...check)).toContain('ready');
    await quorate('n1', 'put', 'carts', '42', 'milk');
    expect(await quorate('n2', 'get', 'carts', '42')).toBe('milk');
  });

  it('serves programs that have a token and the certificate', async () => {
    const [ca, token] = [await quorate('n1', 'ca'), await quorate('n1', 'token', 'add', 'me', '--write', '*')];
    const client = new QuorateClient([`https://${addresses.get('n1')}:8081`], { ca, token: token.trim() });
    const found = await client.get('carts', '42');
    expect(found.kind === 'value' && found.text()).toBe('milk');
  });

  it('sends Redis Cluster and Sentinel clients of this machine to the published ports', async () => {
    const [ca, token] = [await quorate('n1', 'ca'), await quorate('n1', 'token', 'add', 'redis', '--write', '*')];
    const secured = { password: token.trim(), socket: { tls: true, ca } } as const;
    const first = { host: '127.0.0.1', port: portFor('8081') };
    const cluster = createCluster({ rootNodes: [{ socket: { ...first, ...secured.socket } }], defaults: secured });
    const options = { nodeClientOptions: secured, sentinelClientOptions: secured };
    const sentinel = createSentinel({ name: 'mymaster', sentinelRootNodes: [first], ...options });
    await Promise.all([cluster.connect(), sentinel.connect()]);
    onTestFinished(async () => void (await Promise.all([cluster.destroy(), sentinel.destroy()])));
    const published = Array.from(proxies.keys(), (port) => `127.0.0.1:${portFor(port)}`);
    expect(cluster.masters.map(({ address }) => address).sort()).toEqual(published.sort());
    for (let i = 0; i < 20; i++) {
      await cluster.set(`k${i}`, `${i}`);
      expect(await sentinel.get(`k${i}`)).toBe(`${i}`);
    }
  });

  it('runs the node itself, so that signals reach it, and not as root', async () => {
    const first = await containers.podman('exec', 'n1', 'sh', '-c', 'id -u; tr "\\0" " " < /proc/1/cmdline');
    expect(first).toMatch(/^1000\nnode \S*quorate start/);
  });

  it('finds the data of a container that was killed, in a new one with its volume and another address', async () => {
    await kill('n3');
    await quorate('n1', 'put', 'carts', '43', 'bread');
    addresses.set('n3', '127.0.4.13');
    tellNames('n1', 'n2', 'n3');
    await start('n3');
    await allIsWell();
    expect(await quorate('n3', 'get', 'carts', '42')).toBe('milk');
    expect(await quorate('n3', 'get', 'carts', '43')).toBe('bread');
  });

  it('fetches all data when a container comes back without its volume', async () => {
    await kill('n2');
    await start('n2', withData('n2', 'new'));
    await expect.poll(() => quorate('n2', 'catch-up')).toContain('serves all');
    expect(await quorate('n2', 'get', 'carts', '42', '--r', '1')).toBe('milk');
  });

  it('joins the cluster with the same settings, if it is not among the nodes that created it', async () => {
    const service = withData('n3', 'n4');
    const own = { QUORATE_ID: 'n4', QUORATE_HOST: 'n4' };
    tellNames('n4');
    await start('n4', { ...service, environment: { ...service.environment, ...own } });
    await expect.poll(() => containers.logs('n4')).toContain('waiting n4');
    await quorate('n1', 'join', 'n4', '--yes');
    await expect.poll(() => containers.logs('n4')).toContain('ready n4');
  });

  it('drains when it is told to stop', async () => {
    await containers.podman('stop', '--time', '30', 'n4');
    expect(await exitCode('n4')).toBe('0\n');
    expect(await containers.logs('n4')).toContain('"msg":"stopped"');
  });

  it('ends at a signal that nothing handles, although the first process of a container ignores it', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const asked = once(server, 'connection');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    await containers.podman(
      'run',
      '--detach',
      '--name',
      'reader',
      IMAGE,
      'get',
      'b',
      'k',
      '--url',
      url,
      '--timeout',
      '60s',
    );
    const [socket] = await asked;
    await containers.podman('stop', '--time', '30', 'reader');
    expect(await exitCode('reader')).toBe('143\n');
    socket.destroy();
    server.close();
  });

  it('stays healthy when it is alone: a restart would not bring back the others', async () => {
    for (const id of ['n2', 'n3']) await kill(id);
    await expect.poll(() => quorate('n1', 'status')).toMatch(/n3 .* down$/m);
    expect(await quorate('n1', 'api', '/healthz')).toContain('ok');
  });

  it('says which folder it cannot write', async () => {
    const foreign = join(containers.folder, 'foreign');
    mkdirSync(foreign);
    await start('n2', withData('n2', foreign));
    expect(await containers.podman('wait', 'n2')).toBe('1\n');
    expect(await containers.logs('n2')).toContain('data folder /opt/quorate/data/n2 cannot be written');
  });
});
