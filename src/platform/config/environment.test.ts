import { describe, expect, it } from 'vitest';
import { PATHS_OF_VARIABLES } from './cluster-config.ts';
import { type Environment, namesNodes, unknownVariables, variableOf } from './environment.ts';
import { type ParsedConfig, parseConfig } from './load-config.ts';

const FOUNDERS = '[{ id: n1, host: a }, { id: n2, host: b }, { id: n3, host: c }]';
const CLUSTER = { QUORATE_CLUSTER: 'shop', QUORATE_NODES: FOUNDERS, QUORATE_SECRET_FILE: 'cluster.secret' };

const parsed = (environment: Environment, file?: string): ParsedConfig => parseConfig(file, '/folder', environment);

function configOf(environment: Environment, file?: string) {
  const result = parsed(environment, file);
  if (result.kind === 'problems') throw new Error(result.problems.join('\n'));
  return result.config;
}

function problemsOf(environment: Environment, file?: string): readonly string[] {
  const result = parsed(environment, file);
  return result.kind === 'problems' ? result.problems : [];
}

describe('a setting in the environment', () => {
  it('has the name that it has in the file', () => {
    expect(variableOf('limits.valueBytes')).toBe('QUORATE_LIMITS_VALUE_BYTES');
    expect(variableOf('nodes[].data')).toBe('QUORATE_DATA');
    expect(variableOf('strictHosts')).toBe('QUORATE_STRICT_HOSTS');
  });

  it('has a name of its own', () => {
    const names = PATHS_OF_VARIABLES.map(variableOf);
    expect(new Set([...names, 'QUORATE_SECRET']).size).toBe(names.length + 1);
  });

  it('means what it means in the file, and comes before it', () => {
    const file = `{ cluster: old, nodes: ${FOUNDERS}, insecure: true, limits: { requests: 7, siblings: 5 } }`;
    const environment = {
      QUORATE_CLUSTER: '1.10',
      QUORATE_LIMITS_REQUESTS: '9',
      QUORATE_TIMEOUTS_DRAIN: '5s',
      QUORATE_REPLICATION_N: '2',
      QUORATE_HOSTS: '[store.example]',
      QUORATE_ZONE: '',
    };
    expect(configOf(environment, file)).toMatchObject({
      cluster: '1.10',
      limits: { requests: 9, siblings: 5 },
      timeouts: { drainMs: 5000 },
      replication: { n: 2 },
      hosts: ['store.example'],
      given: new Set(['replication.n']),
    });
  });

  const SEEDS = {
    join: [
      { host: '::1', port: 1 },
      { host: 'b', port: 2 },
    ],
  };
  it.each([
    ['QUORATE_STATSD', '[::1]:8125', { statsd: { host: '::1', port: 8125 } }],
    ['QUORATE_HOST', 'fd00::', { nodes: [{ host: 'fd00::' }] }],
    ['QUORATE_HOST', '[fd00::1]', { nodes: [{ host: 'fd00::1' }] }],
    ['QUORATE_BIND', '[::]', { nodes: [{ bind: '::' }] }],
    ['QUORATE_JOIN', '[::1]:1', { join: [{ host: '::1', port: 1 }] }],
    ['QUORATE_JOIN', '[::1]:1,b:2', SEEDS],
    ['QUORATE_JOIN', '[[::1]:1, "b:2"]', SEEDS],
    ['QUORATE_JOIN', '["[::1]:1", b:2]', SEEDS],
    ['QUORATE_JOIN', '- "[::1]:1"\n- b:2\n', SEEDS],
    ['QUORATE_JOIN', '[]', { join: [] }],
    ['QUORATE_HOSTS', '[fd00::, a]', { hosts: ['fd00::', 'a'] }],
    ['QUORATE_HOSTS', '[::1], [::2]', { hosts: ['::1', '::2'] }],
    ['QUORATE_ORIGINS', '[http://[::1]:3000, https://a]', { origins: ['http://[::1]:3000', 'https://a'] }],
    ['QUORATE_DATA', '[old] #1: {a}', { nodes: [{ data: '/folder/[old] #1: {a}' }] }],
    ['QUORATE_SECRET_FILE', '{a}', { secret: '/folder/{a}' }],
    ['QUORATE_TLS', '{ cert: c, key: k }', { tls: { cert: '/folder/c', key: '/folder/k' } }],
    ['QUORATE_TLS', 'off', { tls: 'off' }],
    ['QUORATE_ZONE', 'null', { nodes: [{ zone: 'null' }] }],
    ['QUORATE_CLUSTER', '007\r\n', { cluster: '007' }],
    ['QUORATE_WEIGHT', ' ', { nodes: [{ weight: 1 }] }],
  ])('is read as it is meant: %s=%j', (variable, value, expected) => {
    const file = '{ cluster: c, secret: s, nodes: [{ id: n1, host: a }] }';
    expect(configOf({ [variable]: value }, file)).toMatchObject(expected);
  });

  it('needs no file', () => {
    const { nodes, secret } = configOf({
      ...CLUSTER,
      QUORATE_ID: 'n2',
      QUORATE_DATA: '/data',
      QUORATE_BIND: '0.0.0.0',
    });
    expect(secret).toBe('/folder/cluster.secret');
    expect(nodes).toMatchObject([
      { id: 'n1', host: 'a', http: 8081, rpc: 9081, data: '/folder/data/n1', bind: 'a' },
      { id: 'n2', host: 'b', http: 8081, rpc: 9081, data: '/data', bind: '0.0.0.0' },
      { id: 'n3' },
    ]);
  });

  it('can be the secret itself, which closes the cluster as its file does', () => {
    const { QUORATE_SECRET_FILE, ...open } = CLUSTER;
    expect(problemsOf(open)).toHaveLength(3);
    expect(configOf({ ...open, QUORATE_SECRET: 'x'.repeat(43) }).secret).toBeDefined();
    expect(
      configOf({ QUORATE_SECRET: 'x'.repeat(43) }, 'cluster: c\nnodes: [{ id: n, host: a }]').secret,
    ).toBeDefined();
  });
});

describe('the node that runs here', () => {
  it('may be the only one', () => {
    const { nodes, join } = configOf({ QUORATE_CLUSTER: 'c', QUORATE_ID: 'n1', QUORATE_HOST: 'localhost' });
    expect({ nodes, join }).toMatchObject({ nodes: [{ id: 'n1', host: 'localhost' }], join: [] });
  });

  it('joins the others if it is not among them', () => {
    const nodes = '[{ id: n1, host: a }, { id: n2, host: "::2", rpc: 7 }]';
    const environment = { ...CLUSTER, QUORATE_NODES: nodes, QUORATE_ID: 'n3', QUORATE_HOST: 'd' };
    const config = configOf(environment);
    expect(config.nodes.map(({ id }) => id)).toEqual(['n1', 'n2', 'n3']);
    expect(config.join).toEqual([
      { host: 'a', port: 9081 },
      { host: '::2', port: 7 },
    ]);
    const given = configOf({ ...environment, QUORATE_JOIN: '[x:1]' });
    expect(given.join).toEqual([{ host: 'x', port: 1 }]);
  });

  it('must be known where there are several', () => {
    expect(problemsOf({ ...CLUSTER, QUORATE_DATA: '/data' })).toEqual([
      'QUORATE_DATA: is for one node: name it with QUORATE_ID or --node',
    ]);
  });
});

describe('a mistake in the environment', () => {
  it.each([
    ['QUORATE_HTTP: expected a port 1..65535', { QUORATE_ID: 'n1', QUORATE_HTTP: 'tcp://10.0.0.1:8081' }],
    [
      'QUORATE_NODES[0].host: expected the host name or address under which the node is reached',
      { QUORATE_NODES: '[{ id: n1 }]' },
    ],
    ['QUORATE_NODES: expected a list of nodes', { QUORATE_NODES: 'n1,n2', QUORATE_ID: 'n1' }],
    [
      'QUORATE_LIMITS_REQUESTS: expected a whole number 1..65536: write digits without a unit, not "many"',
      { QUORATE_LIMITS_REQUESTS: 'many' },
    ],
    ['QUORATE_JOIN[1]: expected HOST:PORT, as other nodes reach a member', { QUORATE_JOIN: 'a:9081,b' }],
    ['QUORATE_STATSD: expected HOST:PORT of a StatsD receiver', { QUORATE_STATSD: '[::1]' }],
    ['QUORATE_CLUSTER: expected a name of 1..64 letters, digits, ".", "_" or "-"', { QUORATE_CLUSTER: undefined }],
  ])('%s', (problem, change) => {
    expect(problemsOf({ ...CLUSTER, ...change })).toEqual([problem]);
  });

  it('is told from one in the file', () => {
    const file = `{ nodes: ${FOUNDERS}, secret: s, durability: none }`;
    expect(problemsOf({ QUORATE_CLUSTER: 'a b' }, file)).toEqual([
      'QUORATE_CLUSTER: expected a name of 1..64 letters, digits, ".", "_" or "-"',
      'durability: expected "flush" or "os"',
    ]);
  });

  it('is shown if no YAML can be made of it', () => {
    expect(problemsOf({ ...CLUSTER, QUORATE_NODES: '[{ id: n1' })[0]).toMatch(/^QUORATE_NODES: /);
  });

  it('is a variable that is nearly a setting, unless Kubernetes has made it for a service', () => {
    const names = [
      'QUORATE_HSOT',
      'QUORATE_URL',
      'QUORATE_TOKEN',
      'QUORATE_VECTORS',
      'QUORATE_REDIS_CLIENTS',
      'QUORATE_ID',
      'QUORATE_NODES',
      'QUORATE_SECRET',
      'PATH',
      'QUORATE_HTTP_PORT',
      'QUORATE_SERVICE_HOST',
    ];
    const service = ['QUORATE_SERVICE_PORT_HTTP', 'QUORATE_CLIENT_PORT_8081_TCP', 'QUORATE_PORT_8081_TCP_ADDR'];
    const environment = Object.fromEntries([...names, ...service].map((name) => [name, '8081']));
    const all = { ...environment, QUORATE_PORT: 'tcp://10.0.0.1:8081' };
    expect(unknownVariables(all, PATHS_OF_VARIABLES)).toEqual(['QUORATE_HSOT', 'QUORATE_HTTP_PORT']);
  });
});

it('says where nodes are only with their addresses', () => {
  expect(namesNodes({ QUORATE_ID: 'n1', QUORATE_LIMITS_REQUESTS: '9' })).toBe(false);
  expect(namesNodes({ QUORATE_HOST: 'a' })).toBe(true);
});

describe('a value that is taken literally', () => {
  function read(environment: Environment, node = '') {
    const warnings: string[] = [];
    const file = `{ cluster: shop, nodes: [{ id: n1, host: localhost${node} }] }`;
    const result = parseConfig(file, '/folder', environment, (warning) => warnings.push(warning.split(',')[0] ?? ''));
    return { warnings, data: result.kind === 'config' ? result.config.nodes[0]?.data : undefined };
  }
  const NULL = 'null is read as that text';
  const QUOTES = 'the quotes are part of the value: remove them';

  it('keeps its meaning, and gets a warning', () => {
    const warnings = [`nodes[0].data: ${NULL}`, `nodes[0].zone: ${NULL}`];
    expect(read({}, ', data: null, zone: NULL')).toEqual({ data: '/folder/null', warnings });
    expect(read({ QUORATE_DATA: '"/v"' })).toEqual({ data: '/folder/"/v"', warnings: [`QUORATE_DATA: ${QUOTES}`] });
    expect(read({ QUORATE_SECRET: "'words'" }).warnings).toEqual([`QUORATE_SECRET: ${QUOTES}`]);
  });

  it('gets the warning also if it is invalid', () => {
    expect(read({ QUORATE_HTTP: '"8081"' })).toEqual({ data: undefined, warnings: [`QUORATE_HTTP: ${QUOTES}`] });
  });

  it('gets none for quotes that YAML removes', () => {
    expect(read({ QUORATE_HOSTS: '["a", "b"]' }, ', data: "./null"')).toEqual({ data: '/folder/null', warnings: [] });
  });
});
