import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, it } from 'vitest';
import { FatalError } from '../contracts/errors.ts';
import { SETTING_PATHS } from './cluster-config.ts';
import { loadConfig, nodeOf, parseConfig } from './load-config.ts';
import { LIMIT_SETTINGS } from './settings.ts';

const NODES = [
  { id: 'n1', host: '127.0.0.1', http: 8081, rpc: 9081, data: 'data/n1' },
  { id: 'n2', host: '127.0.0.1', http: 8082, rpc: 9082, data: 'data/n2' },
  { id: 'n3', host: '127.0.0.1', http: 8083, rpc: 9083, data: 'data/n3' },
];

/** The text of a valid file with `changes`. JSON is valid YAML. */
function file(changes: object = {}): string {
  return JSON.stringify({ cluster: 'demo', nodes: NODES, ...changes });
}

/** A valid file whose node `index` has `changes`. */
function fileWithNode(index: number, changes: object, others: object = {}): string {
  return file({ nodes: NODES.map((node, at) => (at === index ? { ...node, ...changes } : node)), ...others });
}

function problemsOf(text: string): readonly string[] {
  const parsed = parseConfig(text, '/etc/quorate');
  return parsed.kind === 'problems' ? parsed.problems : [];
}

function configOf(text: string) {
  const parsed = parseConfig(text, '/etc/quorate');
  if (parsed.kind === 'problems') throw new Error(parsed.problems.join('\n'));
  return parsed.config;
}

describe('a sound file', () => {
  it('gets the documented defaults for all that it leaves out', () => {
    expect(configOf(file())).toMatchObject({
      partitions: 256,
      replication: { n: 3, r: 'quorum', w: 'quorum', sloppy: false },
      durability: 'flush',
      timeouts: {
        ...{ requestMs: 2000, progressMs: 10_000, idleMs: 120_000, drainMs: 10_000, drainNoticeMs: 2000 },
        ...{ slowMs: 500, idempotencyMs: 600_000 },
      },
      origins: [],
      hosts: [],
      strictHosts: false,
      limits: { valueBytes: 1024 ** 2, siblings: 32, objectBytes: 16 * 1024 ** 2, requests: 4096 },
      insecure: false,
    });
  });

  it('gives every limit its default from the table', () => {
    const defaults = Object.entries(LIMIT_SETTINGS).map(([key, setting]) => [key, setting.defaultValue]);
    expect(configOf(file()).limits).toEqual(Object.fromEntries(defaults));
  });

  it('gives limits that are left out room for those that are raised', () => {
    const limitsOf = (limits: object) => configOf(file({ limits })).limits;
    const mib = 1024 ** 2;
    const defaults = limitsOf({});
    expect(limitsOf({ valueBytes: '10MB', hintBytes: '1.5GiB' })).toMatchObject({
      valueBytes: 1e7,
      hintBytes: 1536 * mib,
    });
    expect(limitsOf({ valueBytes: '16MiB' })).toEqual({ ...defaults, valueBytes: 16 * mib });
    expect(limitsOf({ valueBytes: '32MiB' })).toEqual({ ...defaults, valueBytes: 32 * mib, objectBytes: 64 * mib });
    expect(limitsOf({ valueBytes: '64MiB' })).toEqual({
      ...{ ...defaults, valueBytes: 64 * mib, objectBytes: 128 * mib },
      ...{ peerQueueBytes: 256 * mib, memtableBytes: 256 * mib },
    });
    expect(limitsOf({ objectBytes: '1GiB' })).toMatchObject({ memtableBytes: 2048 * mib, hintBytes: 2048 * mib });
  });

  it('of a single node starts with one owner, and that of several with three', () => {
    const owners = [1, 2, 3].map((count) => configOf(file({ nodes: NODES.slice(0, count) })).replication.n);
    expect(owners).toEqual([1, 3, 3]);
  });

  it('has data folders relative to itself, and binds to the host unless told otherwise', () => {
    const config = configOf(
      fileWithNode(1, { data: '/srv/n2', bind: '0.0.0.0', zone: 'b', weight: 4 }, { insecure: true }),
    );
    expect(config.nodes[0]).toEqual({
      ...NODES[0],
      zone: 'default',
      weight: 1,
      data: '/etc/quorate/data/n1',
      bind: '127.0.0.1',
    });
    expect(config.nodes[1]).toMatchObject({ data: '/srv/n2', bind: '0.0.0.0', zone: 'b', weight: 4 });
  });

  it('takes sizes with units or as bytes, durations with units, and levels as numbers or words', () => {
    const config = configOf(
      file({
        limits: { valueBytes: '64KiB', objectBytes: 131_072 },
        timeouts: { request: '250ms', progress: '1m', idle: '65m', drain: '0ms', drainNotice: '0ms' },
        replication: { n: 3, r: 1, w: 'all', sloppy: true },
        durability: 'os',
        partitions: 256,
      }),
    );
    expect(config).toMatchObject({
      limits: { valueBytes: 65_536, objectBytes: 131_072 },
      timeouts: { requestMs: 250, progressMs: 60_000, idleMs: 3_900_000, drainMs: 0, drainNoticeMs: 0 },
      replication: { n: 3, r: 1, w: 'all', sloppy: true },
      durability: 'os',
      partitions: 256,
    });
  });

  it('may use one port on several machines', () => {
    const nodes = NODES.map((node, index) => ({
      ...node,
      host: `h${index}.example`,
      http: 8080,
      rpc: 90,
      data: 'data',
    }));
    expect(problemsOf(file({ nodes, insecure: true }))).toEqual([]);
  });
});

describe('a file as people type it', () => {
  it('has names and numbers as they were meant, quoted or not', () => {
    const text =
      'cluster: 007\nreplication: {n: 1}\nnodes: [{id: 1.10, zone: 2, host: a, http: "8080", rpc: 2, data: d}]\ninsecure: TRUE';
    const { cluster, nodes } = configOf(text);
    expect([cluster, nodes[0]]).toEqual([
      '007',
      expect.objectContaining({ id: '1.10', zone: '2', http: 8080, rpc: 2 }),
    ]);
  });

  it('has the defaults of a section, or a setting, with nothing but comments', () => {
    const config = configOf(`${file().slice(0, -1)}, "limits":\n # valueBytes: 4MiB\n, "durability": }`);
    expect(config).toMatchObject({ limits: { valueBytes: 1024 ** 2 }, durability: 'flush' });
  });

  it('knows loopback in any spelling', () => {
    for (const host of ['Localhost', '127.1.2.3', '::1', '0:0:0:0:0:0:0:1']) {
      expect(problemsOf(fileWithNode(2, { host })), host).toEqual([]);
    }
    expect(problemsOf(fileWithNode(1, { host: 'LOCALHOST', http: 8081 }))).toHaveLength(1);
  });

  it('puts ~ into the home folder, and takes no variable for a name', () => {
    expect(configOf(fileWithNode(0, { data: '~/quorate/n1' })).nodes[0]?.data).toBe(join(homedir(), 'quorate/n1'));
    for (const data of ['$HOME/n1', '$' + '{HOME}/n1', '%APPDATA%\\n1', '~ann/n1', '~']) {
      expect(problemsOf(fileWithNode(0, { data })), data).toEqual([expect.stringMatching(/^nodes\[0\].data: /)]);
    }
  });

  it('is told where a character is that only looks like a blank', () => {
    expect(problemsOf('cluster:\u00a0demo\nnodes: []')[0]).toMatch(/^line 1, column 9: the character U\+00A0 /);
  });
});

describe('the file of this repository', () => {
  it('is sound and describes three nodes on loopback', () => {
    const config = loadConfig(fileURLToPath(new URL('../../../cluster.yaml', import.meta.url)));
    expect(config.nodes.map(({ id, http, rpc }) => [id, http, rpc])).toEqual([
      ['n1', 8081, 9081],
      ['n2', 8082, 9082],
      ['n3', 8083, 9083],
    ]);
    expect(config).toMatchObject({ cluster: 'demo', partitions: 256, insecure: false });
  });
});

describe('a file that leads to a cluster', () => {
  it('names the node alone, and whoever can be reached to begin with', () => {
    const text = fileWithNode(0, {}, { nodes: NODES.slice(0, 1), join: ['10.0.0.1:9081', 'b.example:81', '[::1]:9'] });
    expect(configOf(text).join).toEqual([
      { host: '10.0.0.1', port: 9081 },
      { host: 'b.example', port: 81 },
      { host: '::1', port: 9 },
    ]);
  });

  it('may name another node instead, and has to say nothing of owners', () => {
    expect(problemsOf(file({ nodes: NODES.slice(0, 2) }))).toEqual([]);
    expect(problemsOf(file({ nodes: NODES.slice(0, 2), replication: { n: 3 } }))).toHaveLength(1);
    expect(problemsOf(file({ nodes: NODES.slice(0, 1), join: ['a:1'], replication: { r: 4 } }))).toEqual([]);
  });

  it('knows which of the settings on record the file gives', () => {
    expect([...configOf(file()).given]).toEqual([]);
    const given = configOf(file({ partitions: 8, replication: { w: 2 }, durability: 'os' })).given;
    expect([...given]).toEqual(['partitions', 'replication.w', 'durability']);
  });

  it.each(['10.0.0.1', ':9081', 'a:0', '::1:9081', '0.0.0.0:9081', 'a:1:2'])('refuses the address %s', (address) => {
    const problems = ['join[0]: expected HOST:PORT, as other nodes reach a member'];
    expect(problemsOf(file({ join: [address] }))).toEqual(problems);
  });
});

describe('the origins of web pages', () => {
  it('are compared as browsers send them', () => {
    const origins = ['https://App.Example:443', 'http://localhost:5173', 'http://[::1]:80', 'https://bücher.example'];
    expect(configOf(file({ origins: [...origins, 'capacitor://localhost'] })).origins).toEqual([
      'https://app.example',
      'http://localhost:5173',
      'http://[::1]',
      'https://xn--bcher-kva.example',
      'capacitor://localhost',
    ]);
  });

  it('have a scheme and a host, and no more; each that is wrong is named', () => {
    const wrong = ['*', 'https://*.example', 'app.example', 'https://a.example/', 'https://a.example/x', 'null'];
    const others = [
      'https://a.example?x',
      'https://ann@a.example',
      'https://a b',
      'https://',
      'https://a:70000',
      'a:b',
    ];
    const origins = [...wrong, ...others];
    const message = 'expected the origin of web pages, such as https://app.example, without a path or "*"';
    expect(problemsOf(file({ origins }))).toEqual(origins.map((_, index) => `origins[${index}]: ${message}`));
  });
});

describe('the StatsD receiver', () => {
  it('is a host and a port', () => {
    expect(configOf(file()).statsd).toBeUndefined();
    expect(configOf(file({ statsd: 'metrics.example:8125' })).statsd).toEqual({ host: 'metrics.example', port: 8125 });
    expect(configOf(file({ statsd: '[::1]:8125' })).statsd).toEqual({ host: '::1', port: 8125 });
  });
});

describe('a value of the wrong kind', () => {
  it.each([
    ['cluster: expected a name of 1..64 letters, digits, ".", "_" or "-"', file({ cluster: 'a b' })],
    ['partitions: expected a power of two 1..65536', file({ partitions: 48 })],
    ['partitions: expected a power of two 1..65536', file({ partitions: 131_072 })],
    ['replication.n: expected a whole number 1..16', file({ replication: { n: 0 } })],
    [
      'replication.r: expected a number of replicas from 1, "one", "quorum" or "all"',
      file({ replication: { r: 'most' } }),
    ],
    ['replication.w: expected a number of replicas from 1, "one", "quorum" or "all"', file({ replication: { w: 0 } })],
    ['durability: expected "flush" or "os"', file({ durability: 'none' })],
    ['nodes: expected a list of nodes', file({ nodes: {} })],
    ['nodes[1].http: expected a port 1..65535', fileWithNode(1, { http: 70_000 })],
    ["nodes[1].http: port 8081 on 127.0.0.1 is nodes[0]'s already", fileWithNode(1, { http: undefined })],
    ['nodes[2].rpc: expected a port 1..65535', fileWithNode(2, { rpc: '9083x' })],
    ['nodes[0].weight: expected a whole number 0..1000', fileWithNode(0, { weight: 0.5 })],
    ['nodes[0].data: expected a folder', fileWithNode(0, { data: [] })],
    [
      'nodes[0].host: expected the host name or address under which the node is reached',
      fileWithNode(0, { host: '0.0.0.0' }),
    ],
    [
      'nodes[0].host: expected the host name or address under which the node is reached',
      fileWithNode(0, { host: '127.0.0' }),
    ],
    ['nodes[0].bind: expected a host name or address to listen on', fileWithNode(0, { bind: 'a b' })],
    ['limits.valueBytes: expected a size 1..64MiB', file({ limits: { valueBytes: '1GiB' } })],
    [
      'limits.valueBytes: expected a size 1..64MiB: write a whole number of bytes, or a number with KiB, MiB, GiB, TiB, kB, MB, GB or TB, not "4M"',
      file({ limits: { valueBytes: '4M' } }),
    ],
    [
      'limits.siblings: expected a whole number 1..1024: write digits without a unit, not "8KiB"',
      file({ limits: { siblings: '8KiB' } }),
    ],
    [
      'timeouts.request: expected a duration 1ms..1m: write a whole number with the unit ms, s, m, h or d, not "2000"',
      file({ timeouts: { request: 2000 } }),
    ],
    ['timeouts.request: expected a duration 1ms..1m', file({ timeouts: { request: '61s' } })],
    ['limits: expected a mapping', file({ limits: null })],
    ['nodes[0]: expected a mapping', file({ nodes: ['n1', NODES[1], NODES[2], NODES[0]] })],
    ['insecure: expected true or false', file({ insecure: 'yes' })],
    ['statsd: expected HOST:PORT of a StatsD receiver', file({ statsd: '127.0.0.1' })],
    ['origins: expected a list of origins, such as [https://app.example]', file({ origins: 'https://app.example' })],
    ['hosts[0]: expected a host name, such as store.example, without a port', file({ hosts: ['store.example:8081'] })],
    ['expected a mapping', ''],
  ])('%s', (problem, text) => {
    expect(problemsOf(text)).toEqual([problem]);
  });

  it('nodes: an empty list', () => {
    expect(problemsOf(file({ nodes: [] }))).toEqual(['nodes: expected at least one node']);
  });
});

describe('settings that do not agree', () => {
  it.each([
    [
      'replication.n: 4 owners need 4 nodes, not 3. To join a cluster that is there already, name a member of it under `join`',
      file({ replication: { n: 4 } }),
    ],
    ['replication.r: expected at most n = 1, not 2', file({ nodes: NODES.slice(0, 1), replication: { r: 2 } })],
    ['replication.r: expected at most n = 2, not 3', file({ replication: { n: 2, r: 3 } })],
    ['replication.w: expected at most n = 3, not 4', file({ replication: { w: 4 } })],
    ["nodes[2].id: n1 is nodes[0]'s already", fileWithNode(2, { id: 'n1' })],
    ["nodes[1].http: port 9081 on 127.0.0.1 is nodes[0]'s already", fileWithNode(1, { http: 9081 })],
    ["nodes[1].http: port 8081 on localhost is nodes[0]'s already", fileWithNode(1, { host: 'localhost', http: 8081 })],
    [
      'nodes[1].http: fetch and web browsers refuse to connect to port 6000: choose another',
      fileWithNode(1, { http: 6000 }),
    ],
    ["nodes[1].rpc: port 8082 is nodes[1].http's already", fileWithNode(1, { rpc: 8082 })],
    [
      "nodes[2].data: the folder is nodes[0]'s, or one lies within the other",
      fileWithNode(2, { data: './data/x/../n1' }),
    ],
    [
      "nodes[2].data: the folder is nodes[0]'s, or one lies within the other",
      fileWithNode(2, { data: 'data/n1/deep' }),
    ],
    [
      'nodes[1].host: 10.0.0.2 is not loopback, and everybody could read and change all data: that needs a "secret", or "insecure: true"',
      fileWithNode(1, { host: '10.0.0.2' }),
    ],
    [
      'nodes[1].bind: :: is not loopback, and everybody could read and change all data: that needs a "secret", or "insecure: true"',
      fileWithNode(1, { bind: '::' }, { insecure: false }),
    ],
    [
      'limits.objectBytes: expected at least limits.valueBytes = 32MiB, not 16MiB',
      file({ limits: { valueBytes: '32MiB', objectBytes: '16MiB' } }),
    ],
    [
      'limits.memtableBytes: expected at least limits.objectBytes = 64MiB, not 32MiB',
      file({ limits: { valueBytes: '32MiB', memtableBytes: '32MiB' } }),
    ],
    [
      'limits.peerQueueBytes: expected at least limits.objectBytes = 16MiB, not 1MiB',
      file({ limits: { peerQueueBytes: '1MiB' } }),
    ],
  ])('%s', (problem, text) => {
    expect(problemsOf(text)).toEqual([problem]);
  });

  it('are no matter when insecure is set and the node listens on the network', () => {
    expect(problemsOf(fileWithNode(1, { host: 'db2.example', bind: '0.0.0.0' }, { insecure: true }))).toEqual([]);
  });

  it('may bind to loopback under a public name without being insecure', () => {
    expect(problemsOf(fileWithNode(1, { host: 'db2.example', bind: '127.0.0.1' }))).toEqual([]);
  });
});

describe('a file with many mistakes', () => {
  it('has every one of them reported, whatever kind they are', () => {
    const text = file({
      nodes: [{ ...NODES[0], port: 1 }, { ...NODES[1], http: 'x', id: 'n1' }, NODES[2]],
      replication: { n: 5, x: 1 },
      partitons: 64,
    });
    expect([...problemsOf(text)].sort()).toEqual(
      [
        "nodes[1].id: n1 is nodes[0]'s already",
        'nodes[0].port: unknown key',
        'nodes[1].http: expected a port 1..65535',
        'partitons: unknown key',
        'replication.n: 5 owners need 5 nodes, not 3. To join a cluster that is there already, name a member of it under `join`',
        'replication.x: unknown key',
      ].sort(),
    );
  });

  it('that is no YAML, or repeats a key, says where', () => {
    expect(problemsOf('cluster: [demo')[0]).toMatch(/line 1/);
    expect(problemsOf('cluster: a\ncluster: b\n')).toEqual([
      expect.stringMatching(/Map keys must be unique at line 2/),
    ]);
  });

  it('refuses unknown tags and aliases that explode', () => {
    expect(problemsOf('cluster: !secret demo')[0]).toMatch(/Unresolved tag/);
    const bomb = [
      'a: &a [x,x,x,x,x,x,x,x,x,x]',
      ...'bcdefgh'.split('').map((key, at) => `${key}: &${key} [${`*${'abcdefg'[at]},`.repeat(9)}x]`),
    ];
    expect(problemsOf(bomb.join('\n'))).toEqual([expect.stringMatching(/Excessive alias count/)]);
  });
});

describe('loading', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-config-'));
  afterAll(() => rmSync(folder, { recursive: true }));

  function load(text: string | Uint8Array): unknown {
    const path = join(folder, 'cluster.yaml');
    writeFileSync(path, text);
    try {
      return loadConfig(path);
    } catch (error) {
      return error;
    }
  }

  it('makes a fatal error of all problems, one per line, exit code 2', () => {
    const error = load(file({ durability: 'x', typo: 1 }));
    expect(error).toBeInstanceOf(FatalError);
    expect(error).toMatchObject({
      exitCode: 2,
      message: `${join(folder, 'cluster.yaml')} has 2 problems:\n  durability: expected "flush" or "os"\n  typo: unknown key`,
    });
  });

  it.each(['utf8', 'utf16le'] as const)(
    'reads %s with any line ends, with a byte-order mark and without',
    (encoding) => {
      const text =
        'cluster: demo\nreplication: { n: 1 }\nnodes:\n  - { id: n1, host: a, http: 8080, rpc: 2, data: d }\ninsecure: true\n';
      for (const lineEnd of ['\n', '\r\n', '\r']) {
        for (const mark of ['', '\ufeff']) {
          const saved = Buffer.from(mark + text.replaceAll('\n', lineEnd), encoding);
          expect(load(saved)).toMatchObject({ cluster: 'demo', nodes: [{ id: 'n1' }], insecure: true });
        }
      }
    },
  );

  it('refuses what is no text, and a home folder that was taken for a name before', () => {
    expect(load(Buffer.from('cluster: caf\u00e9', 'latin1'))).toMatchObject({
      exitCode: 2,
      message: expect.stringContaining('UTF-8'),
    });
    mkdirSync(join(folder, '~/n1'), { recursive: true });
    const error = load(fileWithNode(0, { data: '~/n1' }));
    expect(error).toMatchObject({ exitCode: 2, message: expect.stringContaining('there is data in ./~/n1') });
  });

  it('of a file that is not there is a fatal error with exit code 2', () => {
    expect(() => loadConfig(join(folder, 'none.yaml'))).toThrow(expect.objectContaining({ exitCode: 2 }));
  });

  it('a node that the file does not have is a fatal error that lists those it has', () => {
    const config = configOf(file());
    expect(nodeOf(config, 'n2').http).toBe(8082);
    expect(() => nodeOf(config, 'n9')).toThrow('no node n9 in the configuration: it has n1, n2, n3');
  });
});

describe('the list of setting paths', () => {
  it('has top-level keys, those of sections and those of nodes', () => {
    expect(SETTING_PATHS).toEqual(
      expect.arrayContaining([
        'cluster',
        'replication.n',
        'nodes[].http',
        'limits.valueBytes',
        'timeouts.progress',
        'timeouts.drain',
        'timeouts.drainNotice',
        'insecure',
      ]),
    );
    expect(SETTING_PATHS).not.toContain('nodes');
  });
});
